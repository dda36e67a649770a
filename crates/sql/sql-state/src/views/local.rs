//! Lets the port for queries read a key from a task in the same process, without a request.

use std::sync::{Arc, Weak};

use ottla_service::Caller;
use parking_lot::RwLock;

/// A key of one build of a view.
#[derive(Debug, Clone, Copy)]
pub struct RowKey<'a> {
    pub view: &'a str,
    pub build: &'a str,
    pub task: i32,
    pub key: &'a str,
}

/// The row of a key, if it has one, with the warnings about its view.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FoundRow {
    pub row: Option<String>,
    pub warnings: Vec<String>,
}

/// The stores of an SQL server.
pub trait RowSource: Send + Sync {
    /// `None` if the answer needs a wait or another server, or is an error. The caller then sends a request.
    fn local_row(&self, caller: &Caller, key: RowKey<'_>) -> Option<FoundRow>;
}

/// The node's SQL server, while that runs. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct LocalViews(Arc<RwLock<Option<Weak<dyn RowSource>>>>);

impl LocalViews {
    pub fn set(&self, source: &Arc<impl RowSource + 'static>) {
        *self.0.write() = Some(Arc::downgrade(source) as _);
    }

    /// See [`RowSource::local_row`].
    pub fn row(&self, caller: &Caller, key: RowKey<'_>) -> Option<FoundRow> {
        let source = self.0.read().as_ref()?.upgrade()?;
        source.local_row(caller, key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Empty;

    impl RowSource for Empty {
        fn local_row(&self, _: &Caller, _: RowKey<'_>) -> Option<FoundRow> {
            Some(FoundRow::default())
        }
    }

    #[test]
    fn server_answers_only_while_it_exists() {
        let views = LocalViews::default();
        let row =
            || views.row(&Caller::local_anonymous(), RowKey { view: "v", build: "b", task: 0, key: "{}" });
        assert_eq!(row(), None);

        let server = Arc::new(Empty);
        views.set(&server);
        assert_eq!(row(), Some(FoundRow::default()));

        drop(server);
        assert_eq!(row(), None);
    }
}
