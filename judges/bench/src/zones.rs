//! Installs what the benchmark of `ottla.cross.zone` needs, and runs each part of its program in `python/` in namespaces of its own.

use std::fs;
use std::iter;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use clap::Args;
use ottla_rival::conda::own_or_from_conda;
use ottla_rival::files::renew;
use ottla_rival::{Kafka, install, virtual_environment};

const SOURCES: &str = env!("CARGO_MANIFEST_DIR");

const PARTS: [&str; 8] =
    ["traffic", "bystanders", "idempotence", "faults", "sweep", "producers", "clients", "cost"];

/// Options for measuring the traffic between zones.
#[derive(Debug, Args)]
pub struct ZonesOptions {
    /// The parts to run. The part sweep waits for eleven minutes; clients and cost are checks
    #[arg(long, value_delimiter = ',', default_value = "traffic,bystanders,idempotence,faults,sweep", value_parser = PARTS)]
    parts: Vec<String>,
    /// Only these cases of a part: paced/java/store for producers, cut for clients, quiet for cost
    #[arg(long, value_delimiter = ',')]
    cases: Vec<String>,
    /// Rounds of traffic, bystanders and idempotence
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// How long each case of producers is measured
    #[arg(long, default_value_t = 15)]
    seconds: u32,
    /// The binary of Ottla
    #[arg(long, value_name = "FILE", default_value = "target/release/ottla")]
    ottla: PathBuf,
    /// A directory with the jars of Apache Kafka; without it they are downloaded
    #[arg(long, value_name = "DIR")]
    libs: Option<PathBuf>,
    /// The directory for downloads, data and logs
    #[arg(long, default_value = "target/bench-zones")]
    work: PathBuf,
}

/// Measures and prints the figures. Fails if a part finds a violation.
pub fn run(options: &ZonesOptions) -> anyhow::Result<()> {
    let ottla =
        options.ottla.canonicalize().with_context(|| format!("no binary {}", options.ottla.display()))?;
    install::packages_unless(
        || ["/sbin/ip", "/usr/sbin/nft"].iter().all(|program| Path::new(program).exists()),
        &["iproute2", "nftables"],
    )?;

    let sources = Path::new(SOURCES);
    let kafka = Kafka::prepare(&options.work, options.libs.as_deref(), Some(&sources.join("java")))?;
    let work = &kafka.work;
    let python = virtual_environment(&work.join("python"), &sources.join("python/requirements.txt"), &[])?;
    let weed = own_or_from_conda(work, "weed", "seaweedfs=4.18")?;

    let go_client = work.join("go-client");
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(&go_client).arg("./zones").current_dir(sources.join("go"));
    ottla_rival::run(&mut build)?;

    // With the options for a quick start, Java encrypts without the processor's instructions, and cannot follow the load.
    let java = kafka.java_as_shipped(&["-Xmx512M"]);
    let java_words = iter::once(java.get_program()).chain(java.get_args());
    let mut arguments: Vec<String> = java_words.map(|word| format!("--java={}", word.display())).collect();
    arguments.extend([
        format!("--ottla={}", ottla.display()),
        format!("--weed={}", weed.display()),
        format!("--go-client={}", go_client.display()),
        format!("--cases={}", options.cases.join(",")),
        format!("--rounds={}", options.rounds),
        format!("--seconds={}", options.seconds),
    ]);

    renew(&work.join("run"))?;
    for part in &options.parts {
        let folder = work.join("run").join(part);
        fs::create_dir_all(&folder)?;

        // When the program ends, the kernel ends all that it has started.
        let mut unshare = Command::new("unshare");
        unshare.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
        unshare.arg(&python).args(["-B", "-u"]).arg(sources.join("python/zones.py"));
        let status = unshare.arg(part).args(&arguments).current_dir(&folder).status()?;
        ensure!(status.success(), "the part {part} has failed; its logs are in {}", folder.display());
    }
    Ok(())
}
