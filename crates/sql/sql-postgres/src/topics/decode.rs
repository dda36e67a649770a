//! Decodes the columns in use of records into batches.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use ottla_client::consumer::ConsumerRecord;
use ottla_json::members;
use ottla_sql_state::{OVERLAP_HEADER, REPEAT_HEADER};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::declared::Window;
use super::markers::{Marker, Markers, is_skipped, mark_of};
use ottla_service::Mask;

use super::guess::Guess;
use super::hidden;
use super::layout::{Column, Extras, KeyFormat, Layout, Origin};
use super::sample::{open_envelope, row_after};
use super::schemas::{Part, WriterSchemas};
use super::truncations::{Truncations, place_of, truncation_of};
use super::typing::{Kinds, Typing, Typings, types_header};
use super::values::{ColumnBuilder, Kind, is_valid_json};
use crate::cells::{postgres_type, write_hex};
use crate::error::Result;
use crate::notices::{Notices, Tally};

/// What Debezium writes, as text and as bytes, for a large value that an update has left alone.
const UNAVAILABLE: [&str; 2] =
    ["\"__debezium_unavailable_value\"", "\"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==\""];

pub(super) struct Decoder {
    layout: Arc<Layout>,
    schema: SchemaRef,
    outputs: Vec<Output>,
    /// The names of the members in use, each with the index of its output.
    members: Vec<(String, usize)>,
    needs_key: bool,
    needs_value: bool,
    pub(super) schemas: WriterSchemas,
    /// The highest timestamp so far, by partition.
    progress: HashMap<i32, i64>,
    rows: usize,
    unreadable: Tally,
    unavailable: Tally,
    keyless: Tally,
    /// Those that it follows, and these together with the ones that it has met.
    followed: Truncations,
    met: Truncations,
    /// The records that may be before or after a truncation.
    unordered: Tally,
    /// The rows of a table without a key that it may have twice.
    overlaps: Tally,
    /// The markers of the records so far.
    pub(super) markers: Markers,
    /// The snapshot whose end it has last reported. Each later record may repeat that.
    last_end: Option<i64>,
    /// The kinds in which records have the `members`, and those of all their fields.
    typings: Typings<(Vec<Option<Kind>>, Arc<Kinds>)>,
    /// The kinds that the last record has stated, and a member in use that they lack.
    pub(super) stated: Arc<Kinds>,
    lost_member: Option<String>,
    /// Whether the next record is newer than the columns, so that it must have all of them.
    pub(super) expects_all: bool,
    incomplete: Tally,
    mask: Mask,
    /// Whether the key is a declared column that the mask names.
    hides_key_column: bool,
}

struct Output {
    column: Column,
    values: ColumnBuilder,
    misfits: Tally,
    guess: Option<Guess>,
}

/// The key of a record, without its window.
#[derive(Default)]
struct Key<'a> {
    text: Option<Cow<'a, str>>,
    window_start: Option<i64>,
    window_end: Option<i64>,
}

impl Decoder {
    pub(super) fn new(
        layout: Arc<Layout>,
        columns: &[Column],
        schema: SchemaRef,
        schemas: WriterSchemas,
    ) -> Self {
        let member = |(index, column): (usize, &Column)| match &column.origin {
            Origin::Field(name) => Some((name.clone(), index)),
            _ => None,
        };
        let uses = |wanted: fn(&Origin) -> bool| columns.iter().any(|column| wanted(&column.origin));
        let output = |column: &Column| Output {
            column: column.clone(),
            values: ColumnBuilder::new(column.kind),
            misfits: Tally::default(),
            guess: match &column.origin {
                Origin::Field(name) => layout.guesses.get(name).cloned(),
                _ => None,
            },
        };
        let outputs = columns.iter().map(output).collect();
        let has_declared_key = layout.is_declared && !layout.primary_key.is_empty();
        Self {
            layout,
            schema,
            outputs,
            members: columns.iter().enumerate().filter_map(member).collect(),
            needs_key: has_declared_key
                || uses(|origin| {
                    matches!(
                        origin,
                        Origin::Key
                            | Origin::Identity
                            | Origin::KeyColumn
                            | Origin::KeyField(_)
                            | Origin::WindowStart
                            | Origin::WindowEnd
                    )
                }),
            needs_value: uses(|origin| {
                matches!(origin, Origin::Field(_) | Origin::Value | Origin::IsDeleted)
            }),
            schemas,
            progress: HashMap::new(),
            rows: 0,
            unreadable: Tally::default(),
            unavailable: Tally::default(),
            keyless: Tally::default(),
            followed: Truncations::default(),
            met: Truncations::default(),
            unordered: Tally::default(),
            typings: Typings::default(),
            overlaps: Tally::default(),
            markers: Markers::default(),
            last_end: None,
            stated: Arc::default(),
            lost_member: None,
            expects_all: false,
            incomplete: Tally::default(),
            mask: Mask::default(),
            hides_key_column: false,
        }
    }

    /// The same decoder for a user from whom these fields are hidden.
    pub(super) fn with_mask(self, mask: Mask) -> Self {
        let is_hidden = |column: &Column| column.origin == Origin::KeyColumn && mask.hides(&column.name);
        let hides_key_column = !mask.is_empty() && self.layout.columns(Extras::ALL).iter().any(is_hidden);
        Self { mask, hides_key_column, ..self }
    }

    pub(super) fn with_truncations(self, followed: Truncations) -> Self {
        Self { met: followed.clone(), followed, ..self }
    }

    /// The truncations for another reading, if this one has met a new one and so has too many rows.
    pub(super) fn new_truncations(&self) -> Option<&Truncations> {
        (self.met != self.followed).then_some(&self.met)
    }

    /// The parts of records whose schemas must be fetched before they are decoded.
    pub(super) fn registered_parts(&self) -> impl Iterator<Item = Part> + use<> {
        let key = self.needs_key && self.layout.key_format == KeyFormat::Registered;
        // Without keys, only its value says whether a record adds a row.
        let counts_rows = self.layout.unwraps_changes && self.layout.lacks_keys;
        let value = (self.needs_value || counts_rows) && self.layout.has_value_schemas;
        [key.then_some(Part::Key), value.then_some(Part::Value)].into_iter().flatten()
    }

    fn value<'a>(&self, record: &ConsumerRecord<'a>) -> Option<Cow<'a, str>> {
        let bytes = record.value()?;
        let decoded = self.layout.has_value_schemas.then(|| self.schemas.json(record, Part::Value)).flatten();
        let decoded = decoded.map(Cow::Owned).or_else(|| self.layout.view_codec.as_ref()?.decode(bytes));
        Some(hidden::value(&self.mask, decoded.unwrap_or_else(|| text(bytes))))
    }

    pub(super) fn add(&mut self, record: &ConsumerRecord<'_>) {
        let value = if self.needs_value { self.value(record) } else { None };
        let row = value.as_deref().and_then(|value| self.row(record, value));
        self.add_row(record, row, 0);
    }

    /// `count` is the value of [`Origin::Count`].
    fn add_row(&mut self, record: &ConsumerRecord<'_>, row: Option<&str>, count: i64) {
        let mut key = if self.needs_key { self.key(record) } else { Key::default() };
        key.text = key.text.map(|text| hidden::key(&self.mask, text, self.hides_key_column));
        let place = || format!("partition {} at offset {}", record.partition(), record.offset().0);

        let mut misfit_count = 0;
        if let Some(name) = self.lost_member.as_ref().filter(|_| self.expects_all && row.is_some()) {
            self.incomplete.add(|| format!("{name} in {}", place()));
            misfit_count += 1;
        }

        // Most questions use a few columns, which need no allocation.
        let (mut few, mut many) = ([None; 16], Vec::new());
        let found = few.get_mut(..self.outputs.len()).unwrap_or_else(|| {
            many.resize(self.outputs.len(), None);
            &mut many[..]
        });
        if let Some(row) = row.filter(|_| !self.members.is_empty())
            && self.find_members(row, found).is_none()
        {
            found.fill(None);
            self.unreadable.add(place);
            misfit_count += 1;
        }

        let time = (record.timestamp().0 >= 0).then(|| record.timestamp().0.saturating_mul(1000));
        for (Output { column, values, misfits, guess }, found) in self.outputs.iter_mut().zip(found) {
            let json = match &column.origin {
                Origin::Field(name)
                    if found.is_none()
                        && self.layout.is_declared
                        && self.layout.primary_key.contains(name) =>
                {
                    let is_whole_key = self.layout.primary_key.len() == 1 && !self.mask.hides(name);
                    key.text.as_deref().and_then(|key| {
                        if key.starts_with('{') {
                            member_of_any_case(key, name)
                        } else {
                            is_whole_key.then_some(key)
                        }
                    })
                }
                Origin::Field(_) => *found,
                Origin::KeyField(name) => key.text.as_deref().and_then(|key| member_of_any_case(key, name)),
                Origin::KeyColumn if self.layout.key_format != KeyFormat::Plain => key.text.as_deref(),
                Origin::Identity if count != 0 => {
                    values.push_text(&identity(row.unwrap_or_default()));
                    continue;
                }
                Origin::KeyColumn | Origin::Key | Origin::Identity | Origin::Value => {
                    match if column.origin == Origin::Value { row } else { key.text.as_deref() } {
                        Some(text) if !values.push_text(text) => misfits.add(place),
                        Some(_) => {}
                        None => values.push_null(),
                    }
                    continue;
                }
                Origin::Headers => {
                    values.push_text(&headers(record, &self.mask));
                    continue;
                }
                number => {
                    let number = match number {
                        Origin::WindowStart => key.window_start,
                        Origin::WindowEnd => key.window_end,
                        Origin::Partition => Some(record.partition().into()),
                        Origin::Offset => Some(record.offset().0),
                        Origin::IsDeleted => Some(row.is_none().into()),
                        Origin::Count => Some(count),
                        Origin::Misfits => Some(misfit_count),
                        Origin::Progress => {
                            let highest = self.progress.entry(record.partition()).or_default();
                            *highest = time.unwrap_or(0).max(*highest);
                            Some(*highest)
                        }
                        _ => time,
                    };
                    match number {
                        Some(number) => values.push_number(number),
                        None => values.push_null(),
                    }
                    continue;
                }
            };
            match json {
                Some(json) if self.layout.unwraps_changes && UNAVAILABLE.contains(&json) => {
                    self.unavailable.add(|| format!("{} in {}", column.name, place()));
                    misfit_count += 1;
                    values.push_null();
                }
                Some(json) => {
                    let fits = match guess {
                        Some(guess) => guess.push(json, values),
                        None if column.kind == Kind::Json
                            && column.origin == Origin::KeyColumn
                            && !is_valid_json(json) =>
                        {
                            values.push_null();
                            false
                        }
                        None => values.push_json(json),
                    };
                    if !fits {
                        misfit_count += 1;
                        misfits
                            .add(|| format!("{} in {}", json.chars().take(40).collect::<String>(), place()));
                    }
                }
                None => values.push_null(),
            }
        }
        self.rows += 1;
    }

    /// Adds a record for `latest`, unless a truncation or a snapshot after it has replaced its row.
    pub(super) fn add_to_state(&mut self, record: &ConsumerRecord<'_>) {
        let place = || format!("partition {} at offset {}", record.partition(), record.offset().0);
        match self.followed.order_of(place_of(record)) {
            Ordering::Less => return,
            _ if is_skipped(record) => return,
            Ordering::Equal if record.key().is_some() && mark_of(record).is_none() => {
                self.unordered.add(place)
            }
            _ => {
                let is_new =
                    |marker: &Marker| marker.is_first || self.last_end.replace(marker.id) != Some(marker.id);
                self.markers.extend(Marker::of(record).filter(is_new));
            }
        }

        if record.key().is_some() {
            self.add(record);
        } else if self.add_keyless_change(record).is_none() {
            self.keyless.add(place);
        }
    }

    /// `None` if the record is no change event that can be applied.
    fn add_keyless_change(&mut self, record: &ConsumerRecord<'_>) -> Option<()> {
        let counts_rows = self.layout.unwraps_changes && self.layout.lacks_keys;
        let Some(value) = self.value(record).filter(|_| self.layout.unwraps_changes) else {
            return counts_rows.then_some(());
        };
        let after = self.row(record, &value);
        let event = open_envelope(&value).map_or(&*value, |(_, payload)| payload);
        if let Some(truncation) = truncation_of(record, event) {
            self.met.add(truncation);
            self.markers.0.push(Marker::truncation(truncation));
            return Some(());
        }
        if !counts_rows || record.partition() > 0 {
            return None;
        }

        if mark_of(record).is_none() {
            if is_repeated(record) {
                return Some(());
            } else if is_overlap(record) {
                self.overlaps.add(|| format!("the record at offset {}", record.offset().0));
            }
        }
        if let "\"u\"" | "\"d\"" = members::member(event, "op")? {
            let before = members::member(event, "before").filter(|before| before.starts_with('{'))?;
            self.add_row(record, Some(before), -1);
        }
        after.inspect(|after| self.add_row(record, Some(after), 1));
        Some(())
    }

    /// The names of the fields in a record's key.
    pub(super) fn key_names(&self, record: &ConsumerRecord<'_>) -> Vec<String> {
        let mut names = Vec::new();
        let _ = members::each(&self.key(record).text.unwrap_or_default(), |name, _| {
            names.push(name.into_owned())
        });
        names
    }

    /// Takes the rows so far.
    pub(super) fn finish(&mut self, topic: &str, notices: &Notices) -> Result<RecordBatch> {
        notices.count(&mut self.unreadable, || {
            format!("values of {topic} are not JSON objects, so their fields are null")
        });
        notices.count(&mut self.unavailable, || {
            format!("change events of {topic} lack large values, which are read as null; set REPLICA IDENTITY FULL on the source table to prevent that")
        });
        notices.count(&mut self.keyless, || format!("latest() leaves out records of {topic} without a key"));
        notices.count(&mut self.unordered, || {
            format!("change events of {topic} have the time of a TRUNCATE in another partition, and are applied after it; use one partition for an exact order")
        });
        notices.count(&mut self.overlaps, || {
            format!(
                "{topic} has no key, and may return rows twice until ottla connector snapshot replaces them"
            )
        });
        notices.count(&mut self.incomplete, || {
            format!("a column was dropped from the source table of {topic}, and is read as null")
        });

        let mut arrays = Vec::new();
        for (Output { column, values, misfits, guess }, field) in
            self.outputs.iter_mut().zip(self.schema.fields())
        {
            if let (Origin::Field(name), Some(guess)) = (&column.origin, guess) {
                self.layout.learn_guess(name, guess);
            }
            arrays.push(values.finish(field.data_type())?);
            notices.count(misfits, || {
                let (name, data_type) = (&column.name, postgres_type(field.data_type()));
                format!("values of {topic}.{name} are not valid {data_type} and are read as null; use _value ->> '{name}' to get their text")
            });
        }
        let options = RecordBatchOptions::new().with_row_count(Some(std::mem::take(&mut self.rows)));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), arrays, &options)?)
    }

    /// The object that has the fields; `None` if the value says that its row is deleted.
    fn row<'a>(&mut self, record: &ConsumerRecord<'_>, value: &'a str) -> Option<&'a str> {
        let Layout { is_enveloped, has_value_schemas, has_type_headers, unwraps_changes, .. } = *self.layout;
        let opened = if is_enveloped { open_envelope(value) } else { None };
        let (envelope, mut value) = opened.unwrap_or(("", value));
        if is_enveloped || has_value_schemas || has_type_headers {
            let id = if has_value_schemas { self.schemas.value_id(record) } else { None };
            let header = if has_type_headers { types_header(record) } else { &[] };
            self.follow(Typing { id, envelope, header });
        }
        if unwraps_changes {
            value = row_after(value).unwrap_or(value);
        }
        (value != "null").then_some(value)
    }

    fn follow(&mut self, typing: Typing<'_>) {
        let (layout, members, schemas) = (&self.layout, &self.members, &self.schemas);
        let find = || {
            let kinds = typing.kinds(schemas, layout.unwraps_changes, layout.type_rules);
            layout.learn_kinds(&kinds, |name| members.iter().any(|(member, _)| member == name));
            (members.iter().map(|(name, _)| kinds.get(name).copied()).collect(), kinds.into())
        };
        let Some((kinds, stated)) = self.typings.follow(typing, find) else { return };

        self.stated = Arc::clone(stated);
        let is_lost = |name: &&String| {
            !stated.is_empty() && layout.stated.contains_key(*name) && !stated.contains_key(*name)
        };
        self.lost_member = members.iter().map(|(name, _)| name).find(is_lost).cloned();
        for ((_, index), kind) in members.iter().zip(kinds) {
            self.outputs[*index].values.written_kind = *kind;
        }
    }

    fn find_members<'a>(&self, row: &'a str, found: &mut [Option<&'a str>]) -> Option<()> {
        let ignores_case = self.layout.ignores_case;
        // Members mostly come in the order of the columns.
        let mut next = 0;
        members::each(row, |name, value| {
            let is_named = |(wanted, _): &(String, usize)| {
                *wanted == *name || ignores_case && wanted.eq_ignore_ascii_case(&name)
            };
            let (before, rest) = self.members.split_at(next);
            if let Some(index) = rest
                .iter()
                .position(is_named)
                .map(|index| next + index)
                .or_else(|| before.iter().position(is_named))
            {
                found[self.members[index].1] = Some(value);
                next = index + 1;
            }
        })
    }

    fn key<'a>(&self, record: &ConsumerRecord<'a>) -> Key<'a> {
        let Some(mut bytes) = record.key() else { return Key::default() };
        let mut take_time = |is_there: bool| {
            let (rest, time) = bytes.split_last_chunk().filter(|_| is_there)?;
            bytes = rest;
            Some(i64::from_be_bytes(*time).saturating_mul(1000))
        };
        let window_start = take_time(self.layout.window.is_some());
        let window_end = take_time(self.layout.window == Some(Window::Session));
        let decoded = match self.layout.key_format {
            KeyFormat::Int => bytes.try_into().ok().map(|bytes| i32::from_be_bytes(bytes).to_string()),
            KeyFormat::Long => bytes.try_into().ok().map(|bytes| i64::from_be_bytes(bytes).to_string()),
            KeyFormat::Double => bytes.try_into().ok().map(|bytes| f64::from_be_bytes(bytes).to_string()),
            KeyFormat::Registered => self.schemas.json_of_start(record, Part::Key, bytes.len()),
            // The schema in a key may change while the key stays.
            KeyFormat::Plain | KeyFormat::Json if self.layout.is_enveloped => {
                open_envelope(&text(bytes)).map(|(_, payload)| payload.to_owned())
            }
            KeyFormat::Plain | KeyFormat::Json => None,
        };
        Key { text: Some(decoded.map_or_else(|| text(bytes), Cow::Owned)), window_start, window_end }
    }
}

/// Nulls do not count, since a new column is missing in the earlier records of a row.
fn identity(row: &str) -> String {
    let mut hasher = Sha256::new();
    let _ = members::each(row, |name, value| {
        if value != "null" {
            [&*name, "\0", value, "\0"].iter().for_each(|part| hasher.update(part));
        }
    });
    hex::encode(&hasher.finalize()[..16])
}

/// Whether the record is a row of a repeated snapshot.
pub(crate) fn is_repeated(record: &ConsumerRecord<'_>) -> bool {
    record.headers().any(|(name, _)| name == REPEAT_HEADER)
}

/// Whether the topic may have had the row of this record before.
pub(crate) fn is_overlap(record: &ConsumerRecord<'_>) -> bool {
    record.headers().any(|(name, _)| name == OVERLAP_HEADER)
}

pub(super) fn overlap_notice(topic: &str) -> String {
    format!(
        "{topic} may return rows twice, because a connector wrote a snapshot after earlier records; latest('{topic}') returns one row per key"
    )
}

pub(super) fn repeated_rows_notice(topic: &str) -> String {
    format!(
        "rows that a connector sent to {topic} a second time are left out; latest('{topic}') and history('{topic}') include them"
    )
}

/// Bytes that are no text of PostgreSQL are written as it writes bytes.
fn text(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes)
        && memchr::memchr(0, bytes).is_none()
    {
        return Cow::Borrowed(text);
    }
    let mut hex = String::new();
    write_hex(&mut hex, bytes);
    Cow::Owned(hex)
}

pub(super) fn member_of_any_case<'a>(json: &'a str, wanted: &str) -> Option<&'a str> {
    let mut found = None;
    members::each(json, |name, value| {
        found = if name.eq_ignore_ascii_case(wanted) { Some(value) } else { found }
    })?;
    found
}

/// A JSON object. A name that is repeated stays so.
fn headers(record: &ConsumerRecord<'_>, mask: &Mask) -> String {
    let json = |bytes: Option<&[u8]>| Value::from(bytes.map(text));
    let members: Vec<String> = record
        .headers()
        .map(|(name, value)| format!("{}:{}", json(Some(name)), json(mask.header_value(name, value))))
        .collect();
    format!("{{{}}}", members.join(","))
}
