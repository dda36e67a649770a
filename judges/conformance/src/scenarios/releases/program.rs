//! Turns a program into the commands for one release. A program is a [recording](super::recording) without results, and with these lines:
//!
//! | line | meaning |
//! | --- | --- |
//! | `# text` | a comment |
//! | `since COMMIT` | the program ends here for earlier releases |
//! | `page NAME.md` or `page NAME.md 1-4` | the commands in the blocks of the release's own page, which count from 1 |
//! | `examples NAME.md` | the examples of scalar functions on that page, as queries of the stream `one` |

use std::fs;
use std::process::Command;

use anyhow::{Context, ensure};
use regex::Regex;

use super::recording::{Recording, Step};
use super::{FOLDER, files};
use crate::process::execute_ok;

const EXAMPLES_PER_QUERY: usize = 12;

/// The name and the text of each program, and of one for each recipe of the release.
pub(super) fn all(commit: &str) -> anyhow::Result<Vec<(String, String)>> {
    let mut programs = Vec::new();
    for (name, path) in files("programs")? {
        programs.push((name, fs::read_to_string(path)?));
    }

    let pages = pages(commit)?;
    let recipes = pages.lines().filter_map(|path| path.strip_prefix("docs/recipes/")?.strip_suffix(".md"));
    programs.extend(
        recipes
            .filter(|name| *name != "README")
            .map(|name| (name.to_owned(), format!("page recipes/{name}.md"))),
    );
    Ok(programs)
}

/// The text of the release's page with this name. A page that moves into a folder may leave a link behind.
pub(super) fn page_of(commit: &str, name: &str) -> anyhow::Result<String> {
    let pages = pages(commit)?;
    let named =
        pages.lines().filter(|path| path.ends_with(&format!("/{name}")) && !path.contains("/internals/"));
    let path = named.max_by_key(|path| path.len());
    let path = path.with_context(|| format!("{commit} has no page {name}; correct the program"))?;

    git(&["show", &format!("{commit}:{path}")])
}

fn pages(commit: &str) -> anyhow::Result<String> {
    git(&["ls-tree", "-r", "--name-only", "--full-tree", commit, "docs"])
}

fn git(arguments: &[&str]) -> anyhow::Result<String> {
    let mut git = Command::new("git");
    git.args(arguments).current_dir(FOLDER);
    Ok(execute_ok(git, "")?.stdout)
}

/// `later` are the releases after the one whose pages `page` returns.
pub(super) fn expand(
    program: &str,
    later: &[String],
    page: impl Fn(&str) -> anyhow::Result<String>,
) -> anyhow::Result<Recording> {
    let mut recording = Recording::default();
    for line in program.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["since", commit] if later.iter().any(|release| release == commit) => break,
            ["since", _] => {}
            ["page", name] => recording.steps.extend(blocks(&page(name)?)?.concat()),
            ["page", name, range] => {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                let blocks = blocks(&page(name)?)?;
                let chosen = blocks.get(first.parse::<usize>()?.saturating_sub(1)..last.parse()?);
                recording
                    .steps
                    .extend(chosen.with_context(|| format!("{name} has no blocks {range}"))?.concat());
            }
            ["examples", name] => recording.steps.extend(examples(&page(name)?)?),
            _ => recording.add_line(line).with_context(|| line.to_owned())?,
        }
    }
    Ok(recording)
}

/// The steps of each block of `sh` or of streaming SQL.
fn blocks(page: &str) -> anyhow::Result<Vec<Vec<Step>>> {
    let block = Regex::new(r"(?ms)^```(sh|sql)\n(.*?)^```")?;
    let command = Regex::new(r#"(?s)(?:<<'END'\n.*?\nEND|'[^']*'|"[^"]*"|\\\n|[^\n])+"#)?;
    let reads = Regex::new(
        r#"(?i)^(ottla (consume|lag) |curl -s |ottla (sql|query) (-e )?(<<'END'\n|["'])(select|show|describe) |psql \w+ -c "select )"#,
    )?;
    let step = |command: &str| Step::new(command, reads.is_match(command));

    let steps = |block: regex::Captures<'_>| match &block[1] {
        "sh" => command.find_iter(&block[2]).map(|command| step(command.as_str())).collect(),
        // A push query without a limit would never end.
        _ if block[2].ends_with("EMIT CHANGES;\n") => Vec::new(),
        _ => vec![step(&format!("ottla sql <<'END'\n{}END", &block[2]))],
    };
    Ok(block.captures_iter(page).map(steps).collect())
}

fn examples(page: &str) -> anyhow::Result<Vec<Step>> {
    let section = page.split("\n## ").find(|section| section.starts_with("Scalar")).unwrap_or_default();
    let calls: Vec<_> = Regex::new(r"(?:\| |<br>)`([^`]+)` is `")?
        .captures_iter(section)
        .map(|call| call[1].replace(r"\|", "|"))
        .collect();
    ensure!(!calls.is_empty(), "the page has no examples of scalar functions");

    let query = |calls: &[String]| {
        Step::new(&format!("typed_pull <<'END'\nSELECT {} FROM one;\nEND", calls.join(",\n  ")), true)
    };
    Ok(calls.chunks(EXAMPLES_PER_QUERY).map(query).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_becomes_single_commands() {
        let page = "```sh\nskipped\n```\n```sh\na \\\n b\nottla consume 'c\nd'\n```\n```text\n1\n```\n```sql\nSELECT 1;\n```\n";
        let program = "# note\nsince old\npage a.md 2-3\nsince new\n$ later";

        let recording = expand(program, &["new".to_owned()], |_| Ok(page.to_owned())).unwrap();
        assert_eq!(
            recording.to_string(),
            "$ a \\\n>  b\n? ottla consume 'c\n> d'\n? ottla sql <<'END'\n> SELECT 1;\n> END\n"
        );
    }
}
