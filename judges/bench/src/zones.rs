//! Installs what the benchmark of `ottla.cross.zone` needs, and runs its program in `python/` in namespaces of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use clap::Args;
use ottla_rival::conda::own_or_from_conda;
use ottla_rival::files::renew;
use ottla_rival::{install, virtual_environment};

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python");

/// Options for measuring the traffic between zones.
#[derive(Debug, Args)]
pub struct ZonesOptions {
    /// The parts to run. The last one waits for eleven minutes
    #[arg(long, value_delimiter = ',', default_value = "traffic,bystanders,idempotence,faults,sweep", value_parser = ["traffic", "bystanders", "idempotence", "faults", "sweep"])]
    parts: Vec<String>,
    /// Rounds of the first three parts
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The binary of Ottla
    #[arg(long, value_name = "FILE", default_value = "target/release/ottla")]
    ottla: PathBuf,
    /// The directory for downloads, data and logs
    #[arg(long, default_value = "target/bench-zones")]
    work: PathBuf,
}

/// Measures and prints the figures.
pub fn run(options: &ZonesOptions) -> anyhow::Result<()> {
    let ottla =
        options.ottla.canonicalize().with_context(|| format!("no binary {}", options.ottla.display()))?;
    install::packages_unless(
        || ["/sbin/ip", "/usr/sbin/nft"].iter().all(|program| Path::new(program).exists()),
        &["iproute2", "nftables"],
    )?;
    fs::create_dir_all(&options.work)?;
    let work = options.work.canonicalize()?;
    let python =
        virtual_environment(&work.join("python"), &Path::new(SOURCES).join("requirements.txt"), &[])?;
    let weed = own_or_from_conda(&work, "weed", "seaweedfs=4.18")?;
    renew(&work.join("run"))?;
    // When the program ends, the kernel ends all that it has started.
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    unshare.arg(python).args(["-B", "-u"]).arg(Path::new(SOURCES).join("zones.py")).args([ottla, weed]);
    let status = unshare
        .arg(options.rounds.to_string())
        .args(&options.parts)
        .current_dir(work.join("run"))
        .status()?;
    ensure!(status.success(), "the benchmark has failed; its logs are in {}", work.join("run").display());
    Ok(())
}
