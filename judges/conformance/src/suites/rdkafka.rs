//! The integration tests of the crate rdkafka, the Rust bindings of librdkafka.

use super::crate_tests::CrateTests;
use super::{judge, work_dir};
use crate::report::Report;
use crate::scenarios::Scenario;
use crate::test_bed::TestBed;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "rdkafka",
    about: "the tests of librdkafka's crate: consumers, producers, administration, transactions",
    is_of_our_tools: false,
    run: run_suite,
};

const LIST: &str = include_str!("../../suites/rdkafka/tests.tsv");

const VERSION: &str = "0.39.0";

/// The tests use broker 0, and expect three partitions in automatically created topics.
const SETTINGS: &[(&str, &str)] = &[("node.id", "0"), ("num.partitions", "3")];

fn run_suite(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    judge(bed, report, LIST, |tests| {
        let of_crate = CrateTests::build(&work_dir(bed, SCENARIO.name)?, "rdkafka", VERSION, "", |_| Ok(()))?;
        let node = bed.fresh_with(SCENARIO.name, SETTINGS)?;
        let environment = [("KAFKA_HOST", &*node.bootstrap()), ("KAFKA_VERSION", "4.3.0")];
        tests.iter().map(|test| of_crate.run(test, &environment, node.dir())).collect()
    })
}
