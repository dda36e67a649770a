//! `cargo xtask site`: builds the pages of `docs` as a site, with mdBook.

use std::env;
use std::process::Command;

use anyhow::{Context, ensure};

use crate::shell;

/// What `book.toml` needs, by the names of conda-forge.
const PACKAGES: [&str; 2] = ["mdbook=0.5", "jq"];

pub(crate) fn run() -> anyhow::Result<()> {
    let tools = shell::target_dir().join("tools/site");
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths([tools.join("bin")].into_iter().chain(env::split_paths(&inherited)))?;
    let has = |program: &str| env::split_paths(&path).any(|folder| folder.join(program).exists());
    if !has("mdbook") || !has("jq") {
        let mut install = Command::new("micromamba");
        install.args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"]).arg(&tools);
        shell::run(install.args(PACKAGES))
            .context("the site needs mdBook 0.5 and jq, or micromamba to fetch them")?;
    }
    let mut mdbook = Command::new("mdbook");
    let built = mdbook.arg("build").current_dir(shell::root()).env("PATH", &path).output()?;
    let log = String::from_utf8_lossy(&built.stderr);
    ensure!(built.status.success() && !log.contains("WARN"), "mdBook has found a fault:\n{log}");
    println!("{}", shell::root().join("target/site").display());
    Ok(())
}
