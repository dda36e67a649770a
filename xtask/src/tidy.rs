//! `cargo xtask tidy`: checks the rules that no compiler checks. A test of this crate runs the same table.

mod error_texts;
mod fuzz_targets;
mod licences;
mod links;
mod manifests;
mod purity;
mod text;
mod tree;
mod unrun_tests;
mod versions;
mod wings;
mod wording;

use anyhow::bail;
pub(crate) use tree::{Member, Tree};
pub(crate) use wings::WINGS;

/// A rule: returns a line for each violation, starting with the file.
type Rule = fn(&Tree) -> anyhow::Result<Vec<String>>;

const RULES: &[(&str, Rule)] = &[
    ("text", text::check),
    ("crate headers", text::check_headers),
    ("wings", wings::check),
    ("versions", versions::check),
    ("manifests", manifests::check),
    ("tests that never run", unrun_tests::check),
    ("purity", purity::check),
    ("licences and bans", licences::check),
    ("wording", wording::check),
    ("error texts", error_texts::check),
    ("links", links::check),
    ("contents", links::check_contents),
    ("fuzz targets", fuzz_targets::check),
];

pub(crate) fn run() -> anyhow::Result<()> {
    let tree = Tree::read(&crate::shell::root())?;
    let mut found = 0;
    for (name, rule) in RULES {
        for line in rule(&tree)? {
            eprintln!("{name}: {line}");
            found += 1;
        }
    }
    if found > 0 {
        bail!("{found} violations of the rules of `cargo xtask tidy`");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tree_is_tidy() -> anyhow::Result<()> {
        run()
    }
}
