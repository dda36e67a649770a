//! `docs/reference/sql-functions.md`: all functions with their examples.

use std::fmt::Write as _;

use super::{aggregates, functions, table_functions};

const INTRODUCTION: &str = "\
# SQL functions (ksqlDB dialect)

This page lists the functions of the [ksqlDB dialect](../build/sql.md). The recommended [PostgreSQL dialect](../build/query.md) has PostgreSQL's
functions instead. `cargo xtask docs` generates this page from the source code.

Each signature shows the argument types, followed by the result type. `T`, `K` and `V` stand for any type, `N` for any numeric type, `D` for any
`DECIMAL`, and `WHOLE` for a `DECIMAL` with scale 0. The examples show their results as JSON.";

const LAMBDAS: &str = "\
`TRANSFORM`, `FILTER` and `REDUCE` apply a lambda function to the elements of an array or map. For example, `TRANSFORM(ARRAY[1, 2], x => x + 1)`
returns `[2,3]`, `FILTER(ARRAY[1, 2], x => x > 1)` returns `[2]`, and `REDUCE(ARRAY[1, 2], 0, (sum, x) => sum + x)` returns `3`. For a map, the
lambda function receives the key and the value.";

const MODELS: &str = "\
The following functions call a [model](../build/model-providers.md) that you have defined with `CREATE MODEL`. Use them to compute a column of a
stream, as in `SELECT id, AI_COMPLETE('small', 'Sum up: ' + text) AS summary FROM notes`.

- `AI_COMPLETE('model', text)` returns a language model's response to the text. If you pass a type such as `'STRUCT<total DOUBLE>'` as the third
  argument, the result has that type.
- `AI_EMBEDDING('model', text)` returns the embedding of the text, as an `ARRAY<DOUBLE>`.
- `AI_CLASSIFY('model', text, ARRAY['refund', 'praise'])` returns the label that best matches the text.
- `ML_PREDICT('model', feature, …)` returns the prediction of [an ONNX model](../build/predictions.md).";

const AGGREGATES: &str = "\
An aggregate function computes one value for each group of rows. Without `GROUP BY`, all rows form one group. Each example shows a call, the
values of the column `X` in the input rows, and the result.";

const TABLE_FUNCTIONS: &str = "\
A table function is used in the `SELECT` list, and returns several rows for each row of a stream. If a query has several table functions, each
output row contains the next value of each function, or null for a function that has no more values.";

/// Follows the help of an aggregate that cannot remove a row.
const STREAMS_ONLY: &str = " Push and persistent queries cannot use this function on a table.";

/// The page of the documentation.
pub(crate) fn page() -> String {
    let mut page = format!("{INTRODUCTION}\n\n## Scalar functions\n\n");
    let mut one_row: Vec<_> = functions().collect();
    one_row.sort_by_key(|function| function.name);
    let signatures = |name: &str, signatures: &[&str]| {
        let all = signatures.iter().map(|signature| format!("`{name}{signature}`"));
        all.collect::<Vec<_>>().join("<br>")
    };
    let value = |expression: &str, value: &str| format!("`{expression}` is `{value}`");
    let head = "| Function | Description | Examples |\n| --- | --- | --- |\n";
    page.push_str(head);
    for function in one_row {
        let examples = function.examples.iter().map(|(expression, result)| value(expression, result));
        row(&mut page, &signatures(function.name, function.signatures), function.help, examples);
    }
    let _ = write!(page, "\n{LAMBDAS}\n\n{MODELS}\n\n## Aggregate functions\n\n{AGGREGATES}\n\n{head}");
    for function in aggregates() {
        let examples = function
            .examples
            .iter()
            .map(|(call, rows, result)| format!("`{call}` of `{rows}` is `{result}`"));
        let table = if function.undo.is_some() { "" } else { STREAMS_ONLY };
        row(
            &mut page,
            &signatures(function.name, function.signatures),
            &format!("{}{table}", function.help),
            examples,
        );
    }
    let _ = write!(page, "\n## Table functions\n\n{TABLE_FUNCTIONS}\n\n{head}");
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
