//! Local models give the vectors of Python's `sentence-transformers`, on all servers of a service, and do not slow down producers.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::{Node, Product};
use serde_json::{Value, json};

use super::Scenario;
use crate::clients::from_conda;
use crate::http;
use crate::process::{execute, execute_ok, until_within};
use crate::report::Report;
use crate::sql_server::SqlServer;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "embeddings",
    about: "local models beside sentence-transformers; a producer beside a busy model",
    is_of_our_tools: true,
    run,
};

pub(super) const MINILM: &str = "sentence-transformers/all-MiniLM-L6-v2";
const MODELS: [&str; 3] =
    [MINILM, "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2", "intfloat/e5-small-v2"];
const PACKAGES: [&str; 4] =
    ["python=3.12", "sentence-transformers=5.3.0", "transformers=4.57.6", "pytorch=*=cpu*"];

/// Texts with their vectors of MiniLM, as `embeddings.py record` prints them. The last text is too long for it.
const RECORDED: &str = include_str!("../../fixtures/minilm.jsonl");

/// Models have the lowest priority, so other scenarios can keep them waiting.
const PATIENCE: Duration = Duration::from_secs(1800);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let statement = fetch(bed, MINILM)?;
    let node = bed.fresh("embeddings")?;
    let [mut server, other] = SqlServer::start(bed, &node)?;
    server.run(&statement)?;
    report.check("a stream gets the recorded vectors, and DESCRIBE MODEL counts the long text", || {
        check_recorded(&server, &other)
    });
    drop(other);
    report.check("after a kill, chunks without addresses get their nearest labels", || {
        server.kill()?;
        server.restart()?;
        check_labels(&server)
    });
    if bed.quick {
        return Ok(());
    }
    report.check("a server fetches a model by its name, and pins the same files", || {
        server.run(&format!("CREATE MODEL named WITH (PROVIDER='local', MODEL='{MINILM}');"))?;
        let (named, folder) = (describe(&server, "named")?, describe(&server, "embedder")?);
        let fingerprint = property(&named, "FINGERPRINT")?;
        ensure!(
            fingerprint == property(&folder, "FINGERPRINT")? && property(&named, "REVISION")?.len() == 40,
            "{named}"
        );
        Ok(())
    });
    report.check("a busy model does not slow down a producer", || check_latency(bed, &node, &server));
    drop((server, node));
    let python = python(bed)?;
    for model in MODELS {
        report.check(&format!("{model} gives the tokens and vectors of sentence-transformers"), || {
            fetch(bed, model)?;
            compare(bed, &python, model)
        });
    }
    Ok(())
}

fn folder(bed: &TestBed, model: &str) -> PathBuf {
    bed.work().join("embedding-models").join(model)
}

/// Returns the statement that creates the model as `embedder`.
fn fetch(bed: &TestBed, model: &str) -> anyhow::Result<String> {
    let mut ottla = Command::new(&bed.pair.ottla);
    ottla.args(["model", "fetch", model]).arg(folder(bed, model));
    Ok(execute(ottla, "", PATIENCE)?.ok()?.stdout)
}

fn describe(server: &SqlServer, model: &str) -> anyhow::Result<Value> {
    let (status, answer) =
        http::ask(server.port(), "POST /ksql", &json!({ "ksql": format!("DESCRIBE MODEL {model};") }))?;
    ensure!(status == 200, "{answer}");
    Ok(answer[0].clone())
}

fn property<'a>(model: &'a Value, name: &str) -> anyhow::Result<&'a str> {
    let found =
        model["properties"].as_array().into_iter().flatten().find(|property| property["name"] == name);
    found.and_then(|property| property["value"].as_str()).with_context(|| format!("{model} has no {name}"))
}

/// Creates a stream with these texts. Their numbers are the column `id`.
fn create_stream(server: &SqlServer, name: &str, texts: &[&str]) -> anyhow::Result<()> {
    let with = format!("KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON', PARTITIONS=1");
    let insert = |(id, text): (usize, &&str)| format!("INSERT INTO {name} VALUES ({id}, '{text}');");
    let inserts: String = texts.iter().enumerate().map(insert).collect();
    server.run(&format!("CREATE STREAM {name} (id INT, text VARCHAR) WITH ({with}); {inserts}"))
}

fn until_rows(server: &SqlServer, stream: &str, count: usize) -> anyhow::Result<Vec<Value>> {
    let mut rows = Vec::new();
    until_within(PATIENCE, || {
        rows = server.rows(&format!("SELECT * FROM {stream};"))?.unwrap_or_default();
        Ok(rows.len() >= count)
    })?;
    ensure!(rows.len() == count, "{stream} has {} rows for {count}", rows.len());
    Ok(rows)
}

fn check_recorded(server: &SqlServer, other: &SqlServer) -> anyhow::Result<()> {
    let recorded: Vec<Value> = RECORDED.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let texts: Vec<&str> = recorded.iter().filter_map(|case| case["text"].as_str()).collect();
    create_stream(server, "notes", &texts)?;
    other.run("CREATE STREAM vectors AS SELECT id, AI_EMBEDDING('embedder', text) AS v FROM notes;")?;
    for (row, case) in until_rows(server, "vectors", texts.len())?.iter().zip(&recorded) {
        let [own, expected] =
            [&row[1], &case["vector"]].map(|vector| serde_json::from_value::<Vec<f64>>(vector.clone()));
        let (own, expected) = (own?, expected?);
        let gap = own.iter().zip(&expected).map(|(own, expected)| (own - expected).abs()).fold(0.0, f64::max);
        ensure!(own.len() == expected.len() && gap < 2e-5, "the vector of {} is off by {gap}", case["text"]);
    }
    // Each server counts the texts of its own partitions.
    let described = [describe(server, "embedder")?, describe(other, "embedder")?];
    let warns = |model: &Value| {
        model["warnings"][0]["message"].as_str().is_some_and(|text| text.contains("TEXT_CHUNKS(text, 200)"))
    };
    ensure!(described.iter().any(warns), "no server warns: {described:?}");
    let refusal =
        server.run("CREATE STREAM sums AS SELECT AI_COMPLETE('embedder', text) AS s FROM notes;").err();
    ensure!(
        refusal.is_some_and(|error| error.to_string().contains("writes no text")),
        "AI_COMPLETE is not refused"
    );
    server.run("TERMINATE ALL;")
}

fn check_labels(server: &SqlServer) -> anyhow::Result<()> {
    create_stream(
        server,
        "mails",
        &["I want my money back. Write to ann@example.com.\n\nThe parcel has not arrived."],
    )?;
    server.run(
        "CREATE STREAM parts AS SELECT EXPLODE(TEXT_CHUNKS(AI_REDACT(text), 20)) AS part FROM mails;
         CREATE STREAM sorted AS SELECT part, AI_CLASSIFY('embedder', part, ARRAY['delivery', 'refund']) AS label FROM parts;",
    )?;
    let rows = until_rows(server, "sorted", 2)?;
    let expected = [
        json!(["I want my money back. Write to [EMAIL].\n\n", "refund"]),
        json!(["The parcel has not arrived.", "delivery"]),
    ];
    ensure!(rows == expected, "the rows are {rows:?}");
    Ok(())
}

/// The backlog takes the model minutes, so it is busy during the whole second measurement.
fn check_latency(bed: &TestBed, node: &Node<'_>, server: &SqlServer) -> anyhow::Result<()> {
    create_stream(server, "probes", &[])?;
    create_stream(server, "backlog", &[])?;
    let mut produce = Command::new(&bed.pair.ottla);
    produce.args(["produce", "backlog", "--bootstrap-server", &node.bootstrap()]);
    let line = format!("{}\n", json!({ "id": 0, "text": "The parcel came two days late. ".repeat(8) }));
    execute_ok(produce, &line.repeat(20_000))?;
    let [idle, idle_p99] = latency(bed, node)?;
    server.run("CREATE STREAM busy AS SELECT AI_EMBEDDING('embedder', text) AS v FROM backlog;")?;
    until_within(PATIENCE, || {
        Ok(server.rows("SELECT * FROM busy LIMIT 1;")?.is_ok_and(|rows| !rows.is_empty()))
    })?;
    let [busy, busy_p99] = latency(bed, node)?;
    eprintln!(
        "      p50 and p99: {idle} and {idle_p99} ms beside an idle model, {busy} and {busy_p99} ms beside a busy one"
    );
    ensure!(busy <= 2 * idle + 1, "the median has risen from {idle} to {busy} ms");
    Ok(())
}

/// The median and the 99th percentile of a producer at 1,000 records a second, in milliseconds.
fn latency(bed: &TestBed, node: &Node<'_>) -> anyhow::Result<[u64; 2]> {
    let mut producer = bed.tool(Product::Ottla, "producer-perf-test")?;
    producer.args("--topic probes --num-records 8000 --record-size 100 --throughput 1000".split(' '));
    producer.args(["--bootstrap-server", &node.bootstrap(), "--command-property", "linger.ms=0"]);
    let output = execute_ok(producer, "")?.stdout;
    let percentile = |end: &str| {
        let number = output.rsplit_once(end).and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok());
        number.with_context(|| format!("the producer has printed {output}"))
    };
    Ok([percentile(" ms 50th")?, percentile(" ms 99th")?])
}

/// Python with `sentence-transformers`. conda-forge has a build of PyTorch without the libraries for GPUs.
fn python(bed: &TestBed) -> anyhow::Result<PathBuf> {
    let environment = bed.work().join("sentence-transformers");
    let python = environment.join("bin/python");
    if !python.exists() {
        from_conda(&environment, &PACKAGES).context("this scenario needs micromamba")?;
    }
    Ok(python)
}

fn compare(bed: &TestBed, python: &Path, model: &str) -> anyhow::Result<()> {
    let program = bed.pair.ottla.with_file_name("examples/embed");
    ensure!(
        fs::exists(&program)?,
        "there is no {}: cargo build -p ottla-embedding --example embed",
        program.display()
    );
    let mut python = Command::new(python);
    python
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/python/embeddings.py"))
        .arg("compare")
        .arg(program)
        .arg(folder(bed, model));
    eprintln!("      {}", execute(python, "", PATIENCE)?.ok()?.stdout.trim());
    Ok(())
}
