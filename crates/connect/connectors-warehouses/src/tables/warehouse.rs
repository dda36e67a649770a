//! Makes a connector of a warehouse's target.

use ottla_connect_core::{
    BuiltIn, Checks, ConnectorClass, RecordCheck, Sink, StartTask, TaskContext, TaskError, Work,
};

use super::change::fields;
use super::row::NO_FIELDS;
use super::service::Purpose;
use super::settings::without_effect;
use super::{TableSettings, Target, start};

/// A target whose inspection consists of opening it.
pub(crate) trait Warehouse: Target + Sized + 'static {
    /// Settings that the connector accepts and ignores.
    const WITHOUT_EFFECT: &[&str];

    /// Whether it has no column for a value without fields.
    const NEEDS_FIELDS: bool = true;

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
            records: if W::NEEDS_FIELDS { |_| Ok(needs_fields()) } else { Checks::NONE.records },
            ..Checks::NONE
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

/// Refuses records that make no row.
pub(crate) fn needs_fields() -> RecordCheck {
    Box::new(|record| match fields(None, &record.record.value.value)?.first() {
        Some(field) if field.name.is_empty() => Err(NO_FIELDS.to_owned()),
        _ => Ok(()),
    })
}
