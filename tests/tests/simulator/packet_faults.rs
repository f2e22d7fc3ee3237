//! Packet faults in scenario files.

use protosim_engine::engine::{Kinds, PacketFault, Seed, Span};
use protosim_engine::names::NodeNames;
use protosim_engine::scenario::NamedPacketFault;
use protosim_engine::sut::Runner as _;

use vsr_sim::cluster::Node;
use vsr_sim::scenario::run::Runner;
use vsr_sim::scenario::{Overrides, draw, file, parse};

fn read(text: &str) -> Result<NamedPacketFault, String> {
    let whole = format!("{{\"format\":1,\"packet_faults\":[{text}]}}");
    parse(&whole)
        .map(|mut scenario| scenario.packet_faults.remove(0))
        .map_err(|error| error.to_string())
}

#[test]
fn packet_fault_survives_a_file() {
    let text = r#"{"from":"r0","to":"c1","kind":"Reply","identity":7,"nth":2,"fault":{"late":{"by":"3ms"}}}"#;
    let fault = read(text).unwrap();
    assert_eq!(fault.fault, PacketFault::Late { by: Span::from_ms(3) });
    assert_eq!(serde_json::to_string(&fault).unwrap(), text);
    let names = NodeNames::of(3, 2);
    let kinds = Kinds::of::<Node>();
    let packet = fault.packet(names, kinds).unwrap();
    assert_eq!(NamedPacketFault::of(names, kinds, &packet, fault.fault), fault);
    assert_eq!(fault.packet(NodeNames { clients: 1, ..names }, kinds), None);
    for (text, words) in [
        (
            r#"{"from":"all","to":"r1","kind":"Reply","identity":7,"fault":"lost"}"#,
            "is not a single node",
        ),
        (r#"{"from":"r0","to":"r1","kind":"Answer","identity":7,"fault":"lost"}"#, "unknown kind"),
        (r#"{"from":"r0","to":"r1","kind":"Reply","identity":7,"fault":"eaten"}"#, "eaten"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

/// With all packet faults listed and all rates at zero, the run stays the same, event for event.
#[test]
fn recorded_packet_faults_replace_rates() {
    let mut runner: Runner = Runner::default();
    let mut packet_faults = 0;
    for number in 0..40 {
        let mut scenario = draw::scenario(Seed::new(number), &Overrides::default());
        let (outcome, recorded) = runner.run_recorded(&scenario);
        packet_faults += recorded.len();
        scenario.decide(Kinds::of::<Node>(), recorded);
        assert_eq!(scenario.network.loss_ppm, 0);
        let written = file::text_of(&scenario);
        let written = parse(&written).unwrap();
        assert_eq!(runner.run(&written).trace_hash, outcome.trace_hash, "seed {number}");
    }
    assert!(packet_faults > 1_000, "{packet_faults}");
}
