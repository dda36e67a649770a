//! Topics as tables of ClickHouse, over HTTP.
//!
//! An appended batch has a token by which ClickHouse drops its repeat. Upserts go into a `ReplacingMergeTree`, with the batch's stamp as
//! their version.

mod client;
mod debezium;
pub mod keys;
mod rows;
mod target;
mod types;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Work};

use self::target::ClickHouse;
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
        let (target, settings) = ClickHouse::open(&context, Purpose::Writing).await?;
        Ok(tables::start(Box::new(target), settings, &context))
    })
}

fn inspect(context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move { ClickHouse::open(&context, Purpose::Inspection).await.map(drop) })
}
