//! What a change stream says of one change.

use mongodb::bson::error::Result;
use mongodb::bson::{RawBsonRef, RawDocument, RawDocumentBuf, Timestamp};

/// The fields of a change. A user's stages may have removed any of them.
#[derive(Debug, Default)]
pub(super) struct Change<'a> {
    pub(super) token: Option<&'a RawDocument>,
    pub(super) operation: &'a str,
    pub(super) namespace: Option<(&'a str, &'a str)>,
    /// The name that a collection gets.
    pub(super) new_namespace: Option<(&'a str, &'a str)>,
    pub(super) key: Option<&'a RawDocument>,
    pub(super) before: Option<&'a RawDocument>,
    pub(super) after: Option<&'a RawDocument>,
    pub(super) update: Option<&'a RawDocument>,
    pub(super) time: Option<Timestamp>,
    pub(super) wall_time: Option<i64>,
    pub(super) session: Option<&'a RawDocument>,
    pub(super) transaction: Option<i64>,
    /// Whether more fragments follow.
    pub(super) is_partial: bool,
}

impl<'a> Change<'a> {
    /// The server splits a change above 16 MB between its fields. The last fragment has the token that counts.
    pub(super) fn read(fragments: &'a [RawDocumentBuf]) -> Result<Self> {
        let mut change = Self::default();
        for field in fragments.iter().flatten() {
            let (name, value) = field?;
            match name.as_str() {
                "_id" => change.token = value.as_document(),
                "operationType" => change.operation = value.as_str().unwrap_or_default(),
                "ns" => change.namespace = namespace(value),
                "to" => change.new_namespace = namespace(value),
                "documentKey" => change.key = value.as_document(),
                "fullDocumentBeforeChange" => change.before = value.as_document(),
                "fullDocument" => change.after = value.as_document(),
                "updateDescription" => change.update = value.as_document(),
                "clusterTime" => change.time = value.as_timestamp(),
                "wallTime" => change.wall_time = value.as_datetime().map(|time| time.timestamp_millis()),
                "lsid" => change.session = value.as_document(),
                "txnNumber" => change.transaction = value.as_i64(),
                "splitEvent" if let Some(split) = value.as_document() => {
                    change.is_partial = split.get("fragment")? != split.get("of")?;
                }
                _ => {}
            }
        }
        Ok(change)
    }
}

fn namespace(value: RawBsonRef<'_>) -> Option<(&str, &str)> {
    let namespace = value.as_document()?;
    namespace.get_str("db").ok().zip(namespace.get_str("coll").ok())
}
