//! The third-party notices, which each package, archive and image has as its file `copyright`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context;
use serde_json::Value;

use crate::programs::FEATURES_OF_RELEASES;
use crate::shell;

const HEAD: &str = "\
Copyright The Ottla authors.

Ottla is under the Apache License 2.0. Its text is in the file LICENSE, or on
Debian in /usr/share/common-licenses/Apache-2.0.

The binary contains the libraries below. Where a library offers the Apache
License 2.0 among others, it is used under that licence. The list is followed
by the notices of all libraries, the terms of those under other licences, and
the terms of the code that libraries include from other projects.

The Rust standard library: (MIT OR Apache-2.0) AND Unicode-3.0
The definitions of Protocol Buffers' well-known types: BSD-3-Clause
The definitions of Google's common types: Apache-2.0
";

/// The folders of a package with code that is not compiled into the binary.
const UNUSED_FOLDERS: [&str; 7] = ["benches", "contrib", "examples", "programs", "test", "testdata", "tests"];

/// The GNU licences of code that is not compiled (the scripts of XZ Utils), or that is used under another licence (Zstandard).
const UNUSED_TERMS: [&str; 4] =
    ["xz/COPYING.GPLv2", "xz/COPYING.GPLv3", "xz/COPYING.LGPLv2.1", "zstd/COPYING"];

/// A package may have its licences in this folder, with their authors as file names.
const LICENCE_FOLDER: &str = ".licenses";

pub(crate) fn text() -> anyhow::Result<String> {
    let linked = linked()?;
    let metadata = shell::output(shell::cargo().args(["metadata", "--locked", "--format-version", "1"]))?;
    let metadata: Value = serde_json::from_str(&metadata).context("cargo metadata is not JSON")?;
    let packages = metadata["packages"].as_array().context("cargo metadata names no packages")?;
    let others =
        packages.iter().filter(|package| !package["source"].is_null() && linked.contains(&name(package)));

    let mut list = String::new();
    // Many packages have the same text, such as those of Apache Arrow.
    let mut users = BTreeMap::<String, BTreeSet<String>>::new();
    for package in others {
        let licence = package["license"].as_str().unwrap_or("see below");
        let manifest = package["manifest_path"].as_str().context("a package has no manifest")?;
        let folder = Path::new(manifest).parent().context("a manifest is in a folder")?;
        let texts = texts_in(folder, !offers_apache(licence));
        let texts = texts.with_context(|| format!("cannot read the licences in {}", folder.display()))?;

        writeln!(list, "{}: {licence}", name(package))?;
        if texts.is_empty() && !offers_apache(licence) {
            let source = package["repository"].as_str().unwrap_or("its repository");
            writeln!(list, "  The package has no licence file; see {source}")?;
        }
        for text in texts {
            users.entry(text).or_default().insert(name(package));
        }
    }

    users.entry(unicode_terms()?).or_default().insert("The Rust standard library".to_owned());
    let protobuf_terms = read_text(&shell::root().join("packaging/notices/protobuf.txt"))?;
    users.entry(protobuf_terms).or_default().insert("Protocol Buffers' well-known types".to_owned());

    let mut sections: Vec<String> = users
        .into_iter()
        .map(|(text, names)| format!("\n---- {}\n\n{text}\n", Vec::from_iter(names).join("\n---- ")))
        .collect();
    sections.sort();
    Ok(format!("{HEAD}\n{list}{}", sections.concat()))
}

/// The terms of the character tables in the standard library, which come with the compiler.
fn unicode_terms() -> anyhow::Result<String> {
    let sysroot = shell::output(Command::new("rustc").args(["--print", "sysroot"]))?;
    let file = Path::new(sysroot.trim()).join("share/doc/rust/licenses/Unicode-3.0.txt");
    read_text(&file)
}

fn read_text(file: &Path) -> anyhow::Result<String> {
    let bytes = fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    Ok(String::from_utf8_lossy(&bytes).trim().replace('\r', ""))
}

/// The packages whose code is in the binary, as `name version`.
fn linked() -> anyhow::Result<BTreeSet<String>> {
    let mut tree = shell::cargo();
    tree.args(["tree", "--locked", "--package", "ottla-cli", "--edges", "normal", "--prefix", "none"]);
    tree.args(["--features", FEATURES_OF_RELEASES]);
    let tree = shell::output(tree.args(["--format", "{p}"]))?;
    let of_line = |line: &str| {
        let mut words = line.split(' ');
        Some(format!("{} {}", words.next()?, words.next()?.strip_prefix('v')?))
    };
    Ok(tree.lines().filter_map(of_line).collect())
}

fn name(package: &Value) -> String {
    let text = |key: &str| package[key].as_str().unwrap_or_default().to_owned();
    format!("{} {}", text("name"), text("version"))
}

/// Whether a licence expression allows to choose the Apache License 2.0 for everything.
fn offers_apache(licence: &str) -> bool {
    let mut choices = licence.split(" OR ").flat_map(|part| part.split('/'));
    !licence.contains(" AND ") && choices.any(|choice| choice.trim() == "Apache-2.0")
}

/// The notices in a folder, and its licences if `needs_terms`. Subfolders may have code of other projects, so their licences always apply.
fn texts_in(folder: &Path, needs_terms: bool) -> anyhow::Result<Vec<String>> {
    let mut entries: Vec<_> = fs::read_dir(folder)?.collect::<Result<_, _>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);

    let mut texts = Vec::new();
    for entry in entries {
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.path().is_dir() {
            if !UNUSED_FOLDERS.contains(&name.as_str()) {
                texts.extend(texts_in(&entry.path(), true)?);
            }
        } else if is_included(&entry.path(), needs_terms) {
            texts.push(read_text(&entry.path())?);
        }
    }
    Ok(texts)
}

fn is_included(file: &Path, needs_terms: bool) -> bool {
    if UNUSED_TERMS.iter().any(|unused| file.ends_with(unused)) {
        return false;
    }

    let name = file.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
    let is_code = [".RS", ".C", ".H", ".PY", ".SH"].iter().any(|end| name.ends_with(end));
    let is_terms = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT"].iter().any(|start| name.starts_with(start))
        || file.parent().is_some_and(|folder| folder.ends_with(LICENCE_FOLDER));

    // The Apache License requires that its NOTICE files are passed on. Its own text is in Ottla's licence.
    !is_code && (name.starts_with("NOTICE") || needs_terms && is_terms && !name.contains("APACHE"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apache_licence_is_chosen_if_possible() {
        assert!(offers_apache("Apache-2.0"));
        assert!(offers_apache("MIT/Apache-2.0"));
        assert!(offers_apache("Apache-2.0 WITH LLVM-exception OR Apache-2.0 OR MIT"));
        assert!(!offers_apache("MIT"));
        assert!(!offers_apache("(MIT OR Apache-2.0) AND Unicode-3.0"));
    }

    #[test]
    fn apache_library_contributes_its_notice_and_the_terms_of_included_code() {
        let folder = tempfile::tempdir().unwrap();
        for file in [
            ".licenses/Author-Apache",
            ".licenses/Author-MIT",
            "LICENSE-APACHE",
            "LICENSE-MIT",
            "NOTICE.txt",
            "jemalloc/COPYING",
            "src/notice.rs",
            "tests/LICENSE",
            "zstd/COPYING",
        ] {
            let path = folder.path().join(file);
            fs::create_dir_all(path.with_file_name("")).unwrap();
            fs::write(path, file).unwrap();
        }

        assert_eq!(
            texts_in(folder.path(), false).unwrap(),
            [".licenses/Author-MIT", "NOTICE.txt", "jemalloc/COPYING"]
        );
        assert_eq!(
            texts_in(folder.path(), true).unwrap(),
            [".licenses/Author-MIT", "LICENSE-MIT", "NOTICE.txt", "jemalloc/COPYING"]
        );
    }
}
