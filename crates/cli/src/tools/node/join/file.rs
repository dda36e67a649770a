//! The configuration file that `join` writes.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;

use anyhow::Context;
use ottla_config::Written;
use ottla_java::Writer;

/// Stands above an id that the user has not asked for, and which may therefore be changed.
const CHOSEN: &str = " ottla join has chosen this id.";

pub(super) fn write(file: &str, written: &Written, is_id_chosen: bool) -> anyhow::Result<()> {
    let mut writer = Writer::new();
    writer.comment(" Written by ottla join from the settings of the cluster. It may be edited.");
    for (key, value) in written.iter() {
        if key == "node.id" && is_id_chosen {
            writer.comment(CHOSEN);
        }
        writer.entry(key, &value.text);
    }
    // Java escapes these in values, too, where they need none. People edit this file.
    let readable = |line: &str| match line.split_once('=') {
        Some((key, value)) => format!("{key}={}\n", value.replace("\\:", ":").replace("\\=", "=")),
        None => format!("{line}\n"),
    };
    replace(file, &writer.into_text().lines().map(readable).collect::<String>())
}

pub(super) fn has_chosen_id(file: &str, id: i32) -> anyhow::Result<bool> {
    Ok(read(file)?.contains(&chosen(id)))
}

pub(super) fn change_chosen_id(file: &str, old: i32, new: i32) -> anyhow::Result<()> {
    replace(file, &read(file)?.replace(&chosen(old), &chosen(new)))
}

/// Whether two paths lead to one file that exists.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    matches!((fs::canonicalize(one), fs::canonicalize(other)), (Ok(one), Ok(other)) if one == other)
}

fn chosen(id: i32) -> String {
    format!("#{CHOSEN}\nnode.id={id}\n")
}

fn read(file: &str) -> anyhow::Result<String> {
    let bytes = fs::read(file).with_context(|| format!("cannot read {file}"))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The file appears whole or not at all, and only its owner may read its passwords.
fn replace(file: &str, text: &str) -> anyhow::Result<()> {
    let part = format!("{file}.part");
    let write = || -> io::Result<()> {
        // One that is left over would keep its rights. If it cannot be removed, the next step fails.
        let _ = fs::remove_file(&part);
        let mut out = File::options().write(true).create_new(true).mode(0o600).open(&part)?;
        out.write_all(text.as_bytes())?;
        out.sync_all()?;
        fs::rename(&part, file)
    };
    write().with_context(|| format!("cannot write {file}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_readable_and_read_back() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.properties").display().to_string();
        let values = ["A://b:1", "=\\:\\=x", ": two\nlines ü"];
        let overrides = [0, 1, 2].map(|index| format!("key{index}={}", values[index]));
        write(&file, &Written::default().with_overrides(overrides.iter().map(String::as_str)), false)
            .unwrap();
        let text = read(&file).unwrap();
        assert!(text.contains("\nkey0=A://b:1\n"), "{text}");
        let read = Written::from_file(&file, text.as_bytes()).unwrap();
        assert_eq!(read.iter().map(|(_, value)| value.text.as_str()).collect::<Vec<_>>(), values);
    }

    #[test]
    fn rights_of_a_leftover_are_not_kept() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.properties").display().to_string();
        let part = format!("{file}.part");
        fs::write(&part, "").unwrap();
        fs::set_permissions(&part, fs::Permissions::from_mode(0o644)).unwrap();
        replace(&file, "a=b\n").unwrap();
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o077, 0);
    }

    #[test]
    fn only_a_chosen_id_can_change() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.properties").display().to_string();
        let written = Written::default().with_overrides(["node.id=4", "process.roles=broker"]);
        write(&file, &written, false).unwrap();
        assert!(!has_chosen_id(&file, 4).unwrap());
        write(&file, &written, true).unwrap();
        change_chosen_id(&file, 4, 5).unwrap();
        assert!(has_chosen_id(&file, 5).unwrap() && !has_chosen_id(&file, 4).unwrap());
    }
}
