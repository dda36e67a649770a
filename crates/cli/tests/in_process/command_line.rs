//! How tools are found by name, and the errors of wrong command lines.

use std::ffi::{OsStr, OsString};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::ExitCode;
use std::thread;

use expect_test::{Expect, expect};
use ottla_cli::{Console, run};

/// Runs a command line and compares exit status, output and errors.
fn check(program: &str, arguments: &[&str], expected: Expect) {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let arguments = arguments.iter().map(OsString::from);
    let status = run(OsStr::new(program), arguments, &mut Console::new(&mut out, &mut err));
    let status = if status == ExitCode::SUCCESS { 0 } else { 1 };
    let (out, err) = (String::from_utf8_lossy(&out), String::from_utf8_lossy(&err));
    expected.assert_eq(&format!("exit {status}\n{out}--\n{err}"));
}

/// Runs a wrong command line. A line that refers to the help follows the error.
fn check_wrong(arguments: &[&str], message: &str) {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let status =
        run(OsStr::new("ottla"), arguments.iter().map(OsString::from), &mut Console::new(&mut out, &mut err));
    assert_eq!((status, out), (ExitCode::FAILURE, Vec::new()));
    let err = String::from_utf8(err).expect("text");
    assert_eq!(err, format!("{message}\nottla {} --help lists the options.\n", arguments[0]));
}

#[test]
fn overview() {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let status = run(OsStr::new("ottla"), ["--help".into()], &mut Console::new(&mut out, &mut err));
    assert_eq!((status, err), (ExitCode::SUCCESS, Vec::new()));
    let out = String::from_utf8(out).expect("text");
    assert!(out.starts_with("Ottla 0.2.0, with the tools of Apache Kafka 4.3.1.\n"), "{out}");
    assert!(out.contains("\n  dump-log "), "{out}");
    assert!(out.contains("\n\nCommon tools:\n  start "), "{out}");
    check(
        "ottla",
        &["stop"],
        expect![[r#"
            exit 1
            --
            ottla: there is no tool "stop"; ottla server-stop stops all nodes on this machine; add --port 9092 to stop only one
        "#]],
    );
    check(
        "ottla",
        &["--version"],
        expect![[r#"
        exit 0
        ottla 0.2.0 (Apache Kafka 4.3.1)
        --
    "#]],
    );
    check(
        "ottla",
        &["no-such-tool"],
        expect![[r#"
        exit 1
        --
        ottla: there is no tool "no-such-tool"; ottla --help lists them
    "#]],
    );
}

#[test]
fn usage_derives_from_the_options() {
    check(
        "ottla",
        &["help", "dump-log"],
        expect![[r#"
            exit 0
            This tool prints the content of log, index and snapshot files, to examine a segment that seems corrupt.
            Option                              Description
            ------                              -----------
            --cluster-metadata-decoder          Decode the records as cluster metadata.
            --deep-iteration                    Print a line for each record as well as for
                                                  each batch. Implied by --print-data-log.
            --files <file1,file2,...>           REQUIRED: The files to print, separated by
                                                  commas. Supports .log, .checkpoint,
                                                  .index, .timeindex, .txnindex and
                                                  .snapshot files.
            --help                              Print usage information.
            --index-sanity-check                Run only the index check that a broker runs
                                                  at startup to decide whether to rebuild
                                                  the index.
            --key-decoder-class [class]         The decoder class for keys: StringDecoder,
                                                  IntegerDecoder, LongDecoder or
                                                  DefaultDecoder in the package
                                                  org.apache.kafka.tools.api. (default:
                                                  org.apache.kafka.tools.api.StringDecoder)
            --max-bytes <Integer: size>         Read at most this many bytes from the start
                                                  of each log, in whole batches. (default:
                                                  2147483647)
            --max-message-size <Integer: size>  The maximum batch size in bytes, used when
                                                  verifying an index against its log.
                                                  (default: 5242880)
            --offsets-decoder                   Decode the records as __consumer_offsets
                                                  data.
            --print-data-log                    Print the keys and values of the records.
                                                  Implied by any decoder option.
            --remote-log-metadata-decoder       Decode the records as __remote_log_metadata
                                                  data.
            --share-group-state-decoder         Decode the records as __share_group_state
                                                  data.
            --skip-record-metadata              Print only the keys and values of the
                                                  records, and omit control records.
            --transaction-log-decoder           Decode the records as __transaction_state
                                                  data.
            --value-decoder-class [class]       The decoder class for values. Accepts the
                                                  same classes as --key-decoder-class.
                                                  (default:
                                                  org.apache.kafka.tools.api.StringDecoder)
            --verify-index-only                 Verify an index against its log without
                                                  printing the index entries.
            --version                           Print the version.
            --
        "#]],
    );
}

#[test]
fn help_is_output() {
    for (program, arguments) in [
        ("ottla", &["topics", "--help"][..]),
        ("kafka-topics.sh", &["--help"]),
        ("ottla", &["help", "topics"]),
    ] {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let arguments = arguments.iter().map(OsString::from);
        let status = run(OsStr::new(program), arguments, &mut Console::new(&mut out, &mut err));
        assert_eq!((status, err), (ExitCode::SUCCESS, Vec::new()));
        assert!(String::from_utf8_lossy(&out).contains("\n--create "), "{program}");
    }
}

#[test]
fn errors_refer_to_the_command_list() {
    check(
        "ottla",
        &["cluster"],
        expect![[r#"
            exit 1
            --
            kafka-cluster: error: too few arguments
            ottla cluster --help lists the commands.
        "#]],
    );
    check(
        "kafka-storage.sh",
        &["format", "--standalon"],
        expect![[r#"
            exit 1
            --
            kafka-storage: error: argument --config/-c is required
            kafka-storage.sh format --help lists the options.
        "#]],
    );
}

#[test]
fn help_of_a_tool_with_operands() {
    check(
        "ottla",
        &["lag", "-h"],
        expect![[r#"
            exit 0
            Shows the lag of all consumer groups and share groups, largest first. With
            GROUP, shows the lag of each partition of that group. CDC connectors are listed
            below the groups, with the size of the log that the source database retains for
            them.

            If a group has no committed offset, its lag is measured from the first record.
            The lag of a share group is the number of records that it has not finished
            processing. A partition has no lag if only transaction markers and aborted
            records remain. The lag is shown as - while a partition leader or group
            coordinator is not responding.

            Usage: ottla lag [GROUP] [OPTION]...

            Options:
              -h, --help                      Print this help.
              --json                          Print the output as JSON.
              -b, --bootstrap-server SERVERS  The brokers to connect to, as
                                                HOST1:PORT1,HOST2:PORT2. Defaults to
                                                localhost:9092.
              --worker URL                    The URL of the Connect worker whose CDC
                                                connectors are listed. Defaults to
                                                ottla.connect.url in the --command-config
                                                file, or to the local worker if you specify
                                                no cluster.
              --timeout DURATION              How long to wait for an unresponsive node,
                                                such as 30s or 2m. (default: 3s)
              --command-config FILE           A properties file with client settings, such
                                                as TLS and SASL credentials.
              --profile NAME                  Connect with the address and credentials of
                                                this profile. Defaults to OTTLA_PROFILE,
                                                then to the current profile (see ottla
                                                profile).

            Examples:
              ottla lag
                  Show the lag of all groups.
              ottla lag billing
                  Show the lag of each partition that the group billing reads.
            --
        "#]],
    );
}

#[test]
fn tools_run_under_the_names_of_kafkas_scripts() {
    check(
        "kafka-dump-log.sh",
        &["--version"],
        expect![[r#"
        exit 0
        4.3.1 (ottla 0.2.0)
        --
    "#]],
    );
    check(
        "/usr/bin/kafka-dump-log",
        &["--version"],
        expect![[r#"
        exit 0
        4.3.1 (ottla 0.2.0)
        --
    "#]],
    );
    check(
        "ottla",
        &["kafka-dump-log.sh", "--version"],
        expect![[r#"
        exit 0
        4.3.1 (ottla 0.2.0)
        --
    "#]],
    );
}

#[test]
fn wrong_options() {
    check_wrong(&["dump-log", "--foo"], "foo is not a recognized option");
    check_wrong(&["dump-log", "--file"], "file is not a recognized option\nDid you mean --files?");
    check_wrong(&["dump-log", "--files"], "Option files requires an argument");
    check_wrong(&["dump-log", "--deep-iteration"], "Missing required argument \"[files]\"");
    check_wrong(&["dump-log"], "Missing required argument \"[files]\"");
    check_wrong(&["produce"], "ottla produce: TOPIC is missing");
    check_wrong(&["produce", "a", "b"], "ottla produce: unexpected argument \"b\"");
    check_wrong(
        &["consume", "a", "--folow"],
        "ottla consume: there is no option --folow\nDid you mean --follow?",
    );
    check_wrong(&["consume", "a", "--count", "x"], "ottla consume: --count/-n must be a number, not \"x\"");
    check_wrong(
        &["completion", "tcsh"],
        "ottla completion: SHELL must be one of bash, zsh, fish, not \"tcsh\"",
    );
    check(
        "ottla",
        &["dump-log", "--files", "a", "--files", "b"],
        expect![[r#"
        exit 1
        --
        ottla dump-log: Found multiple arguments for option files, but you asked for only one
    "#]],
    );
    check(
        "ottla",
        &["dump-log", "--files", "1.log", "--max-bytes", "many"],
        expect![[r#"
        exit 1
        Dumping 1.log
        --
        ottla dump-log: Cannot parse argument 'many' of option max-bytes
    "#]],
    );
    check(
        "ottla",
        &["dump-log", "--files", "1.log", "--key-decoder-class", "com.example.Own"],
        expect![[r#"
            exit 1
            Dumping 1.log
            --
            ottla dump-log: --key-decoder-class: there is no decoder class com.example.Own; expected one of org.apache.kafka.tools.api.StringDecoder, org.apache.kafka.tools.api.IntegerDecoder, org.apache.kafka.tools.api.LongDecoder, org.apache.kafka.tools.api.DefaultDecoder
        "#]],
    );
    check(
        "ottla",
        &["dump-log", "--files", "1.log"],
        expect![[r#"
        exit 1
        Dumping 1.log
        Log starting offset: 1
        --
        ottla dump-log: cannot open 1.log: No such file or directory (os error 2)
    "#]],
    );
}

/// The error of a tool that finds no node at an address.
fn error_without_node(address: &str) -> String {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let arguments = ["topics", "--list", "--timeout", "300ms", "--bootstrap-server", address];
    let status =
        run(OsStr::new("ottla"), arguments.map(OsString::from), &mut Console::new(&mut out, &mut err));
    assert_eq!((status, out), (ExitCode::FAILURE, Vec::new()));
    String::from_utf8(err).expect("text").replace(address, "ADDRESS")
}

#[test]
fn no_node_at_address() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it has one").to_string();
    drop(listener);
    expect![[r#"
        no Kafka node responds at ADDRESS: connection refused, nothing listens on this port
        Run ottla in another terminal to start a node, or specify another node with --bootstrap-server. To wait longer, use --timeout 30s.
    "#]]
    .assert_eq(&error_without_node(&address));
}

#[test]
fn other_server_at_address() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it has one").to_string();
    let server = thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a client");
        // Read the whole request, since closing the socket earlier could discard the answer.
        let _ = stream.read(&mut [0; 1024]);
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n").expect("written");
    });
    expect![[r#"
        no Kafka node responds at ADDRESS: this is an HTTP server, not a Kafka node
        Specify the node with --bootstrap-server HOST:PORT.
    "#]]
    .assert_eq(&error_without_node(&address));
    server.join().expect("it has answered");
}
