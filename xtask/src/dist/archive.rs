//! The archive with the binary and its manual, for systems without dpkg.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context;

use super::VERSION;
use super::architecture::Architecture;
use crate::package::{COMPLETIONS, DOCS, MAN_PAGES, commit};
use crate::shell;

/// Writes the archive into the folder `release`. `package` is the installed tree of the Debian package.
pub(super) fn write(package: &Path, architecture: Architecture, release: &Path) -> anyhow::Result<()> {
    // `packaging/install.sh` knows this name, and that of the binary.
    let name = format!("ottla-{VERSION}-{}-linux", architecture.name());
    let folder = release.join(&name);
    let root = shell::root();
    copy(&package.join("usr/bin/ottla"), &folder.join("ottla"))?;
    copy(&root.join("README.md"), &folder.join("README.md"))?;
    copy(&root.join("LICENSE"), &folder.join("LICENSE"))?;
    copy(&package.join(DOCS).join("copyright"), &folder.join("copyright"))?;
    for (shell, file) in COMPLETIONS {
        copy(&package.join(file), &folder.join("completions").join(shell).join(file_name(file)))?;
    }
    for page in fs::read_dir(package.join(MAN_PAGES))? {
        let page = page?;
        copy(&page.path(), &folder.join("man/man1").join(page.file_name()))?;
    }

    // Older releases of xz cannot unpack what its filter for arm64 has packed.
    let xz = if architecture == Architecture::Aarch64 {
        "xz -9 --threads=1"
    } else {
        "xz --x86 --lzma2=preset=9 --threads=1"
    };
    // The second is smaller by a third, and the first needs no xz.
    for (ending, program) in [("gz", "gzip -9"), ("xz", xz)] {
        let mut tar = Command::new("tar");
        tar.current_dir(release).args(["--create", "--file", &format!("{name}.tar.{ending}")]);
        tar.args([
            "--use-compress-program",
            program,
            "--sort=name",
            "--owner=0",
            "--group=0",
            "--numeric-owner",
        ]);
        // Independent of the user's umask and of the time, so that the same commit gives the same archive.
        tar.args(["--mode=u=rwX,go=rX", &format!("--mtime=@{}", commit("%ct")?)]);
        shell::run(tar.arg(&name))?;
    }
    fs::remove_dir_all(folder)?;
    Ok(())
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Copies a file and creates the folder of the copy.
fn copy(source: &Path, target: &Path) -> anyhow::Result<()> {
    let folder = target.parent().context("the target is a file in a folder")?;
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    fs::copy(source, target).with_context(|| format!("cannot copy {}", source.display()))?;
    Ok(())
}
