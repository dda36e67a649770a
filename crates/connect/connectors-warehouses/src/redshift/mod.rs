//! Topics as tables of Amazon Redshift, by SQL over PostgreSQL's protocol.
//!
//! One transaction writes the rows of a table and moves its positions in `ottla_offsets`.

pub mod keys;
mod sql;
mod target;

use ottla_connect_core::{BuiltIn, Checks, Sink, StartTask, TaskContext, Work};

use self::target::Redshift;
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
        let (target, settings) = Redshift::open(&context, Purpose::Writing).await?;
        Ok(tables::start(Box::new(target), settings, &context))
    })
}

fn inspect(context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move { Redshift::open(&context, Purpose::Inspection).await.map(drop) })
}
