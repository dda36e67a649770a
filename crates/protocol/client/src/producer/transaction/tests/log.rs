//! The producer's log output.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use super::*;

/// Counts logged errors.
#[derive(Clone, Default)]
struct Errors(Arc<AtomicUsize>);

impl Subscriber for Errors {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::ERROR
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, _: &Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[test]
fn closing_logs_no_error() {
    let errors_of = |error: TransactionError| {
        let errors = Errors::default();
        tracing::subscriber::with_default(errors.clone(), || Tested::in_transaction(V2).0.fail(error));
        errors.0.load(Ordering::Relaxed)
    };
    assert_eq!(errors_of(TransactionError::Closed), 0);
    assert_eq!(errors_of(TransactionError::Fenced { transactional_id: "id".to_owned() }), 1);
}
