//! Records as the rows of a table, for `consume --output` and `--format`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use ottla_cli_frame::{Console, Stop};
use ottla_client::consumer::ConsumerRecord;
use ottla_schema::{Comments, Json};
use ottla_table_files::{Cell, Column, ColumnType, Format, ObjectTable};

use crate::tools::daily::record_json::Decoded;
use crate::tools::daily::table_output::TableOutput;

const KEY: &str = "_key";
const TIME: &str = "_time";
const VALUE: &str = "_value";

/// A table with a row for each record, and a column for each field of the values.
pub(super) struct RecordTable {
    output: TableOutput,
    /// The rows that wait until all columns are known. Lines of JSON need not wait.
    objects: Option<ObjectTable>,
    has_metadata: bool,
    tombstones: u64,
}

impl RecordTable {
    pub(super) fn new(output: TableOutput, has_metadata: bool, console: &Console<'_>) -> Result<Self, Stop> {
        let objects = match output.format() {
            Format::JsonLines => None,
            format => Some(ObjectTable::new(format, output.spool(console)?)),
        };
        Ok(Self { output, objects, has_metadata, tombstones: 0 })
    }

    pub(super) fn add(
        &mut self,
        record: &ConsumerRecord<'_>,
        decoded: &Decoded,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        self.tombstones += u64::from(record.value().is_none());
        let mut row = value_row(decoded.value.as_ref().map(String::as_bytes).or_else(|| record.value()));
        if self.has_metadata {
            row = with_metadata(row, record, decoded)?;
        }
        match &mut self.objects {
            Some(objects) => Ok(objects.push(&row).map_err(spool_failure)?),
            None => self.output.write_bytes(format!("{row}\n").as_bytes(), console),
        }
    }

    pub(super) fn finish(self, console: &mut Console<'_>) -> Result<(), Stop> {
        let Self { mut output, objects, has_metadata, tombstones } = self;
        if tombstones > 0 {
            writeln!(
                console.err()?,
                "Records without a value, written as rows with a null in {VALUE}: {tombstones}."
            )?;
        }
        let Some(objects) = objects else { return output.finish(console) };
        for name in objects.mixed_fields() {
            writeln!(
                console.err()?,
                "{name} has values of several types, which CSV stores as text; JSON lines and Parquet preserve the types."
            )?;
        }
        let mut columns = objects.columns();
        if columns.is_empty() {
            // Other programs cannot read a table without columns.
            columns.push(Column { name: VALUE.to_owned(), column_type: ColumnType::Text });
        }
        let time = columns.iter().position(|column| has_metadata && column.name == TIME);
        time.into_iter().for_each(|index| columns[index].column_type = ColumnType::Timestamp);
        output.start(&columns, console)?;
        for row in objects.rows().map_err(spool_failure)? {
            let mut cells = row.map_err(spool_failure)?;
            cells.resize(columns.len(), Cell::Null);
            if let Some(cell) = time.map(|index| &mut cells[index])
                && let Cell::Text(text) = cell
            {
                *cell = text.parse().map_or(Cell::Null, Cell::Timestamp);
            }
            output.write_row(&cells, console)?;
        }
        output.finish(console)
    }
}

fn spool_failure(error: std::io::Error) -> anyhow::Error {
    anyhow::Error::from(error).context("cannot buffer the rows in a temporary file")
}

/// The value if it is an object of JSON, else an object with the value as its one field.
fn value_row(value: Option<&[u8]>) -> Json {
    let text = value.and_then(|value| std::str::from_utf8(value).ok());
    match text.map(|text| Json::parse(text, Comments::Refused)) {
        Some(Ok(object @ Json::Object(_))) => object,
        _ => Json::Object([field(VALUE, value)].into()),
    }
}

/// A field for bytes. As in `--json`, those that are not UTF-8 have a field of their own.
fn field(name: &str, bytes: Option<&[u8]>) -> (String, Json) {
    match bytes.map(|bytes| (bytes, std::str::from_utf8(bytes))) {
        None => (name.to_owned(), Json::Null),
        Some((_, Ok(text))) => (name.to_owned(), Json::String(text.to_owned())),
        Some((bytes, Err(_))) => (format!("{name}_base64"), Json::String(STANDARD.encode(bytes))),
    }
}

fn with_metadata(row: Json, record: &ConsumerRecord<'_>, decoded: &Decoded) -> Result<Json, Stop> {
    let Json::Object(mut fields) = row else { return Ok(row) };
    let time =
        Timestamp::from_millisecond(record.timestamp().0).ok().filter(|time| time.as_millisecond() >= 0);
    let metadata = [
        field(KEY, decoded.key.as_ref().map(String::as_bytes).or_else(|| record.key())),
        (TIME.to_owned(), time.map_or(Json::Null, |time| Json::String(time.to_string()))),
        ("_partition".to_owned(), Json::Number(record.partition().to_string())),
        ("_offset".to_owned(), Json::Number(record.offset().0.to_string())),
    ];
    for (index, (name, value)) in metadata.into_iter().enumerate() {
        if fields.contains_key(&name) {
            let (offset, partition) = (record.offset(), record.partition());
            return Err(Stop::Message(format!(
                "The value at offset {offset} of partition {partition} has a field {name}, which --metadata would overwrite; \
                 leave out --metadata, or use --json."
            )));
        }
        fields.shift_insert(index, name, value);
    }
    Ok(Json::Object(fields))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_are_no_objects_get_one_column() {
        let row = |value: Option<&[u8]>| value_row(value).to_string();
        assert_eq!(row(Some(br#"{"id": 12345678901234567890.10}"#)), r#"{"id":12345678901234567890.10}"#);
        assert_eq!(row(Some(b"007")), r#"{"_value":"007"}"#);
        assert_eq!(row(Some(b"\xff\x00")), r#"{"_value_base64":"/wA="}"#);
        assert_eq!(row(None), r#"{"_value":null}"#);
    }
}
