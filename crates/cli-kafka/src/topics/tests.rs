//! Checks errors in command lines against those of Apache Kafka 4.3.1's tool.

use ottla_cli_frame::{Call, Console, run_tool};

/// The error for a wrong command line, without the line that refers to the help.
fn error(line: &str) -> String {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let call = Call { tool: &super::TOOL, is_script: false };
    let status = run_tool(&call, &arguments, &mut Console::new(&mut out, &mut err)).unwrap().0;
    assert_eq!((status, String::from_utf8(out).unwrap().as_str()), (1, ""));
    let err = String::from_utf8(err).unwrap();
    err.strip_suffix("\nottla topics --help lists the options.\n").unwrap().to_owned()
}

#[test]
fn wrong_command_lines() {
    for (line, message) in [
        ("", "Command must include exactly one action: --list, --describe, --create, --alter or --delete"),
        (
            "--bootstrap-server x",
            "Command must include exactly one action: --list, --describe, --create, --alter or --delete",
        ),
        (
            "--bootstrap-server x --list --create",
            "Command must include exactly one action: --list, --describe, --create, --alter or --delete",
        ),
        ("--bootstrap-server x --create", "Missing required argument \"[topic]\""),
        ("--bootstrap-server x --alter --topic t", "Missing required argument \"[partitions]\""),
        (
            "--bootstrap-server x --alter --topic t --config a=b --partitions 2",
            "Option combination \"[[bootstrap-server], [config]]\" can't be used with option \"[alter]\" (To alter topic \
             configurations, the kafka-configs tool can be used.)",
        ),
        (
            "--bootstrap-server x --list --partitions 2",
            "Option \"[partitions]\" can't be used with option \"[list]\"",
        ),
        (
            "--bootstrap-server x --create --topic t --replica-assignment 1:2 --partitions 2",
            "Option \"[replica-assignment]\" can't be used with option \"[partitions]\"",
        ),
        (
            "--bootstrap-server x --describe --under-replicated-partitions --topics-with-overrides",
            "Option \"[under-replicated-partitions]\" can't be used with option \"[topics-with-overrides]\"",
        ),
        (
            "--bootstrap-server x --describe --if-exists",
            "--topic or --topic-id is required to describe a topic",
        ),
    ] {
        assert_eq!(error(line), message, "{line}");
    }
}
