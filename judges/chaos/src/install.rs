//! What a run needs from registries and compilers. The sandbox has no network, so this comes first, and stays.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use ottla_rival::{Kafka, build_commit, former_binary, install_packages, run, virtual_environment};

/// The folder of this crate.
pub(crate) const SOURCES: &str = env!("CARGO_MANIFEST_DIR");

/// The commit that rolling upgrades start from and go back to.
const FORMER: &str = "9ccdbc39";

/// A consumer of that release can panic while its node stops. The current code has no file of this name.
pub(crate) const FORMER_PANIC: &str = "panicked at crates/client/src/consumer/events.rs:251:";

/// Files that a run needs, each with its package of Debian.
const NETWORK_PACKAGES: [(&str, &str); 2] = [("/sbin/ip", "iproute2"), ("/usr/sbin/nft", "nftables")];
const DISK_PACKAGES: [(&str, &str); 1] = [("/sbin/mkfs.ext4", "e2fsprogs")];
const OTHER_PACKAGES: [(&str, &str); 1] = [("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")];

/// The work directory.
#[derive(Debug)]
pub(crate) struct Installed {
    work: PathBuf,
}

impl Installed {
    pub(crate) fn at(work: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(work).with_context(|| format!("cannot create {}", work.display()))?;
        Ok(Self { work: work.canonicalize()? })
    }

    /// Installs only what the sandbox's network needs.
    pub(crate) fn complete_network(&self) -> anyhow::Result<()> {
        let _lock = self.lock()?;
        install_missing(&NETWORK_PACKAGES)
    }

    /// Installs only what the sandbox's network and ext4 disks need.
    pub(crate) fn complete_network_and_disks(&self) -> anyhow::Result<()> {
        let _lock = self.lock()?;
        install_missing(&[&NETWORK_PACKAGES[..], &DISK_PACKAGES].concat())
    }

    /// Installs what is missing, except the former binary.
    pub(crate) fn complete(&self) -> anyhow::Result<()> {
        let _lock = self.lock()?;
        install_missing(&[&NETWORK_PACKAGES[..], &DISK_PACKAGES, &OTHER_PACKAGES].concat())?;
        Kafka::prepare(&self.work, None, None)?;
        virtual_environment(
            &self.work.join("venv"),
            &Path::new(SOURCES).join("python/requirements.txt"),
            &[],
        )?;
        // The nodes of another run may have the library mapped, so it is replaced and not overwritten.
        let part = self.clock_library().with_added_extension("part");
        let mut cc = Command::new("cc");
        run(cc
            .args(["-std=gnu23", "-shared", "-fPIC", "-O1", "-o"])
            .arg(&part)
            .arg(Path::new(SOURCES).join("c/clock.c")))?;
        Ok(fs::rename(part, self.clock_library())?)
    }

    /// Builds the former binary, unless it is there.
    pub(crate) fn build_former(&self) -> anyhow::Result<()> {
        let _lock = self.lock()?;
        build_commit(FORMER, &self.former())
            .context("the blow `upgrade` has no former binary; --blows can leave it out")
    }

    fn lock(&self) -> anyhow::Result<File> {
        let lock = File::create(self.work.join("install.lock"))?;
        lock.lock()?;
        Ok(lock)
    }

    pub(crate) fn former(&self) -> PathBuf {
        former_binary(&self.work, FORMER)
    }

    pub(crate) fn jars(&self) -> PathBuf {
        Kafka::jars_in(&self.work)
    }

    pub(crate) fn clock_library(&self) -> PathBuf {
        self.work.join("clock.so")
    }

    /// Runs one of our Python programs.
    pub(crate) fn python(&self, program: &str) -> Command {
        let mut python = Command::new(self.work.join("venv/bin/python"));
        python.arg("-B").arg(Path::new(SOURCES).join("python").join(program));
        python
    }
}

fn install_missing(packages: &[(&str, &str)]) -> anyhow::Result<()> {
    let missing = packages.iter().filter(|(file, _)| !Path::new(file).exists());
    let missing: Vec<&str> = missing.map(|(_, package)| *package).collect();
    if missing.is_empty() { Ok(()) } else { install_packages(&missing) }
}
