//! Queries ask models over TLS. The models' server is busy, fails and cuts connections, and the SQL server is killed: each row has its
//! answer once, and no answer that the audit topic has is asked for again.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::Node;
use serde_json::Value;

use crate::clients;
use crate::process::{execute_ok, until_within};
use crate::report::Report;
use crate::sql_server::SqlServer;
use crate::test_bed::TestBed;

/// Of the program `models.py`, too.
const KEY: &str = "made-up-key";

/// The vendors' own clients, which read the responses of our server with their APIs.
const VENDORS: &str = "openai==3.80.0\nanthropic==2.25.0\ngoogle-genai==3.12.0\n";

/// What happens to the first requests.
const SCRIPT: &str = r#"[{"status": 429, "wait": 1}, {}, {"status": 529}, {"cut": true}, {}, {}, {"status": 500}, {"cut": true}]"#;

/// Streams with the model that fills each, and the column.
const STREAMS: [(&str, &str); 4] = [
    ("OPENAI", "AI_COMPLETE('openai', text)"),
    ("ANTHROPIC", "AI_COMPLETE('anthropic', text)"),
    ("GOOGLE", "AI_COMPLETE('google', text)"),
    ("VECTORS", "AI_EMBEDDING('openai', text)"),
];

const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let folder = bed.work().join("models");
    fs::create_dir_all(&folder)?;
    if !bed.quick {
        report.check("the clients of three vendors read the responses of the models", || {
            Vendors::start(&folder, "[]")?.judge(bed)
        });
    }
    report.check("models that fail under kill -9: no row is lost, no answer is paid for twice", || {
        check_kills(bed, &Vendors::start(&folder, SCRIPT)?)
    });
    Ok(())
}

/// A process with the APIs of three vendors. It is killed when dropped.
struct Vendors {
    process: Child,
    port: u16,
    authority: PathBuf,
    log: PathBuf,
}

impl Drop for Vendors {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Vendors {
    /// Starts it. The script says what happens to the first requests.
    fn start(folder: &Path, script: &str) -> anyhow::Result<Self> {
        create_certificates(folder)?;
        let folder = fs::canonicalize(folder)?;
        let path = |name: &str| folder.join(name);
        let log = path("log");
        fs::write(&log, "")?;
        let program = concat!(env!("CARGO_MANIFEST_DIR"), "/python/models.py");
        let mut python = Command::new("python3");
        python
            .arg(program)
            .args([path("server.pem"), path("server.key"), log.clone()])
            .args(["0.01", script]);
        let mut process = python.stdout(Stdio::piped()).spawn()?;
        let mut port = String::new();
        BufReader::new(process.stdout.take().context("there is no output")?).read_line(&mut port)?;
        let port = port.trim().parse().context("the models have not started")?;
        Ok(Self { process, port, authority: path("ca.pem"), log })
    }

    /// Runs the vendors' clients against this server.
    fn judge(&self, bed: &TestBed) -> anyhow::Result<()> {
        let folder = bed.work().join("models-clients");
        fs::create_dir_all(&folder)?;
        let requirements = folder.join("requirements.txt");
        fs::write(&requirements, VENDORS)?;
        let mut python =
            Command::new(clients::virtual_environment(&folder.join("venv"), &requirements, &[])?);
        python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/python/model_clients.py"));
        python.arg(self.port.to_string()).arg(&self.authority);
        execute_ok(python, "").map(drop)
    }

    /// How many texts were answered.
    fn answered(&self) -> anyhow::Result<usize> {
        Ok(fs::read_to_string(&self.log)?.lines().filter(|line| line.contains(r#""status": 200"#)).count())
    }
}

/// An authority, and a certificate of it for this machine.
fn create_certificates(folder: &Path) -> anyhow::Result<()> {
    let openssl = |arguments: &str| {
        let mut openssl = Command::new("openssl");
        openssl.args(arguments.split(' ')).current_dir(folder);
        execute_ok(openssl, "").map(drop)
    };
    let new = "req -newkey rsa:2048 -nodes -days 30";
    // Since version 3.13, Python refuses an authority without a key usage.
    let usage = "-addext keyUsage=critical,keyCertSign";
    openssl(&format!("{new} -x509 {usage} -subj /CN=authority -keyout ca.key -out ca.pem"))?;
    openssl(&format!("{new} -subj /CN=models -keyout server.key -out server.csr"))?;
    fs::write(folder.join("names"), "subjectAltName=IP:127.0.0.1\nbasicConstraints=CA:FALSE\n")?;
    openssl(
        "x509 -req -in server.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 30 -extfile names -out server.pem",
    )
}

fn check_kills(bed: &TestBed, vendors: &Vendors) -> anyhow::Result<()> {
    let node = bed.fresh("sql-models")?;
    let authority = vendors.authority.to_string_lossy().into_owned();
    let environment = [("SSL_CERT_FILE", authority.as_str()), ("MODEL_KEY", KEY)];
    let lines = "ottla.sql.model.rate=1000\n";
    let [mut server] = SqlServer::start_with(bed, &node, lines, &environment)?;
    let rows = bed.pick(1000, 100);
    server.run(&statements(vendors.port, rows))?;
    for (stream, column) in STREAMS {
        server.run(&format!("CREATE STREAM {stream} AS SELECT id, {column} AS answer FROM notes;"))?;
    }
    let kills = bed.pick(8, 2);
    for kill in 1..=kills {
        let before = kill * rows * 3 / (kills + 1);
        until_within(TIMEOUT, || Ok(vendors.answered()? >= before))?;
        server.kill()?;
        server.restart()?;
    }
    for (stream, _) in STREAMS {
        until_within(TIMEOUT, || Ok(bed.committed(&node, stream)?.lines().count() >= rows))
            .with_context(|| format!("{stream} lacks rows"))?;
        check_rows(&bed.committed(&node, stream)?, rows).with_context(|| stream.to_owned())?;
    }
    check_audit(bed, &node, rows)?;
    eprintln!("      {} texts answered for {} rows", vendors.answered()?, rows * STREAMS.len());
    Ok(())
}

fn statements(port: u16, rows: usize) -> String {
    let mut text = String::new();
    for (provider, path) in [("openai", "/v1"), ("anthropic", ""), ("google", "")] {
        let url = format!("https://127.0.0.1:{port}{path}");
        let with = format!("PROVIDER='{provider}', MODEL='m', URL='{url}', KEY='${{env:MODEL_KEY}}'");
        let _ = writeln!(text, "CREATE MODEL {provider} WITH ({with}, SYSTEM='Repeat it.');");
    }
    text.push_str("CREATE STREAM notes (id INT KEY, text VARCHAR) WITH (KAFKA_TOPIC='notes', VALUE_FORMAT='JSON', PARTITIONS=2);\n");
    for row in 0..rows {
        let _ = writeln!(text, "INSERT INTO notes VALUES ({row}, 'text {row}');");
    }
    text
}

/// Each row must be there once, with the answer to its own text.
fn check_rows(written: &str, rows: usize) -> anyhow::Result<()> {
    let mut answers: BTreeMap<String, usize> = BTreeMap::new();
    for line in written.lines() {
        let row: Value = serde_json::from_str(line)?;
        *answers.entry(row["ANSWER"].to_string()).or_default() += 1;
    }
    let is_text = answers.keys().next().is_some_and(|answer| answer.starts_with('"'));
    let count: usize = answers.values().sum();
    ensure!(count == rows, "{count} rows were written for {rows}");
    // Embeddings only tell the length of the text.
    let missing = (0..rows).find(|row| is_text && answers.get(&format!("\"re: text {row}\"")) != Some(&1));
    ensure!(missing.is_none(), "the answer to text {missing:?} is missing, or there twice");
    Ok(())
}

/// Each question of a query must be in the audit topic once: one that was there was not asked again.
fn check_audit(bed: &TestBed, node: &Node<'_>, rows: usize) -> anyhow::Result<()> {
    let mut calls: BTreeMap<(String, String), usize> = BTreeMap::new();
    for line in bed.committed(node, "_ottla_model_calls")?.lines() {
        let call: Value = serde_json::from_str(line)?;
        ensure!(call["error"].is_null(), "a question has no answer: {call}");
        *calls.entry((call["query"].to_string(), call["question"].to_string())).or_default() += 1;
    }
    let twice = calls.iter().find(|(_, count)| **count > 1);
    ensure!(twice.is_none(), "{twice:?} was asked again");
    ensure!(
        calls.len() == rows * STREAMS.len(),
        "the audit topic has {} of {} questions",
        calls.len(),
        rows * STREAMS.len()
    );
    Ok(())
}
