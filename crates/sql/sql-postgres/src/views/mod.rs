//! Materialized views: queries whose results are kept up to date.
//!
//! A query has its usual plan. `subqueries` turns its subqueries and limits into joins and windows, and [`compile`] makes a `circuit`
//! of it: DataFusion's expressions, and our `operators` on rows with weights. Streaming SQL runs the circuit's `task`s.
//!
//! In a session, a `statement` becomes a request of the `client` to that server. A view is read as a `table`, or by a
//! `subscription`. A table chooses its `access` to the stores, which may use an `index`. A session caches the plan of a `lookup`.

mod access;
mod change_filter;
mod changes;
mod circuit;
pub(crate) mod client;
mod codec;
mod commands;
mod compile;
mod delta;
mod event_time;
#[cfg(test)]
mod event_time_tests;
mod exact_sum;
mod frontier;
mod grouping;
mod index;
pub(crate) mod index_statement;
pub(crate) mod json;
pub(crate) mod lookup;
pub(crate) mod lookup_plan;
mod model_calls;
#[cfg(test)]
mod model_tests;
mod nearest;
pub(crate) mod now;
#[cfg(test)]
mod operator_tests;
mod operators;
pub(crate) mod selection;
#[cfg(any(test, feature = "testing"))]
pub mod simulation;
pub(crate) mod snapshots;
pub(crate) mod source;
pub(crate) mod statement;
mod subqueries;
pub(crate) mod subscription;
pub(crate) mod table;
mod task;
mod time_ranges;
pub(crate) mod transaction;
mod tree;
mod windows;

use std::sync::Arc;

pub use ottla_sql_state::views::LocalViews;
use ottla_sql_state::views::{Circuit, Definition};

use self::circuit::ViewCircuit;
use crate::error::{QueryError, code};

/// Plans a view for the server of streaming SQL.
///
/// # Errors
///
/// The query is not valid, or cannot be kept up to date.
pub fn compile(definition: &Definition) -> Result<Arc<dyn Circuit>, String> {
    // The caller's thread may have too little stack for a large statement.
    let planned = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(crate::engine::STACK_BYTES);
        thread.spawn_scoped(scope, || ViewCircuit::new(definition)).map(|thread| thread.join())
    });
    match planned {
        Ok(Ok(circuit)) => Ok(Arc::new(circuit.map_err(|error| error.message)?)),
        Ok(Err(_)) => Err("internal error in the view planner".to_owned()),
        Err(error) => Err(format!("cannot start a thread for the view planner: {error}")),
    }
}

/// The error for what a query may have, but a view may not.
pub(crate) fn refusal(what: impl std::fmt::Display, why: &str) -> QueryError {
    QueryError::new(code::UNSUPPORTED, format!("a materialized view cannot have {what}: {why}"))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use ottla_sql_state::views::ViewSource;
    use serde_json::json;

    use super::*;

    fn fingerprint(query: &str) -> Result<String, String> {
        let columns = json!([
            ["k", "text", ["field", "k"], "guessed"],
            ["v", "long", ["field", "v"], "guessed"],
            ["_key", "text", "key", "fixed"],
            ["_time", ["instant", 1000], "time", "fixed"]
        ]);
        let layout = json!({ "columns": columns, "keyFormat": "plain", "valueSchemas": false, "enveloped": false, "typeHeaders": false, "changes": false, "ignoresCase": false });
        let source = |(kind, is_latest)| ViewSource {
            written: json!([kind, "t"]),
            topic: "t".to_owned(),
            is_latest,
            layout: layout.clone(),
            ..ViewSource::default()
        };
        let (sources, session) =
            ([("name", false), ("latest", true)].map(source).into(), json!({ "zone": "UTC" }));
        let definition = Definition { query: query.to_owned(), sources, session, ..Definition::default() };
        Ok(compile(&definition)?.definition().fingerprint.clone())
    }

    /// A stored view stands still if its fingerprint changes, as it may with a new release of DataFusion.
    #[test]
    fn state_keeps_its_layout() {
        let queries = [
            "select k, count(distinct v), max(v) from latest('t') group by k",
            "select a.k, b.v from t a left join latest('t') b on a.k = b.k where a.v > 1",
            "select k from t a where v > (select avg(v) from t b where b.k = a.k)",
            "select k, v from t order by v desc limit 3",
            "select k, sum(v) over (partition by k order by _time) from t",
            "select window_start, count(*) from hop(t, _time, interval '1 min', interval '5 min') where _time > now() - interval '1 day' group by 1",
        ];
        expect![[r#"
            d272d234033394d5
            df8983043688a808
            63eab5155b92178e
            2d6dd61d79cad7ee
            c2f54a16e592464d
            4336bf0c8f64d0e1"#]]
        .assert_eq(&queries.map(|query| fingerprint(query).unwrap()).join("\n"));
    }

    #[test]
    fn refusals_name_their_reason() {
        let queries = [
            "select random() from t",
            "select now(), k from t",
            "with recursive r(v) as (select v from t union select v + 1 from r) select * from r",
        ];
        expect![[r#"
            a materialized view cannot have random(): its result would not be deterministic; use md5() of a key for a repeatable sample
            a materialized view cannot have now() in this part of the query: all its rows would change continuously. Use now() only in conditions such as WHERE t > now() - interval '1 hour', with now() alone on one side
            a materialized view cannot have WITH RECURSIVE: a change could propagate forever; join the table once for each level"#]].assert_eq(&queries.map(|query| fingerprint(query).unwrap_err()).join("\n"));
    }
}
