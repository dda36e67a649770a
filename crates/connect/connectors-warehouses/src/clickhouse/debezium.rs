//! `debeziumCDCEnabled`: each event is a row, whose version is the event's place in the source's log.

use std::borrow::Cow;

use ottla_connect_data::{Schema, SinkRecord, Value};
use ottla_connectors_databases::jdbc::ewkb::hexadecimal;
use ottla_debezium::envelope::{member, operation};

use crate::tables::{Action, Change, Field, fields};

/// Puts the row of an event in the place of its envelope.
pub(super) fn unwrap<'a>(record: &'a SinkRecord, change: &mut Change<'a>) -> Result<(), String> {
    let event = &record.record.value;
    let is_deleted = match operation(event.schema.as_deref().and_then(Schema::name), &event.value) {
        None => return Ok(()),
        Some("c" | "r" | "u") => false,
        Some("d") => true,
        // The Java class skips truncates, too.
        Some(_) => {
            change.action = Action::Nothing;
            return Ok(());
        }
    };
    let row = member(&event.value, if is_deleted { "before" } else { "after" }).filter(|row| !row.is_null());
    let version = member(&event.value, "source").and_then(version);
    let version = version.ok_or(
        "the event's source has no lsn, gtid or pos: set ottla.table.mode=auto instead of debeziumCDCEnabled",
    )?;
    (change.row, change.is_event) = (fields(None, row.ok_or("the event has no row")?)?, true);
    for field in
        change.row.iter_mut().filter(|field| field.schema.is_some_and(|schema| schema.name().is_none()))
    {
        if let Value::Bytes(bytes) = &*field.value {
            (field.value, field.schema) = (Cow::Owned(hexadecimal(bytes).into()), None);
        }
    }
    change.row.retain(|field| !["_version", "is_deleted"].contains(&&*field.name));
    change.row.extend([
        Field::added("_version", None, version),
        Field::added("is_deleted", None, i8::from(is_deleted)),
    ]);
    Ok(())
}

fn version(source: &Value) -> Option<i64> {
    let transaction = || member(source, "gtid")?.as_str()?.rsplit([':', '-']).next()?.parse().ok();
    member(source, "lsn")
        .and_then(Value::as_i64)
        .or_else(transaction)
        .or_else(|| member(source, "pos")?.as_i64())
}
