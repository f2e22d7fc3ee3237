//! Mocks of HTTP APIs, with curl as their client: routes, TLS, and the fault `fail-http`.

use insta::assert_snapshot;

use crate::support::{Project, exit};

const API: &str = r#"
[machines."api.shop.example"]
aliases = ["files.shop.example"]
mock.idempotency = "Idempotency-Key"
[machines."api.shop.example".mock.routes]
"POST /charges/declined" = { status = 402, body = "declined" }
"POST /charges*" = { body = "charge {call}" }
"* /files/*" = { body = "a file", headers.Content-Type = "text/plain" }
"#;

/// `call PATH OPTION...` prints a reply. A small CA file is much cheaper to load than a bundle.
const CALL: &str = r#"call() {
    url=https://api.shop.example$1; shift
    curl -sm 5 --cacert /etc/protosim/ca.crt "$url" "$@" \
        -w ' | %{http_code} %{content_type} | exit %{exitcode}\n' || true
}"#;

/// What a script prints on a client of these machines.
#[track_caller]
fn output_of(machines: &str, script: &str) -> String {
    let file = format!("workload.suite.command = 'sh -e {{dir}}/test.sh'\n{machines}");
    let project = Project::new("mock", &file);
    project.write("test.sh", format!("{CALL}\n({script}) >out\nsed 's/^/out: /' out"));
    let output = project.run_calm_with_logs();
    let lines = output.exits(exit::OK).text.lines();
    Vec::from_iter(lines.filter_map(|line| Some(line.split_once("out: ")?.1))).join("\n")
}

#[test]
fn first_matching_route_replies_and_each_key_acts_once() {
    let script = "call /charges -d a -H 'idempotency-key: 1'
        call '/charges?expand=all' -d b -H 'Transfer-Encoding: chunked'
        call /charges -d a -H 'Idempotency-Key: 1'
        call /charges/declined -d c
        call /files/a/b
        call /refunds -d d
        curl -s files.shop.example/protosim/calls";
    assert_snapshot!(output_of(API, script));
}

#[test]
fn each_failure_has_its_reply_and_only_some_act() {
    let script = "for how in rate-limit error error-after-acting html-error truncated-body \
            stalled-body; do
            curl -fs protosim/fail-http/api.shop.example/$how
            call /charges -d $how -D headers
            grep Retry-After headers | tr -d '\\r'
        done
        curl -fs protosim/heal
        call /charges -d healed
        curl -s api.shop.example/protosim/calls";
    assert_snapshot!(output_of(API, script));
}

#[test]
fn upstream_server_gets_requests_and_has_the_same_faults() {
    let machines = "machines.'api.shop.example'.mock.upstream = 'files:8000'\n\
        [machines.files]\nrun = 'python3 -Sm http.server'\nready.port = 8000\n\
        files.'a.txt' = '12345678'";
    let script = "call /a.txt
        curl -fs protosim/fail-http/api.shop.example/truncated-body
        call /a.txt";
    assert_snapshot!(output_of(machines, script), @r"
    12345678 | 200 text/plain | exit 0
    1234 | 200 text/plain | exit 18
    ");
}

#[test]
fn system_store_accepts_exactly_the_names_of_the_mock() {
    let script = "curl -sS https://files.shop.example/files/a
        curl -s --connect-to ::api.shop.example: https://other.example || echo \", then exit $?\"";
    assert_eq!(output_of(API, script), "a file, then exit 60");
}

#[test]
fn bundles_of_hosts_and_images_gain_the_ca_only_in_a_simulation_with_a_mock() {
    let count = "grep -c BEGIN roots.pem chain.pem";
    let file = format!(
        "machines.app = {{ image = 'oci:image', run = '{count}; sleep 99' }}\n\
         workload.suite.command = 'cd {{dir}}; {count}'\n"
    );
    let project = Project::new("bundles", &file);
    let certificate = "-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n";
    project.write("roots.pem", certificate.repeat(20));
    project.write("chain.pem", certificate.repeat(3));
    project.build_image("programs sh grep sleep; cp *.pem files; layer; commit");
    project.run_calm_with_logs().has(exit::OK, &["roots.pem:20"]).lacks("roots.pem:21");

    project.append_config(API);
    let output = project.run_calm_with_logs();
    for line in ["roots.pem:21", "chain.pem:3"] {
        assert_eq!(output.exits(exit::OK).text.matches(line).count(), 2, "{}", output.text);
    }
    assert_eq!(project.read("roots.pem"), certificate.repeat(20));
}

#[test]
fn seeds_find_a_retry_without_a_key_and_follow_the_job_through_tls() {
    let jobs = "[workload.jobs]\nwithin = '2s'\nrequests = 3\n\
        submit = 'curl -fs --retry 1 --cacert /etc/protosim/ca.crt -d order={id} \
        https://api.shop.example/charges'\n\
        done = 'curl -fs api.shop.example/protosim/calls'";
    let project = Project::new("retry", &format!("{API}{jobs}"));
    let sweep = "run --seed 0 --only-faults http --requests 3";
    let evidence = ["no-duplicate-jobs", "500 after acting", "POST /charges order=77"];
    project.run(sweep).has(exit::SAFETY, &evidence);
    project.edit_config("--retry 1", "--retry 1 -H Idempotency-Key:{id}");
    project.run(sweep).exits(exit::OK);
}

#[test]
fn mistakes_are_refused() {
    let project = Project::new("mistakes", &format!("machines.db.run = 'sleep 9'\n{API}"));
    let mut errors = String::new();
    for fault in [
        r#""fail-http": {"node": "db", "how": "error"}"#,
        r#""fail-http": {"node": "api.shop.example", "how": "stalled-body", "status": 500}"#,
    ] {
        errors += &project
            .run_steps(&format!(r#"{{"at": "1s", "do": {{{fault}}}}}"#), "")
            .error_for(fault);
    }
    let mistakes = [
        "routes.'/charges' = {}",
        "routes.'GET /' = 'text'",
        "upstream = 'http://db'",
        "upstream = 'api:80'",
    ];
    assert_snapshot!(errors + &project.config_errors("[machines.api.mock]", &mistakes));
}
