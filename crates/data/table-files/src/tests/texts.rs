//! CSV and JSON in the forms that people and programs write.

use expect_test::{Expect, expect};
use jiff::tz::TimeZone;

use super::{read_bytes, values};
use crate::{DateOrder, DecimalMark, ReadOptions};

/// The values that a file gives, or its error.
fn outcome(name: &str, bytes: &[u8], options: ReadOptions) -> String {
    read_bytes(name, bytes, options)
        .map_or_else(|error| format!("{error}\n"), |(records, _)| values(&records))
}

fn check(files: &[&str], expected: Expect) {
    let outcomes = files.iter().map(|file| outcome("t.csv", file.as_bytes(), ReadOptions::default()));
    expected.assert_eq(&outcomes.collect::<String>());
}

fn encoded(text: &str, encoding: &'static encoding_rs::Encoding) -> Vec<u8> {
    encoding.encode(text).0.into_owned()
}

#[test]
fn forms_of_excel_and_numbers_give_the_same_records() {
    let german = "name;zip;price;day;paid\r\nMüller;01067;1.234,50;14.03.2026;WAHR\r\n\"a\nb\";10115;-7,25;02.11.2026;FALSCH\r\n";
    let english = "name,zip,price,day,paid\r\nMüller,01067,\"1,234.50\",3/14/2026,TRUE\r\n\"a\nb\",10115,-7.25,11/2/2026,FALSE\r\n";
    let utf16 = format!("\u{feff}{}", german.replace(';', "\t"));
    let forms: [Vec<u8>; 12] = [
        english.into(),
        format!("\u{feff}{english}").into(),
        encoded(german, encoding_rs::WINDOWS_1252),
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        utf16.encode_utf16().skip(1).flat_map(u16::to_be_bytes).collect(),
        german.replace("\r\n", "\r").into(),
        format!("sep=;\r\n{german}").into(),
        format!("Tabelle 1\r\n{}", german.replace(".2026", ".26")).into(),
        format!("Bestellungen;;;;\r\nStand;14.03.2026;;;\r\n;;;;\r\n{german};;;;\r\n").into(),
        format!(";{}", german.replace("\r\n", ";\r\n;")).into(),
        german.replace(",50", ",50 €").replace(",25", ",25 €").into(),
        english
            .replace("1,234.50", " $1,234.50 ")
            .replace("-7.25", " $(7.25)")
            .replace("01067", "=\"01067\"")
            .into(),
    ];
    for form in forms {
        assert_eq!(
            outcome("t.csv", &form, ReadOptions::default()),
            "{\"name\":\"Müller\",\"zip\":\"01067\",\"price\":1234.50,\"day\":\"2026-03-14\",\"paid\":true}\n\
             {\"name\":\"a\\nb\",\"zip\":\"10115\",\"price\":-7.25,\"day\":\"2026-11-02\",\"paid\":false}\n",
            "{}",
            String::from_utf8_lossy(&form)
        );
    }
}

#[test]
fn later_rows_and_other_columns_decide() {
    check(
        &[
            "a;b\n1.234;01/02/2026\n0,5;13/02/2026\n",
            "a;b\n1.234;0,5\n",
            "a,b\n1.234,2\n",
            "a\n1,5\n2,5\n",
            "a,b\n2026-03-14,12\n2026-03-14 9:30,+4930\n",
            "\"a\",\"b\"\n\"1\",\"\"\n",
            "\"a\",\"b\"\n\"1\",2\n\"\",\"\"\n",
            ",a\n0,x\n",
        ],
        expect![[r#"
            {"a":1234,"b":"2026-02-01"}
            {"a":0.5,"b":"2026-02-13"}
            {"a":1234,"b":0.5}
            {"a":1.234,"b":2}
            {"a":1.5}
            {"a":2.5}
            {"a":"2026-03-14T00:00:00","b":"12"}
            {"a":"2026-03-14T09:30:00","b":"+4930"}
            {"a":1,"b":null}
            {"a":"1","b":2}
            {"column_1":0,"a":"x"}
        "#]],
    );
}

#[test]
fn ambiguous_and_broken_rows_are_refused_by_line() {
    check(
        &[
            "a;b\nx;1\ny;1.234\n",
            "a,b\n14.03.2026,1.234\n",
            "a;b\n1,5;x\n1.5;y\n",
            "a,b\r\n\"x\r\ny\",01/01/2026\r\nz,01/02/2026\r\n",
            "a,b\n1,x\n2,y\nn/a,z\n",
            "a;b\n1;#DIV/0!\n",
            "id;b\n1,23457E+15;x\n",
            "a,b\n$1,x\n€2,y\n",
            "a,b\nx,1\nTotal,1\n",
            "a,b\n1,2\n3,4\n5\n",
            "a,b\n1,2\n3,4\n5,6,7\n",
            "a,b\n1,\"x\n2,y\n",
            "a,b\n1,2\n3,\"x\"y\n",
            "a,a\n1,2\n",
            "1,x\n2,y\n",
            "a,b;c\nx,y;z\n",
            "",
        ],
        expect![[r##"
            line 3: "1.234" in "b" may have a decimal point or a decimal comma; specify which with --decimal-mark point or --decimal-mark comma
            line 2: "1.234" in "b" may have a decimal point or a decimal comma; specify which with --decimal-mark point or --decimal-mark comma
            line 3: "1.5" in "a" has a decimal point, but "1,5" in line 2 has a decimal comma; use one format, or keep the column as text with --text a
            line 4: "01/02/2026" in "b" may have the day first or the month first; specify which with --date-order dmy or --date-order mdy
            line 4: "n/a" in "a" is in a column of numbers; use --null='n/a' to treat it as null, or --text a to keep the column as text
            line 2: "#DIV/0!" in "b" is a spreadsheet error; correct the cell, or use --null='#DIV/0!' to treat it as null
            line 2: "1,23457E+15" in "id" is a long number whose last digits were dropped by a spreadsheet; store such numbers as text in the spreadsheet, or accept them as they are with --number id
            line 3: "€2" in "a" has a different currency from the cells above; use --text a to keep the column as text
            line 3: "Total" looks like a totals row; use --last-line 2 to skip it, or --last-line 3 to include it
            line 4: the row has 1 of 2 fields; complete it, or stop before it with --last-line 3
            line 4: "7" is in column 3, which has no name; put quotes around a field that contains the delimiter, give the column a name, or specify the header line with --header-line
            line 2: a quoted field has no closing quote
            line 3: a field continues after its closing quote; a quote inside a quoted field must be doubled
            line 1: two columns are called "a"; rename one, or give all names with --header-line 1 --columns a,b,c
            line 1: "1" does not look like a column name; specify the header line, such as --header-line 1, or the names with --columns a,b,c
            both ',' and ';' could be the delimiter; specify one with --delimiter
            the file is empty
        "##]],
    );
}

#[test]
fn assumptions_are_named() {
    let file = b"Shop\n\na,b,c,d\n1.234,n/a,14 Mar 26,\xa35\n2,n/a,,\xa36\n3,7,,\n";
    let (_, notes) = read_bytes("t.csv", file, ReadOptions::default()).unwrap();
    expect![[r#"
        read as Windows-1252, which gives "£"; use --encoding to specify another encoding
        using line 3 as the header and skipping the lines above it, starting with "Shop"; use --header-line to choose another line
        "1.234" in "a" is read with a decimal point; use --decimal-mark comma if the point is a thousands separator
        the numbers in "b" are kept as text, because the column has many text values such as "n/a" in line 4
        two-digit years in "c", as in "14 Mar 26", are read as 1930 to 2029
        the numbers in "d" lose their £; --text d keeps it
    "#]]
    .assert_eq(&(notes.join("\n") + "\n"));
}

#[test]
fn numbers_stored_as_text_stay_text_only_if_all_are() {
    let file = b"\"id\",\"price\",\"day\"\n\"1\",2.5,\"14.03.2026\"\n\"2\",\"(7.25)\",\"\"\n";
    let (records, notes) = read_bytes("t.csv", file, ReadOptions::default()).unwrap();
    assert_eq!(
        values(&records),
        "{\"id\":\"1\",\"price\":2.5,\"day\":\"2026-03-14\"}\n{\"id\":\"2\",\"price\":-7.25,\"day\":null}\n"
    );
    assert_eq!(
        notes,
        [
            "\"id\" is kept as text, because the file stores \"1\" as text; use --number id to convert it to numbers"
        ]
    );
}

#[test]
fn options_decide() {
    let options = ReadOptions {
        decimal_mark: Some(DecimalMark::Comma),
        date_order: Some(DateOrder::MonthFirst),
        nulls: vec!["#NV".to_owned()],
        text_columns: vec!["c".to_owned()],
        number_columns: vec!["d".to_owned()],
        column_names: ["a", "b", "c", "d"].map(str::to_owned).into(),
        last_line: Some(2),
        ..ReadOptions::default()
    };
    let file = "1.234;01/02/2026;12;007\n#NV;;13;1,5E+15\nSumme\n";
    expect![[r#"
        {"a":1234,"b":"2026-01-02","c":"12","d":7}
        {"a":null,"b":null,"c":"13","d":1.5E+15}
    "#]]
    .assert_eq(&outcome("t.csv", file.as_bytes(), options));
}

#[test]
fn other_code_pages_need_their_name() {
    let mac = encoded("name\nAnn\nMüller\n", encoding_rs::MACINTOSH);
    let russian = encoded("name\nИванов\n", encoding_rs::WINDOWS_1251);
    let mixed = ["name\nMüller\n".as_bytes(), b"K\xf6ln\n"].concat();
    let mut outcomes =
        [&mac, &russian, &mixed].map(|file| outcome("t.csv", file, ReadOptions::default())).concat();
    outcomes += &outcome(
        "t.csv",
        &mac,
        ReadOptions { encoding: Some("macintosh".to_owned()), ..ReadOptions::default() },
    );
    expect![[r#"
        line 3: the file is not UTF-8, and reading it as Windows-1252 gives "MŸller"; specify its encoding, such as --encoding macintosh, windows-1250 or windows-1252
        line 2: the file is not UTF-8, and reading it as Windows-1252 gives "Èâàíîâ"; specify its encoding, such as --encoding macintosh, windows-1250 or windows-1252
        line 3: a byte is not valid UTF-8, unlike the text before it; save the file in one encoding, or specify the encoding with --encoding
        {"name":"Ann"}
        {"name":"Müller"}
    "#]].assert_eq(&outcomes);
}

#[test]
fn letters_and_line_ends_survive_the_borders_of_pieces() {
    let file = format!("a,b\r\n{}x\r\n", "\"ä\"\"€\",1\r\n".repeat(20_000));
    assert!(outcome("t.csv", file.as_bytes(), ReadOptions::default()).starts_with("line 20002: "));
    let options = ReadOptions { last_line: Some(20_001), ..ReadOptions::default() };
    assert!(outcome("t.csv", file.as_bytes(), options) == "{\"a\":\"ä\\\"€\",\"b\":1}\n".repeat(20_000));
}

#[test]
fn json_lists_and_lines() {
    let files = [
        "[\n {\"a\": 1.10, \"b\": \"}\\\"\"},\n {\"a\": 12345678901234567890}\n]",
        "{\"a\":1}\r\n\r\n{\"b\":{\"c\":[]}}",
        "{\"a\":1}\n{\"a\":2\n{\"a\":3}\n",
        "{\"a\":1}\n{a:2}\n",
        "[{\"a\":1},\n",
        "[1]",
    ];
    expect![[r#"
        {"a":1.10,"b":"}\""}
        {"a":12345678901234567890}
        {"a":1}
        {"b":{"c":[]}}
        line 2: the object that starts here does not end, or exceeds 16 MiB
        line 2: the object that starts here is not valid JSON, at its line 1, column 2: expected a key in quotes
        line 2: the file ends before the JSON array is closed
        line 1: a row must be an object, such as {"id": 7}
    "#]]
        .assert_eq(&files.map(|file| outcome("t.json", file.as_bytes(), ReadOptions::default())).concat());
}

#[test]
fn keys_and_times() {
    let read = |time: &str, zone: Option<&str>| {
        let options = ReadOptions {
            key: Some("id".to_owned()),
            time: Some("at".to_owned()),
            time_zone: zone.map(|zone| TimeZone::posix(zone).unwrap()),
            ..ReadOptions::default()
        };
        match read_bytes("t.csv", format!("id,at\n007,{time}\n").as_bytes(), options) {
            Ok((records, _)) => format!("{:?} {:?}\n", records[0].key, records[0].time),
            Err(error) => format!("{error}\n"),
        }
    };
    let berlin = Some("CET-1CEST,M3.5.0,M10.5.0/3");
    let cases = [
        ("14.07.2026 09:30", berlin),
        ("2026-07-14 09:30:00+02", None),
        ("1784014200", None),
        ("1784014200000", None),
        ("14.07.2026 09:30", None),
        ("25.10.2026 02:30", berlin),
        ("46217", None),
        ("", None),
    ];
    expect![[r#"
        Some("007") Some(2026-07-14T07:30:00Z)
        Some("007") Some(2026-07-14T07:30:00Z)
        Some("007") Some(2026-07-14T07:30:00Z)
        Some("007") Some(2026-07-14T07:30:00Z)
        line 2: "2026-07-14T09:30:00" in "at" has no time zone; specify one, such as --time-zone Europe/Berlin, UTC or local
        line 2: "2026-10-25T02:30:00" in "at" is ambiguous or does not exist in this time zone because of a clock change; add its UTC offset, or use a fixed offset such as --time-zone +01:00
        line 2: 46217 in "at" is not a time in seconds or milliseconds since 1970
        line 2: no value in "at", the column given by --time
    "#]].assert_eq(&cases.map(|(time, zone)| read(time, zone)).concat());
}

#[test]
fn record_that_is_too_large_is_found_by_the_check() {
    let options = ReadOptions { record_bytes_max: Some(100), ..ReadOptions::default() };
    let file = format!("a\nx\n{}\n", "y".repeat(100));
    assert!(outcome("t.csv", file.as_bytes(), options).starts_with("line 3: the record has 108 bytes"));
}
