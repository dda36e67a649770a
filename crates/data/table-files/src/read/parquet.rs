//! Reads the rows of a Parquet file as objects.

use std::fs::File;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use ottla_decimal::twos_complement;
use ottla_schema::{Comments, Json};
use parquet::basic::{Compression, ConvertedType, LogicalType, TimeType, TimeUnit, TimestampType};
use parquet::data_type::Decimal;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::{Field, Row};
use parquet::schema::types::Type;

use super::{Flow, Place, Progress, ReadError, ReadOptions};
use crate::Cell;
use crate::cell::{EPOCH, text_of};

pub(super) fn read(
    path: &Path,
    options: &ReadOptions,
    progress: &Progress,
    each: &mut dyn FnMut(Place, Json) -> Flow,
) -> Result<(), ReadError> {
    let broken =
        |error: ParquetError| ReadError::Refused(format!("it is not a complete Parquet file: {error}"));
    let file = SerializedFileReader::new(File::open(path)?).map_err(broken)?;
    refuse_unsupported(&file)?;
    let metadata = file.metadata().file_metadata();
    let mut rows = file.get_row_iter(None).map_err(broken)?;
    for number in 1.. {
        let place = Place::Row(number);
        // The library panics at some damaged pages.
        let row = catch_unwind(AssertUnwindSafe(|| rows.next()))
            .map_err(|_| place.refuse("the file is damaged"))?;
        let Some(row) = row else { break };
        let object = object(&row.map_err(broken)?, Some(metadata.schema()), options);
        progress.set(number, metadata.num_rows().unsigned_abs());
        if each(place, object.map_err(|why| place.refuse(why))?)?.is_break() {
            break;
        }
    }
    Ok(())
}

fn refuse_unsupported(file: &SerializedFileReader<File>) -> Result<(), ReadError> {
    for column in file.metadata().row_groups().iter().flat_map(|group| group.columns()) {
        let why = match column.compression() {
            Compression::BROTLI(_) | Compression::LZO => {
                "is compressed with Brotli or LZO; write the file with Snappy, gzip, LZ4 or zstd"
            }
            _ if column.column_descr().converted_type() == ConvertedType::INTERVAL => {
                "has intervals, which JSON cannot represent; cast them to text or numbers"
            }
            _ => continue,
        };
        return Err(ReadError::Refused(format!("the column {} {why}", column.column_path())));
    }
    Ok(())
}

/// The fields of a group; none for other types.
fn fields(group: Option<&Type>) -> impl Iterator<Item = &Type> {
    group.filter(|group| group.is_group()).into_iter().flat_map(Type::get_fields).map(AsRef::as_ref)
}

fn object(row: &Row, group: Option<&Type>, options: &ReadOptions) -> Result<Json, String> {
    let mut types = fields(group);
    let entries = row.get_column_iter().map(|(name, field)| {
        let value = value(field, types.next(), options).map_err(|why| format!("\"{name}\": {why}"))?;
        Ok((name.clone(), value))
    });
    entries.collect::<Result<_, String>>().map(Json::Object)
}

/// The library's values lack some logical types, such as nanoseconds and UUIDs. So the field's type goes along.
fn value(field: &Field, of: Option<&Type>, options: &ReadOptions) -> Result<Json, String> {
    let logical = of.and_then(|of| of.get_basic_info().logical_type_ref());
    let is_local =
        matches!(logical, Some(LogicalType::Timestamp(TimestampType { is_adjusted_to_u_t_c: false, .. })));
    let moment = |since: SignedDuration| match is_local {
        true => EPOCH.at(0, 0, 0, 0).checked_add(since).ok().map(Cell::DateTime),
        false => Timestamp::from_duration(since).ok().map(Cell::Timestamp),
    };
    let cell = match (field, logical) {
        (Field::Null, _) => Some(Cell::Null),
        (Field::Bool(value), _) => Some(Cell::Boolean(*value)),
        (Field::Long(count), Some(LogicalType::Timestamp(TimestampType { unit, .. }))) => {
            moment(duration(*count, unit))
        }
        (Field::Long(count), Some(LogicalType::Time(TimeType { unit, .. }))) => {
            time_of_day(duration(*count, unit))
        }
        (Field::TimestampMillis(count), _) => moment(SignedDuration::from_millis(*count)),
        (Field::TimestampMicros(count), _) => moment(SignedDuration::from_micros(*count)),
        (Field::TimeMillis(count), _) => time_of_day(SignedDuration::from_millis((*count).into())),
        (Field::TimeMicros(count), _) => time_of_day(SignedDuration::from_micros(*count)),
        (Field::Date(days), _) => Cell::of_days((*days).into()),
        (Field::Byte(_) | Field::Short(_) | Field::Int(_) | Field::Long(_), _)
        | (Field::UByte(_) | Field::UShort(_) | Field::UInt(_) | Field::ULong(_), _) => {
            return Ok(Json::Number(field.to_string()));
        }
        (Field::Float16(value), _) => return float(format!("{:?}", value.to_f32()), options),
        (Field::Float(value), _) => return float(format!("{value:?}"), options),
        (Field::Double(value), _) => return float(format!("{value:?}"), options),
        (Field::Decimal(value), _) => Some(decimal(value).ok_or("a decimal has more than 38 digits")?),
        (Field::Str(text), _)
            if of.is_some_and(|of| of.get_basic_info().converted_type() == ConvertedType::JSON) =>
        {
            return Json::parse(text, Comments::Refused).map_err(|error| format!("no JSON: {error}"));
        }
        (Field::Str(text), _) => Some(Cell::Text(text.into())),
        (Field::Bytes(bytes), Some(LogicalType::Uuid)) => {
            Some(Cell::Text(ottla_java::uuid::text(bytes.data()).into()))
        }
        (Field::Bytes(bytes), _) => Some(Cell::Bytes(bytes.data().into())),
        (Field::Group(row), _) => return object(row, of, options),
        (Field::ListInternal(list), _) => {
            let element = element_type(of);
            let elements = list.elements().iter().map(|field| value(field, element, options));
            return elements.collect::<Result<_, _>>().map(Json::Array);
        }
        (Field::MapInternal(map), _) => {
            let mut types = fields(fields(of).next());
            let (key_type, value_type) = (types.next(), types.next());
            let entries = map.entries().iter().map(|(key, field)| {
                Ok((
                    text_of(&value(key, key_type, options)?).into_owned(),
                    value(field, value_type, options)?,
                ))
            });
            return entries.collect::<Result<_, String>>().map(Json::Object);
        }
    };
    Ok(cell.ok_or("a date or time is out of range")?.to_json())
}

/// The type of a list's elements. Old writers leave out one or both of the groups around it.
fn element_type(list: Option<&Type>) -> Option<&Type> {
    if list?.get_basic_info().converted_type() != ConvertedType::LIST {
        return list;
    }
    let repeated = fields(list).next()?;
    let is_wrapper = fields(Some(repeated)).count() == 1
        && repeated.name() != "array"
        && !repeated.name().ends_with("_tuple");
    if is_wrapper { fields(Some(repeated)).next() } else { Some(repeated) }
}

const fn duration(count: i64, unit: &TimeUnit) -> SignedDuration {
    match unit {
        TimeUnit::MILLIS => SignedDuration::from_millis(count),
        TimeUnit::MICROS => SignedDuration::from_micros(count),
        TimeUnit::NANOS => SignedDuration::from_nanos(count),
    }
}

fn time_of_day(since_midnight: SignedDuration) -> Option<Cell<'static>> {
    Cell::of_nanoseconds_of_day(since_midnight.as_nanos().try_into().ok()?)
}

fn float(text: String, options: &ReadOptions) -> Result<Json, String> {
    match text.as_str() {
        "NaN" | "inf" | "-inf" if options.nulls.contains(&text) => Ok(Json::Null),
        "NaN" | "inf" | "-inf" => {
            Err(format!("JSON cannot represent {text}; use --null={text} to treat it as null"))
        }
        _ => Ok(Json::Number(text)),
    }
}

fn decimal(value: &Decimal) -> Option<Cell<'static>> {
    Some(Cell::decimal(twos_complement::decode(value.data())?, value.scale().try_into().ok()?))
}
