//! What keeps a record from its table, and what users must know of one that gets there.

/// Why a record is not written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Fault {
    /// The record is wrong, and others may be right. It is refused.
    Record(String),
    /// The table does not suit its records. The task waits until the user has changed it, so that no record is left out.
    Table(String),
    /// Only other settings help. The task fails.
    Settings(String),
    /// Only a new table can take the record.
    Outgrown(String),
    /// The table goes on without the record, and is wrong until it is replaced.
    Stale(String),
}

impl Fault {
    pub(super) fn into_cause(self) -> String {
        let (Self::Record(cause)
        | Self::Table(cause)
        | Self::Settings(cause)
        | Self::Outgrown(cause)
        | Self::Stale(cause)) = self;
        cause
    }
}

/// A warning about a table. Its text is the same for each record, so that the task's status does not change with each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Note {
    /// Tells it from the table's other notes.
    pub(super) key: String,
    pub(super) text: String,
    /// Whether rows differ from their source since, so that the note must outlast a restart.
    pub(super) is_incident: bool,
}

/// The remedy for rows that differ from their source.
pub(super) const NEW_SNAPSHOT: &str =
    "empty the target table and take a new snapshot with the source connector";

impl Note {
    pub(super) fn condition(kind: &str, column: &str, text: String) -> Self {
        Self { key: format!("{kind}:{column}"), text, is_incident: false }
    }

    pub(super) fn incident(kind: &str, column: &str, text: String) -> Self {
        Self { is_incident: true, ..Self::condition(kind, column, text) }
    }
}
