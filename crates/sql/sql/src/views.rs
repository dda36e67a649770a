//! The plan by which a materialized view gets the topics and the store of a persistent query.

use std::sync::Arc;

use ottla_sql_state::views::Definition;

use crate::formats::{Format, Layout, Spelling};
use crate::operators::{Context, Failure, Operator, Row};
use crate::parser::ast::SourceKind;
use crate::plan::{Input, Plan, Planned, Port, Sink, Source, With};
use crate::state::StoreSpec;

/// Stands for the circuit in the plan.
#[derive(Debug)]
struct ViewOperator;

impl Operator for ViewOperator {
    fn on_row(&self, _: &mut Context<'_>, _: usize, _: Row) -> Result<(), Failure> {
        Err(Failure("internal error: the rows of a view must be processed by its dataflow".to_owned()))
    }

    fn describe(&self) -> String {
        "MATERIALIZED VIEW: run EXPLAIN MATERIALIZED VIEW on the query port to see its steps".to_owned()
    }
}

/// The topics and the store of a view with this many tasks, as those of a persistent query. `None` if it reads no topic.
pub fn planned(definition: &Definition, tasks: i32) -> Option<(Planned, Sink)> {
    let key = Layout::key(Format::Json, Vec::new());
    let source = |topic: &str, kind| Source {
        name: topic.to_owned(),
        kind,
        topic: topic.to_owned(),
        key: key.clone(),
        value: key.clone(),
        headers: Vec::new(),
        window: None,
        row_time: None,
        history: None,
        counts_repeated_rows: false,
        is_source: false,
        is_result: false,
        statement: String::new(),
    };
    let input =
        |topic| Input { source: source(topic, SourceKind::Stream).into(), to: Port { node: 0, input: 0 } };
    let mut plan = Plan::default();
    plan.inputs.extend(definition.topics().into_iter().map(input));
    plan.repartition("Rows".to_owned(), key.clone());
    plan.then(ViewOperator);
    plan.store(StoreSpec { name: "State".to_owned(), retention: None });
    let planned = Planned {
        from: Arc::clone(&plan.inputs.first()?.source),
        plan,
        kind: SourceKind::Table,
        key: key.clone(),
        value: Vec::new(),
        spelling: Spelling::default(),
        key_columns: Vec::new(),
        window: None,
        reads: Vec::new(),
        limit: None,
    };
    let with = With { partitions: Some(tasks), ..With::default() };
    Some((planned, Sink { source: source(&definition.name, SourceKind::Table), with }))
}
