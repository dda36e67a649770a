//! An object of Salesforce as a table: its queries, its rows, and their events in Debezium's envelope. No IO.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use bytestring::ByteString;
use ottla_connect_data::{Decimal, Field, Kind, Record, Schema, SchemaAndValue, Struct, Value};
use ottla_debezium::values::schema::{date, decimal, named, time};
use ottla_debezium::{TimeMode, Timestamp, schemas};
use serde_json::value::RawValue;

use super::backlog::{Change, Operation};
use super::position::Load;

/// Salesforce stores more digits than a field shows. All warehouses have a decimal type with this scale and 38 digits.
const CURRENCY_SCALE: i32 = 9;

/// A URL has at most 16 KiB, of which 200 ids take a third.
const FIELD_LIST_BYTES_MAX: usize = 8000;
/// About so many values a page of the load has.
const PAGE_VALUES: usize = 100_000;

static SOURCE: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    schemas::source("io.ottla.connect.salesforce.Source", [("table", schemas::required(Kind::String))])
});

/// The fields of a JSON object, whose numbers keep their digits.
type Members<'a> = HashMap<&'a str, &'a RawValue>;

#[derive(Debug)]
pub(super) struct Object {
    /// As Salesforce spells it.
    pub(super) name: String,
    /// In the order of the row's fields. The first is `Id`.
    types: Vec<FieldType>,
    topic: ByteString,
    prefix: ByteString,
    org_id: ByteString,
    key: Arc<Schema>,
    row: Arc<Schema>,
    envelope: Arc<Schema>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FieldType {
    Text,
    Boolean,
    Int,
    Long,
    Double,
    Currency,
    Date,
    Time,
    DateTime,
}

/// One answer to a query.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) rows: Vec<Row>,
    /// The path of the rest.
    pub(super) next: Option<String>,
}

#[derive(Debug)]
pub(super) struct Row {
    pub(super) id: String,
    /// Whether it is in the recycle bin.
    pub(super) is_deleted: bool,
    values: Vec<Value>,
}

impl Object {
    /// Reads the answer to `describe`.
    pub(super) fn described(answer: &[u8], prefix: &str, org_id: &str) -> Result<Self, String> {
        let answer: serde_json::Value = serde_json::from_slice(answer).map_err(|error| error.to_string())?;
        let name = answer["name"].as_str().filter(|name| is_name(name)).ok_or("it has no name")?;
        let (mut fields, mut types) =
            (vec![Field::new("Id", Schema::new(Kind::String))], vec![FieldType::Text]);
        for field in answer["fields"].as_array().ok_or("it has no fields")? {
            let name = field["name"].as_str().filter(|name| is_name(name)).ok_or("a field has no name")?;
            if let Some(kind) =
                FieldType::named(field["type"].as_str().unwrap_or_default()).filter(|_| name != "Id")
            {
                fields.push(Field::new(name, kind.schema().optional()));
                types.push(kind);
            }
        }
        let topic = format!("{prefix}.{name}");
        let schema_name =
            |suffix: &str| ottla_connect_core::avro_name(&format!("{topic}.{suffix}"), '.', false);
        let key = Schema::of_fields([fields[0].clone()]).named(schema_name("Key")).shared();
        let row = Schema::of_fields(fields).named(schema_name("Value")).optional().shared();
        let envelope = schemas::envelope(&row, &SOURCE).named(schema_name("Envelope")).shared();
        let (name, prefix, org_id) = (name.to_owned(), prefix.into(), org_id.into());
        Ok(Self { name, types, topic: topic.into(), prefix, org_id, key, row, envelope })
    }

    /// The channel of its changes.
    pub(super) fn channel(&self) -> String {
        match self.name.strip_suffix("__c") {
            Some(stem) => format!("/data/{stem}__ChangeEvent"),
            None => format!("/data/{}ChangeEvent", self.name),
        }
    }

    pub(super) fn query_of_ids(&self, ids: &[&str]) -> String {
        format!(
            "SELECT {} FROM {} WHERE Id IN ('{}') LIMIT 200",
            self.field_list().0,
            self.name,
            ids.join("','")
        )
    }

    /// The query for the next page of a load, and its limit. Unlike Salesforce's cursors, an id outlasts a restart.
    pub(super) fn query_of_load(&self, load: &Load) -> (String, usize) {
        let (fields, limit) = self.field_list();
        let condition =
            if is_id(&load.after) { format!(" WHERE Id > '{}'", load.after) } else { String::new() };
        (format!("SELECT {fields} FROM {}{condition} ORDER BY Id LIMIT {limit}", self.name), limit)
    }

    /// What a query selects, and how many rows it should ask for.
    fn field_list(&self) -> (String, usize) {
        let names: Vec<&str> = self.row.fields().iter().map(|field| &*field.name).collect();
        // A comma takes three bytes in a URL.
        if names.iter().map(|name| name.len() + 3).sum::<usize>() > FIELD_LIST_BYTES_MAX {
            return ("FIELDS(ALL)".to_owned(), 200);
        }
        (names.join(","), (PAGE_VALUES / names.len()).clamp(200, 2000))
    }

    pub(super) fn page(&self, answer: &[u8]) -> Result<Page, String> {
        let answer: Members<'_> = serde_json::from_slice(answer).map_err(|error| error.to_string())?;
        let member = |name| answer.get(name).map_or("null", |json| json.get());
        let rows: Vec<Members<'_>> =
            serde_json::from_str(member("records")).map_err(|error| error.to_string())?;
        let next = serde_json::from_str::<String>(member("nextRecordsUrl"))
            .ok()
            .filter(|path| path.starts_with('/'));
        // Rows that an answer lacks count as deleted.
        if next.is_none() && member("done") != "true" {
            return Err("it is incomplete, but does not link to a next page".to_owned());
        }
        Ok(Page { rows: rows.iter().map(|row| self.row(row)).collect::<Result<_, _>>()?, next })
    }

    fn row(&self, members: &Members<'_>) -> Result<Row, String> {
        let json = |name: &str| members.get(name).map_or("null", |json| json.get());
        let id = serde_json::from_str::<String>(json("Id"))
            .ok()
            .filter(|id| is_id(id))
            .ok_or("a row has no id")?;
        let value = |(field, kind): (&Field, &FieldType)| {
            let json = json(&field.name);
            kind.value(json).ok_or_else(|| {
                format!("{} of the row {id} is {json:.40}, which is not of the type {kind:?}", field.name)
            })
        };
        let values = self.row.fields().iter().zip(&self.types).map(value).collect::<Result<_, _>>()?;
        Ok(Row { id, is_deleted: json("IsDeleted") == "true", values })
    }

    /// The event of a row that is there.
    pub(super) fn written(&self, row: Row, change: Change, now: Timestamp) -> Record {
        let after = Struct::new(Arc::clone(&self.row), row.values);
        self.event(&row.id, [Value::Null, after.into()], change, now)
    }

    /// The event of a row that is gone. As in PostgreSQL by default, the old row has only its key.
    pub(super) fn deleted(&self, id: &str, time: Option<i64>, now: Timestamp) -> Record {
        let mut values = vec![Value::Null; self.types.len()];
        values[0] = id.into();
        let before = Struct::new(Arc::clone(&self.row), values);
        self.event(id, [before.into(), Value::Null], Change { operation: Operation::Delete, time }, now)
    }

    fn event(&self, id: &str, [before, after]: [Value; 2], change: Change, now: Timestamp) -> Record {
        let letter = match change.operation {
            Operation::Read => "r",
            Operation::Create => "c",
            Operation::Update => "u",
            Operation::Delete => "d",
        };
        let changed = change.time.map_or(now, |millis| Timestamp(millis.saturating_mul(1000)));
        let source = vec![
            env!("CARGO_PKG_VERSION").into(),
            "salesforce".into(),
            self.prefix.clone().into(),
            changed.millis().into(),
            if change.operation == Operation::Read { "true" } else { "false" }.into(),
            self.org_id.clone().into(),
            Value::Null,
            changed.0.into(),
            changed.nanos().into(),
            self.name.as_str().into(),
        ];
        let source = Struct::new(Arc::clone(&SOURCE), source).into();
        let values = vec![
            before,
            after,
            source,
            Value::Null,
            letter.into(),
            now.millis().into(),
            now.0.into(),
            now.nanos().into(),
        ];
        let with_schema = |schema: &Arc<Schema>, values| {
            SchemaAndValue::new(Arc::clone(schema), Struct::new(Arc::clone(schema), values))
        };
        let (key, value) = (with_schema(&self.key, vec![id.into()]), with_schema(&self.envelope, values));
        Record { topic: self.topic.clone(), key, value, ..Record::default() }
    }
}

impl FieldType {
    /// None for files, of which queries give only the URL, and for compound fields, whose parts are fields, too.
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            "base64" | "address" | "location" => return None,
            "boolean" => Self::Boolean,
            "int" => Self::Int,
            "long" => Self::Long,
            "double" | "percent" => Self::Double,
            "currency" => Self::Currency,
            "date" => Self::Date,
            "time" => Self::Time,
            "datetime" => Self::DateTime,
            _ => Self::Text,
        })
    }

    fn schema(self) -> Schema {
        match self {
            Self::Text => Kind::String.into(),
            Self::Boolean => Kind::Boolean.into(),
            Self::Int => Kind::Int32.into(),
            Self::Long => Kind::Int64.into(),
            Self::Double => Kind::Float64.into(),
            Self::Currency => {
                decimal(CURRENCY_SCALE.to_string()).with_parameter("connect.decimal.precision", "38")
            }
            Self::Date => date(TimeMode::Adaptive),
            Self::Time => time(TimeMode::AdaptiveTimeMicroseconds, 3),
            Self::DateTime => named(Kind::String, "io.debezium.time.ZonedTimestamp"),
        }
    }

    /// None if the JSON is of another type.
    fn value(self, json: &str) -> Option<Value> {
        let text = || serde_json::from_str::<String>(json).ok();
        // Whole numbers may be written as `3.0`.
        let whole = || json.parse::<Decimal>().ok()?.with_scale(0)?.to_string().parse::<i64>().ok();
        Some(match self {
            _ if json == "null" => Value::Null,
            Self::Text => text().unwrap_or_else(|| json.to_owned()).into(),
            Self::Boolean => json.parse::<bool>().ok()?.into(),
            Self::Int => i32::try_from(whole()?).ok()?.into(),
            Self::Long => whole()?.into(),
            Self::Double => json.parse::<f64>().ok()?.into(),
            Self::Currency => {
                let scaled = |text: &str| text.parse::<Decimal>().ok()?.with_scale(CURRENCY_SCALE);
                // Formulas give fractions such as a third.
                let rounded =
                    || scaled(&format!("{:.*}", CURRENCY_SCALE as usize, json.parse::<f64>().ok()?));
                scaled(json).or_else(rounded)?.unscaled().into()
            }
            Self::Date => i32::try_from(ottla_debezium::time::Date::parse(&text()?)?.days).ok()?.into(),
            Self::Time => {
                let time: jiff::civil::Time = text()?.trim_end_matches('Z').parse().ok()?;
                i64::try_from(time.duration_since(jiff::civil::Time::midnight()).as_micros()).ok()?.into()
            }
            Self::DateTime => format!("{:.6}", text()?.parse::<jiff::Timestamp>().ok()?).into(),
        })
    }
}

/// Whether a text may stand in a query as the name of an object or a field.
pub(super) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|letter| letter.is_ascii_alphanumeric() || letter == b'_')
}

pub(super) fn is_id(text: &str) -> bool {
    text.len() == 18 && text.bytes().all(|letter| letter.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::java_text;
    use serde_json::json;

    use super::*;

    const ID: &str = "001000000000001AAA";

    fn object(name: &str, fields: &[(&str, &str)]) -> Object {
        let fields: Vec<_> = fields.iter().map(|(name, kind)| json!({"name": name, "type": kind})).collect();
        Object::described(json!({"name": name, "fields": fields}).to_string().as_bytes(), "my-crm", "00D1")
            .unwrap()
    }

    #[test]
    fn values_have_debeziums_forms() {
        let cents =
            |cents: &str| Value::from(format!("{cents}0000000").parse::<Decimal>().unwrap().unscaled());
        for (kind, json, value) in [
            ("picklist", r#""a\"""#, Some("a\"".into())),
            ("anyType", "1.50", Some("1.50".into())),
            ("int", "3.0", Some(3.into())),
            ("int", "3.5", None),
            ("percent", "1.5E1", Some(15.0.into())),
            ("currency", "9999999999999999.99", Some(cents("999999999999999999"))),
            ("currency", "3.5E8", Some(cents("35000000000"))),
            ("currency", "0.30000000000000004", Some(cents("30"))),
            ("currency", r#""text""#, None),
            ("date", r#""1969-12-31""#, Some((-1).into())),
            ("time", r#""00:00:01.500Z""#, Some(1_500_000_i64.into())),
            ("datetime", r#""2024-02-29T10:00:00.000+0100""#, Some("2024-02-29T09:00:00.000000Z".into())),
            ("boolean", "null", Some(Value::Null)),
        ] {
            assert_eq!(FieldType::named(kind).unwrap().value(json), value, "{kind} {json}");
        }
    }

    #[test]
    fn row_becomes_an_event_with_its_id_as_key() {
        let account = object("Account", &[("Name", "string"), ("Id", "id"), ("BillingAddress", "address")]);
        let answer =
            json!({"done": true, "records": [{"attributes": {}, "Id": ID, "Name": "Acme"}]}).to_string();
        let row = account.page(answer.as_bytes()).unwrap().rows.remove(0);
        let record =
            account.written(row, Change { operation: Operation::Update, time: Some(7) }, Timestamp(9000));
        let event = record.value.value.as_struct().unwrap();
        let text = |name| java_text(None, event.get(name).unwrap());
        assert_eq!(
            (&*record.topic, event.schema().name()),
            ("my-crm.Account", Some("my_crm.Account.Envelope"))
        );
        assert_eq!(java_text(None, &record.key.value), format!("Struct{{Id={ID}}}"));
        assert_eq!([text("op"), text("after")], ["u".to_owned(), format!("Struct{{Id={ID},Name=Acme}}")]);
        assert!(
            text("source")
                .ends_with("ts_ms=7,snapshot=false,db=00D1,ts_us=7000,ts_ns=7000000,table=Account}")
        );
    }

    #[test]
    fn incomplete_answer_is_an_error() {
        let error = |answer: &str| object("Account", &[]).page(answer.as_bytes()).unwrap_err();
        assert!(error(r#"{"done": false, "records": []}"#).contains("incomplete"));
        assert!(error(r#"{"done": true}"#).contains("expected a sequence"));
    }

    #[test]
    fn query_of_a_wide_object_fits_into_a_url() {
        let load = Load { after: ID.to_owned(), is_repeated: false };
        let narrow = object("Bill__c", &[("Sum__c", "currency")]);
        assert_eq!(narrow.channel(), "/data/Bill__ChangeEvent");
        assert_eq!(
            narrow.query_of_load(&load).0,
            format!("SELECT Id,Sum__c FROM Bill__c WHERE Id > '{ID}' ORDER BY Id LIMIT 2000")
        );
        for count in [240, 800] {
            let wide = object("Account", &vec![("A_name_of_thirty_characters__c", "string"); count]);
            assert!(ottla_http::percent::encode(&wide.query_of_ids(&[ID; 200])).len() < 16_000);
        }
    }
}
