//! Queries whose rows are much larger than their records.

use std::sync::Arc;

use ottla_sql::operators::Failure;
use ottla_sql::size::TOO_LARGE;
use ottla_sql::state::Memory;

use super::task::{Partition, PlanOutput, QueuedRecord, Task};
use super::tests::planned;

/// Runs a query on records whose texts `s` have these lengths. Returns the number of rows, and the problems.
fn run(query: &str, lengths: &[usize]) -> Result<(usize, Vec<String>), Failure> {
    let source = "CREATE STREAM t (k VARCHAR KEY, s VARCHAR) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";
    let (plan, _) = planned(&[source, query]);
    let mut task = Task::new(plan, PlanOutput::Rows, Partition::ONLY, Arc::new(Memory::new(usize::MAX)));
    for length in lengths {
        let value = Some(format!(r#"{{"s":"{}"}}"#, "x".repeat(*length)).into());
        task.add(0, QueuedRecord { key: Some("k".into()), value, ..QueuedRecord::default() });
        while task.step(i64::MAX)?.is_some() {}
    }
    Ok((task.rows.len(), task.problems.drain(..).map(|problem| problem.message).collect()))
}

#[test]
fn columns_share_the_limit_of_their_row() {
    let large = "TRANSFORM(GENERATE_SERIES(1, 1000), n => s)";
    let query = format!("CREATE STREAM u AS SELECT k, {large} AS a, {large} AS b FROM t;");
    assert_eq!(
        run(&query, &[60_000, 1]),
        Ok((2, vec![format!("column B is null: TRANSFORM fails: {TOO_LARGE}")]))
    );
}

#[test]
fn explode_past_the_limit_skips_only_its_row() {
    let query = "CREATE STREAM u AS SELECT k, s, EXPLODE(GENERATE_SERIES(1, 5000)) AS n FROM t;";
    assert_eq!(run(query, &[1, 60_000, 1]), Ok((10_000, vec![format!("a row is skipped: {TOO_LARGE}")])));
    assert_eq!(run(&query.replace("s, ", ""), &[60_000]), Ok((5000, Vec::new())));
}

#[test]
fn aggregate_past_the_limit_fails_its_query() {
    let query = "CREATE TABLE u AS SELECT k, COLLECT_LIST(TRANSFORM(GENERATE_SERIES(1, 500), n => s)) AS a FROM t GROUP BY k;";
    assert!(run(query, &[60_000; 3]).unwrap_err().0.ends_with(TOO_LARGE));
}
