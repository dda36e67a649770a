//! The rows of an object that have changed and are not fetched yet. No IO.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_data::Struct;

use super::event::{Header, time};
use super::object::is_id;

/// So many ids a query has at most.
const IDS_MAX: usize = 200;

/// Times count from the start of the run.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    changes: BTreeMap<String, Change>,
    /// Before this, only many changes are worth a query.
    next_query: Duration,
    /// Whether some are taken and others left. The position moves only when none is left, so no events are read until then.
    is_draining: bool,
}

/// What the events of a row come to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) operation: Operation,
    /// Of the last event, in milliseconds since 1970.
    pub(super) time: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    /// The row is read without an event.
    Read,
    Create,
    Update,
    Delete,
}

/// Which rows an event is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Those that it names.
    Named,
    /// All, since a field has a new type.
    All,
    /// Any: a transaction had more changes than Salesforce reports.
    Unknown,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    pub(super) fn handle_event(&mut self, event: &Struct) -> Result<Scope, String> {
        let Header { change_type, record_ids } =
            Header::of(event).ok_or("an event has no ChangeEventHeader")?;
        if change_type == "GAP_OVERFLOW" {
            return Ok(Scope::Unknown);
        }
        for id in record_ids {
            if id.ends_with('*') {
                return Ok(Scope::All);
            }
            if !is_id(id) {
                return Err(format!("an event refers to the row {id:.40}, which is not an 18-character ID"));
            }
            let is_new = self.changes.get(id).is_some_and(|earlier| earlier.operation == Operation::Create);
            let operation = match change_type {
                "DELETE" => Operation::Delete,
                "CREATE" | "UNDELETE" | "GAP_CREATE" | "GAP_UNDELETE" => Operation::Create,
                _ if is_new => Operation::Create,
                // After any other event, the query tells whether the row is there.
                _ => Operation::Update,
            };
            self.changes.insert(id.to_owned(), Change { operation, time: time(event) });
        }
        Ok(Scope::Named)
    }

    /// When the next changes are to be taken; none if there are none.
    pub(super) fn due(&self) -> Option<Duration> {
        // The next 100 events would not fit into the same query.
        let is_urgent = self.is_draining || self.changes.len() > IDS_MAX / 2;
        (!self.is_empty()).then_some(if is_urgent { Duration::ZERO } else { self.next_query })
    }

    /// The changes for one query.
    pub(super) fn take(&mut self, next_query: Duration) -> Vec<(String, Change)> {
        let taken = std::iter::from_fn(|| self.changes.pop_first()).take(IDS_MAX).collect();
        (self.next_query, self.is_draining) = (next_query, !self.is_empty());
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::super::event::tests::change;
    use super::*;

    const LATER: Duration = Duration::from_secs(10);

    fn handle(backlog: &mut Backlog, change_type: &str, rows: std::ops::Range<usize>) {
        let ids: Vec<_> = rows.map(|row| format!("{row:018}")).collect();
        let event = change(change_type, &ids.iter().map(String::as_str).collect::<Vec<_>>(), &[]).unwrap();
        assert_eq!(backlog.handle_event(&event), Ok(Scope::Named));
    }

    #[test]
    fn events_of_a_row_are_folded() {
        for (types, operation) in [
            (&["CREATE", "UPDATE"][..], Operation::Create),
            (&["CREATE", "DELETE"], Operation::Delete),
            (&["DELETE", "UNDELETE"], Operation::Create),
            (&["DELETE", "GAP_UPDATE"], Operation::Update),
            (&["GAP_DELETE"], Operation::Update),
        ] {
            let mut backlog = Backlog::default();
            types.iter().for_each(|change_type| handle(&mut backlog, change_type, 0..1));
            assert_eq!(
                backlog.take(LATER),
                [("0".repeat(18), Change { operation, time: Some(7) })],
                "{types:?}"
            );
        }
    }

    #[test]
    fn few_changes_wait_for_the_interval_and_many_do_not() {
        let mut backlog = Backlog::default();
        handle(&mut backlog, "UPDATE", 0..1);
        assert_eq!(backlog.due(), Some(Duration::ZERO));
        backlog.take(LATER);
        assert_eq!(backlog.due(), None);
        handle(&mut backlog, "UPDATE", 0..100);
        assert_eq!(backlog.due(), Some(LATER));
        handle(&mut backlog, "UPDATE", 100..201);
        assert_eq!((backlog.take(LATER).len(), backlog.due()), (200, Some(Duration::ZERO)));
    }

    #[test]
    fn events_without_ids_are_about_all_rows() {
        let scope =
            |change_type, id| Backlog::default().handle_event(&change(change_type, &[id], &[]).unwrap());
        assert_eq!(scope("GAP_OVERFLOW", "000000000000000AAA"), Ok(Scope::Unknown));
        assert_eq!(scope("UPDATE", "001*"), Ok(Scope::All));
        assert!(scope("UPDATE", "001000000000') OR ").is_err());
    }
}
