//! `cargo xtask dist`: builds the files of a release: for each architecture an archive and a Debian package.
//!
//! The binaries are linked with an old glibc, so that they run on old distributions. [`toolchain`] does this with
//! cargo-zigbuild, for this machine's architecture and for the other one.

mod architecture;
mod archive;
#[cfg(test)]
mod install_script;
mod toolchain;
mod tuning;

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use clap::Args;

use crate::package;
use crate::shell;
use architecture::Architecture;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Build only for this architecture
    #[arg(long, value_enum, value_name = "NAME")]
    architecture: Option<Architecture>,
    /// Fail unless the release with this tag has the version of this tree
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
}

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The script that downloads and installs an archive. It is part of the release, so that one address is enough.
const INSTALL_SCRIPT: &str = "packaging/install.sh";

/// Lists the SHA-256 sums of all other files.
const SUMS: &str = "SHA256SUMS";

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    if let Some(tag) = &options.tag {
        ensure!(*tag == format!("v{VERSION}"), "the tag is {tag}, but the version of this tree is {VERSION}");
        ensure!(
            package::named_maintainer().is_some(),
            "a published Debian package needs a maintainer with a working address; set DEBFULLNAME and DEBEMAIL"
        );
    }
    let architectures = options.architecture.map_or_else(|| Architecture::ALL.to_vec(), |one| vec![one]);
    toolchain::check(&architectures)?;

    let release = shell::target_dir().join("publish");
    if release.exists() {
        fs::remove_dir_all(&release).with_context(|| format!("cannot remove {}", release.display()))?;
    }
    fs::create_dir_all(&release).with_context(|| format!("cannot create {}", release.display()))?;
    for architecture in architectures {
        build(architecture, &release)?;
    }
    fs::copy(shell::root().join(INSTALL_SCRIPT), release.join("install.sh"))?;
    write_sums(&release)?;
    println!("{}", release.display());
    Ok(())
}

fn build(architecture: Architecture, release: &Path) -> anyhow::Result<()> {
    let binary = toolchain::build(architecture)?;
    let package = package::build(&binary, 1, "xz", Some(&architecture.portable()))?;
    if architecture.is_native() {
        package::check(&package.file)?;
    }
    let name = package.file.file_name().context("a package is a file")?;
    fs::copy(&package.file, release.join(name))?;
    // The package has all that the archive needs.
    archive::write(&package.root, architecture, release)
}

fn write_sums(release: &Path) -> anyhow::Result<()> {
    let mut names = Vec::new();
    for file in fs::read_dir(release)? {
        names.push(file?.file_name());
    }
    names.sort_unstable();
    let sums = File::create(release.join(SUMS))?;
    shell::run(Command::new("sha256sum").current_dir(release).args(names).stdout(sums))
}
