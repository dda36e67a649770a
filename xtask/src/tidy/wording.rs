//! The manual uses the words that its readers know and search for.

use super::tree::Tree;

/// Phrases that readers have not understood, each with its replacement.
const REPLACEMENTS: &[(&str, &str)] = &[
    ("anew", "again, rebuild, recreate or re-snapshot"),
    ("company login", "SSO, LDAP or Kerberos"),
    ("for ever", "indefinitely"),
    ("goes on", "continues"),
    ("mend", "fix or repair"),
    ("mended", "fixed or repaired"),
    ("mends", "fixes or repairs"),
    ("rights", "permissions"),
    ("small letters", "lowercase"),
    ("stands still", "is stalled"),
    ("trail", "audit log"),
];

pub(crate) fn check(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let pages =
        tree.with_extension("md").filter(|page| page.path.starts_with("docs/") || !page.path.contains('/'));

    let mut found = Vec::new();
    for page in pages {
        found.extend(
            unusual(&page.text)
                .map(|(phrase, usual)| format!("{}: instead of `{phrase}`, write {usual}", page.path)),
        );
    }
    Ok(found)
}

/// Code and the targets of links are skipped, since released names cannot change.
fn unusual(page: &str) -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    let prose: Vec<&str> = page.split("```").step_by(2).flat_map(|part| part.split('`').step_by(2)).collect();
    let prose = prose.join(" ").to_lowercase();
    let words = prose.split(|letter: char| letter.is_whitespace() || "[]()|*".contains(letter));
    let words = words.map(|word| word.trim_end_matches(['.', ',', ':', ';'])).filter(|word| !word.is_empty());
    let prose = format!(" {} ", Vec::from_iter(words).join(" "));

    REPLACEMENTS.iter().filter(move |(phrase, _)| prose.contains(&format!(" {phrase} ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_words_of_prose_are_reported() {
        let page = "Trailing `--mend` is [recommended](a/anew.rs).\n```\nanew\n```\nThe task goes\non. Rights apply.";
        assert_eq!(Vec::from_iter(unusual(page).map(|(phrase, _)| *phrase)), ["goes on", "rights"]);
    }
}
