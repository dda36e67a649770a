//! Which crates may use which.

use std::path::Path;

use super::tree::{Member, Tree};

/// Each folder of `crates` that holds crates, and the other wings that these may use.
pub(crate) const WINGS: &[(&str, &[&str])] = &[
    ("base", &[]),
    ("protocol", &["base"]),
    ("data", &["base", "protocol"]),
    ("operations", &["base", "protocol"]),
    ("storage", &["base", "protocol", "operations"]),
    ("kafka", &["base", "protocol", "data", "operations", "storage"]),
    ("services", &["base", "protocol", "data", "operations"]),
    ("connect", &["base", "protocol", "data", "operations", "services"]),
    ("sql", &["base", "protocol", "data", "operations", "services"]),
];

pub(crate) fn check(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for Member { name, folder, uses, .. } in tree.members() {
        for used in uses.iter().filter(|used| !may_use(&folder, used)) {
            found.push(format!("{}: may not use {}", folder.display(), used.display()));
        }
        if !folder.ends_with(name.trim_start_matches("ottla-")) {
            found.push(format!("{name}: lives in a folder of another name"));
        }
    }
    Ok(found)
}

fn may_use(user: &Path, used: &Path) -> bool {
    let is_in = |folder: &Path, wing: &str| folder.starts_with(Path::new("crates").join(wing));
    match WINGS.iter().find(|(wing, _)| is_in(user, wing)) {
        Some((own, others)) => is_in(used, own) || others.iter().any(|wing| is_in(used, wing)),
        None if user.starts_with("crates") => used.starts_with("crates"),
        // The peer is a second opinion on our codec, and xtask must build in seconds.
        None => user.starts_with("judges") && !user.ends_with("peer"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrows_between_wings() {
        for (user, used, is_allowed) in [
            ("crates/kafka/broker", "crates/kafka/raft", true),
            ("crates/kafka/broker", "crates/storage/log", true),
            ("crates/storage/log", "crates/kafka/raft", false),
            ("crates/sql/sql", "crates/kafka/broker", false),
            ("crates/sql/sql", "crates/console", false),
            ("crates/cli", "crates/sql/sql", true),
            ("crates/cli", "judges/sim", false),
            ("judges/sim", "crates/kafka/raft", true),
            ("xtask", "crates/base/io", false),
        ] {
            assert_eq!(may_use(Path::new(user), Path::new(used)), is_allowed, "{user} uses {used}");
        }
    }
}
