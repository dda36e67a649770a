//! The files of the ledger. CI cannot commit, so each result also goes to the user's cache folder, from where the next run in a
//! work tree takes it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::{env, io};

use anyhow::Context;

use super::ledger::{Ledger, Row};
use super::shard::Shard;
use crate::shell;

const COMMITTED: &str = "judges/long-run.tsv";

/// Merges both files and the new row, and writes the result to both.
pub(super) fn update(shards: &[Shard], new: Option<Row>) -> anyhow::Result<Ledger> {
    let committed = shell::root().join(COMMITTED);
    let cache = locked_cache();

    let mut ledger = Ledger::default();
    ledger.merge(&fs::read_to_string(&committed).unwrap_or_default()).context(COMMITTED)?;
    if let Some((cached, _)) = &cache
        && let Err(error) = ledger.merge(&fs::read_to_string(cached).unwrap_or_default())
    {
        eprintln!("the rest of {} is ignored: {error:#}", cached.display());
    }
    if let Some(row) = new {
        ledger.add(row);
    }

    replace(&committed, &ledger.text_for(shards)).with_context(|| format!("cannot write {COMMITTED}"))?;
    if let Some((cached, _)) = &cache {
        replace(cached, &ledger.text()).with_context(|| format!("cannot write {}", cached.display()))?;
    }
    Ok(ledger)
}

/// The file in the cache folder of `.ci/run`, and its lock. `None` if the user has no such folder.
fn locked_cache() -> Option<(PathBuf, File)> {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let of_user = || variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let folder = variable("OTTLA_CI_CACHE").or_else(|| Some(of_user()?.join("ottla-ci")))?;

    fs::create_dir_all(&folder).ok()?;
    let lock = File::create(folder.join("long-run.lock")).ok()?;
    lock.lock().ok()?;
    Some((folder.join("long-run.tsv"), lock))
}

/// An interrupted run leaves the old or the new file.
fn replace(file: &Path, text: &str) -> io::Result<()> {
    let part = file.with_added_extension("part");
    fs::write(&part, text)?;
    fs::rename(part, file)
}
