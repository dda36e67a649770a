//! Questions over topics, asked as users of PostgreSQL ask them.
//!
//! Each part has a node of its own and a program in `python/questions`, which reports its checks. PostgreSQL, DuckDB or a model says
//! what is right.

mod secured;

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use ottla_rival::files::see;
use ottla_rival::{Cluster, Database, Kind, Product, fetch_jars, ports};
use serde_json::Value;

use self::secured::SecuredNode;
use super::Scenario;
use crate::clients;
use crate::process::{TIMEOUT, execute, follow, until};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "questions",
    about: "SQL over topics beside PostgreSQL; PostgreSQL's clients; files and rights",
    is_of_our_tools: true,
    run: |bed, report| run(bed, report, PARTS),
};

pub(super) const HEAVY: Scenario = Scenario {
    name: "questions-heavy",
    about: "TPC-H beside DuckDB; cancelling, and the limits of time and memory",
    is_of_our_tools: true,
    run: |bed, report| run(bed, report, HEAVY_PARTS),
};

pub(super) const VIEWS: Scenario = Scenario {
    name: "views",
    about: "materialized views beside PostgreSQL, and Nexmark beside DuckDB; dbt, subscribers and erasure",
    is_of_our_tools: true,
    run: |bed, report| run(bed, report, VIEW_PARTS),
};

pub(super) const VIEW_FAILOVER: Scenario = Scenario {
    name: "views-failover",
    about: "materialized views beside PostgreSQL, on three nodes that are killed",
    is_of_our_tools: true,
    run: |bed, report| {
        run(
            bed,
            report,
            &[&[
                Part { name: "failover", program: "views.failover", node: NodeKind::Three("") },
                Part { name: "reads", program: "view_reads.failover", node: NodeKind::Three("") },
            ]],
        )
    },
};

pub(super) const VIEW_EPOCHS: Scenario = Scenario {
    name: "views-epochs",
    about: "materialized views show only true totals, on three nodes that are killed or upgraded",
    is_of_our_tools: true,
    run: |bed, report| run(bed, report, &[&EPOCH_PARTS[..bed.pick(3, 2)]]),
};

pub(super) const VIEW_LIFETIME: Scenario = Scenario {
    name: "views-lifetime",
    about: "materialized views and their sinks stay equal to PostgreSQL through retention, migrations and redeployment",
    is_of_our_tools: true,
    run: |bed, report| run(bed, report, LIFETIME_PARTS),
};

pub(super) const VIEW_EVENT_TIME: Scenario = Scenario {
    name: "views-event-time",
    about: "declared sources and plain views work, windows close with PostgreSQL's rows, alerts fire once, and views call models",
    is_of_our_tools: true,
    run: |bed, report| run(bed, report, EVENT_TIME_PARTS),
};

const EVENT_TIME_PARTS: &[&[Part]] = &[
    &[
        Part { name: "generated", program: "event_time", node: NodeKind::WithViews },
        Part { name: "failover", program: "event_time.failover", node: NodeKind::Three("") },
    ],
    &[
        Part { name: "relations", program: "relations", node: NodeKind::WithViews },
        Part { name: "secured", program: "relations.secured", node: NodeKind::Secured },
        Part { name: "models", program: "models", node: NodeKind::WithViews },
        Part { name: "model-permissions", program: "models.secured", node: NodeKind::Secured },
        Part { name: "model-kills", program: "models.failover", node: NodeKind::Three("") },
    ],
];

const LIFETIME_PARTS: &[&[Part]] = &[
    &[
        Part { name: "generated", program: "view_lifetime", node: NodeKind::WithViews },
        Part { name: "clock", program: "view_lifetime.clock", node: NodeKind::WithClock },
    ],
    &[
        Part { name: "history", program: "view_history", node: NodeKind::WithViews },
        Part {
            name: "cluster",
            program: "view_history",
            node: NodeKind::Three("log.segment.delete.delay.ms=0\n"),
        },
    ],
];

/// The last one builds an earlier release, so the quick form leaves it out.
const EPOCH_PARTS: [Part; 3] = [
    Part { name: "transfers", program: "view_epochs.transfers", node: NodeKind::Three("") },
    Part {
        name: "long",
        program: "view_epochs.long_epochs",
        node: NodeKind::Three("ottla.sql.memory=16777216\n"),
    },
    Part { name: "upgrade", program: "view_epochs.upgrade", node: NodeKind::Upgraded("8fb4b272") },
];

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python/questions");

/// The project that names PostgreSQL's JDBC driver.
const POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/java/questions/pom.xml");

/// How long the program of a part may run.
const PATIENCE: Duration = Duration::from_secs(3 * 3600);

#[derive(Debug)]
struct Part {
    name: &'static str,
    /// The argument of `main.py`.
    program: &'static str,
    node: NodeKind,
}

#[derive(Debug)]
enum NodeKind {
    /// With these further settings.
    Plain(&'static [(&'static str, &'static str)]),
    Secured,
    /// With streaming SQL, which keeps the views.
    WithViews,
    /// The same, with a clock that is ahead by the seconds in the file `clock`.
    WithClock,
    /// With these further settings. The program has them killed and started.
    Three(&'static str),
    /// Three that run this release until they are killed.
    Upgraded(&'static str),
}

/// The parts of a row run one after the other, and the rows side by side.
const PARTS: &[&[Part]] = &[
    &[
        Part { name: "analysts", program: "analysts", node: NodeKind::Plain(&[]) },
        Part { name: "analysts/generated", program: "generated", node: NodeKind::Plain(&[]) },
    ],
    &[
        Part { name: "clients", program: "clients", node: NodeKind::Plain(&[]) },
        Part { name: "limits/files", program: "limits.files", node: NodeKind::Plain(&[]) },
        Part { name: "limits/rights", program: "limits.rights", node: NodeKind::Secured },
    ],
    &[
        Part {
            name: "analysts/latest",
            program: "state",
            node: NodeKind::Plain(&[("log.cleaner.backoff.ms", "100")]),
        },
        Part { name: "analysts/captured", program: "captured", node: NodeKind::WithViews },
        Part { name: "clients/libraries", program: "libraries", node: NodeKind::Plain(&[]) },
    ],
];

const VIEW_PARTS: &[&[Part]] = &[
    &[
        Part { name: "generated", program: "views", node: NodeKind::Plain(&[]) },
        Part { name: "answers", program: "view_answers", node: NodeKind::Plain(&[]) },
        Part { name: "reads", program: "view_reads", node: NodeKind::WithViews },
        Part { name: "secured", program: "view_users.secured", node: NodeKind::Secured },
    ],
    &[
        Part { name: "nexmark", program: "nexmark", node: NodeKind::WithViews },
        Part { name: "users", program: "view_users", node: NodeKind::WithViews },
    ],
];

/// The parts that need much CPU, or that judge how long the node takes.
const HEAVY_PARTS: &[&[Part]] = &[
    &[
        Part { name: "tpch", program: "tpch", node: NodeKind::Plain(&[]) },
        Part {
            name: "limits/isolation",
            program: "isolation",
            node: NodeKind::Plain(&[("ottla.query.process.memory", "268435456")]),
        },
    ],
    &[
        Part { name: "limits/cancel", program: "limits.cancel", node: NodeKind::Plain(&[]) },
        Part {
            name: "limits/timeout",
            program: "limits.timeout",
            node: NodeKind::Plain(&[("ottla.query.timeout.ms", "2000")]),
        },
        Part {
            name: "limits/memory",
            program: "limits.memory",
            node: NodeKind::Plain(&[("ottla.query.memory", "16777216")]),
        },
    ],
];

/// What all parts share.
#[derive(Debug)]
struct Shared<'a> {
    bed: &'a TestBed,
    python: PathBuf,
    jars: PathBuf,
    pgx: PathBuf,
    postgres: Database,
    seed: u64,
}

/// Where a program finds its node.
#[derive(Debug)]
struct Place<'a> {
    dir: &'a Path,
    bootstrap: String,
    query_port: u16,
}

fn run(bed: &TestBed, report: &mut Report, rows: &[&[Part]]) -> anyhow::Result<()> {
    ensure!(bed.subject == Product::Ottla, "only Ottla answers questions");
    must_be_full(bed)?;
    let is_selected = |part: &&Part| bed.selects(part.name);
    let rows: Vec<Vec<&Part>> = rows.iter().map(|row| row.iter().filter(is_selected).collect()).collect();
    ensure!(rows.iter().any(|row| !row.is_empty()), "no part has such a name");

    let work = bed.work().join("questions");
    fs::create_dir_all(&work)?;
    let python = clients::virtual_environment(
        &bed.shared.join("questions-venv"),
        &Path::new(PROGRAMS).join("requirements.txt"),
        &[],
    )?;
    let jars = work.join("jars");
    fetch_jars(Path::new(POM), &jars)?;
    let (pgx, postgres) = (clients::go(bed.work(), "questions")?, Database::start(Kind::Postgres)?);
    let shared = Shared { bed, python, jars, pgx, postgres, seed: bed.seed.unwrap_or(1) };
    report.at_once(&rows, |parts, report| {
        for part in parts {
            if let Err(error) = shared.run(part, report) {
                report.check(&format!("{}: to its end", part.name), || Err(error));
            }
        }
    });
    Ok(())
}

/// Without a question, a full build asks for one, and other builds name the feature. Older ones lack the tool.
fn must_be_full(bed: &TestBed) -> anyhow::Result<()> {
    let query = |arguments: &[&str]| {
        let mut query = Command::new(&bed.pair.ottla);
        query.arg("query").args(arguments);
        execute(query, "", TIMEOUT)
    };
    let is_full = query(&["--help"])?.status == Some(0) && !query(&[])?.stderr.contains("feature full");
    ensure!(is_full, "{} answers no questions; build it with --features full", bed.pair.ottla.display());
    Ok(())
}

impl Shared<'_> {
    fn run(&self, part: &Part, report: &mut Report) -> anyhow::Result<()> {
        let name = format!("questions-{}", part.name.replace('/', "-"));
        let [query_port, registry_port, connect_port, sql_port] = ports::free()?;
        let (mut program, sql) = (Command::new(&self.python), format!("127.0.0.1:{sql_port}"));
        let further = match part.node {
            NodeKind::Plain(further) => further,
            NodeKind::WithViews | NodeKind::WithClock => {
                &[("ottla.sql.listener", &*sql), ("log.segment.delete.delay.ms", "0")]
            }
            NodeKind::Three(_) | NodeKind::Upgraded(_) => return self.run_on_three(part, &name, report),
            NodeKind::Secured => {
                let node = SecuredNode::start(self.bed, &name, query_port)?;
                let place = Place { dir: &node.dir, bootstrap: node.bootstrap(), query_port };
                return self.follow(part, program, &place, report, &mut |_| Ok(()));
            }
        };
        let (listener, registry) = (format!("127.0.0.1:{query_port}"), format!("127.0.0.1:{registry_port}"));
        let connect = format!("127.0.0.1:{connect_port}");
        let spill = self.bed.work().join("nodes").join(&name).join("spill").display().to_string();
        let mut settings = vec![
            ("ottla.query.listener", &*listener),
            ("ottla.query.spill.dir", &spill),
            ("ottla.registry.listener", &registry),
            ("ottla.connect.listener", &connect),
            // Records have the times of their rows.
            ("log.retention.ms", "-1"),
        ];
        settings.extend(further);
        let mut node = self.bed.fresh_with(&name, &settings)?;
        if matches!(part.node, NodeKind::WithClock) {
            node.stop()?;
            node.set_launcher(&clients::faketime(self.bed.work(), &node.dir().join("clock"))?, None);
            node.start()?;
        }
        until_listening(registry_port)?;
        program
            .env("REGISTRY", format!("http://{registry}"))
            .env("CONNECT", format!("http://{connect}"))
            .env("SQL_SERVER", format!("http://{sql}"))
            .env("NODE_PID", node.server()?.pid().to_string());
        self.follow(
            part,
            program,
            &Place { dir: node.dir(), bootstrap: node.bootstrap(), query_port },
            report,
            &mut |_| Ok(()),
        )?;
        node.must_run()?;
        node.stop()
    }

    fn run_on_three(&self, part: &Part, name: &str, report: &mut Report) -> anyhow::Result<()> {
        let mut cluster = Cluster::formatted(&self.bed.pair, [Product::Ottla; 3], name)?;
        let ports: [u16; 9] = ports::free()?;
        for (id, ports) in (1..).zip(ports.chunks(3)) {
            let node = cluster.node(id);
            for (service, port) in ["query", "sql", "connect"].iter().zip(ports) {
                node.configure(&format!("ottla.{service}.listener=127.0.0.1:{port}\n"))?;
            }
            match part.node {
                NodeKind::Three(further) => node.configure(further)?,
                NodeKind::Upgraded(commit) => node.set_launcher(&[], Some(&self.bed.former(commit)?)),
                _ => {}
            }
        }
        cluster.start()?;
        (1..=3).for_each(|id| cluster.node(id).set_launcher(&[], None));

        let (mut program, dir) = (Command::new(&self.python), cluster.nodes()[0].dir().to_owned());
        program.env("QUERY_PORTS", format!("{},{},{}", ports[0], ports[3], ports[6]));
        program.env("CONNECT", format!("http://127.0.0.1:{}", ports[2]));
        program.env("SQL_SERVER", format!("http://127.0.0.1:{}", ports[1]));
        let place = Place { dir: &dir, bootstrap: cluster.bootstrap(), query_port: ports[0] };
        self.follow(part, program, &place, report, &mut |order| match (
            order["kill"].as_u64(),
            order["start"].as_u64(),
        ) {
            (Some(id), _) => cluster.node(id as usize).kill(),
            (_, id) => cluster
                .node(id.context("an unknown order")? as usize)
                .start()
                .and_then(|()| cluster.until_in_sync()),
        })
    }

    /// Runs the program of a part, and reports its checks. Its other lines are orders.
    fn follow(
        &self,
        part: &Part,
        mut program: Command,
        place: &Place<'_>,
        report: &mut Report,
        carry_out: &mut dyn FnMut(&Value) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        until_listening(place.query_port)?;
        program.arg(Path::new(PROGRAMS).join("main.py")).arg(part.program);
        program.env("OTTLA", &self.bed.pair.ottla).env("WORK", place.dir).env("BOOTSTRAP", &place.bootstrap);
        program.env("QUERY_PORT", place.query_port.to_string());
        program.env("POSTGRES_PORT", self.postgres.client().port().to_string());
        program.env("JDBC_JARS", self.jars.join("*")).env("PGX", &self.pgx);
        program.env("SIMULATOR", std::env::current_exe()?.with_file_name("view-simulator"));
        program.env("SEED", self.seed.to_string()).env("QUICK", self.bed.pick("0", "1"));
        let log = place.dir.join("program.log");
        let followed = follow(&program, PATIENCE, &log)?;
        for line in followed.lines {
            let line = line?;
            let result: Value =
                serde_json::from_str(&line).with_context(|| format!("the program has printed {line}"))?;
            if result["check"].is_null() {
                carry_out(&result)?;
                continue;
            }
            let what = format!("{}: {}", part.name, result["check"].as_str().unwrap_or_default());
            let took = Duration::from_secs_f64(result["seconds"].as_f64().unwrap_or_default());
            let failure =
                result["failure"].as_str().map(|failure| anyhow!("{failure}\n(seed {})", self.seed));
            report.test(&what, took, None, failure.map_or(Ok(()), Err));
        }
        followed.process.finish().with_context(|| see(&log))
    }
}

fn until_listening(port: u16) -> anyhow::Result<()> {
    until(|| Ok(TcpStream::connect(("127.0.0.1", port)).is_ok()))
        .with_context(|| format!("the node does not listen on port {port}"))
}
