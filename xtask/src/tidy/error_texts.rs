//! The messages that the troubleshooting page quotes are those of the code, so that a search for one finds the page.

use super::tree::Tree;

const PAGE: &str = "docs/operating/errors.md";

/// Sections with these words in their headings quote other programs.
const OF_OTHERS: [&str; 2] = ["clients", "build"];

pub(crate) fn check(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let sources = tree.with_extension("rs").filter(|file| file.path.starts_with("crates/"));
    let code: String = sources.map(|file| joined(&file.text)).collect();

    let page = tree.file(PAGE).map_or("", |file| &file.text);
    let missing = quotations(page).filter(|text| !code.contains(text));
    Ok(missing.map(|text| format!("{PAGE}: no message contains `{text}`")).collect())
}

/// The code spans in the first column of the tables.
fn quotations(page: &str) -> impl Iterator<Item = &str> {
    let is_ours = |section: &&str| {
        let heading = section.lines().next().unwrap_or_default().to_lowercase();
        !OF_OTHERS.iter().any(|word| heading.contains(word))
    };
    let rows =
        page.split("\n## ").filter(is_ours).flat_map(str::lines).filter_map(|line| line.strip_prefix("| "));
    rows.filter_map(|row| row.split(" | ").next()).flat_map(|cell| cell.split('`').skip(1).step_by(2))
}

/// Source code with its strings as they are printed.
fn joined(code: &str) -> String {
    code.split("\\\n").map(str::trim_start).collect::<String>().replace("\\\"", "\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_messages_are_compared() {
        let page = "# A\n## Nodes\n| `a \"b\"` or `c` | `d` |\n## Kafka clients\n| `e` | f |\n";

        assert_eq!(Vec::from_iter(quotations(page)), ["a \"b\"", "c"]);
        assert_eq!(joined("a \\\n    \\\"b\\\""), "a \"b\"");
    }
}
