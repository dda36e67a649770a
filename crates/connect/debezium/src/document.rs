//! The documents in Debezium's events of MongoDB as rows, for targets that know nothing of MongoDB's types.

use ottla_connect_core::transforms::extended_json::{self, Bson, Document, UUID};
use ottla_connect_data::Value;

use ottla_java::date::civil_date;

/// The fields of the document in `before` or `after`, as a map without a schema.
///
/// All integers have 64 bits. ObjectIds, UUIDs, dates, decimals, patterns and code are text.
pub fn row(document: &str) -> Result<Value, String> {
    extended_json::document(document).map(map)
}

/// The value of `_id` in [`row`], from the text in the field `id` of an event's key.
pub fn id(key: &str) -> Result<Value, String> {
    extended_json::value(key).map(plain)
}

/// A time in UTC up to its seconds, such as `2020-01-31T10:00:00`.
pub fn iso_time(millis: i64) -> String {
    let seconds = millis.div_euclid(1000);
    let ((year, month, day), second) = (civil_date(seconds.div_euclid(86_400)), seconds.rem_euclid(86_400));
    let year = if (0..10_000).contains(&year) { format!("{year:04}") } else { format!("{year:+07}") };
    format!("{year}-{month:02}-{day:02}T{:02}:{:02}:{:02}", second / 3600, second / 60 % 60, second % 60)
}

fn map(document: Document<'_>) -> Value {
    Value::Map(document.into_iter().map(|(name, value)| ((&*name).into(), plain(value))).collect())
}

fn plain(value: Bson<'_>) -> Value {
    match value {
        Bson::Null | Bson::Undefined => Value::Null,
        Bson::Boolean(value) => value.into(),
        Bson::Int32(number) => i64::from(number).into(),
        Bson::Int64(number) => number.into(),
        Bson::Double(number) => number.into(),
        Bson::Text(text) | Bson::Symbol(text) | Bson::Decimal(text) | Bson::Code(text, _) => {
            text.into_owned().into()
        }
        Bson::ObjectId(id) => hex::encode(id).into(),
        Bson::Binary(UUID, bytes) if bytes.len() == 16 => {
            [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode(&bytes[part])).join("-").into()
        }
        Bson::Binary(_, bytes) => bytes.into(),
        Bson::Date(millis) => format!("{}.{:03}Z", iso_time(millis), millis.rem_euclid(1000)).into(),
        Bson::Timestamp(seconds, order) => {
            Value::Map(vec![("t".into(), i64::from(seconds).into()), ("i".into(), i64::from(order).into())])
        }
        Bson::Regex(pattern, options) => format!("/{pattern}/{options}").into(),
        Bson::Pointer(collection, id) => {
            Value::Map(vec![("$ref".into(), (&*collection).into()), ("$id".into(), hex::encode(id).into())])
        }
        Bson::MinKey => "MinKey".into(),
        Bson::MaxKey => "MaxKey".into(),
        Bson::Array(elements) => Value::Array(elements.into_iter().map(plain).collect()),
        Bson::Document(document) => map(document),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_and_document_give_the_same_id() {
        let nested = Value::Map(vec![("a".into(), Value::Array(vec![1_i64.into()]))]);
        for (key, in_document, expected) in [
            ("5", r#"{"$numberLong": "5"}"#, Value::Int64(5)),
            ("\"5\"", "\"5\"", "5".into()),
            (r#"{"$numberDouble": "NaN"}"#, "NaN", f64::NAN.into()),
            (r#"{"$numberDecimal": "1.50"}"#, r#"{"$numberDecimal": "1.50"}"#, "1.50".into()),
            (
                r#"{"$date": "1970-01-02T00:00:00.1Z"}"#,
                r#"{"$date": 86400100}"#,
                "1970-01-02T00:00:00.100Z".into(),
            ),
            (r#"{"$date": {"$numberLong": "-1"}}"#, r#"{"$date": -1}"#, "1969-12-31T23:59:59.999Z".into()),
            (r#"{"a": [1]}"#, r#"{"a": [{"$numberLong": "1"}]}"#, nested),
            (
                r#"{"$oid": "0123456789abcdef01234567"}"#,
                r#"{"$oid": "0123456789abcdef01234567"}"#,
                "0123456789abcdef01234567".into(),
            ),
            (
                r#"{"$binary": {"base64": "AAECAwQFBgcICQoLDA0ODw==","subType": "04"}}"#,
                r#"{"$binary": "AAECAwQFBgcICQoLDA0ODw==","$type": "04"}"#,
                "00010203-0405-0607-0809-0a0b0c0d0e0f".into(),
            ),
        ] {
            assert_eq!(id(key).unwrap(), expected);
            let document = format!(r#"{{"_id": {in_document}}}"#);
            assert_eq!(row(&document).unwrap(), Value::Map(vec![("_id".into(), expected)]));
        }
        row("[]").unwrap_err();
    }
}
