//! The MCP server, with the protocol's own test suite and Python's client. A program in `python/mcp_server` runs the checks on two nodes:
//! an open one, and one with logins, ACLs, roles and hidden fields.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, anyhow};
use ottla_rival::files::see;
use ottla_rival::{Node, Product, ports};
use serde_json::{Value, json};

use super::Scenario;
use crate::clients;
use crate::process::follow;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "mcp",
    about: "assistants' tools: the protocol's suite, Python's client by HTTP and standard input, and random ACLs",
    is_of_our_tools: true,
    run,
};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python/mcp_server");

/// The first line of releases that tests the revision 2026-07-28.
const SUITE: &str = "@modelcontextprotocol/conformance@0.2.0-alpha.12";

/// How long the program may run.
const PATIENCE: Duration = Duration::from_secs(900);

const SECURED: [(&str, &str); 9] = [
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
    ),
    ("sasl.enabled.mechanisms", "PLAIN"),
    (
        "listener.name.sasl_plaintext.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_ann=\"secret\" user_bob=\"secret\" \
         user_dora=\"secret\" user_eve=\"secret\" user_root=\"secret\";",
    ),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS;User:root"),
    ("auto.create.topics.enable", "false"),
    ("ottla.console.roles", "look:dora;operate:bob;administer:ann,root"),
    ("ottla.console.masks", "customers:card"),
    ("ottla.mcp.allow.changes", "true"),
];

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    if bed.subject == Product::Kafka {
        // It has no console.
        return Ok(());
    }
    let work = bed.work().join("mcp");
    std::fs::create_dir_all(&work)?;
    let python =
        clients::virtual_environment(&work.join("venv"), &Path::new(PROGRAMS).join("requirements.txt"), &[])?;
    let modules = clients::node_modules(&work.join("suite"), &[SUITE])?;

    let (mut open, open_ports) = start(bed, "mcp-open", "127.0.0.1", &[])?;
    let [login] = ports::free()?.map(|port| format!("127.0.0.1:{port}"));
    let listener = format!("SASL_PLAINTEXT://{login}");
    // On a loopback address, users would not have to sign in.
    let (mut secured, mut secured_ports) =
        start(bed, "mcp-secured", "0.0.0.0", &[&SECURED[..], &[("listeners", listener.as_str())]].concat())?;
    secured_ports["login"] = login.into();

    let [model_port] = ports::free()?;
    let site = json!({
        "ottla": bed.pair.ottla,
        "work": open.dir(),
        "suite": modules.join("@modelcontextprotocol/conformance"),
        "open": open_ports,
        "secured": secured_ports,
        "modelPort": model_port,
        "seed": bed.seed.unwrap_or(1),
        "rounds": bed.pick(90, 3),
        "only": bed.only,
    });
    let mut program = Command::new(python);
    program.arg(Path::new(PROGRAMS).join("main.py")).arg(site.to_string());
    let log = open.dir().join("program.log");
    let followed = follow(&program, PATIENCE, &log)?;
    for line in followed.lines {
        let line = line?;
        let result: Value =
            serde_json::from_str(&line).with_context(|| format!("the program has printed {line}"))?;
        let took = Duration::from_secs_f64(result["seconds"].as_f64().unwrap_or_default());
        let outcome = result["failure"].as_str().map_or(Ok(()), |failure| Err(anyhow!("{failure}")));
        report.test(result["check"].as_str().unwrap_or_default(), took, None, outcome);
    }
    followed.process.finish().with_context(|| see(&log))?;
    open.must_run()?;
    secured.must_run()
}

/// A node with console, registry, SQL and Connect, and their addresses.
fn start<'a>(
    bed: &'a TestBed,
    name: &str,
    console_host: &str,
    settings: &[(&str, &str)],
) -> anyhow::Result<(Node<'a>, Value)> {
    let [port] = ports::free()?;
    let console = format!("{console_host}:{port}");
    let [registry, sql, connect] = ports::free()?.map(|port| format!("127.0.0.1:{port}"));
    let own = [
        ("ottla.console.listener", console.as_str()),
        ("ottla.registry.listener", &registry),
        ("ottla.sql.listener", &sql),
        ("ottla.connect.listener", &connect),
        ("group.initial.rebalance.delay.ms", "0"),
    ];
    let node = bed.fresh_with(name, &[&own[..], settings].concat())?;
    let console = format!("127.0.0.1:{port}");
    let ports = json!({"kafka": node.bootstrap(), "console": console, "registry": registry, "sql": sql, "connect": connect});
    Ok((node, ports))
}
