//! Makes a connector of a warehouse's target.

use ottla_connect_core::{BuiltIn, Checks, ConnectorClass, Sink, StartTask, TaskContext, TaskError, Work};

use super::service::Purpose;
use super::settings::without_effect;
use super::{TableSettings, Target, start};

/// A target whose inspection consists of opening it.
pub(crate) trait Warehouse: Target + Sized + 'static {
    /// Settings that the connector accepts and ignores.
    const WITHOUT_EFFECT: &[&str];

    /// Reads the settings and logs in.
    fn open(
        context: &TaskContext,
        purpose: Purpose,
    ) -> impl Future<Output = Result<(Self, TableSettings), TaskError>> + Send;
}

pub(crate) const fn built_in<W: Warehouse>(class: ConnectorClass) -> BuiltIn {
    BuiltIn {
        class,
        start: StartTask::Sink(start_task::<W>),
        checks: Checks {
            without_effect: |settings| without_effect(settings, W::WITHOUT_EFFECT),
            inspect: Some(inspect::<W>),
            drop_resources: None,
        },
    }
}

fn start_task<W: Warehouse>(context: TaskContext) -> Work<'static, Box<dyn Sink>> {
    Box::pin(async move {
        let (target, settings) = W::open(&context, Purpose::Writing).await?;
        Ok(start(Box::new(target), settings, &context))
    })
}

fn inspect<W: Warehouse>(context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move { W::open(&context, Purpose::Inspection).await.map(drop) })
}
