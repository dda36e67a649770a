//! `produce`, `consume`, `lag` and `disk` against a real node.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};

use expect_test::{Expect, expect};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// A node of its own, on a free port.
struct Node {
    child: Child,
    address: String,
    _directory: TempDir,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).expect("it was running");
    }
}

impl Node {
    fn start() -> Self {
        let directory = TempDir::new().expect("a directory");
        let listeners = "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0";
        // Otherwise clients would be sent to port 9092, where another node may run.
        let advertised = "advertised.listeners=PLAINTEXT://127.0.0.1:0";
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        command
            .args(["start", "--override", listeners, "--override", advertised])
            .args(["--override", "ottla.registry.listener=", "--override", "ottla.sql.listener="])
            .args(["--override", "ottla.console.listener=", "--dir"])
            .arg(directory.path().join("data"));
        let mut child = command.stdout(Stdio::piped()).spawn().expect("it starts");
        let mut page = BufReader::new(child.stdout.as_mut().expect("a pipe")).lines().map_while(Result::ok);
        let address = page.find_map(|line| Some(line.trim().strip_prefix("Clients")?.trim().to_owned()));
        assert!(page.any(|line| line.contains("Ready")));
        let address = address.expect("it says where it listens");
        Self { child, address, _directory: directory }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
        command.args(line.split(' ')).args(["--bootstrap-server", &self.address]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// The output and exit status of a tool.
    fn ask(&self, line: &str, input: &str) -> String {
        let mut child = self.command(line).spawn().expect("it starts");
        // Fails if the tool ends without reading its input.
        let _ = child.stdin.take().expect("a pipe").write_all(input.as_bytes());
        let output = child.wait_with_output().expect("it ends");
        let text = |bytes| String::from_utf8(bytes).expect("text").replace(&self.address, "NODE");
        let status = output.status.code().expect("a status");
        format!("{}{}exit {status}\n", text(output.stdout), text(output.stderr))
    }

    fn check(&self, line: &str, input: &str, expected: Expect) {
        expected.assert_eq(&self.ask(line, input));
    }
}

#[test]
fn produce_and_consume() {
    let node = Node::start();
    node.ask("topics --create --topic orders", "");
    node.check(
        "produce orders --key-separator : -H from=test",
        "a:1 apple\nb:2 pears\n",
        expect![[r#"
        exit 0
    "#]],
    );
    node.check(
        "produce orders",
        "plain\n",
        expect![[r#"
        exit 0
    "#]],
    );
    node.check(
        "consume orders",
        "",
        expect![[r#"
        1 apple
        2 pears
        plain
        exit 0
    "#]],
    );
    node.check(
        "consume orders --key b --key-separator =",
        "",
        expect![[r#"
        b=2 pears
        exit 0
    "#]],
    );
    node.check(
        "consume orders --grep apple",
        "",
        expect![[r#"
        1 apple
        exit 0
    "#]],
    );
    node.check(
        "consume orders --from 1 --count 1",
        "",
        expect![[r#"
        2 pears
        exit 0
    "#]],
    );
    node.check(
        "consume orders --from -1",
        "",
        expect![[r#"
        plain
        exit 0
    "#]],
    );
    node.check(
        "consume orders --from 1h --count 1",
        "",
        expect![[r#"
        1 apple
        exit 0
    "#]],
    );
    node.check(
        "consume orders --partition 3",
        "",
        expect![[r#"
        orders has no partition 3, only 0.
        exit 1
    "#]],
    );

    node.ask("topics --create --topic copy", "");
    let json = node.ask("consume orders --json", "").replace("exit 0\n", "");
    assert!(json.starts_with(r#"{"topic":"orders","partition":0,"offset":0,"timestamp":"20"#), "{json}");
    node.check(
        "produce copy --json",
        &json,
        expect![[r#"
        exit 0
    "#]],
    );
    let copied = node.ask("consume copy --json", "").replace("exit 0\n", "");
    assert_eq!(copied.replace("\"copy\"", "\"orders\""), json);
}

#[test]
fn missing_topic_is_not_created() {
    let node = Node::start();
    node.ask("topics --create --topic orders", "");
    node.check("produce order", "1\n", expect![[r#"
        There is no topic order. Did you mean orders? To create it: ottla topics --bootstrap-server NODE --create --topic order
        exit 1
    "#]]);
    node.check("consume order", "", expect![[r#"
        There is no topic order. Did you mean orders? To create it: ottla topics --bootstrap-server NODE --create --topic order
        exit 1
    "#]]);
    node.check(
        "topics --list",
        "",
        expect![[r#"
        orders
        exit 0
    "#]],
    );
}

#[test]
fn groups_and_disks() {
    let node = Node::start();
    node.check(
        "lag",
        "",
        expect![[r#"
        There are no consumer groups.
        exit 0
    "#]],
    );
    node.ask("topics --create --topic orders", "");
    node.ask("produce orders", "1\n2\n3\n");
    node.ask("console-consumer --topic orders --group billing --from-beginning --max-messages 1", "");
    node.check(
        "lag",
        "",
        expect![[r#"
        GROUP    STATE  MEMBERS  LAG
        billing  Empty        0    2
        exit 0
    "#]],
    );
    node.check(
        "lag billing",
        "",
        expect![[r#"
        TOPIC   PARTITION  COMMITTED  END  LAG  CLIENT
        orders          0          1    3    2  -
        exit 0
    "#]],
    );
    node.check(
        "lag biling",
        "",
        expect![[r#"
        There is no consumer group biling. Did you mean billing? ottla lag lists all groups.
        exit 1
    "#]],
    );
    let disk = node.ask("disk", "");
    assert!(disk.lines().any(|line| line.starts_with("orders ")), "{disk}");
}

#[test]
fn partial_failure_sets_status_except_for_kafkas_scripts() {
    let node = Node::start();
    let ended = |line| node.ask(line, "").lines().last().map(str::to_owned);
    assert_eq!(ended("consumer-groups --describe --group absent").as_deref(), Some("exit 1"));
    assert_eq!(ended("kafka-consumer-groups.sh --describe --group absent").as_deref(), Some("exit 0"));
}

#[test]
fn ctrl_c_ends_follow_without_error() {
    let node = Node::start();
    node.ask("topics --create --topic orders", "");
    node.ask("produce orders", "one\n");
    let mut child = node.command("consume orders --follow").spawn().expect("it starts");
    let mut line = String::new();
    let mut out = BufReader::new(child.stdout.take().expect("a pipe"));
    out.read_line(&mut line).expect("a record");
    kill_process(Pid::from_child(&child), Signal::INT).expect("it runs");
    let status = child.wait().expect("it ends");
    let mut err = String::new();
    child.stderr.take().expect("a pipe").read_to_string(&mut err).expect("text");
    assert_eq!((line.as_str(), status.code(), err.as_str()), ("one\n", Some(0), ""));
}

#[test]
fn tables_go_in_and_out() {
    let node = Node::start();
    let directory = TempDir::new().expect("a directory");
    let folder = format!("{}/", directory.path().display());
    let ask = |line: &str| node.ask(&line.replace("DIR/", &folder), "").replace(&folder, "");
    let write =
        |name: &str, text: &str| std::fs::write(directory.path().join(name), text).expect("it is written");
    node.ask("topics --create --topic orders --config retention.ms=-1", "");

    write("broken.csv", "id;price\n1;0,5\n2;1,5\n3;n/a\n");
    write("in.csv", "id;at;price;note\n007;14.03.2026 09:30;1.234,5;=1+1\n8;13.03.2026 09:30;0,5;\n");
    let transcript = [
        "produce orders --file DIR/broken.csv",
        "produce orders --file DIR/in.csv --key id --time at --time-zone +01:00",
        "consume orders --format csv --metadata",
        // The later record has the earlier time.
        "consume orders --until 2026-03-14T00:00Z --format jsonl",
        "consume absent --output DIR/absent.csv",
    ];
    expect![[r#"
        broken.csv: line 4: "n/a" in "price" is in a column of numbers; use --null='n/a' to treat it as null, or --text price to keep the column as text.
        No record was sent.
        exit 1
        exit 0
        _key,_time,_partition,_offset,id,at,price,note
        "007",2026-03-14T08:30:00Z,0,0,"007","2026-03-14T09:30:00",1234.5,'=1+1
        "8",2026-03-13T08:30:00Z,0,1,"8","2026-03-13T09:30:00",0.5,
        exit 0
        {"id":"8","at":"2026-03-13T09:30:00","price":0.5,"note":null}
        exit 0
        There is no topic absent. To create it: ottla topics --bootstrap-server NODE --create --topic absent
        exit 1
    "#]].assert_eq(&transcript.map(ask).concat());
    assert_eq!(
        std::fs::read_dir(directory.path()).expect("a directory").count(),
        2,
        "a failure leaves no file"
    );

    let original = ask("consume orders");
    for format in ["csv", "jsonl", "parquet"] {
        ask(&format!("topics --create --topic {format}"));
        assert_eq!(ask(&format!("consume orders --output DIR/out.{format}")), "exit 0\n");
        assert_eq!(ask(&format!("produce {format} --file DIR/out.{format}")), "exit 0\n");
        assert_eq!(ask(&format!("consume {format}")), original, "{format}");
    }
}

#[test]
fn follow_starts_over_in_a_topic_that_is_created_again() {
    let node = Node::start();
    node.ask("topics --create --topic orders", "");
    node.ask("produce orders", "old\n");
    let mut child = node.command("consume orders --follow --count 3").spawn().expect("it starts");
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    assert_eq!(lines.next().as_deref(), Some("old"));
    kill_process(Pid::from_child(&child), Signal::STOP).expect("it runs");
    node.ask("topics --delete --topic orders", "");
    node.ask("topics --create --topic orders", "");
    node.ask("produce orders", "first\nsecond\nthird\n");
    kill_process(Pid::from_child(&child), Signal::CONT).expect("it runs");
    assert_eq!(lines.collect::<Vec<_>>(), ["first", "second"]);
    let output = child.wait_with_output().expect("it ends");
    assert!(String::from_utf8_lossy(&output.stderr).contains("orders was deleted and created again"));
}

#[test]
fn produce_creates_a_topic_once() {
    let node = Node::start();
    for line in ["a\n", "b\n"] {
        assert_eq!(node.ask("produce new --create", line), "exit 0\n");
    }
    assert_eq!(node.ask("consume new", ""), "a\nb\nexit 0\n");
    assert_eq!(node.ask("topics list new", ""), "new\nexit 0\n");
}
