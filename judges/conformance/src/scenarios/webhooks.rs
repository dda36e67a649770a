//! Webhooks: the vendors' own libraries sign events, and a node that is killed under load loses none that it has answered. The other way round,
//! they check what the node sends, and each record arrives in the order of its key although the node is killed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::{Node, Product, ports};

use super::Scenario;
use crate::clients;
use crate::load::Load;
use crate::process::{execute_ok, until};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "webhooks",
    about: "events signed and checked by the libraries of Stripe, GitHub and others, and kill -9 under load",
    is_of_our_tools: true,
    run,
};

/// Senders with the program that has their library, and the packages. Those of the quick run are small.
const SENDERS: &[Sender] = &[
    Sender { name: "standard", is_python: true, package: "standardwebhooks==1.4.2", is_quick: true },
    Sender { name: "github", is_python: false, package: "@octokit/webhooks-methods@6.0.0", is_quick: true },
    Sender { name: "svix", is_python: true, package: "svix==2.12.0", is_quick: false },
    Sender { name: "stripe", is_python: true, package: "stripe==17.2.0", is_quick: false },
    Sender { name: "twilio", is_python: true, package: "twilio==9.14.1", is_quick: false },
    Sender { name: "shopify", is_python: false, package: "@shopify/shopify-api@15.2.0", is_quick: false },
    Sender { name: "slack", is_python: false, package: "@slack/bolt@5.2.1", is_quick: false },
];

struct Sender {
    name: &'static str,
    is_python: bool,
    package: &'static str,
    is_quick: bool,
}

/// Any text that is also base64, as Standard Webhooks needs it.
const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// The keys of the records that are sent.
const KEYS: usize = 23;

/// The time limit of the load.
const TIMEOUT: Duration = Duration::from_secs(600);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // Its node has no webhooks.
        return Ok(());
    }
    let [port, connect] = ports::free()?;
    let address = |port: u16| format!("127.0.0.1:{port}");
    let listeners =
        [("ottla.webhook.listener", &*address(port)), ("ottla.connect.listener", &*address(connect))];
    let mut node = bed.fresh_with("webhooks", &listeners)?;
    let senders: Vec<&Sender> = SENDERS.iter().filter(|sender| sender.is_quick || !bed.quick).collect();
    let programs = Programs::install(bed, &senders)?;
    for sender in senders {
        report.check(&format!("{}: an event, its repeat and a wrong secret", sender.name), || {
            check_sender(bed, &node, &programs, sender, port)
        });
    }
    report.check("kill -9 under load: every answered event is there, once or with the same id", || {
        check_kills(bed, &mut node, port)
    });
    report.check(
        "records are sent to a server that fails, in the order of their keys, despite kill -9",
        || check_sending(bed, &mut node, &programs, connect),
    );
    Ok(())
}

/// The programs with the vendors' libraries.
struct Programs {
    python: std::path::PathBuf,
    modules: std::path::PathBuf,
}

impl Programs {
    fn install(bed: &TestBed, senders: &[&Sender]) -> anyhow::Result<Self> {
        let packages = |is_python: bool| {
            let of_language = senders.iter().filter(|sender| sender.is_python == is_python);
            of_language.map(|sender| sender.package).collect::<Vec<_>>()
        };
        // Each choice of packages keeps its folder, so that quick and full runs may alternate.
        let folder = bed.work().join(bed.pick("webhooks-full", "webhooks-quick"));
        fs::create_dir_all(&folder)?;
        let requirements = folder.join("requirements.txt");
        fs::write(&requirements, packages(true).join("\n"))?;
        let python = clients::virtual_environment(&folder.join("venv"), &requirements, &[])?;
        let modules = clients::node_modules(&folder.join("js"), &packages(false))?;
        Ok(Self { python, modules })
    }

    /// Sends a signed event and returns the status of the answer.
    fn send(&self, sender: &Sender, port: u16, secret: &str, id: &str) -> anyhow::Result<String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut program = if sender.is_python {
            let mut python = Command::new(&self.python);
            python.arg(folder.join("python/webhooks.py"));
            python
        } else {
            let mut node = Command::new("node");
            node.env("NODE_PATH", &self.modules).arg(folder.join("js/webhooks.js"));
            node
        };
        program.args([&format!("http://127.0.0.1:{port}/{}", sender.name), sender.name, secret, id]);
        let said = execute_ok(program, "")?.stdout;
        Ok(said.split_whitespace().next().unwrap_or_default().to_owned())
    }
}

/// Runs `ottla webhook create`.
fn create(bed: &TestBed, node: &Node<'_>, arguments: &[&str]) -> anyhow::Result<()> {
    let mut ottla = Command::new(&bed.pair.ottla);
    ottla.args(["webhook", "create"]).args(arguments).args(["-b", &node.bootstrap()]);
    execute_ok(ottla, SECRET).map(drop)
}

fn check_sender(
    bed: &TestBed,
    node: &Node<'_>,
    programs: &Programs,
    sender: &Sender,
    port: u16,
) -> anyhow::Result<()> {
    let Sender { name, .. } = sender;
    let preset = if *name == "svix" { "standard" } else { name };
    let url: &[&str] =
        if *name == "twilio" { &["--public-url", "https://hooks.example.com/twilio"] } else { &[] };
    create(bed, node, &[&[name, "--preset", preset, "--topic", name][..], url].concat())?;
    let send = |secret: &str| programs.send(sender, port, secret, "event-1");
    let statuses = [send(SECRET)?, send(SECRET)?, send("whsec_b3RoZXI=")?];
    ensure!(statuses == ["200", "200", "401"], "the answers were {statuses:?}");
    let headers = bed.committed_as("%h\\n", &node.bootstrap(), name)?;
    ensure!(headers.lines().count() == 1, "the topic has {headers:?}");
    ensure!(headers.trim_end().ends_with("ottla.webhook.id=event-1"), "the record has {headers:?}");
    Ok(())
}

fn check_kills(bed: &TestBed, node: &mut Node<'_>, port: u16) -> anyhow::Result<()> {
    create(bed, node, &["load", "--preset", "standard", "--topic", "load", "--rate", "1000000"])?;
    let (answered, stop) = (node.dir().join("answered"), node.dir().join("stop"));
    let mut load = bed.python("webhook_load");
    load.args([&format!("http://127.0.0.1:{port}/load"), SECRET]).args([&answered, &stop]);
    let mut load = Load::start(&load, TIMEOUT, &stop, &node.dir().join("load.log"))?;
    for _ in 0..bed.pick(10, 2) {
        load.makes_progress(500)?;
        node.kill()?;
        node.start()?;
    }
    load.makes_progress(500)?;
    load.stop()?;
    let answered = fs::read_to_string(&answered).context("nothing was answered")?;
    until(|| {
        let mut stored: BTreeMap<String, usize> = BTreeMap::new();
        for headers in bed.committed_as("%h\\n", &node.bootstrap(), "load")?.lines() {
            let id = headers.rsplit("ottla.webhook.id=").next().unwrap_or_default();
            *stored.entry(id.to_owned()).or_default() += 1;
        }
        let missing: Vec<&str> = answered.lines().filter(|id| !stored.contains_key(*id)).collect();
        ensure!(
            missing.is_empty(),
            "{} of {} are missing: {missing:?}",
            missing.len(),
            answered.lines().count()
        );
        let twice = stored.values().filter(|count| **count > 1).count();
        eprintln!(
            "      {} answered, {} stored, {twice} of them twice",
            answered.lines().count(),
            stored.len()
        );
        Ok(true)
    })
}

/// A record with this number, and the answers to its first requests.
fn event(number: usize) -> String {
    let answers = match number % 50 {
        7 => r#"["half",200]"#,
        17 => "[503,200]",
        27 => "[429,500,200]",
        37 => "[422]",
        _ => "[200]",
    };
    let key = number % KEYS;
    format!(r#"{key}:{{"key":{key},"number":{number},"answers":{answers}}}"#)
}

fn check_sending(
    bed: &TestBed,
    node: &mut Node<'_>,
    programs: &Programs,
    connect: u16,
) -> anyhow::Result<()> {
    const ROUND: usize = 100;
    let produce = |node: &Node<'_>, events: std::ops::Range<usize>| {
        let mut kcat = bed.kcat.command();
        kcat.args(["-b", &node.bootstrap(), "-P", "-K:", "-t", "sent"]);
        execute_ok(kcat, &events.map(event).collect::<Vec<_>>().join("\n")).map(drop)
    };
    // The webhook begins behind this record.
    produce(node, 0..1)?;
    let [port] = ports::free()?;
    let mut ottla = Command::new(&bed.pair.ottla);
    ottla.args([
        "webhook",
        "send",
        "out",
        "--topic",
        "sent",
        "--to",
        &format!("http://127.0.0.1:{port}/hook"),
    ]);
    ottla.args([
        "--worker",
        &format!("http://127.0.0.1:{connect}"),
        "--timeout",
        "30s",
        "-b",
        &node.bootstrap(),
    ]);
    let said = execute_ok(ottla, "")?.stdout;
    let secret =
        said.split_whitespace().find(|word| word.starts_with("whsec_")).context("there is no secret")?;

    let (log, stop) = (node.dir().join("received"), node.dir().join("stop-receiver"));
    let mut receiver = Command::new(&programs.python);
    receiver.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("python/webhook_receiver.py"));
    receiver.args([&port.to_string(), secret]).args([&log, &stop]);
    let mut receiver = Load::start(&receiver, TIMEOUT, &stop, &node.dir().join("receiver.log"))?;
    let rounds = bed.pick(10, 1);
    for round in 0..rounds {
        produce(node, round * ROUND + 1..(round + 1) * ROUND + 1)?;
        receiver.makes_progress(20)?;
        node.kill()?;
        node.start()?;
    }
    let expected: Vec<usize> = (1..=rounds * ROUND).filter(|number| number % 50 != 37).collect();
    until(|| {
        let received = fs::read_to_string(&log)?;
        ensure!(
            !received.contains("wrong:"),
            "a request is not signed as it should be: see {}",
            log.display()
        );
        let mut by_key = vec![Vec::new(); KEYS];
        for line in received.lines() {
            let (status, event) = line.split_once(' ').context("the log is no log")?;
            let event: serde_json::Value = serde_json::from_str(event)?;
            let number = event["number"].as_u64().context("the event has no number")? as usize;
            let of_key = &mut by_key[number % KEYS];
            if status == "200" && !of_key.contains(&number) {
                of_key.push(number);
            }
        }
        ensure!(
            by_key.iter().all(|numbers| numbers.is_sorted()),
            "records of a key changed places: {by_key:?}"
        );
        let mut numbers: Vec<usize> = by_key.concat();
        numbers.sort_unstable();
        if numbers == expected {
            eprintln!("      {} records arrived by {} requests", numbers.len(), received.lines().count());
        }
        Ok(numbers == expected)
    })
    .with_context(|| format!("not all of {} records arrive, see {}", expected.len(), log.display()))?;
    until(|| {
        let letters = bed.committed_as("%s %h\\n", &node.bootstrap(), "sent-dead-letters")?;
        ensure!(
            letters.lines().all(|letter| letter.contains("answers with status 422")),
            "dead letters: {letters}"
        );
        // After a crash a record may be refused once more.
        let numbers: BTreeSet<&str> =
            letters.lines().filter_map(|letter| letter.split("answers").next()).collect();
        Ok(numbers.len() == rounds * ROUND / 50)
    })
    .context("refused records do not become dead letters")?;
    receiver.stop()
}
