//! MariaDB's types.

use super::{ColumnType, NUMBER, PRINTED, ROW_NUMBER, Types, column};

pub(super) const TYPES: Types = Types { ordinary: ORDINARY, large: LARGE, keys: KEYS, exotic: EXOTIC };

const BYTES: &str = "hex($c)";
const COUNT: &str = "$c + 0";
const TIME: &str = "cast($c as time(6))";
const MOMENT: &str = "cast($c as datetime(6))";

const TEXTS: &[&str] =
    &["'new'", "''", "'null'", "' it''s \"so\" '", r"'a\\b\tc\nd\re\\N'", "'größe 价格 🦦'", r"'a\0b\Z'"];

const ORDINARY: &[ColumnType] = &[
    column("boolean", COUNT, &["1", "0", "5"]),
    column("tinyint", PRINTED, &["10", "-128", "127"]),
    column("tinyint unsigned", PRINTED, &["10", "255"]),
    column("smallint", PRINTED, &["10", "-32768", "32767"]),
    column("smallint unsigned", PRINTED, &["10", "65535"]),
    column("mediumint", PRINTED, &["10", "-8388608", "8388607"]),
    column("mediumint unsigned", PRINTED, &["10", "16777215"]),
    column("int", PRINTED, &["10", "0", "-2147483648", "2147483647"]),
    column("int(6) unsigned zerofill", COUNT, &["10", "4294967295"]),
    column("bigint", PRINTED, &["10", "9007199254740993", "-9223372036854775808", "9223372036854775807"]),
    column("bigint unsigned", NUMBER, &["10", "9223372036854775808", "18446744073709551615"]),
    // The server prints only six digits of a float.
    column("float", "cast(cast($c as float) as double)", &["1.5", "0.1", "16777215", "-1.2345678e30"]),
    column(
        "double",
        "cast($c as double)",
        &["1.5", "0.30000000000000004", "1.7976931348623157e308", "-1e-300"],
    ),
    column("decimal(10,2)", NUMBER, &["1.10", "0", "-0.05", "99999999.99"]),
    column("decimal(50,20)", NUMBER, &["1", "-123456789012345678901234567890.12345678901234567891"]),
    column("decimal(20,0)", NUMBER, &["1", "-128", "18446744073709551616"]),
    column("bit(1)", COUNT, &["b'1'", "b'0'"]),
    column("bit(11)", COUNT, &["b'10000000001'", "b'0'", "b'110'"]),
    column("bit(64)", COUNT, &["b'1'", "18446744073709551615"]),
    column("char(5)", PRINTED, &["'ab'", "''", "'äöüßé'"]),
    column("char(100)", PRINTED, TEXTS),
    column("varchar(30)", PRINTED, TEXTS),
    column("varchar(300)", PRINTED, TEXTS),
    column("tinytext", PRINTED, TEXTS),
    column("text", PRINTED, TEXTS),
    column("varchar(20) character set latin1", PRINTED, &["'plain'", "'größe €'"]),
    column("varchar(20) character set utf16", PRINTED, &["'plain'", "'价格 🦦'"]),
    column("varchar(20) character set cp1251", PRINTED, &["'plain'", "'выдра'"]),
    column("binary(4)", BYTES, &["'abcd'", "x'00ff'", "x'5c783431'", "''"]),
    column("varbinary(20)", BYTES, &["'abcd'", "x'00ff00'", "x'27220a0d5c'", "''"]),
    column("blob", BYTES, &["'abcd'", "x'fffe00'", "''"]),
    column("enum('sad','so, so','it''s fine')", PRINTED, &["'sad'", "'so, so'", "'it''s fine'"]),
    column("set('a','b','ü')", PRINTED, &["'a'", "''", "'a,b,ü'"]),
    column("json", "json_compact($c)", &["'{}'", "'null'", r#"'{"a": [1, 2.50, "ü"], "": null}'"#]),
    column(
        "date",
        PRINTED,
        &["'2024-02-29'", "'1969-12-31'", "'1000-01-01'", "'1582-10-10'", "'9999-12-31'"],
    ),
    column("time", TIME, &["'12:00:00'", "'00:00:00'", "'23:59:59'"]),
    column("time(6)", TIME, &["'12:00:00.5'", "'23:59:59.999999'"]),
    column("datetime", MOMENT, &["'2024-03-31 02:30:00'", "'1000-01-01 00:00:00'", "'9999-12-31 23:59:59'"]),
    column("datetime(3)", MOMENT, &["'2024-01-01 00:00:00.001'", "'1969-12-31 23:59:59.999'"]),
    column("datetime(6)", MOMENT, &["'2024-01-01 00:00:00.000001'", "'1969-12-31 23:59:59.999999'"]),
    column("datetime default current_timestamp", MOMENT, &["'2024-01-01 00:00:00'", "default"]),
    column(
        "timestamp(6)",
        MOMENT,
        &["'2024-10-27 00:30:00'", "'1970-01-01 00:00:01'", "'2038-01-19 03:14:07.999999'"],
    ),
    column("year", COUNT, &["2024", "1901", "2155"]),
];

const LARGE: &[ColumnType] = &[
    column("mediumtext", "md5($c)", &["repeat(md5($n), 2100)", "repeat('ü', 300)"]),
    column("longblob", "md5($c)", &["repeat(unhex(md5($n)), 4200)"]),
];

const KEYS: &[ColumnType] = &[
    ROW_NUMBER,
    column("bigint unsigned", NUMBER, &["18446744073709500000 + $n"]),
    column("varchar(40)", PRINTED, &["concat('ü''\" ', $n)"]),
    column("char(8)", PRINTED, &["'k$n'"]),
    column("binary(16)", BYTES, &["unhex(md5($n))"]),
    column("decimal(12,3)", NUMBER, &["$n / 8 - 1"]),
    column("date", PRINTED, &["date '1969-12-28' + interval $n day"]),
    column("datetime(6)", MOMENT, &["timestamp '2024-01-01 00:00:00' + interval $n microsecond"]),
];

const EXOTIC: &[ColumnType] = &[
    column("date", PRINTED, &["'0001-01-01'", "'0069-12-31'"]),
    column("datetime", MOMENT, &["'0001-01-01 00:00:00'", "'0099-01-01 12:00:00'"]),
    column("year", COUNT, &["0", "2000"]),
    column("date", PRINTED, &["'0000-00-00'", "'2024-00-00'"]),
    column("datetime", MOMENT, &["'0000-00-00 00:00:00'"]),
    column("timestamp", MOMENT, &["'0000-00-00 00:00:00'"]),
    column("time(3)", TIME, &["'838:59:59'", "'-838:59:59'", "'-00:00:00.5'", "'24:00:00'"]),
    column("uuid", PRINTED, &["'123e4567-e89b-12d3-a456-426655440000'"]),
    column("inet6", PRINTED, &["'2001:db8::1'", "'::'"]),
    column("inet4", PRINTED, &["'192.0.2.0'"]),
    column("varchar(20) character set sjis", PRINTED, &["'かわうそ'"]),
    column("varchar(20) character set dec8", PRINTED, &["'größe'"]),
    column(r"enum('a\\b','','ü')", PRINTED, &[r"'a\\b'", "''", "'ü'"]),
];
