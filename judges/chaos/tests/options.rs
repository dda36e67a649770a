//! Errors of the command line.

use std::process::Command;

#[test]
fn unknown_blow_is_refused_with_the_known_ones() {
    let mut judge = Command::new(env!("CARGO_BIN_EXE_ottla-chaos"));
    let output = judge.args(["--blows", "kill,flood"]).output().expect("the judge starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("flood") && said.contains("stalled-disk"), "{said}");
}

#[test]
fn pairs_refuse_the_options_of_rounds() {
    let mut judge = Command::new(env!("CARGO_BIN_EXE_ottla-chaos"));
    let output = judge.args(["--pairs", "--rounds", "3"]).output().expect("the judge starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains("cannot be used with"), "{said}");
}
