//! `cargo xtask docs`: writes the reference pages. The tests that compare the pages with the code write them if
//! `UPDATE_EXPECT` is set.

use crate::{programs, shell};

pub(crate) fn run() -> anyhow::Result<()> {
    let mut cargo = programs::linting_cargo();
    cargo.args(["test", "--locked", "--quiet", "--workspace", "--test", "reference", "--test", "in_process"]);
    shell::run(cargo.arg("up_to_date").env("UPDATE_EXPECT", "1"))
}
