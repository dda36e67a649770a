//! The connectors for MongoDB on real servers, as stories in Python. `--test` takes the name of a story.

use std::path::PathBuf;

use super::Scenario;
use super::operating::tell;
use crate::clients::{java_connector, own_or_from_conda};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "mongodb",
    about: "changes of MongoDB once and in order, and an equal copy, through kill -9; elections, logins, shards and Debezium in the full form",
    is_of_our_tools: true,
    run,
};

/// The server on conda-forge.
pub(super) const PACKAGE: &str = "mongodb=8.3.7";

/// Each with the connectors in Java that it needs. The quick form has only the first.
const STORIES: [(&str, &[&str]); 6] = [
    ("copy", &[]),
    ("logins", &[]),
    ("shards", &[]),
    ("elections", &[]),
    ("java", &["debezium-mongodb", "mongodb"]),
    ("cost", &["mongodb"]),
];

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    for (story, connectors) in &STORIES[..bed.pick(STORIES.len(), 1)] {
        if bed.selects(story)
            && let Err(error) = tell(bed, report, "mongodb", || arguments(bed, story, connectors))
        {
            report.check(&format!("{story}: to its end"), || Err(error));
        }
    }
    Ok(())
}

/// A story reaches no registry from its network, so all is installed before.
fn arguments(bed: &TestBed, story: &str, connectors: &[&str]) -> anyhow::Result<Vec<PathBuf>> {
    let data_home = bed.work().join("data-home");
    for connector in connectors {
        java_connector(&bed.pair.ottla, &data_home, connector)?;
    }
    Ok(vec![story.into(), own_or_from_conda(bed.work(), "mongod", PACKAGE)?, data_home])
}
