//! Which crates and wings a change concerns.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::shell;
use crate::tidy::{Member, Tree, WINGS};

/// Files that decide how every crate is built.
const OF_ALL_CRATES: &[&str] = &["Cargo.toml", "Cargo.lock", ".cargo/config.toml"];

/// Paths from the root of the files that are new, changed or gone.
pub(super) struct Changes(Vec<String>);

impl Changes {
    pub(super) fn since(commit: &str) -> anyhow::Result<Self> {
        let changed = shell::git(&["diff", "--name-only", "--no-renames", "-z", commit, "--"])?;
        let new = shell::git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
        Ok(Self((changed + &new).split_terminator('\0').map(str::to_owned).collect()))
    }

    /// The wings, and the parts outside them that have scenarios of their own.
    pub(super) fn wings(&self) -> Vec<&'static str> {
        let wings = WINGS.iter().map(|(wing, _)| (*wing, format!("crates/{wing}/")));
        let others = [
            ("node", "crates/cli/src/tools/node/"),
            ("cli", "crates/cli"),
            ("services", "crates/console/"),
            ("packaging", "packaging/"),
        ];
        let parts = wings.chain(others.map(|(name, start)| (name, start.to_owned())));
        let has_changed = |start: &str| self.0.iter().any(|path| path.starts_with(start));
        parts.filter(|(_, start)| has_changed(start)).map(|(name, _)| name).collect()
    }

    /// The folders of the crates whose tests could notice the change.
    pub(super) fn crates_to_test(mut self) -> anyhow::Result<BTreeSet<PathBuf>> {
        let tree = Tree::read(&shell::root())?;
        // Tests read pages of the manual, and files of packages.
        let names_a_change = |text: &str| self.0.iter().any(|path| text.contains(&format!("/{path}\"")));
        let readers = tree.with_extension("rs").filter(|file| names_a_change(&file.text));
        let readers: Vec<String> = readers.map(|file| file.path.clone()).collect();
        self.0.extend(readers);
        Ok(self.with_users(&tree.members()))
    }

    fn with_users(&self, members: &[Member]) -> BTreeSet<PathBuf> {
        let has_changed = |member: &&Member| {
            let mut paths = self.0.iter().map(String::as_str);
            paths.any(|path| OF_ALL_CRATES.contains(&path) || Path::new(path).starts_with(&member.folder))
        };
        let mut pending: Vec<&Member> = members.iter().filter(has_changed).collect();
        let mut folders = BTreeSet::new();
        while let Some(member) = pending.pop() {
            if folders.insert(member.folder.clone()) {
                pending.extend(members.iter().filter(|user| user.uses.contains(&member.folder)));
            }
        }
        let tests_use_one = |user: &&Member| user.tests_use.iter().any(|used| folders.contains(used));
        let by_tests = members.iter().filter(tests_use_one).map(|user| user.folder.clone()).collect();
        &folders | &by_tests
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tested(path: &str) -> String {
        let folders = |names: &[&str]| names.iter().map(PathBuf::from).collect();
        let member = |name: &str, uses, tests_use| Member {
            name: name.to_owned(),
            folder: name.into(),
            uses: folders(uses),
            tests_use: folders(tests_use),
        };
        let members = [
            member("log", &[], &[]),
            member("broker", &["log"], &[]),
            member("broker-server", &["broker"], &[]),
            member("query", &[], &["broker-server"]),
            member("shell", &["query"], &[]),
        ];
        let tested = Changes(vec![path.to_owned()]).with_users(&members);
        tested.iter().map(|folder| folder.display().to_string()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn users_of_a_changed_crate_are_tested() {
        assert_eq!(tested("log/src/lib.rs"), "broker broker-server log query");
        assert_eq!(tested("broker-server/src/lib.rs"), "broker-server query");
        assert_eq!(tested("Cargo.lock"), "broker broker-server log query shell");
        assert_eq!(tested("README.md"), "");
    }

    #[test]
    fn wings_of_changed_files() {
        let paths = ["crates/sql/onnx/src/lib.rs", "crates/cli-kafka/src/lib.rs", "docs/README.md"];
        assert_eq!(Changes(paths.map(str::to_owned).into()).wings(), ["sql", "cli"]);
    }
}
