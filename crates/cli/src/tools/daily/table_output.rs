//! The options `--output` and `--format`, for all tools that write a table.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop};
use ottla_table_files::{Cell, Column, Format, TableWriter};

pub(crate) const OUTPUT: OptionSpec = OptionSpec::value(
    "output",
    "FILE",
    "Write the output as a table to this file. The extension selects the format: .csv, .jsonl or .parquet. The file is \
     created or replaced only when the output is complete.",
)
.short('o');
pub(crate) const FORMAT: OptionSpec = OptionSpec::value(
    "format",
    "FORMAT",
    "Write the output as a table in this format, to standard output or to the --output file.",
)
.one_of(&["csv", "jsonl", "parquet"]);

/// A table for a file or for standard output: [`start`](Self::start), rows, [`finish`](Self::finish). If it is dropped
/// before that, the file stays as it was.
pub(crate) struct TableOutput {
    format: Format,
    file: Option<OutputFile>,
    /// Writes to a buffer, which is emptied after each row, since the console is only lent for a call.
    writer: Option<TableWriter<Vec<u8>>>,
}

impl TableOutput {
    /// `None` without both options. Opens the file, so that a wrong path fails before any work is done.
    pub(crate) fn of(arguments: &Arguments, console: &Console<'_>) -> Result<Option<Self>, Stop> {
        let path = arguments.value(&OUTPUT)?;
        let format = match (arguments.value(&FORMAT)?.and_then(Format::of_name), path) {
            (None, None) => return Ok(None),
            (Some(Format::Parquet), None) if console.terminals().out => {
                return Err(Stop::Usage(
                    "Parquet cannot be written to a terminal; add --output FILE.".to_owned(),
                ));
            }
            (Some(format), _) => format,
            (None, Some(path)) => Format::of_path(Path::new(path)).ok_or_else(|| {
                Stop::Usage(format!(
                    "{path} does not end in .csv, .jsonl or .parquet; rename it, or add --format."
                ))
            })?,
        };
        let file =
            path.map(|path| OutputFile::create(Path::new(path)).map_err(|error| cannot_write(path, &error)));
        Ok(Some(Self { format, file: file.transpose()?, writer: None }))
    }

    pub(crate) const fn format(&self) -> Format {
        self.format
    }

    /// The name of the file; `None` for standard output.
    pub(crate) fn path(&self) -> Option<&Path> {
        self.file.as_ref().map(|file| file.name.as_path())
    }

    /// Sets the columns, before the first row.
    pub(crate) fn start(&mut self, columns: &[Column], console: &mut Console<'_>) -> Result<(), Stop> {
        // Without a byte-order mark, Excel takes a file for Windows-1252.
        let has_mark = self.format == Format::Csv && self.file.is_some() && !columns.is_empty();
        let start = if has_mark { "\u{feff}".into() } else { Vec::new() };
        self.writer = Some(TableWriter::new(self.format, columns, start).map_err(anyhow::Error::from)?);
        self.pass_on(console)
    }

    pub(crate) fn write_row(&mut self, cells: &[Cell<'_>], console: &mut Console<'_>) -> Result<(), Stop> {
        let writer = self.writer.as_mut().ok_or_else(|| anyhow::anyhow!("a row came before the columns"))?;
        writer.write_row(cells).map_err(anyhow::Error::from)?;
        self.pass_on(console)
    }

    fn pass_on(&mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        let bytes = self.writer.as_mut().map(|writer| std::mem::take(writer.out()));
        self.write_bytes(&bytes.unwrap_or_default(), console)
    }

    /// Writes what is in the format already. Lines of JSON need no columns.
    pub(crate) fn write_bytes(&mut self, bytes: &[u8], console: &mut Console<'_>) -> Result<(), Stop> {
        match &mut self.file {
            Some(file) => {
                file.out.write_all(bytes).map_err(|error| cannot_write(file.name.display(), &error))
            }
            None => Ok(console.out().write_all(bytes)?),
        }
    }

    /// Ends the table, and gives the file its name.
    pub(crate) fn finish(mut self, console: &mut Console<'_>) -> Result<(), Stop> {
        if let Some(writer) = self.writer.take() {
            self.write_bytes(&writer.finish().map_err(anyhow::Error::from)?, console)?;
        }
        match &mut self.file {
            Some(file) => file.finish().map_err(|error| cannot_write(file.name.display(), &error)),
            None => Ok(console.flush()?),
        }
    }

    /// An empty file without a name, for rows that wait. It is on the disk of the output, since the directory for
    /// temporary files is often in memory.
    pub(crate) fn spool(&self, console: &Console<'_>) -> Result<File, Stop> {
        let directory = || PathBuf::from(console.variable("TMPDIR").unwrap_or_else(|| "/tmp".to_owned()));
        let beside = self.file.as_ref().and_then(|file| file.renaming.as_ref());
        let beside = beside.map_or_else(|| directory().join("ottla"), |(_, target)| target.clone());
        let created = create_beside(&beside).and_then(|(file, path)| fs::remove_file(path).map(|()| file));
        created.map_err(|error| {
            cannot_write(format_args!("a temporary file beside {}", beside.display()), &error)
        })
    }
}

fn cannot_write(what: impl std::fmt::Display, error: &io::Error) -> Stop {
    Stop::Message(format!("Cannot write {what}: {error}"))
}

struct OutputFile {
    /// As the user wrote it.
    name: PathBuf,
    out: BufWriter<File>,
    /// The temporary path and the final one, until the file is whole. Devices and pipes are written directly.
    renaming: Option<(PathBuf, PathBuf)>,
}

impl OutputFile {
    fn create(name: &Path) -> io::Result<Self> {
        let existing = name.metadata().ok();
        if existing.as_ref().is_some_and(|existing| !existing.is_file()) {
            return Ok(Self {
                name: name.to_owned(),
                out: BufWriter::new(File::create(name)?),
                renaming: None,
            });
        }
        // A link stays a link, and a private file stays private.
        let target = name.canonicalize().unwrap_or_else(|_| name.to_owned());
        let (file, temporary) = create_beside(&target)?;
        let this =
            Self { name: name.to_owned(), out: BufWriter::new(file), renaming: Some((temporary, target)) };
        if let Some(existing) = existing {
            this.out.get_ref().set_permissions(existing.permissions())?;
        }
        Ok(this)
    }

    fn finish(&mut self) -> io::Result<()> {
        self.out.flush()?;
        if let Some((temporary, target)) = &self.renaming {
            self.out.get_ref().sync_all()?;
            fs::rename(temporary, target)?;
        }
        self.renaming = None;
        Ok(())
    }
}

impl Drop for OutputFile {
    fn drop(&mut self) {
        if let Some((temporary, _)) = &self.renaming {
            // The failure that has led here is the one to report.
            let _ = fs::remove_file(temporary);
        }
    }
}

/// Creates a hidden file in the directory of a path.
fn create_beside(path: &Path) -> io::Result<(File, PathBuf)> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut number = u64::from(std::process::id());
    loop {
        let path = path.with_file_name(format!(".{name}.{number}.part"));
        match File::options().read(true).write(true).create_new(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            created => return Ok((created?, path)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn file_is_replaced_only_when_whole() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("orders.csv");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        for (is_finished, expected) in [(false, "old"), (true, "new")] {
            let mut file = OutputFile::create(&path).unwrap();
            file.out.write_all(b"new").unwrap();
            if is_finished {
                file.finish().unwrap();
            }
            drop(file);
            assert_eq!(fs::read_to_string(&path).unwrap(), expected);
            assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
            assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        }
    }
}
