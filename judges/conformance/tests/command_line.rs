//! Errors of the command line.

use std::process::Command;

#[test]
fn unknown_scenario_is_refused_by_name() {
    let mut judge = Command::new(env!("CARGO_BIN_EXE_ottla-conformance"));
    let output = judge.args(["tools", "tolls"]).output().expect("the judge starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("no scenario is called tolls"), "{said}");
}

#[test]
fn scenario_that_cannot_run_does_not_pass() {
    let program = env!("CARGO_BIN_EXE_ottla-conformance");
    let work = concat!(env!("CARGO_TARGET_TMPDIR"), "/not-run");
    let mut judge = Command::new(program);
    judge.args(["karapace", "--ottla", program, "--work", work]).env_remove("KARAPACE");
    let output = judge.output().expect("the judge starts");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.code() == Some(77) && said.contains("karapace: not run: it needs --karapace"),
        "{said}"
    );
}
