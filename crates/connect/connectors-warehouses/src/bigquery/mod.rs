//! Topics as tables of BigQuery: tables by its REST API, rows by its Storage Write API.
//!
//! Appended rows go to a stream of their partition, at an offset that is noted before. Upserts go to the table's default stream, with the
//! batch's stamp in their sequence number.

pub mod keys;
mod messages;
mod rest;
mod rows;
mod schema;
mod storage;
mod target;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Work};

use self::target::BigQuery;
use crate::tables::service::Purpose;
use crate::tables::{self, settings::without_effect};

/// The connector as the runtime starts it.
pub const BUILT_IN: BuiltIn = BuiltIn {
    class: keys::CLASS,
    start: StartTask::Sink(start_task),
    checks: Checks {
        without_effect: |settings| without_effect(settings, keys::WITHOUT_EFFECT),
        inspect: Some(inspect),
        drop_resources: None,
    },
};

fn start_task(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move {
        let (target, settings) = BigQuery::open(&context, Purpose::Writing).await?;
        Ok(tables::start(Box::new(target), settings, &context))
    })
}

fn inspect(context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move { BigQuery::open(&context, Purpose::Inspection).await.map(drop) })
}
