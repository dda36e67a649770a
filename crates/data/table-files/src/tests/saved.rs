//! Files that other programs have saved: one table from LibreOffice 7.4 in a German and an English locale, a workbook
//! from openpyxl, and Parquet from pyarrow.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use expect_test::expect;
use ottla_schema::{Comments, Json};
use parquet::basic::Compression;
use parquet::data_type::Int64Type;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;

use super::round_trip::canonical;
use super::{read, read_bytes, values};
use crate::ReadOptions;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}

#[test]
fn libreoffice_gives_the_same_records_in_all_formats() {
    let (records, notes) = read(&fixture("de.xlsx"), ReadOptions::default()).unwrap();
    expect![[r#"
        {"id":1,"name":"Müller","zip":"01067","card":"01234567890123456789","price":1234.5,"share":0.15,"day":"2026-03-14","at":"2026-03-14T09:30:00","paid":true,"note":"two\nlines"}
        {"id":2,"name":"Smith, \"J\"","zip":"10115","card":"12345678901234567890","price":-7.25,"share":0.075,"day":"2026-11-02","at":"2026-11-02T21:05:10","paid":false,"note":null}
        {"id":3,"name":"Zoë; Ann","zip":"80331","card":"98765432109876543210","price":1000000,"share":1,"day":"2026-01-31","at":"2026-01-31T00:00:00","paid":true,"note":"50 €"}
        using line 3 as the header and skipping the lines above it, starting with "Orders of the shop"; use --header-line to choose another line
        the numbers in "note" are kept as text, because the column has many text values such as "two\nlines" in line 4"#]].assert_eq(&(values(&records) + &notes.join("\n")));
    let objects = |name: &str, options: ReadOptions| {
        let (records, _) = read(&fixture(name), options).unwrap();
        let objects =
            records.iter().map(|record| canonical(&Json::parse(&record.value, Comments::Refused).unwrap()));
        objects.collect::<Vec<_>>()
    };
    let expected = objects("de.xlsx", ReadOptions::default());
    for name in ["de-comma.csv", "en-comma.csv", "de-semicolon-1252.csv", "en-semicolon-1252.csv"] {
        assert_eq!(objects(name, ReadOptions::default()), expected, "{name}");
    }
    // These lack the formats that add the postal code's zero, and that show the .ods file's 1 as true.
    let without_formats = |mut objects: Vec<Json>| {
        for object in &mut objects {
            let Json::Object(fields) = object else { panic!("{object}") };
            fields.retain(|name, _| name != "zip" && name != "paid");
        }
        objects
    };
    for name in ["de.ods", "en.xls", "de-tab-utf16.csv", "en-tab-utf16.csv"] {
        assert_eq!(
            without_formats(objects(name, ReadOptions::default())),
            without_formats(expected.clone()),
            "{name}"
        );
    }
}

#[test]
fn workbook_names_its_sheets_errors_and_cut_numbers() {
    let error = |sheet: Option<&str>| {
        let options = ReadOptions { sheet: sheet.map(str::to_owned), ..ReadOptions::default() };
        format!("{}\n", read(&fixture("faults.xlsx"), options).unwrap_err())
    };
    expect![[r##"
        the workbook has several sheets; choose with --sheet Errors or --sheet 'Long ids'
        row 3: "#DIV/0!" in "b" is a spreadsheet error; correct the cell, or use --null='#DIV/0!' to treat it as null
        row 2: "1.23456789012346E+19" in "id" is a long number whose last digits were dropped by a spreadsheet; store such numbers as text in the spreadsheet, or accept them as they are with --number id
    "##]].assert_eq(&[None, Some("Errors"), Some("Long ids")].map(error).concat());
}

#[test]
fn formula_without_a_result_is_no_null() {
    let options = ReadOptions { sheet: Some("Errors".to_owned()), ..ReadOptions::default() };
    let error = read(&fixture("openpyxl.xlsx"), options).unwrap_err().to_string();
    assert!(error.starts_with("row 2: the formula in column 2 has no result yet"), "{error}");
}

#[test]
fn parquet_of_pyarrow_keeps_its_logical_types() {
    let (records, _) = read(&fixture("pyarrow.parquet"), ReadOptions::default()).unwrap();
    expect![[r#"
        {"u":18446744073709551615,"f":0.1,"d":-12345678901234567890.10,"ns":"2026-03-14T09:30:00.123456789","utc":"2026-03-14T09:30:00Z","local":"2026-03-14T09:30:00","day":"2026-03-14","clock":"09:30:00","id":"00000000-0000-0000-0000-000000000007","list":["2026-03-14T09:30:00.000000001Z",null],"struct":{"a":"007","b":[1]},"map":{"1":"x"},"none":null}
        {"u":null,"f":null,"d":null,"ns":null,"utc":null,"local":null,"day":null,"clock":null,"id":null,"list":[],"struct":null,"map":{},"none":null}
    "#]].assert_eq(&values(&records));
}

#[test]
fn parquet_with_raw_or_hadoop_lz4_is_read() {
    for compression in [Compression::LZ4_RAW, Compression::LZ4] {
        let schema = Arc::new(parse_message_type("message m { required int64 n; }").unwrap());
        let properties = Arc::new(WriterProperties::builder().set_compression(compression).build());
        let mut file = SerializedFileWriter::new(Vec::new(), schema, properties).unwrap();
        let mut group = file.next_row_group().unwrap();
        let mut column = group.next_column().unwrap().unwrap();
        column.typed::<Int64Type>().write_batch(&[7; 100], None, None).unwrap();
        column.close().unwrap();
        group.close().unwrap();
        let (records, _) =
            read_bytes("t.parquet", &file.into_inner().unwrap(), ReadOptions::default()).unwrap();
        assert_eq!(values(&records), "{\"n\":7}\n".repeat(100));
    }
}

#[test]
fn half_a_file_is_refused() {
    for name in ["pyarrow.parquet", "de.xlsx", "de.ods"] {
        let bytes = std::fs::read(fixture(name)).unwrap();
        let error =
            read_bytes(name, &bytes[..bytes.len() / 2], ReadOptions::default()).unwrap_err().to_string();
        assert!(
            error.contains("not a complete Parquet file") || error.contains("workbook cannot be read"),
            "{error}"
        );
    }
}
