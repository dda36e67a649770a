//! Offsets in requests.

use ottla_connect_data::topics::{OffsetKey, read_offset_value};
use ottla_connect_data::{Bytes, SourceOffset};
use serde_json::Value;

use super::{Answer, parsed};

/// The offsets that a request sets, `{"offsets":[{"partition":{…},"offset":{…}}]}`; a null deletes one.
pub(super) fn read_offsets(
    connector: &str,
    body: &[u8],
) -> Result<Vec<(OffsetKey, Option<SourceOffset>)>, Answer> {
    let body = parsed(body)?;
    let offsets = body["offsets"].as_array().filter(|offsets| !offsets.is_empty());
    let missing =
        || Answer::error(400, "Partitions / offsets need to be provided for an alter offsets request");
    offsets.ok_or_else(missing)?.iter().map(|offset| read_offset(connector, offset)).collect()
}

fn read_offset(connector: &str, json: &Value) -> Result<(OffsetKey, Option<SourceOffset>), Answer> {
    let fields = |part: &str| {
        let wrong = || {
            Answer::error(
                400,
                &format!("\"{part}\" must be an object whose values are numbers, strings, booleans or null"),
            )
        };
        let is_flat = |value: &Value| !value.is_array() && !value.is_object();
        let fields =
            json[part].as_object().filter(|fields| fields.values().all(is_flat)).ok_or_else(wrong)?;
        let text = serde_json::to_string(fields).unwrap_or_default();
        read_offset_value(&Bytes::from(text)).ok_or_else(wrong)
    };
    let offset = if json["offset"].is_null() { None } else { Some(fields("offset")?) };
    Ok((OffsetKey::new(connector, fields("partition")?), offset))
}
