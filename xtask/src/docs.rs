//! `cargo xtask docs`: writes the reference pages. The tests that compare the pages with the code write them if
//! `UPDATE_EXPECT` is set.

use crate::shell;

/// Packages whose test `reference` compares a page with the code, each with the features that the page needs.
const PACKAGES: &[(&str, &str)] = &[
    ("ottla-broker", ""),
    ("ottla-config", ""),
    ("ottla-cli", ""),
    ("ottla-connectors", "objects"),
    ("ottla-sql", ""),
];

pub(crate) fn run() -> anyhow::Result<()> {
    for (package, features) in PACKAGES {
        let mut cargo = shell::cargo();
        cargo.args(["test", "--locked", "--quiet", "--package", package, "--test", "reference"]);
        shell::run(cargo.args(["--features", features]).env("UPDATE_EXPECT", "1"))?;
    }
    Ok(())
}
