//! `docs/reference/sql-functions.md`: all functions with their examples.

use std::fmt::Write as _;

use super::{aggregates, functions, table_functions};

const LAMBDAS: &str = "\
`TRANSFORM`, `FILTER` and `REDUCE` take lambdas: `TRANSFORM(ARRAY[1, 2], x => x + 1)` is `[2,3]`, `FILTER(ARRAY[1, 2], x => x > 1)` is
`[2]`, `REDUCE(ARRAY[1, 2], 0, (sum, x) => sum + x)` is `3`. Maps take lambdas of key and value.";

const MODELS: &str = "\
`ML_PREDICT('model', feature, …)` runs [an ONNX model](../build/ai.md#predictions).
`AI_COMPLETE('model', text)` returns a model's answer to a text, `AI_EMBEDDING('model', text)` its embedding, an `ARRAY<DOUBLE>`. They fill a column
of a stream: `SELECT id, AI_COMPLETE('small', 'Sum up: ' + text) AS summary FROM notes`. With a type such as
`'STRUCT<total DOUBLE>'` as a third argument, the answer has this type. `AI_CLASSIFY('model', text, ARRAY['refund', 'praise'])` returns the
label that fits best. [Streaming SQL](../build/sql.md#models) explains how to create models.";

/// The page of the documentation.
pub(crate) fn page() -> String {
    let mut page = String::from(
        "# Functions of streaming SQL\n\n`cargo xtask docs` writes this page from the functions' own declarations. Results are written as JSON.\n\n## Scalar functions\n\n",
    );
    let mut one_row: Vec<_> = functions().collect();
    one_row.sort_by_key(|function| function.name);
    let signatures = |name: &str, signatures: &[&str]| {
        let all = signatures.iter().map(|signature| format!("`{name}{signature}`"));
        all.collect::<Vec<_>>().join("<br>")
    };
    let value = |expression: &str, value: &str| format!("`{expression}` is `{value}`");
    let head = "| function | result | examples |\n| --- | --- | --- |\n";
    page.push_str(head);
    for function in one_row {
        let examples = function.examples.iter().map(|(expression, result)| value(expression, result));
        row(&mut page, &signatures(function.name, function.signatures), function.help, examples);
    }
    let _ = write!(
        page,
        "\n{LAMBDAS}\n\n{MODELS}\n\n## Aggregate functions\n\nWithout `GROUP BY`, all rows are one group. The examples list the values of `X` in some rows.\n\n{head}"
    );
    for function in aggregates() {
        let examples = function
            .examples
            .iter()
            .map(|(call, rows, result)| format!("`{call}` of `{rows}` is `{result}`"));
        let table = if function.undo.is_some() { "" } else { " Not over tables." };
        row(
            &mut page,
            &signatures(function.name, function.signatures),
            &format!("{}{table}", function.help),
            examples,
        );
    }
    let _ = write!(
        page,
        "\n## Table functions\n\nThey return several rows for each row of a stream, and are used in the `SELECT` list. With several of them, each row has the next value of each, or null if there are no more.\n\n{head}"
    );
    for function in table_functions() {
        let examples = function.examples.iter().map(|(expression, result)| value(expression, result));
        row(&mut page, &signatures(function.name, function.signatures), function.help, examples);
    }
    page
}

fn row(page: &mut String, signatures: &str, help: &str, examples: impl Iterator<Item = String>) {
    let examples: Vec<String> = examples.collect();
    // A bar would end the cell.
    let cells = [signatures, help, &examples.join("<br>")].map(|cell| cell.replace('|', "\\|"));
    let _ = writeln!(page, "| {} |", cells.join(" | "));
}
