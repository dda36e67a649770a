//! Runs the clients of package registries, also for judges that run side by side in network namespaces.

use std::env;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

use crate::process::execute;
use crate::{QUICK_JVM, run};

/// The variable with the file of the network namespace in which the judge was started. It is set for processes that the judge
/// has given a namespace of their own.
pub const NETWORK_VARIABLE: &str = "JUDGE_NETWORK";

/// The time limit of a download by Maven.
pub(crate) const MAVEN_TIMEOUT: Duration = Duration::from_secs(900);

/// A program that downloads, and so runs in the network in which the judge was started.
pub fn online(program: impl AsRef<OsStr>) -> Command {
    let Ok(network) = env::var(NETWORK_VARIABLE) else { return Command::new(program) };
    let mut nsenter = Command::new("nsenter");
    nsenter.arg(format!("--net={network}")).arg(program);
    nsenter
}

/// Waits until no other judge of this user runs this installer. The lock ends when the file is dropped.
pub fn lock(installer: &str) -> anyhow::Result<File> {
    // `TMPDIR` differs between scenarios.
    let path = format!("/tmp/ottla-judges-{}-{installer}.lock", fs::metadata("/proc/self")?.uid());
    let file = File::options().create(true).append(true).open(&path);
    file.and_then(|file| file.lock().map(|()| file)).with_context(|| format!("cannot lock {path}"))
}

/// Runs Maven, or a program that calls it. Two at a time could damage the local repository.
pub fn by_maven(command: &Command) -> anyhow::Result<()> {
    let _lock = lock("maven")?;
    let mut maven = online(command.get_program());
    maven.args(command.get_args()).envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    if env::var_os("MAVEN_OPTS").is_none() {
        maven.env("MAVEN_OPTS", QUICK_JVM.join(" "));
    }
    execute(maven, "", MAVEN_TIMEOUT)?.ok().map(drop)
}

/// Installs packages of Debian unless they are present. The check runs under the lock, so that it sees no half installation.
pub fn packages_unless(are_present: impl FnOnce() -> bool, packages: &[&str]) -> anyhow::Result<()> {
    let _lock = lock("apt")?;
    if are_present() {
        return Ok(());
    }
    eprintln!("installing {}", packages.join(" "));
    run(online("apt-get").args(["-qq", "update"]))?;
    let mut apt = online("apt-get");
    apt.args(["-qq", "install", "-y", "--no-install-recommends"]).args(packages);
    run(apt.env("DEBIAN_FRONTEND", "noninteractive"))
}

/// Installs packages of Debian.
pub fn install_packages(packages: &[&str]) -> anyhow::Result<()> {
    packages_unless(|| false, packages)
}
