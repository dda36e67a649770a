//! Test suites of other projects' clients and of Apache Kafka itself, as scenarios.
//!
//! The tests come from public registries and stay in the work directory. This repository only has a [`List`] for each
//! suite: the names of the tests that pass on Apache Kafka, whether they pass on Ottla, and if not, what is missing. A
//! listed test that fails, is skipped or does not run at all is a failure.

mod crate_tests;
mod franz_go;
mod java;
mod kafka_python;
mod karapace;
mod list;
mod outcome;
mod rdkafka;
mod rskafka;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use ottla_rival::Product;

pub(crate) use franz_go::SCENARIO as FRANZ_GO;
pub(crate) use java::SCENARIO as JAVA;
pub(crate) use kafka_python::SCENARIO as KAFKA_PYTHON;
pub(crate) use karapace::SCENARIO as KARAPACE;
pub(crate) use rdkafka::SCENARIO as RDKAFKA;
pub(crate) use rskafka::SCENARIO as RSKAFKA;

use crate::report::Report;
use crate::test_bed::TestBed;
use list::{Expected, List, Test};
use outcome::Outcome;

/// The folder with our files for each suite.
const SUITES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/suites");

/// Runs the selected tests of a suite and reports the result of each.
fn judge(
    bed: &TestBed,
    report: &mut Report,
    list: &str,
    run: impl FnOnce(&[&Test<'_>]) -> anyhow::Result<Vec<Outcome>>,
) -> anyhow::Result<()> {
    let list = List::parse(list)?;
    let wanted: Vec<&Test<'_>> = list.tests.iter().filter(|test| is_wanted(bed, test)).collect();
    let wanted = bed.slice.of(&wanted);
    if wanted.is_empty() {
        return Ok(());
    }

    let outcomes = run(wanted)?;
    for test in wanted {
        let absent = match test.expected {
            Expected::Holds { .. } => None,
            Expected::Untried => Some("it is listed as untried"),
            Expected::Absent(missing) | Expected::Uncounted(missing) => Some(missing),
        };
        let outcome = outcome::of(test.name, &outcomes);
        report.test(test.name, outcome.took, absent, outcome.into_result());
    }
    Ok(())
}

/// By default the tests that are expected to pass, or with `--quick` those marked as quick. Absent and untried ones run
/// only on request, or on Apache Kafka.
fn is_wanted(bed: &TestBed, test: &Test<'_>) -> bool {
    let is_counted = match test.expected {
        Expected::Holds { quick } => quick || !bed.quick,
        Expected::Absent(_) | Expected::Untried => {
            !bed.quick && (bed.absent || bed.subject == Product::Kafka)
        }
        Expected::Uncounted(_) => false,
    };
    is_counted && bed.only.as_ref().is_none_or(|part| test.name.contains(part.as_str()))
}

/// The directory for a suite's downloads and builds.
fn work_dir(bed: &TestBed, suite: &str) -> anyhow::Result<PathBuf> {
    let dir = bed.work().join("suites").join(suite);
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(dir)
}

/// The folder with our files for a suite.
fn ours(suite: &str) -> PathBuf {
    Path::new(SUITES).join(suite)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_valid_and_not_empty() {
        for suite in fs::read_dir(SUITES).unwrap() {
            let path = suite.unwrap().path().join("tests.tsv");
            let text = fs::read_to_string(&path).unwrap();
            let list = List::parse(&text).unwrap_or_else(|error| panic!("{}: {error:#}", path.display()));
            let holds = list.tests.iter().filter(|test| matches!(test.expected, Expected::Holds { .. }));
            assert!(holds.count() > 0, "{}", path.display());
        }
    }
}
