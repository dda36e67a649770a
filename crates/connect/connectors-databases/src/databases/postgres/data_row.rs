//! A row of a query as the server has sent it.

use bytes::Bytes;
use bytestring::ByteString;

use super::{ConnectionError, Row};

/// The length that stands for null.
const NULL: u32 = u32::MAX;

/// The body of a valid `DataRow` message. A snapshot keeps its rows in this form, which needs no allocation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DataRow(Bytes);

impl DataRow {
    pub(super) fn read(body: Bytes) -> Result<Self, ConnectionError> {
        let row = Self(body);
        let count = row.0.first_chunk().map(|count| usize::from(u16::from_be_bytes(*count)));

        if count != Some(row.cells().count()) {
            return Err(ConnectionError::Protocol(
                "a row is incomplete or contains text that is not valid UTF-8".to_owned(),
            ));
        }
        Ok(row)
    }

    /// The size of the message.
    pub(crate) const fn bytes(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn cells(&self) -> impl Iterator<Item = Option<&str>> {
        let mut rest = self.0.get(2..).unwrap_or_default();
        std::iter::from_fn(move || {
            let (length, behind) = rest.split_first_chunk()?;
            let length = Some(u32::from_be_bytes(*length)).filter(|length| *length != NULL);

            let (text, behind) = behind.split_at_checked(length.unwrap_or(0) as usize)?;
            rest = behind;
            length.map(|_| str::from_utf8(text)).transpose().ok()
        })
    }

    /// One of its cells, as a text that shares the row's memory.
    pub(crate) fn share(&self, cell: &str) -> ByteString {
        self.0.slice_ref(cell.as_bytes()).try_into().unwrap_or_default()
    }

    pub(crate) fn to_row(&self) -> Row {
        self.cells().map(|cell| cell.map(|cell| self.share(cell))).collect()
    }

    #[cfg(test)]
    pub(crate) fn of(cells: &[Option<&str>]) -> Self {
        let mut body = u16::try_from(cells.len()).unwrap().to_be_bytes().to_vec();
        for cell in cells {
            body.extend(cell.map_or(NULL, |text| text.len().try_into().unwrap()).to_be_bytes());
            body.extend(cell.unwrap_or_default().as_bytes());
        }
        Self::read(body.into()).unwrap()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_is_not_empty_text() {
        assert_eq!(
            DataRow::of(&[None, Some(""), Some("ü")]).to_row(),
            [None, Some("".into()), Some("ü".into())]
        );
    }

    #[test]
    fn damaged_row_is_refused() {
        for body in [&b"\0"[..], b"\0\x01", b"\0\x01\0\0\0\x02a", b"\0\x01\0\0\0\x01\xff"] {
            assert!(DataRow::read(body.into()).is_err(), "{body:?}");
        }
    }
}
