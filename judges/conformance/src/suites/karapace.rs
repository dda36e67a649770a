//! Karapace's integration tests of its REST proxy, which has Confluent's API as ours does.
//!
//! No registry has them, so `--karapace DIR` names a checkout of the repository. What the tests import of Karapace itself is in our
//! `conftest.py`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_rival::files::{copy, renew};
use ottla_rival::{Product, ports};

use super::outcome::{self, Outcome};
use super::{Test, judge, ours, work_dir};
use crate::clients::virtual_environment;
use crate::process::log_to;
use crate::report::Report;
use crate::scenarios::Scenario;
use crate::test_bed::TestBed;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "karapace",
    about: "Karapace's tests of its REST proxy, from a checkout: --karapace DIR",
    is_of_our_tools: true,
    run: run_suite,
};

const LIST: &str = include_str!("../../suites/karapace/tests.tsv");

/// The folder with the tests, and the module that they share.
const TESTS: &str = "tests/integration/kafka_rest_apis";
const SHARED: &str = "tests/utils.py";

/// Where our answers differ on purpose: the file, what its test expects, and what it expects of us. All else in the test still counts.
const DIFFERENCES: &[(&str, &str, &str)] = &[
    // Confluent's proxy has one code for missing topics everywhere.
    ("test_rest.py", "== 40403, \"Error code does not match\"", "== 40401, \"Error code does not match\""),
    // Our messages also say which record is wrong.
    ("test_rest.py", "expected_error_message == res_json", "expected_error_message in res_json"),
    // The id depends on the tests before.
    ("test_rest.py", "format = AVRO, schema_id = 2\"", "format = AVRO, schema_id = \""),
    // The message is that of a Python library.
    ("test_rest_consumer.py", "str(data)\n        == ", "str(data)\n        != "),
];

/// Most tests only wait.
const WORKERS: &str = "8";

/// The time limit of all tests.
const TIMEOUT: Duration = Duration::from_secs(10 * 60);

fn run_suite(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let Some(checkout) = bed.karapace.as_deref().filter(|_| bed.subject == Product::Ottla) else {
        report.not_run("it needs --karapace DIR, a checkout of github.com/Aiven-Open/karapace");
        return Ok(());
    };
    judge(bed, report, LIST, |tests| {
        let dir = work_dir(bed, SCENARIO.name)?;
        let requirements = ours(SCENARIO.name).join("requirements.txt");
        let python = virtual_environment(&dir.join("venv"), &requirements, &[])?;
        run_tests(bed, &lay_out(checkout, &dir.join("source"))?, &python, tests)
    })
}

/// Copies the tests to a folder without the rest of Karapace.
fn lay_out(checkout: &Path, source: &Path) -> anyhow::Result<PathBuf> {
    ensure!(checkout.join(TESTS).is_dir(), "there is no {TESTS} in {}", checkout.display());
    renew(source)?;
    fs::create_dir_all(source.join("tests/integration"))?;
    copy(&checkout.join(TESTS), &source.join(TESTS))?;
    fs::copy(checkout.join(SHARED), source.join(SHARED))?;
    for (file, theirs, ours) in DIFFERENCES {
        let path = source.join(TESTS).join(file);
        let text = fs::read_to_string(&path)?;
        ensure!(text.contains(theirs), "{file} is of another version: it lacks {theirs:?}");
        fs::write(&path, text.replace(theirs, ours))?;
    }
    for folder in ["tests", "tests/integration"] {
        fs::write(source.join(folder).join("__init__.py"), "")?;
    }
    fs::copy(ours(SCENARIO.name).join("conftest.py"), source.join("tests/integration/conftest.py"))?;
    Ok(source.to_owned())
}

fn run_tests(
    bed: &TestBed,
    source: &Path,
    python: &Path,
    tests: &[&Test<'_>],
) -> anyhow::Result<Vec<Outcome>> {
    let [rest, registry] = ports::free()?.map(|port: u16| format!("127.0.0.1:{port}"));
    let settings = [("ottla.rest.listener", rest.as_str()), ("ottla.registry.listener", &registry)];
    let node = bed.fresh_with(SCENARIO.name, &settings)?;
    let outcomes = node.dir().join("outcomes.tsv");
    let mut pytest = Command::new(python);
    pytest.args(["-m", "pytest", "--tb=short", "-p", "no:cacheprovider", "-p", "outcomes", "-n", WORKERS]);
    pytest.args(["-o", "asyncio_mode=auto"]).args(tests.iter().map(|test| test.name));
    pytest
        .env("PYTHONPATH", format!("{}:{}", ours("kafka-python").display(), source.display()))
        .env("OUTCOMES", &outcomes)
        .env("BOOTSTRAP", node.bootstrap())
        .env("REST_URL", format!("http://{rest}"))
        .env("REGISTRY_URL", format!("http://{registry}"))
        .current_dir(source);
    let log = node.dir().join("tests.log");
    log_to(pytest, &log, TIMEOUT)?;
    outcome::parse(
        &fs::read_to_string(&outcomes).with_context(|| format!("no outcomes, see {}", log.display()))?,
    )
}
