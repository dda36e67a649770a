//! Whole files, through the public functions.

mod round_trip;
mod saved;
mod texts;

use std::ops::ControlFlow;
use std::path::Path;

use crate::{Progress, ReadError, ReadOptions, Record, TableFile};

/// The records of a file, and the notes about it.
fn read(path: &Path, options: ReadOptions) -> Result<(Vec<Record>, Vec<String>), ReadError> {
    let mut table = TableFile::check(path, options, Progress::default())?;
    let mut records = Vec::new();
    let read = table.read(|record| {
        records.push(record);
        ControlFlow::Continue(())
    });
    read.expect("the check finds every error");
    assert_eq!(table.records, records.len() as u64);
    Ok((records, table.notes))
}

fn read_bytes(
    name: &str,
    bytes: &[u8],
    options: ReadOptions,
) -> Result<(Vec<Record>, Vec<String>), ReadError> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(name);
    std::fs::write(&path, bytes).unwrap();
    read(&path, options)
}

/// The values of records as lines.
fn values(records: &[Record]) -> String {
    records.iter().map(|record| format!("{}\n", record.value)).collect()
}
