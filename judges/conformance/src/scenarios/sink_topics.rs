//! Each built-in sink with five ordinary kinds of topics. The table is in `python/sinks`; here the servers of other scenarios are started
//! for it. `--test` takes the name of a sink.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use ottla_rival::files::renew;
use ottla_rival::{Database, Kind, Product, ports};
use serde_json::json;

use super::Scenario;
use super::cloud_sources::mock::Mock;
use super::connectors::Node;
use super::copy::warehouses::Warehouse;
use super::copy::warehouses::engine::{Engine, Program};
use super::iceberg::report_checks;
use crate::clients::{own_or_from_conda, virtual_environment};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "sink-topics",
    about: "each sink delivers JSON, text, Avro and SQL's windows, or refuses with a remedy that works; sinks with large servers in the full form",
    is_of_our_tools: true,
    run,
};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python/sinks");

/// How long the program may run.
const PATIENCE: Duration = Duration::from_secs(1800);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // Only a node of Ottla tells sinks the keys of SQL.
        return Ok(());
    }
    let is_wanted = |name: &str| !bed.quick && bed.only.as_ref().is_none_or(|only| name.contains(only));
    let python = match bed.quick {
        true => "python3".into(),
        false => virtual_environment(
            &bed.work().join("sink-topics"),
            &Path::new(PROGRAMS).join("requirements.txt"),
            &[],
        )?,
    };
    let node = Node::start_named(bed, "sink-topics", &[])?;
    let mut site = json!({
        "ottla": bed.pair.ottla, "dir": node.dir(), "kafka": node.bootstrap(), "connect": node.connect_port(), "sql": node.sql_port(),
        "ports": ports::free::<3>()?, "quick": bed.quick, "only": bed.only,
    });
    let (mut databases, mut engines) = (Vec::new(), Vec::new());
    for (name, kind) in [("postgres", Kind::Postgres), ("mariadb", Kind::MariaDb)] {
        if name == "postgres" || is_wanted("jdbc-mariadb") {
            let database = Database::start(kind)?;
            let client = database.client().command("shop");
            let words = std::iter::once(client.get_program()).chain(client.get_args());
            let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
            site[name] = json!({"settings": database.jdbc_settings(), "client": words});
            databases.push(database);
        }
    }
    for warehouse in Warehouse::ALL.into_iter().filter(|warehouse| is_wanted(warehouse.name())) {
        let dir = node.dir().join(warehouse.name());
        renew(&dir)?;
        let engine = Engine::start(bed, Program::of(warehouse), &dir)?;
        site[warehouse.name()] = engine.port.into();
        engines.push(engine);
    }
    let cloud = is_wanted("pubsub").then(|| Mock::start(bed, node.dir())).transpose()?;
    if let Some(mock) = &cloud {
        site["pubsub"] = json!({"control": mock.control, "endpoint": mock.endpoint, "keys": mock.dir, "trust": mock.trust()});
    }
    for (name, program, package) in
        [("mongodb", "mongod", super::mongodb::PACKAGE), ("redis", "redis-server", "redis-server=8")]
    {
        if is_wanted(name) || name == "redis" && is_wanted("redis-tables") {
            site[name] = json!(own_or_from_conda(bed.work(), program, package)?);
        }
    }

    let table_ports @ [_, port] = ports::free()?;
    site["table_ports"] = json!(table_ports);
    let _opensearch = is_wanted("opensearch-tables")
        .then(|| super::recipes::servers::opensearch_at(port, node.dir()))
        .transpose()?;

    let mut program = Command::new(python);
    program.arg(Path::new(PROGRAMS).join("main.py")).env("SITE", site.to_string());
    let checked = report_checks(report, &program, PATIENCE, &node.dir().join("program.log"));
    databases.iter_mut().try_for_each(|database| database.stop_within(Duration::from_secs(30)))?;
    checked
}
