//! What is written reads back equal.

use expect_test::expect;
use jiff::civil::{date, time};
use ottla_schema::{Comments, Json};
use proptest::prelude::*;

use super::{read_bytes, values};
use crate::{Cell, Column, ColumnType, Format, ObjectTable, ReadOptions, TableWriter};

const FORMATS: [(Format, &str); 3] =
    [(Format::Csv, "t.csv"), (Format::JsonLines, "t.jsonl"), (Format::Parquet, "t.parquet")];

fn parse(text: &str) -> Json {
    Json::parse(text, Comments::Refused).unwrap()
}

fn written(format: Format, objects: &[Json]) -> Vec<u8> {
    let mut table = ObjectTable::new(format, tempfile::tempfile().unwrap());
    objects.iter().for_each(|object| table.push(object).unwrap());
    let mut writer = TableWriter::new(format, &table.columns(), Vec::new()).unwrap();
    table.rows().unwrap().for_each(|row| writer.write_row(&row.unwrap()).unwrap());
    writer.finish().unwrap()
}

/// The value with one spelling for each number, and all of its digits.
pub(super) fn canonical(value: &Json) -> Json {
    match value {
        Json::Number(text) => {
            let (digits, power) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
            let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
            let all = format!("{}{fraction}", whole.trim_start_matches('-'));
            let significant = all.trim_start_matches('0');
            let power = power.parse::<i64>().unwrap() + significant.len() as i64 - fraction.len() as i64;
            let sign = if text.starts_with('-') { "-" } else { "" };
            Json::Number(match significant.trim_end_matches('0') {
                "" => "0".to_owned(),
                digits => format!("{sign}0.{digits}e{power}"),
            })
        }
        Json::Object(fields) => {
            Json::Object(fields.iter().map(|(name, value)| (name.clone(), canonical(value))).collect())
        }
        other => other.clone(),
    }
}

/// Texts that look like something else, or that CSV has trouble with.
fn text() -> impl Strategy<Value = String> {
    let pieces = prop::sample::select(vec![
        "007",
        "1",
        ",234",
        ".234",
        "=",
        "+",
        "-",
        "@",
        "'",
        "\"",
        ",",
        ";",
        "\t",
        "|",
        "\n",
        "\r",
        " ",
        "\u{a0}",
        "\u{feff}",
        "\\N",
        "true",
        "WAHR",
        "#N/A",
        "Total",
        "2026-03-14",
        "01/02/2026",
        "9:30",
        "[1]",
        "{\"a\":1}",
        "{",
        "E+15",
        "%",
        "€",
        "sep=",
        "ä",
        "a",
        "Mar 14, 2026",
    ]);
    prop_oneof![4 => prop::collection::vec(pieces, 0..4).prop_map(|pieces| pieces.concat()), 1 => ".{0,8}"]
}

fn column(rows: usize) -> impl Strategy<Value = Vec<Json>> {
    let number = |pattern: &'static str| pattern.prop_map(Json::Number).boxed();
    let nested = (text(), any::<bool>()).prop_map(|(text, is_list)| match is_list {
        true => Json::Array(vec![Json::String(text), Json::Number("1.10".to_owned())]),
        false => Json::Object([(text, Json::Null)].into()),
    });
    let kinds = vec![
        text().prop_map(Json::String).boxed(),
        text().prop_map(Json::String).boxed(),
        any::<bool>().prop_map(Json::Bool).boxed(),
        number("-?[1-9][0-9]{0,24}"),
        number("-?(0|[1-9][0-9]{0,2})\\.[0-9]{1,3}"),
        number("-?[1-9][0-9]{0,22}(\\.[0-9]{1,22})?([eE][+-]?[0-9]{1,2})?"),
        nested.boxed(),
    ];
    prop::sample::select(kinds)
        .prop_flat_map(move |kind| prop::collection::vec(prop_oneof![3 => kind, 1 => Just(Json::Null)], rows))
}

fn objects() -> impl Strategy<Value = Vec<Json>> {
    (1..5_usize).prop_flat_map(|rows| {
        let name = text().prop_filter("columns have names", |name| !name.is_empty());
        prop::collection::btree_map(name, column(rows), 1..4).prop_map(move |columns| {
            let row = |index: usize| {
                columns.iter().map(|(name, cells)| (name.clone(), cells[index].clone())).collect()
            };
            (0..rows).map(|index| Json::Object(row(index))).collect()
        })
    })
}

proptest! {
    #[test]
    fn objects_read_back_equal(objects in objects()) {
        for (format, name) in FORMATS {
            let bytes = written(format, &objects);
            let file = String::from_utf8_lossy(&bytes);
            let read = read_bytes(name, &bytes, ReadOptions::default());
            let (records, _) = read.map_err(|error| TestCaseError::fail(format!("{error}: {file:?}")))?;
            let read: Vec<Json> = records.iter().map(|record| canonical(&parse(&record.value))).collect();
            prop_assert_eq!(read, objects.iter().map(canonical).collect::<Vec<_>>(), "{:?}", file);
        }
    }
}

#[test]
fn csv_marks_texts_and_disarms_formulas() {
    let texts = ["plain", "", "007", "12", "=1+1", "@x", "'=1", "'tis", "1,5", "a\nb"];
    let objects = texts.map(|text| Json::Object([("t".to_owned(), Json::String(text.to_owned()))].into()));
    let objects = [&objects[..], &[parse(r#"{"t":null}"#)]].concat();
    expect![[r#"
        t
        plain
        ""
        "007"
        "12"
        '=1+1
        '@x
        ''=1
        'tis
        "'1,5"
        "a
        b"
        \N
    "#]]
    .assert_eq(&String::from_utf8(written(Format::Csv, &objects)).unwrap());
}

#[test]
fn csv_disarms_formulas_within_a_cell() {
    for (value, field) in [
        (r#""a;=1+1""#, r#""a;'=1+1""#),
        (r#""=a; @b;c""#, r#""'=a;' @b;c""#),
        (r#""a\t+b\r\n-c""#, "\"a\t'+b\r\n'-c\""),
        (r#""a;\"=1""#, r#""a;'""=1""#),
        (r#""a;'=1;'b""#, r#""a;''=1;'b""#),
        (r#"["a;=1"]"#, r#""[""a;'=1""]""#),
    ] {
        let object = format!(r#"{{"n":1,"t":{value}}}"#);
        let bytes = written(Format::Csv, &[parse(&object)]);
        assert_eq!(String::from_utf8_lossy(&bytes), format!("n,t\n1,{field}\n"));
        let (records, _) = read_bytes("t.csv", &bytes, ReadOptions::default()).unwrap();
        assert_eq!(values(&records), format!("{object}\n"));
    }
    let (records, _) = read_bytes("t.csv", b"n,t\n1,\"a;=1;'b\"\n", ReadOptions::default()).unwrap();
    assert_eq!(values(&records), "{\"n\":1,\"t\":\"a;=1;'b\"}\n");
}

#[test]
fn late_fields_and_mixed_types() {
    let objects = [r#"{"a":1}"#, r#"{"a":"x","late":true}"#].map(parse);
    let read = |format, name| {
        values(&read_bytes(name, &written(format, &objects), ReadOptions::default()).unwrap().0)
    };
    assert_eq!(read(Format::Parquet, "t.parquet"), "{\"a\":1,\"late\":null}\n{\"a\":\"x\",\"late\":true}\n");
    assert_eq!(read(Format::Csv, "t.csv"), "{\"a\":\"1\",\"late\":null}\n{\"a\":\"x\",\"late\":true}\n");
}

#[test]
fn typed_cells_read_back_alike_from_all_formats() {
    let (types, cells): (Vec<_>, Vec<_>) = [
        (ColumnType::Integer, Cell::Integer(i64::MIN)),
        (ColumnType::Double, Cell::Double(0.1)),
        (
            ColumnType::Decimal { precision: 30, scale: 2 },
            Cell::decimal(-123_456_789_012_345_678_901_234_550, 2),
        ),
        (ColumnType::Bytes, Cell::Bytes(b"\xff\x00".into())),
        (ColumnType::Date, Cell::Date(date(1969, 12, 31))),
        (ColumnType::Time, Cell::Time(time(9, 30, 0, 1000))),
        (ColumnType::Timestamp, Cell::Timestamp("2026-03-14T09:30:00.25Z".parse().unwrap())),
        (ColumnType::DateTime, Cell::DateTime(date(2026, 3, 14).at(0, 0, 0, 0))),
    ]
    .into_iter()
    .unzip();
    let columns: Vec<Column> =
        types.into_iter().map(|column_type| Column { name: "c".to_owned(), column_type }).collect();
    for (format, name) in FORMATS {
        let mut writer = TableWriter::new(format, &columns, Vec::new()).unwrap();
        writer.write_row(&cells).unwrap();
        let (records, _) = read_bytes(name, &writer.finish().unwrap(), ReadOptions::default()).unwrap();
        expect![[r#"
            {"c":-9223372036854775808,"c_2":0.1,"c_3":-1234567890123456789012345.50,"c_4":"/wA=","c_5":"1969-12-31","c_6":"09:30:00.000001","c_7":"2026-03-14T09:30:00.25Z","c_8":"2026-03-14T00:00:00"}
        "#]]
        .assert_eq(&values(&records));
    }
}

#[test]
fn parquet_refuses_to_round_a_decimal() {
    let column =
        Column { name: "price".to_owned(), column_type: ColumnType::Decimal { precision: 4, scale: 2 } };
    for number in ["1.234", "123.4"] {
        let mut writer =
            TableWriter::new(Format::Parquet, std::slice::from_ref(&column), Vec::new()).unwrap();
        let error = writer.write_row(&[Cell::Number(number.into())]).unwrap_err();
        assert!(error.to_string().starts_with(&format!("{number} does not fit the column price")), "{error}");
    }
}
