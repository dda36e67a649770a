//! The programs that `cargo test --workspace` runs.
//!
//! `cargo test --package` chooses other features of dependencies, and so builds many of them again. To test some crates, xtask starts
//! their programs itself.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::{programs, shell};

pub(super) struct TestProgram {
    /// The folder of its crate, from the root.
    pub(super) folder: PathBuf,
    pub(super) program: PathBuf,
}

pub(super) fn all() -> anyhow::Result<Vec<TestProgram>> {
    let mut cargo = programs::linting_cargo();
    cargo.args(["test", "--locked", "--workspace", "--no-run", "--quiet"]);
    let messages = shell::output(cargo.arg("--message-format=json-render-diagnostics"))?;
    Ok(messages.lines().filter_map(TestProgram::from_message).collect())
}

impl TestProgram {
    fn from_message(line: &str) -> Option<Self> {
        let message: Value = serde_json::from_str(line).ok()?;
        let manifest = Path::new(message["manifest_path"].as_str()?);
        let folder = manifest.parent()?.strip_prefix(shell::root()).ok()?.to_owned();
        let program = message["executable"].as_str()?.into();
        (message["profile"]["test"] == true).then_some(Self { folder, program })
    }

    pub(super) fn run(&self) -> anyhow::Result<()> {
        eprint!("{}", self.folder.display());
        let folder = shell::root().join(&self.folder);
        let mut test = Command::new(&self.program);
        // Tests of `${env:…}` read the variables that cargo sets.
        let name = self.folder.file_name().unwrap_or_default().display();
        test.env("CARGO_PKG_NAME", format!("ottla-{name}"));
        shell::run(test.arg("--quiet").current_dir(&folder).env("CARGO_MANIFEST_DIR", folder))
    }
}
