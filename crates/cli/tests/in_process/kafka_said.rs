//! Compares `dump-log` with the output of Apache Kafka's own tool, on valid and damaged files.
//!
//! A line of `cases.txt` has a name, the exit status of Kafka's tool and the arguments, where `@` stands for the
//! directory of the files. `expected` has Kafka's standard output and, if it did not fail, its standard error.

use std::env;
use std::ffi::OsStr;
use std::fs;
use std::process::ExitCode;

use ottla_cli::{Console, run};

const FIXTURES: &str = "tests/fixtures/dump_log";

struct Output {
    out: Vec<u8>,
    err: Vec<u8>,
    status: ExitCode,
}

fn dump_log<'a>(arguments: impl Iterator<Item = &'a str>) -> Output {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let arguments = ["dump-log"].into_iter().chain(arguments).map(Into::into);
    let status = run(OsStr::new("ottla"), arguments, &mut Console::new(&mut out, &mut err));
    Output { out, err, status }
}

fn kafkas_output(name: &str, stream: &str) -> Vec<u8> {
    fs::read(format!("{FIXTURES}/expected/{name}.{stream}")).unwrap_or_default()
}

/// The first lines that differ.
fn first_difference(ours: &[u8], kafkas: &[u8]) -> Option<String> {
    let differ =
        ours.split(|byte| *byte == b'\n').zip(kafkas.split(|byte| *byte == b'\n')).find(|(a, b)| a != b);
    match differ {
        Some((ours, kafkas)) => {
            Some(format!("ours  {}\nkafka {}", ours.escape_ascii(), kafkas.escape_ascii()))
        }
        None if ours == kafkas => None,
        None => Some(format!("ours has {} bytes, Kafka's {}", ours.len(), kafkas.len())),
    }
}

#[test]
fn output_equals_kafkas() {
    let cases = fs::read_to_string(format!("{FIXTURES}/cases.txt")).expect("cases are there");
    let directory = env::current_dir().expect("there is one");
    let mut wrong = Vec::new();
    for case in cases.lines() {
        let arguments = case.replace('@', &format!("{FIXTURES}/data/"));
        let mut words = arguments.split(' ');
        let (name, status) = (words.next().expect("a name"), words.next().expect("a status"));
        let ours = dump_log(words);

        let kafka_failed = status != "0";
        let expected = if kafka_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS };
        if ours.status != expected {
            wrong.push(format!("{name}: ended otherwise, saying {}", ours.err.escape_ascii()));
        }
        if let Some(difference) = first_difference(&ours.out, &kafkas_output(name, "out")) {
            wrong.push(format!("{name}:\n{difference}"));
        }
        if kafka_failed {
            // Kafka's tool prints a Java stack trace here, ours a line that says what is wrong.
            let err = String::from_utf8_lossy(&ours.err);
            let last = err.lines().last().unwrap_or_default();
            assert!(last.starts_with("ottla dump-log: "), "{name}: {err}");
            continue;
        }
        let err = String::from_utf8(kafkas_output(name, "err")).expect("text");
        let err = err.replace("{directory}", &directory.display().to_string());
        if let Some(difference) = first_difference(&ours.err, err.as_bytes()) {
            wrong.push(format!("{name}, standard error:\n{difference}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
