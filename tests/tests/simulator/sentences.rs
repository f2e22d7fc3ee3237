//! Scenarios in sentences.

use protosim_harness::report::sentences;

use vsr_sim::scenario::parse;

#[test]
fn scenario_reads_as_sentences() {
    let text = r#"{
            "format": 1, "title": "A title.",
            "description": ["First sentence.", "Second sentence."],
            "cluster": { "replicas": 3, "clients": 2 }, "duration": "5s",
            "steps": [
                { "at": "1s", "do": { "partition": { "sides": [["r0", "r1"], ["r2"]] } }, "for": "30ms", "why": "apart" },
                { "on": { "moment": "delivered", "kind": "Prepare", "node": "r1", "peer": "primary", "identity": 9, "nth": 2 }, "do": { "crash": { "node": "subject" } }, "until": { "moment": "event", "kind": "Voted" } },
                { "after": "0ns", "do": { "hold": { "from": "r0", "to": "all", "kinds": ["Commit", "Prepare"] } } },
                { "after": "2ms", "on": { "moment": "booted" }, "do": { "skew": { "node": "r0", "ppm": -7 } } },
                { "settled": "answered", "do": { "request": { "from": "c0", "operation": "put k0 7" } } },
                { "settled": "quiet", "do": { "expect": { "nodes": "replicas", "view": 1 } } }
            ],
            "expect": { "verdict": "pass", "states": [{ "nodes": "c0", "answer": "done" }] }
        }"#;
    let expected = "\
A title.

  First sentence.
  Second sentence.

  3 replicas; 2 clients without a workload; at most 5s

   1. at 1.000000s: partition {r0 r1} | {r2}, for 30ms (apart)
   2. when r1 receives a Prepare from primary for 9 (occurrence 2): crash subject, until any node emits Voted
   3. then: hold from r0 kinds Commit Prepare to all
   4. 2ms later, when any node starts: skew r0 ppm -7
   5. when all requests are answered: c0 asks put k0 7
   6. when the cluster is quiet: expect replicas: view 1

  expect pass
  at the end c0: answer done
";
    assert_eq!(sentences::scenario(&parse(text).unwrap().untyped()), expected);
}
