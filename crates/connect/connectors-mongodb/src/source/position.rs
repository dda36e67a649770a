//! Where reading goes on, as Debezium stores it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytestring::ByteString;
use mongodb::bson::{RawDocumentBuf, Timestamp, rawdoc};
use ottla_connect_data::{SourceOffset, Value};
use ottla_debezium::Requests;

/// A place in the change stream.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Position {
    /// The stream goes on behind this. Without one, it begins at the time.
    pub(super) token: Option<RawDocumentBuf>,
    pub(super) time: Option<Timestamp>,
    /// Whether a snapshot that began here has not ended.
    pub(super) is_snapshot: bool,
}

impl Position {
    pub(super) fn behind(token: RawDocumentBuf) -> Self {
        Self { time: time_of(&token), token: Some(token), is_snapshot: false }
    }

    pub(super) fn read(offset: &SourceOffset) -> Self {
        let number = |name| u32::try_from(offset.get(name)?.as_i64()?).ok();
        let time = number("sec").zip(number("ord")).map(|(time, increment)| Timestamp { time, increment });
        let token = offset.get("resume_token").and_then(Value::as_str).map(|text| {
            let document =
                STANDARD.decode(text).ok().and_then(|bytes| RawDocumentBuf::from_bytes(bytes).ok());
            // Older versions of Debezium stored only this field.
            document.unwrap_or_else(|| rawdoc! {"_data": text})
        });
        Self {
            time: token.as_ref().and_then(time_of).or_else(|| time.filter(|time| time.time > 0)),
            token,
            is_snapshot: offset.get("initsync") == Some(&Value::Boolean(true)),
        }
    }

    pub(super) fn write(&self) -> SourceOffset {
        let (seconds, order) = self.time.map_or((-1, -1), |at| (i64::from(at.time), i64::from(at.increment)));
        let name = ByteString::from_static;
        let mut fields = vec![(name("sec"), seconds.into()), (name("ord"), order.into())];
        if self.is_snapshot {
            fields.push((name("initsync"), true.into()));
        }
        if let Some(token) = &self.token {
            fields.push((name("resume_token"), STANDARD.encode(token.as_bytes()).into()));
        }
        SourceOffset(fields)
    }

    /// The same with the collections that are to be read.
    pub(super) fn write_with(&self, requests: &Requests) -> SourceOffset {
        let mut offset = self.write();
        requests.write(&mut offset.0);
        offset
    }

    pub(super) const fn is_known(&self) -> bool {
        self.token.is_some() || self.time.is_some()
    }
}

/// A token's hexadecimal text begins with the type 0x82, and the time.
fn time_of(token: &RawDocumentBuf) -> Option<Timestamp> {
    let digits = token.get_str("_data").ok()?.strip_prefix("82")?;
    let number = |range| u32::from_str_radix(digits.get(range)?, 16).ok();
    Some(Timestamp { time: number(0..8)?, increment: number(8..16)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATA: &str = "8200000100000000022B0429296E1404";

    #[test]
    fn offset_is_read_again() {
        let position = Position { is_snapshot: true, ..Position::behind(rawdoc! {"_data": DATA}) };
        assert_eq!(position.time, Some(Timestamp { time: 256, increment: 2 }));
        assert_eq!(Position::read(&position.write()), position);
    }

    #[test]
    fn older_offsets_are_read() {
        let offset = SourceOffset::from([
            ("sec", Value::Int64(-1)),
            ("ord", (-1).into()),
            ("resume_token", DATA.into()),
        ]);
        assert_eq!(Position::read(&offset), Position::behind(rawdoc! {"_data": DATA}));
        assert!(Position::read(&SourceOffset::from([("sec", 5), ("ord", 1)])).is_known());
        assert!(!Position::read(&SourceOffset::from([("sec", 0), ("ord", 0)])).is_known());
    }
}
