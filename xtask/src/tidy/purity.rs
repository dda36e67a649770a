//! Deterministic crates get files, time and randomness as arguments, so that a simulator can replace them.

use std::path::Path;

use anyhow::Context;

use super::tree::Tree;

const PURE: &[&str] = &[
    "wire-derive",
    "wire",
    "record",
    "java",
    "sasl",
    "decimal",
    "json",
    "schema",
    "columns",
    "snapshot-marks",
    "contract",
    "config",
    "connect-core",
    "connect-data",
    "forget",
    "log",
    "mqtt",
    "mirror",
    "tiered",
    "balance",
    "residency",
    "zones",
    "cost",
    "controller",
    "replica",
    "raft",
    "coordinator",
    "security",
    "group",
    "txn",
    "share",
    "telemetry",
    "manifest",
    "spelling",
];

/// What these crates must not use, and the alternative.
const FORBIDDEN: &[(&str, &str)] = &[
    ("std::fs", "ottla_io::Disk"),
    ("std::net::Tcp", "nothing: sockets belong to shells"),
    ("std::net::Udp", "nothing: sockets belong to shells"),
    ("SystemTime", "a Timestamp that is handed in"),
    ("Instant::now", "a Timestamp that is handed in"),
    ("env::var", "an option that is handed in"),
    ("rand::", "a seed that is handed in"),
    ("thread::spawn", "std::thread::scope, in a shell"),
    ("thread::sleep", "a due time that is asked for"),
];

pub(crate) fn check(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    let members = tree.members();
    let is_pure = |folder: &Path| PURE.iter().any(|name| folder.ends_with(name));
    for name in PURE {
        let member = members.iter().find(|member| member.folder.ends_with(name));
        let member = member.with_context(|| format!("no crate is called {name}"))?;
        // `io` has the traits by which they get disks and clocks.
        for used in member.uses.iter().filter(|used| !is_pure(used) && !used.ends_with("io")) {
            found.push(format!("{}: uses {}, which may do IO", member.folder.display(), used.display()));
        }
        let sources = format!("{}/src/", member.folder.display());
        for file in tree.with_extension("rs").filter(|file| file.path.starts_with(&sources)) {
            for (index, line) in file.text.lines().enumerate() {
                if let Some((word, instead)) = FORBIDDEN.iter().find(|(word, _)| has_word(line, word)) {
                    found.push(format!("{}:{}: `{word}`; use {instead}", file.path, index + 1));
                }
            }
        }
    }
    Ok(found)
}

/// Whether the line has the word, and not just as the end of a longer one.
fn has_word(line: &str, word: &str) -> bool {
    line.match_indices(word).any(|(at, _)| !line[..at].ends_with(char::is_alphanumeric))
}

#[cfg(test)]
mod tests {
    use super::has_word;

    #[test]
    fn longer_words_do_not_count() {
        assert!(has_word("let seed = rand::random();", "rand::"));
        assert!(!has_word("Strand::new", "rand::"));
    }
}
