//! The servers that recipes ask for, at the addresses that their pages name.

use std::any::Any;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use ottla_rival::files::renew;
use ottla_rival::{Bucket, Database, Kind, Server, install, ports};

use crate::clients::from_conda;
use crate::forwarder::Forwarder;
use crate::process::{execute, execute_ok};
use crate::scenarios::copy::warehouses::engine::CLICKHOUSE;
use crate::scenarios::embeddings::MINILM;
use crate::scenarios::tiered::Seaweed;
use crate::test_bed::TestBed;

pub(super) const HUB_PORT: u16 = 9400;

/// The id of a user without rights.
const OTHER_USER: u32 = 65534;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python/recipes");

/// Starts servers with their logs in a folder.
pub(crate) type Setup = fn(&TestBed, &Path) -> anyhow::Result<Servers>;

/// They run until this is dropped.
type Servers = Box<dyn Any>;

pub(crate) fn none(_: &TestBed, _: &Path) -> anyhow::Result<Servers> {
    Ok(Box::new(()))
}

pub(super) fn bucket(bed: &TestBed, _: &Path) -> anyhow::Result<Servers> {
    let store = Seaweed::start(bed, "archive")?;
    let mut create = Command::new("curl");
    create.args(["--silent", "--show-error", "--fail", "--noproxy", "*", "--request", "PUT"]);
    create.args(["--aws-sigv4", &format!("aws:amz:{}:s3", Bucket::REGION)]);
    create.args(["--user", &format!("{}:{}", Bucket::KEY_ID, Bucket::SECRET)]);
    create.arg(format!("{}/archive", store.bucket().endpoint()));
    execute_ok(create, "")?;
    Ok(Box::new((Forwarder::open(9000, store.bucket().port)?, store)))
}

/// PostgreSQL as it is after its installation.
pub(crate) fn postgres(_: &TestBed, _: &Path) -> anyhow::Result<Servers> {
    let postgres = Database::start(Kind::Postgres)?;
    postgres.run("\\connect postgres\ndrop database shop with (force);")?;

    Ok(Box::new((Forwarder::open(5432, postgres.client().port())?, postgres)))
}

pub(super) fn databases(bed: &TestBed, dir: &Path) -> anyhow::Result<Servers> {
    let postgres = Database::start(Kind::Postgres)?;
    let [second_port] = ports::free()?;
    let clickhouse = CLICKHOUSE.command(bed, dir, [8123, second_port])?;
    let clickhouse = Server::start(clickhouse, 8123, &dir.join("clickhouse.log"))?;
    Ok(Box::new((Forwarder::open(5432, postgres.client().port())?, postgres, clickhouse)))
}

/// A mirror with the real model, since the node's network leads nowhere.
pub(super) fn model_hub(bed: &TestBed, dir: &Path) -> anyhow::Result<Servers> {
    let folder = bed.work().join("minilm");
    let mut fetch = install::online(&bed.pair.ottla);
    fetch.args(["model", "fetch", MINILM]).arg(&folder);
    execute(fetch, "", Duration::from_secs(600))?.ok()?;
    let mut hub = Command::new("python3");
    hub.arg(format!("{PROGRAMS}/model_hub.py")).args([&HUB_PORT.to_string(), MINILM]).arg(folder);
    Ok(Box::new(Server::start(hub, HUB_PORT, &dir.join("hub.log"))?))
}

pub(super) fn opensearch(_: &TestBed, dir: &Path) -> anyhow::Result<Servers> {
    opensearch_at(9200, dir)
}

pub(crate) fn opensearch_at(port: u16, dir: &Path) -> anyhow::Result<Servers> {
    // The server's user may not have access to the work directory.
    let uid = fs::metadata("/proc/self")?.uid();
    let environment = Path::new("/tmp").join(format!("ottla-judges-{uid}-opensearch"));
    let lock = install::lock("opensearch")?;
    let home = environment.join("libexec/opensearch");
    let program = home.join("bin/opensearch");
    if !program.exists() {
        from_conda(&environment, &["opensearch=3.5.0"]).context("this scenario needs micromamba")?;
    }
    let data = home.join("data");
    renew(&data)?;
    let mut server = Command::new(program);
    // OpenSearch refuses to run as root, and writes into its home.
    if uid == 0 {
        let mut chown = Command::new("chown");
        chown.args(["-R", &OTHER_USER.to_string()]).arg(&home);
        execute_ok(chown, "")?;
        server.uid(OTHER_USER).gid(OTHER_USER).current_dir(&home);
    }
    server
        .env("OPENSEARCH_JAVA_HOME", environment.join("lib/jvm"))
        .env("OPENSEARCH_TMPDIR", &data)
        .env("TMPDIR", &data);
    server.env("OPENSEARCH_JAVA_OPTS", "-Xms256m -Xmx256m -XX:TieredStopAtLevel=1");
    server
        .args(["-Ediscovery.type=single-node", "-Ecluster.routing.allocation.disk.threshold_enabled=false"]);
    server.arg(format!("-Ehttp.port={port}"));
    Ok(Box::new((Server::start(server, port, &dir.join("opensearch.log"))?, lock)))
}
