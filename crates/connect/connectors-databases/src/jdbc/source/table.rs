//! A table, or the query, with how far it is read.

use std::sync::Arc;

use bytestring::ByteString;
use jiff::tz::TimeZone;
use ottla_connect_data::{Field, Record, Schema, SchemaAndValue, SourceOffset, SourceRecord, Struct, Value};
use tokio::time::Instant;

use super::column::{ColumnForm, ResultColumn, micros};
use super::position::{Criteria, Position};
use super::reader::Row;
use super::settings::Settings;

/// A table or query that is read again and again.
#[derive(Debug)]
pub(super) struct SourceTable {
    /// The schema or database, and the table; none for the query.
    pub(super) name: Option<(String, String)>,
    pub(super) topic: ByteString,
    partition: Arc<SourceOffset>,
    pub(super) position: Position,
    pub(super) due: Instant,
}

/// A column that records have.
#[derive(Debug)]
struct RecordColumn {
    /// Its place in a row.
    place: usize,
    form: ColumnForm,
    name: String,
}

/// The rows of one query on their way to records.
#[derive(Debug)]
pub(super) struct RowReader {
    schema: Arc<Schema>,
    columns: Vec<RecordColumn>,
    number: Option<usize>,
    times: Vec<usize>,
    is_local: bool,
    /// The last row, if only the next one tells whether its time is done.
    held: Option<(Value, Option<i64>)>,
}

impl SourceTable {
    /// Finds the position among the stored offsets. Older versions of the Java class stored them by the table's name alone.
    pub(super) fn new(
        settings: &Settings,
        name: Option<(String, String)>,
        stored: &[(SourceOffset, SourceOffset)],
    ) -> Self {
        let prefix = &settings.topic_prefix;
        let (topic, partitions) = match &name {
            Some((schema, table)) => {
                let whole = SourceOffset::from([
                    ("protocol", "1".to_owned()),
                    ("table", format!("{schema}.{table}")),
                ]);
                let former = SourceOffset::from([("table", table.clone())]);
                let has_position = settings.uses_number || settings.uses_times;
                let partitions = if has_position { vec![whole, former] } else { vec![former] };
                (format!("{prefix}{table}"), partitions)
            }
            None => (prefix.clone(), vec![SourceOffset::from([("query", "query")])]),
        };
        let is_same = |a: &SourceOffset, b: &SourceOffset| {
            a.0.len() == b.0.len() && a.0.iter().all(|(name, value)| b.get(name) == Some(value))
        };
        let offset = partitions
            .iter()
            .find_map(|partition| stored.iter().find(|(known, _)| is_same(known, partition)))
            .map(|(_, offset)| Position::read(offset));
        let position = offset.unwrap_or_else(|| Position {
            number: None,
            micros: settings.initial_time.filter(|time| *time >= 0).map(|time| time.saturating_mul(1000)),
        });
        let partition = Arc::new(partitions.into_iter().next().unwrap_or_default());
        Self { name, topic: topic.into(), partition, position, due: Instant::now() }
    }

    pub(super) fn title(&self) -> String {
        self.name
            .as_ref()
            .map_or_else(|| "the query".to_owned(), |(schema, table)| format!("{schema}.{table}"))
    }

    pub(super) fn record(&self, schema: &Arc<Schema>, row: Value) -> SourceRecord {
        let record = Record {
            topic: self.topic.clone(),
            value: SchemaAndValue::new(Arc::clone(schema), row),
            ..Record::default()
        };
        SourceRecord {
            record,
            source_partition: Arc::clone(&self.partition),
            source_offset: Arc::new(self.position.offset()),
        }
    }

    /// The columns that tell new rows.
    ///
    /// # Errors
    ///
    /// They are missing, or may be null.
    pub(super) fn criteria(&self, settings: &Settings, columns: &[ResultColumn]) -> Result<Criteria, String> {
        let title = self.title();
        let find = |name: &str| {
            let exact = columns.iter().find(|column| column.name == name);
            let found =
                exact.or_else(|| columns.iter().find(|column| column.name.eq_ignore_ascii_case(name)));
            found.ok_or_else(|| format!("{title} has no column '{name}'"))
        };
        // A query says nothing certain about null.
        let checks_nulls = settings.checks_nulls && self.name.is_some();
        let mut criteria = Criteria::default();
        if settings.uses_number {
            let column = match settings.number_of(&title) {
                "" => columns.iter().find(|column| column.is_numbered).ok_or_else(|| {
                    format!(
                        "{title} has no auto-increment column: specify a column in incrementing.column.name"
                    )
                })?,
                name => find(name)?,
            };
            if checks_nulls && column.is_nullable {
                return Err(format!(
                    "the column '{}' of {title} is nullable, and rows with null would never be read: make it NOT NULL, or set \
                     validate.non.null=false",
                    column.name
                ));
            }
            criteria.number = Some(column.name.clone());
        }
        if settings.uses_times {
            let times = settings.times_of(&title);
            let found = times.iter().map(|name| find(name)).collect::<Result<Vec<_>, _>>()?;
            if checks_nulls && found.iter().all(|column| column.is_nullable) {
                return Err(format!(
                    "all of the columns {} of {title} are nullable, and rows with only nulls in them would never be read: make one NOT \
                     NULL, or set validate.non.null=false",
                    times.join(", ")
                ));
            }
            criteria.is_local = found
                .first()
                .is_some_and(|column| column.form != Some(ColumnForm::Timestamp { is_local: false }));
            criteria.times = found.into_iter().map(|column| column.name.clone()).collect();
        }
        Ok(criteria)
    }
}

impl RowReader {
    pub(super) fn new(name: Option<&str>, columns: &[ResultColumn], criteria: &Criteria) -> Self {
        let place = |name: &String| columns.iter().position(|column| column.name == *name);
        let fields = columns.iter().filter_map(|column| {
            let schema = column.form?.schema();
            Some(Field::new(column.name.clone(), if column.is_nullable { schema.optional() } else { schema }))
        });
        let schema = Schema::of_fields(fields);
        let schema = match name {
            Some(name) => schema.named(name.to_owned()),
            None => schema,
        };
        let forms = columns.iter().enumerate();
        Self {
            schema: schema.shared(),
            columns: forms
                .filter_map(|(place, column)| {
                    Some(RecordColumn { place, form: column.form?, name: column.name.clone() })
                })
                .collect(),
            number: criteria.number.as_ref().and_then(place),
            times: criteria.times.iter().filter_map(place).collect(),
            is_local: criteria.is_local,
            held: None,
        }
    }

    /// The record of a row, or of the one before if only this row tells how far the table is read.
    ///
    /// # Errors
    ///
    /// A record cannot have a value.
    pub(super) fn read(
        &mut self,
        table: &mut SourceTable,
        row: &Row,
        zone: &TimeZone,
    ) -> Result<Option<SourceRecord>, String> {
        let value = self.value(row, zone).map_err(|problem| format!("{}: {problem}", table.title()))?;
        let text = |place: usize| row.get(place)?.as_deref().and_then(|bytes| str::from_utf8(bytes).ok());
        let time = self.times.iter().find_map(|place| text(*place));
        let time = time.and_then(|text| micros(text, self.is_local, zone));
        if self.times.is_empty() || self.number.is_some() {
            if let Some(place) = self.number {
                let number = text(place).and_then(|text| text.parse().ok());
                let number = number.ok_or_else(|| {
                    format!("{} has a row whose incrementing column is not an integer", table.title())
                })?;
                table.position.number = Some(number);
            }
            table.position.micros = if self.times.is_empty() { None } else { time.or(table.position.micros) };
            return Ok(Some(table.record(&self.schema, value)));
        }
        let before = self.held.replace((value, time));
        let Some((value, before)) = before else { return Ok(None) };
        // Rows with the same time are read again if the task ends between them.
        if before < time {
            table.position.micros = before;
        }
        Ok(Some(table.record(&self.schema, value)))
    }

    /// The last record.
    pub(super) fn end(&mut self, table: &mut SourceTable) -> Option<SourceRecord> {
        let (value, time) = self.held.take()?;
        table.position.micros = time.or(table.position.micros);
        Some(table.record(&self.schema, value))
    }

    fn value(&self, row: &Row, zone: &TimeZone) -> Result<Value, String> {
        let value = |RecordColumn { place, form, name }: &RecordColumn| {
            match row.get(*place) {
            Some(Some(bytes)) => form.value(bytes, zone).ok_or_else(|| {
                format!(
                    "the column '{name}' has the value '{}', which {} cannot represent: use a query that omits or converts the column",
                    String::from_utf8_lossy(&bytes[..bytes.len().min(100)]),
                    form.schema().kind().name(),
                )
            }),
            _ => Ok(Value::Null),
        }
        };
        let values = self.columns.iter().map(value).collect::<Result<_, _>>()?;
        Ok(Struct::new(Arc::clone(&self.schema), values).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jdbc::source::settings::test_settings;

    fn column(name: &str, form: ColumnForm, is_nullable: bool) -> ResultColumn {
        ResultColumn { name: name.to_owned(), form: Some(form), is_nullable, is_numbered: name == "id" }
    }

    fn table(settings: &Settings, stored: &[(SourceOffset, SourceOffset)]) -> SourceTable {
        SourceTable::new(settings, Some(("public".to_owned(), "ev".to_owned())), stored)
    }

    const AT: ColumnForm = ColumnForm::Timestamp { is_local: true };

    #[test]
    fn offset_covers_a_time_once_all_its_rows_are_read() {
        let settings = test_settings(&[("mode", "timestamp"), ("timestamp.column.name", "AT")]).unwrap();
        let columns = [column("id", ColumnForm::Int32, false), column("at", AT, false)];
        let mut table = table(&settings, &[]);
        let criteria = table.criteria(&settings, &columns).unwrap();
        let mut reader = RowReader::new(Some("ev"), &columns, &criteria);
        let mut offsets = Vec::new();
        for (id, at) in
            [("1", "00:00:01"), ("2", "00:00:01"), ("3", "00:00:02"), ("4", "00:00:03"), ("5", "00:00:03")]
        {
            let row = vec![Some(id.into()), Some(format!("1970-01-01 {at}").into())];
            offsets.extend(reader.read(&mut table, &row, &TimeZone::UTC).unwrap());
        }
        offsets.extend(reader.end(&mut table));
        let millis =
            offsets.iter().map(|record| record.source_offset.get("timestamp").and_then(Value::as_i64));
        assert_eq!(millis.collect::<Vec<_>>(), [None, Some(1000), Some(2000), Some(2000), Some(3000)]);
    }

    #[test]
    fn stored_offsets_of_both_forms_count() {
        let settings = test_settings(&[]).unwrap();
        let offset = SourceOffset::from([("incrementing", 7_i64)]);
        let former = (SourceOffset::from([("table", "ev")]), offset.clone());
        assert_eq!(table(&settings, &[former]).position.number, Some(7));
        let whole = (SourceOffset::from([("table", "public.ev"), ("protocol", "1")]), offset);
        assert_eq!(table(&settings, &[whole]).position.number, Some(7));
        assert_eq!(table(&settings, &[]).position, Position::default());
    }

    #[test]
    fn columns_that_tell_new_rows_are_checked() {
        let columns = [column("id", ColumnForm::Int32, true), column("at", AT, true)];
        let error = |more: &[(&str, &str)]| {
            let settings = test_settings(more).unwrap();
            table(&settings, &[]).criteria(&settings, &columns).unwrap_err()
        };
        assert_eq!(error(&[("incrementing.column.name", "x")]), "public.ev has no column 'x'");
        assert!(error(&[]).starts_with("the column 'id' of public.ev is nullable"));
        let times = [("mode", "timestamp"), ("timestamp.column.name", "at")];
        assert!(error(&times).starts_with("all of the columns at of public.ev are nullable"));
        let settings = test_settings(&[("validate.non.null", "false")]).unwrap();
        assert_eq!(
            table(&settings, &[]).criteria(&settings, &columns).unwrap().number.as_deref(),
            Some("id")
        );
    }
}
