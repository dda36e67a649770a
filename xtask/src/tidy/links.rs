//! Links between our own pages must have an existing target, including its heading.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::tree::Tree;

pub(crate) fn check(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for page in tree.with_extension("md") {
        let folder = Path::new(&page.path).parent().unwrap_or_else(|| Path::new(""));
        for (index, line) in page.text.lines().enumerate() {
            for link in links(line).filter(|link| is_ours(link)) {
                let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
                let target = tree.root.join(if path.is_empty() {
                    page.path.clone().into()
                } else {
                    folder.join(path)
                });

                let needs_heading = !anchor.is_empty() && target.extension().is_some_and(|end| end == "md");
                if !target.exists()
                    || needs_heading && !anchors(&fs::read_to_string(&target)?).contains(anchor)
                {
                    found.push(format!(
                        "{}:{}: the target of the link {link} does not exist",
                        page.path,
                        index + 1
                    ));
                }
            }
        }
    }
    Ok(found)
}

/// The site has only the pages that its table of contents names. Those directly in `docs` are its index, or lead to a moved page.
pub(crate) fn check_contents(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let contents = tree.file("docs/SUMMARY.md").map_or("", |file| &file.text);
    let pages = tree.with_extension("md").filter_map(|page| page.path.strip_prefix("docs/"));
    let missing = pages.filter(|page| page.contains('/') && !links(contents).any(|link| link == *page));
    Ok(missing.map(|page| format!("docs/{page}: add it to docs/SUMMARY.md")).collect())
}

/// The targets of `[text](target)`.
fn links(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split(')').next())
}

fn is_ours(link: &str) -> bool {
    // Kafka's rules for names look like links, with a pattern in the parentheses.
    !link.contains(".*") && !link.contains("://") && !link.starts_with("mailto:")
}

/// The anchors that GitHub and mdBook give to the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    let prose = page.split("```").step_by(2).flat_map(str::lines);
    let headings = prose.filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches('#').trim());

    let mut anchors = BTreeSet::new();
    for heading in headings {
        let mut anchor = heading.to_lowercase().replace(' ', "-");
        anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));

        let mut numbered = (1..).map(|number| format!("{anchor}-{number}"));
        if !anchors.insert(anchor.clone()) {
            anchors.extend(numbered.find(|numbered| !anchors.contains(numbered)));
        }
    }
    anchors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_every_link_of_a_line() {
        let found: Vec<&str> = links("see [a](b.md), [c](d/e.md#f) and (g)").collect();
        assert_eq!(found, ["b.md", "d/e.md#f"]);
    }

    #[test]
    fn headings_outside_of_code_have_anchors() {
        let page = "# A `b_c` (d.e)\n```sh\n# comment\n```\n## Limits\n### Limits\n";
        assert_eq!(Vec::from_iter(anchors(page)), ["a-b_c-de", "limits", "limits-1"]);
    }
}
