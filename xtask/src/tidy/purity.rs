//! Deterministic crates get files, time and randomness as arguments, so that a simulator can replace them.

use super::tree::Tree;

const PURE: &[&str] = &[
    "wire-derive",
    "wire",
    "record",
    "java",
    "sasl",
    "schema",
    "contract",
    "config",
    "connect-core",
    "connect-data",
    "erasure",
    "log",
    "mqtt",
    "mirror",
    "remote",
    "balance",
    "residency",
    "controller",
    "replica",
    "raft",
    "coordinator",
    "security",
    "group",
    "txn",
    "share",
    "telemetry",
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
    for name in PURE {
        let sources = format!("crates/{name}/src/");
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
