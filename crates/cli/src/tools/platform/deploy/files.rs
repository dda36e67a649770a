//! Reads a folder from the disk.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use ottla_cli_frame::{Console, read_text};
use ottla_manifest::{Folder, Section, secrets};
use serde_json::Value;

/// Folders within each other. Links could otherwise lead in a circle.
const DEPTH_MAX: usize = 16;

const FILE_BYTES_MAX: u64 = 64 << 20;

/// The text of each file that declares objects, by its path within the folder. Hidden files and folders are left out.
pub(super) fn read(directory: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    ensure!(
        !directory.is_file(),
        "{} is a file; specify the folder that contains ottla.yaml",
        directory.display()
    );

    let mut files = BTreeMap::new();
    read_below(directory, "", &mut files)?;
    Ok(files)
}

fn read_below(directory: &Path, prefix: &str, files: &mut BTreeMap<String, String>) -> anyhow::Result<()> {
    let unreadable = || format!("cannot read the folder {}", directory.display());
    ensure!(
        prefix.matches('/').count() <= DEPTH_MAX,
        "{}: folders are nested more than {DEPTH_MAX} deep",
        unreadable()
    );

    for entry in fs::read_dir(directory).with_context(unreadable)? {
        let entry = entry.with_context(unreadable)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        if name.starts_with('.') {
            continue;
        }

        if path.is_dir() {
            read_below(&path, &format!("{prefix}{name}/"), files)?;
        } else if Folder::reads(&name) {
            files.insert(format!("{prefix}{name}"), text_of(&path)?);
        }
    }
    Ok(())
}

/// A file that the file `from` names. It must be within the folder, so that a folder cannot upload other files of a CI job.
pub(super) fn read_relative(directory: &Path, from: &str, file: &str) -> anyhow::Result<String> {
    let path = directory.join(from).with_file_name("").join(file.replace('\\', "/"));
    let real = path.canonicalize().with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(real.starts_with(directory.canonicalize()?), "{file} is outside the folder");

    text_of(&path)
}

/// Line ends are made uniform, also within texts, since git changes them on Windows.
fn text_of(path: &Path) -> anyhow::Result<String> {
    let size = fs::metadata(path).map_or(0, |metadata| metadata.len());
    ensure!(
        size <= FILE_BYTES_MAX,
        "{} is larger than {} MiB; split it",
        path.display(),
        FILE_BYTES_MAX >> 20
    );

    let text = read_text(&path.to_string_lossy()).map_err(|cause| anyhow!(cause))?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// The secrets that the folder refers to and the environment has. CI systems give a missing secret as an empty variable.
pub(super) fn given_secrets(folder: &Folder, console: &Console<'_>) -> BTreeMap<String, String> {
    let sections = [Section::Connectors, Section::Pipelines, Section::Webhooks];
    let mut values: Vec<&Value> =
        sections.iter().flat_map(|section| folder.entries(*section)).map(|entry| &entry.fields).collect();

    let mut given = BTreeMap::new();
    while let Some(value) = values.pop() {
        values.extend(value.as_object().into_iter().flat_map(|members| members.values()));
        for name in secrets::names(value.as_str().unwrap_or_default()) {
            let secret =
                console.variable(&format!("{}{name}", secrets::PREFIX)).filter(|secret| !secret.is_empty());
            given.extend(secret.map(|secret| (name.to_owned(), secret)));
        }
    }
    given
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(files: &[(&str, &[u8])]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        for (name, bytes) in files {
            let path = directory.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        directory
    }

    #[test]
    fn files_of_windows_read_the_same() {
        let windows = "\u{feff}a: 'Köln'\r\nb: 1\r\n";
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let directory = folder(&[
            ("a.yaml", windows.as_bytes()),
            ("b/C.SQL", &utf16),
            (".git/d.yml", b""),
            ("e.md", b""),
        ]);

        let expected = ["a.yaml", "b/C.SQL"].map(|name| (name.to_owned(), "a: 'Köln'\nb: 1\n".to_owned()));
        assert_eq!(read(directory.path()).unwrap(), expected.into());
    }

    #[test]
    fn named_file_stays_within_the_folder() {
        let directory = folder(&[("shop/a/b.yaml", b""), ("shop/c/d.avsc", b"text"), ("secret", b"")]);
        let read = |file| {
            read_relative(&directory.path().join("shop"), "a/b.yaml", file).map_err(|error| error.to_string())
        };

        assert_eq!(read(r"..\c\d.avsc").unwrap(), "text");
        assert!(read("../../secret").unwrap_err().ends_with("is outside the folder"));
    }
}
