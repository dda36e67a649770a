//! Files that other programs have saved: one table from LibreOffice 7.4 in a German and an English locale, and Parquet
//! from pyarrow.

use std::path::{Path, PathBuf};

use expect_test::expect;
use ottla_schema::{Comments, Json};

use super::round_trip::canonical;
use super::{read, read_bytes, values};
use crate::ReadOptions;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)
}

#[test]
fn libreoffice_gives_the_same_records_in_all_formats() {
    let (records, notes) = read(&fixture("de.xlsx"), ReadOptions::default()).unwrap();
    expect![[""]].assert_eq(&(values(&records) + &notes.join("\n")));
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
    // These have the postal code without the format that adds its zero.
    let without_zip = |mut objects: Vec<Json>| {
        for object in &mut objects {
            let Json::Object(fields) = object else { panic!("{object}") };
            fields.shift_remove("zip");
        }
        objects
    };
    for name in ["de.ods", "en.xls", "de-tab-utf16.csv", "en-tab-utf16.csv"] {
        assert_eq!(
            without_zip(objects(name, ReadOptions::default())),
            without_zip(expected.clone()),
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
    expect![[""]].assert_eq(&[None, Some("Errors"), Some("Long ids")].map(error).concat());
}

#[test]
fn parquet_of_pyarrow_keeps_its_logical_types() {
    let (records, _) = read(&fixture("pyarrow.parquet"), ReadOptions::default()).unwrap();
    expect![[""]].assert_eq(&values(&records));
}

#[test]
fn half_a_file_is_refused() {
    for name in ["pyarrow.parquet", "de.xlsx", "de.ods"] {
        let bytes = std::fs::read(fixture(name)).unwrap();
        let error =
            read_bytes(name, &bytes[..bytes.len() / 2], ReadOptions::default()).unwrap_err().to_string();
        assert!(
            error.contains("no whole Parquet file") || error.contains("workbook cannot be read"),
            "{error}"
        );
    }
}
