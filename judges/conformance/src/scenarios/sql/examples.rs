//! Runs the examples of `docs/reference/sql-statements.md`. Each must have the result that the page shows.

use std::process::Command;

use anyhow::{Context, ensure};

use crate::process::{execute, until};
use crate::report::Report;
use crate::sql_server::SqlServer;
use crate::test_bed::TestBed;

const PAGE: &str = include_str!("../../../../../docs/reference/sql-statements.md");

/// Queries are repeated until they have the expected result, since inserted rows are counted a moment later.
const QUERIES: [&str; 4] = ["SELECT", "SHOW", "DESCRIBE", "EXPLAIN"];

/// Statements and the expected output.
type Example<'a> = (&'a str, &'a str);

pub(super) fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let node = bed.fresh("sql-examples")?;
    let [server] = SqlServer::start(bed, &node)?;
    let examples = examples(PAGE)?;
    report.check(&format!("the {} examples of the page on statements", examples.len()), || {
        examples.iter().try_for_each(|example| check(bed, &server, example))
    });
    Ok(())
}

fn check(bed: &TestBed, server: &SqlServer, (statements, expected): &Example<'_>) -> anyhow::Result<()> {
    let mut said = String::new();
    let mut holds = || {
        let mut shell = Command::new(&bed.pair.ottla);
        shell.args(["sql", "--server", &server.url(), "-e", statements]).env("COLUMNS", "120");
        let talked = execute(shell, "", crate::process::TIMEOUT)?;
        said = format!("{}{}", talked.stdout, talked.stderr);
        let lines = said.lines().map(str::trim_end);
        anyhow::Ok(lines.eq(expected.lines()))
    };
    let is_query = QUERIES.iter().any(|word| statements.starts_with(word));
    let outcome = if is_query {
        until(holds)
    } else {
        holds().and_then(|holds| {
            ensure!(holds, "the answer is another one");
            Ok(())
        })
    };
    outcome.with_context(|| format!("{statements}\nprints\n{said}\nin place of\n{expected}"))
}

/// The SQL blocks of a page that are directly followed by a text block, with that block.
fn examples(page: &str) -> anyhow::Result<Vec<Example<'_>>> {
    let mut examples = Vec::new();
    let mut rest = page;
    while let Some((_, block)) = rest.split_once("```sql\n") {
        let (statements, behind) = block.split_once("```").context("a block of SQL has no end")?;
        let text = behind.trim_start().strip_prefix("```text\n");
        let answer = text.and_then(|text| text.split_once("```")).map_or("", |(answer, _)| answer);
        examples.push((statements, answer));
        rest = behind;
    }
    ensure!(!examples.is_empty(), "the page has no examples");
    Ok(examples)
}
