//! `cargo xtask image`: builds the container image, as an archive that `podman load` and `docker load` take.
//!
//! The scripts in `packaging/container` do the work: `assemble` collects the image's files, and `pack` writes the
//! archive. They need Debian's own programs and archive, but no container engine.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use clap::Args;

use crate::package::{DOCS, commit, copyright};
use crate::programs;
use crate::shell;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Use this binary instead of building one
    #[arg(long, value_name = "FILE")]
    ottla: Option<PathBuf>,
    /// The tag of the image
    #[arg(long, default_value = env!("CARGO_PKG_VERSION"))]
    tag: String,
}

const SCRIPTS: &str = "packaging/container";

/// The largest size of all files besides the binary.
const BYTES_MAX: u64 = 20_000_000;

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let binary = match &options.ottla {
        Some(file) => file.clone(),
        None => programs::ottla_for_users()?,
    };
    let work = shell::target_dir().join("image");
    fs::create_dir_all(&work).with_context(|| format!("cannot create {}", work.display()))?;
    let (files, archive) = (work.join("files"), work.join("ottla.tar"));

    let scripts = shell::root().join(SCRIPTS);
    let mut assemble = Command::new(scripts.join("assemble"));
    shell::run(assemble.arg(binary).arg(&files).arg(work.join("packages")))?;
    write_notices(&files)?;
    check_size(&files)?;

    // Files get the commit's time, so that the same commit gives the same image.
    let mut pack = Command::new(scripts.join("pack"));
    shell::run(pack.arg(&files).args([&options.tag, &commit("%ct")?]).arg(&archive))?;

    println!("{}", archive.display());
    if has_podman() {
        shell::run(Command::new("podman").args(["load", "--input"]).arg(&archive))?;
    }
    Ok(())
}

fn write_notices(files: &Path) -> anyhow::Result<()> {
    let folder = files.join(DOCS);
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("LICENSE"), fs::read(shell::root().join("LICENSE"))?)?;
    fs::write(folder.join("copyright"), copyright::text()?)?;

    // The node does not run as the owner of the files.
    shell::run(Command::new("chmod").args(["-R", "u=rwX,go=rX"]).arg(folder))
}

fn check_size(files: &Path) -> anyhow::Result<()> {
    let size = shell::output(Command::new("du").args(["--bytes", "--summarize"]).arg(files))?;
    let size = size.split_whitespace().next().context("du has printed no size")?;
    let size: u64 = size.parse().context("du has printed no size")?;

    let size = size - fs::metadata(files.join("usr/bin/ottla"))?.len();
    ensure!(size <= BYTES_MAX, "besides the binary, the image has {size} bytes, more than {BYTES_MAX}");
    Ok(())
}

/// Whether podman is installed. It needs no daemon, so the image can be run at once.
fn has_podman() -> bool {
    Command::new("podman")
        .arg("--version")
        .stdout(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}
