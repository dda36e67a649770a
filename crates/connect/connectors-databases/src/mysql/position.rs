//! How far reading has come, as Debezium stores it.

use bytestring::ByteString;
use ottla_connect_data::{SourceOffset, Value};
use ottla_debezium::{Counted, Requests};

use super::chunk::LogPlace;

pub(super) const INDEX: &str = "ottla.index";

/// The position behind a record. Debezium goes on from it, and we from Debezium's.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Position {
    /// `ts_sec`: when the last change was written.
    pub seconds: Option<i64>,
    /// `file`: the file of the log.
    pub file: ByteString,
    /// `pos`: where the open transaction begins, or else where the next event does.
    pub position: u64,
    /// `gtids`: the transactions that are done.
    pub gtids: Option<ByteString>,
    /// `event`: how many events of the open transaction are done.
    pub events: u64,
    /// `row`: how many rows of the next event are done.
    pub rows: u64,
    /// Whether Kafka may lack records of the last of these rows. A row whose key changes has three, and Debezium may stop between
    /// them. Our offsets have `ottla.row`, which Debezium ignores.
    pub is_partial: bool,
    /// `server_id` of the server that wrote the last event.
    pub server: u32,
    /// `snapshot`: whether a snapshot runs.
    pub is_snapshot: bool,
    /// `ottla.copied`: whether that snapshot, or one that broke off before it, has sent rows.
    pub has_copied: bool,
    /// `ottla.log`: the server that was read, and an event of its log.
    pub proof: Option<ByteString>,
    /// `ottla.index`: the state of the index of foreign keys that goes with this position.
    pub index: Option<ByteString>,
    /// `ottla.gone`: the names of the last tables that were dropped or renamed.
    pub gone: Option<ByteString>,
    /// The transaction whose events are counted.
    pub counted: Counted,
    /// The tables that users want to be read again.
    pub requests: Requests,
}

impl Position {
    /// Reads a stored offset. Fields that are missing or unknown do not matter.
    pub fn read(offset: &SourceOffset) -> Self {
        let number = |name| offset.get(name).and_then(Value::as_i64);
        let unsigned = |name| number(name).and_then(|number| u64::try_from(number).ok()).unwrap_or_default();
        let text = |name| offset.get(name).and_then(Value::as_str);
        let is_true = |name| match offset.get(name) {
            Some(Value::Boolean(value)) => *value,
            value => value.and_then(Value::as_str) == Some("true"),
        };
        let has_snapshot = offset.get("snapshot").is_some_and(|value| !value.is_null());
        Self {
            seconds: number("ts_sec"),
            file: text("file").unwrap_or_default().into(),
            position: unsigned("pos"),
            gtids: text("gtids").filter(|gtids| !gtids.trim().is_empty()).map(Into::into),
            events: unsigned("event"),
            rows: unsigned("row"),
            is_partial: number("ottla.row") != number("row"),
            server: u32::try_from(unsigned("server_id")).unwrap_or_default(),
            is_snapshot: has_snapshot && !is_true("snapshot_completed"),
            has_copied: is_true("ottla.copied"),
            proof: text("ottla.log").map(Into::into),
            index: text(INDEX).map(Into::into),
            gone: text("ottla.gone").map(Into::into),
            counted: Counted::read(offset),
            requests: Requests::read(offset),
        }
    }

    pub(super) fn place(&self) -> LogPlace {
        LogPlace { file: self.file.clone(), position: self.position }
    }

    /// The offset to store.
    pub fn write(&self) -> SourceOffset {
        let mut fields: Vec<(ByteString, Value)> = Vec::with_capacity(8);
        let mut add = |name: &'static str, value: Value| {
            if !value.is_null() {
                fields.push((ByteString::from_static(name), value));
            }
        };
        let number = |number: u64| Value::from(i64::try_from(number).unwrap_or(i64::MAX));
        let unless_zero = |value: u64| if value == 0 { Value::Null } else { number(value) };
        add("ts_sec", self.seconds.into());
        add("file", self.file.clone().into());
        add("pos", number(self.position));
        add("gtids", self.gtids.clone().into());
        add("row", unless_zero(self.rows));
        add("ottla.row", unless_zero(self.rows));
        add("server_id", unless_zero(self.server.into()));
        add("event", unless_zero(self.events));
        add("ottla.log", self.proof.clone().into());
        add(INDEX, self.index.clone().into());
        add("ottla.gone", self.gone.clone().into());
        if self.is_snapshot {
            add("snapshot", "INITIAL".into());
            add("ottla.copied", self.has_copied.then_some(true).into());
        }
        self.counted.write(&mut fields);
        self.requests.write(&mut fields);
        SourceOffset(fields)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debeziums_offset_is_read_and_written() {
        let offset = SourceOffset::from([
            ("ts_sec", Value::Int64(1_797_975_087)),
            ("file", "bin.000001".into()),
            ("pos", Value::Int64(61_609)),
            ("gtids", "0-1-154".into()),
            ("row", Value::Int64(2)),
            ("server_id", Value::Int64(1)),
            ("event", Value::Int64(4)),
        ]);
        let position = Position::read(&offset);
        assert_eq!((position.position, position.events, position.rows), (61_609, 4, 2));
        assert!(position.is_partial);
        let ours = position.write();
        assert!(offset.0.iter().all(|field| ours.0.contains(field)), "{ours:?}");
        assert!(!Position::read(&ours).is_partial);
    }

    #[test]
    fn snapshot_that_broke_off_is_known() {
        let offset = Position { is_snapshot: true, ..Position::default() }.write();
        assert_eq!(offset.get("snapshot"), Some(&"INITIAL".into()));
        assert!(Position::read(&offset).is_snapshot);
        assert!(!Position::read(&Position::default().write()).is_snapshot);
    }
}
