//! Backups and restores, as a story in Python. It runs in a network of its own, so it starts Apache Kafka and the store itself.

use std::path::PathBuf;

use ottla_rival::{Node, Product};

use super::Scenario;
use super::operating::tell;
use crate::clients::own_or_from_conda;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "backup",
    about: "a cluster is backed up under load, destroyed and restored, whole and up to a time; also from Apache Kafka, and from S3",
    is_of_our_tools: false,
    run: |bed, report| tell(bed, report, "backup", || arguments(bed)),
};

/// The program of SeaweedFS, the address of a formatted node of Apache Kafka, and the command that starts that.
fn arguments(bed: &TestBed) -> anyhow::Result<Vec<PathBuf>> {
    let weed =
        if bed.quick { PathBuf::new() } else { own_or_from_conda(bed.work(), "weed", "seaweedfs=4.18")? };
    let kafka = Node::formatted(&bed.pair, Product::Kafka, "backup-source")?;
    let server = bed.pair.server(Product::Kafka, &kafka.properties());
    let command = [server.get_program()].into_iter().chain(server.get_args()).map(PathBuf::from);
    Ok([weed, kafka.bootstrap().into()].into_iter().chain(command).collect())
}
