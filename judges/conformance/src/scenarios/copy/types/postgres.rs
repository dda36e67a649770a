//! PostgreSQL's types.

use super::{ColumnType, PRINTED, ROW_NUMBER, Types, column};

pub(super) const TYPES: Types = Types { ordinary: ORDINARY, large: LARGE, keys: KEYS, exotic: EXOTIC };

const DECIMAL: &str = "trim_scale($c::numeric)";
const DURATION: &str = "extract(epoch from $c::interval)";

/// Events have an hstore as a JSON object, and so may the copy.
const MAP: &str =
    "case pg_typeof($c)::text when 'hstore' then hstore_to_jsonb($c::text::hstore) else $c::text::jsonb end";

const TEXTS: &[&str] = &[
    "'new'",
    "''",
    "'null'",
    "' it''s \"so\" '",
    r"E'a\\b\tc\nd\re\\N'",
    "'größe 价格 🦦'",
    r"E'\x01\x7f\u2028'",
];

const ORDINARY: &[ColumnType] = &[
    column("boolean", "$c::boolean", &["true", "false"]),
    column("smallint", PRINTED, &["10", "0", "-32768", "32767"]),
    column("int", PRINTED, &["10", "0", "-2147483648", "2147483647"]),
    column("bigint", PRINTED, &["10", "9007199254740993", "-9223372036854775808", "9223372036854775807"]),
    column("oid", PRINTED, &["1", "4294967295"]),
    column("real", "$c::real", &["1.5", "0.1", "16777215", "'3.4028235e38'", "'-1e-45'"]),
    column("float8", "$c::float8", &["1.5", "0.30000000000000004", "'1.7976931348623157e308'", "'5e-324'"]),
    column("numeric(10,2)", DECIMAL, &["1.10", "0", "-0.05", "99999999.99"]),
    column(
        "numeric(50,20)",
        DECIMAL,
        &["1", "-123456789012345678901234567890.12345678901234567891", "1e-20"],
    ),
    column("numeric(20)", DECIMAL, &["1", "-128", "18446744073709551616"]),
    column("numeric", DECIMAL, &["1.5", "0", "1e40", "-0.000000000000000000000000000001"]),
    column("money", "trim_scale($c::money::numeric)", &["12.34", "-0.01", "1234567.89"]),
    column("text", PRINTED, TEXTS),
    column("varchar(30)", PRINTED, TEXTS),
    column("char(5)", "rtrim($c)", &["'ab'", "''", "'äöüßé'"]),
    column("citext", PRINTED, &["'Mixed'", "'MIXED'"]),
    column("bytea", PRINTED, &[r"'\x00ff'", "''", r"'\x5c783431'", r"'\x27220a0d'"]),
    column("bit(1)", "$c::int", &["B'1'", "B'0'"]),
    column("bit(11)", PRINTED, &["B'10000000001'", "B'00000000000'", "B'00000000110'"]),
    column(
        "date",
        "$c::date",
        &["'2024-02-29'", "'1969-12-31'", "'0001-01-01'", "'1582-10-10'", "'9999-12-31'"],
    ),
    column("time", "$c::time", &["'12:00:00'", "'00:00:00'", "'23:59:59.999999'"]),
    column("time(3)", "$c::time", &["'12:00:00.5'", "'23:59:59.999'"]),
    column(
        "timestamp",
        "$c::timestamp",
        &[
            "'2024-03-31 02:30:00'",
            "'1969-12-31 23:59:59.999999'",
            "'0001-01-01'",
            "'9999-12-31 23:59:59.999999'",
        ],
    ),
    column("timestamp(0)", "$c::timestamp", &["'2038-01-19 03:14:08'", "'1900-01-01 00:00:01'"]),
    column(
        "timestamptz",
        "$c::timestamptz",
        &["'2024-10-27 02:30:00+02'", "'1969-12-31 23:59:59.000001-11:30'", "'1850-06-01 12:00:00+00'"],
    ),
    column("timestamptz default now()", "$c::timestamptz", &["'2024-01-01 00:00:00+00'", "default"]),
    column("timetz", "$c::timetz at time zone 'UTC'", &["'12:00:00+00'", "'01:02:03.456789+05:30'"]),
    column("interval", DURATION, &["'1 hour'", "'-3 days 04:05:06.000007'", "'0'"]),
    column("uuid", PRINTED, &["'00000000-0000-0000-0000-000000000000'", "md5('$n')::uuid"]),
    column(
        "json",
        "$c::jsonb",
        &["'{}'", "'null'", r#"'{"a": [1, 2.50, "x\ny"], "": null}'"#, r#"'"text"'"#],
    ),
    column("jsonb", "$c::jsonb", &["'[]'", "'null'", r#"'{"big": 12345678901234567890.123, "ü": true}'"#]),
    column("xml", PRINTED, &["'<a/>'", r#"'<a b="c">ü &amp; x</a>'"#]),
    column("inet", "$c::inet", &["'192.0.2.1'", "'2001:db8::1/64'"]),
    column("cidr", "$c::cidr", &["'192.0.2.0/24'"]),
    column("macaddr", PRINTED, &["'08:00:2b:01:02:03'"]),
    column("int4range", PRINTED, &["'[1,5)'", "'empty'", "'(,)'"]),
    column("daterange", "$c::daterange", &["'[2024-01-02,2024-03-04)'"]),
    column("tstzrange", "$c::tstzrange", &["'[2024-01-02 03:04:05+00,)'"]),
    column("mood", PRINTED, &["'sad'", "'so, so'", "'it''s fine'"]),
    column("amount", DECIMAL, &["1.5", "-999.999"]),
    column("hstore", MAP, &["'a=>1'", "''", r#"'"x y"=>NULL, "ü"=>"q\"r"'"#]),
    column("ltree", PRINTED, &["'top.middle'", "'a'"]),
    column("tsvector", PRINTED, &["'a:1 fat:2'", "''"]),
    column("point", PRINTED, &["'(1,2)'", "'(-0.1,1e100)'"]),
    column("int[]", PRINTED, &["'{1,2}'", "'{}'", "'{NULL,-2147483648}'"]),
    column("text[]", PRINTED, &["'{a}'", r#"'{"","NULL",NULL,"a,b","q\"r\\s","{ü}"}'"#]),
    column("float8[]", PRINTED, &["'{1.5}'", "'{0.1,NULL,1e300}'"]),
    column("numeric(8,3)[]", "$c::numeric(30,10)[]", &["'{1.5}'", "'{-0.001,NULL}'"]),
    column("boolean[]", PRINTED, &["'{t,f,NULL}'"]),
    column("uuid[]", PRINTED, &["'{00000000-0000-0000-0000-000000000001}'"]),
    column("date[]", PRINTED, &["'{2024-02-29,1969-12-31}'"]),
    column("timestamptz[]", "$c::timestamptz[]", &[r#"'{"2024-01-02 03:04:05.678+00",NULL}'"#]),
    column("mood[]", PRINTED, &[r#"'{sad,"so, so"}'"#]),
];

/// Digests do not compress, so that the first value of each type is stored apart from its row.
const LARGE: &[ColumnType] = &[
    column(
        "text",
        PRINTED,
        &[
            "(select string_agg(md5((i + $n)::text), '') from generate_series(1, 200) i)",
            "repeat('ab', 5000)",
        ],
    ),
    column(
        "bytea",
        PRINTED,
        &["(select string_agg(sha256(int4send(i + $n)), '') from generate_series(1, 200) i)"],
    ),
    column("jsonb", "$c::jsonb", &["(select jsonb_agg(md5((i + $n)::text)) from generate_series(1, 200) i)"]),
    column("int[]", PRINTED, &["(select array_agg(hashint4(i + $n)) from generate_series(1, 700) i)"]),
    column("text[]", PRINTED, &["(select array_agg(md5((i + $n)::text)) from generate_series(1, 200) i)"]),
];

const KEYS: &[ColumnType] = &[
    ROW_NUMBER,
    column("bigint", PRINTED, &["9007199254740992 + $n"]),
    column("text", PRINTED, &["'ü''\" ' || $n"]),
    column("char(8)", "rtrim($c)", &["'k$n'"]),
    column("uuid", PRINTED, &["md5('$n')::uuid"]),
    column("bytea", PRINTED, &["int4send($n)"]),
    column("numeric(12,3)", DECIMAL, &["$n / 8.0 - 1"]),
    column("date", "$c::date", &["date '1969-12-28' + $n"]),
    column(
        "timestamptz",
        "$c::timestamptz",
        &["timestamptz '2024-01-01 00:00+00' + $n * interval '1 microsecond'"],
    ),
];

const EXOTIC: &[ColumnType] = &[
    column("numeric(10,2)", DECIMAL, &["'NaN'", "1"]),
    column("numeric", DECIMAL, &["'NaN'", "'Infinity'", "'-Infinity'"]),
    column("numeric(5,-2)", DECIMAL, &["1234500", "-100"]),
    column("float8", "$c::float8", &["'NaN'", "'Infinity'", "'-Infinity'", "'-0'"]),
    column("date", "$c::date", &["'infinity'", "'-infinity'", "'0044-03-15 BC'", "'20000-01-01'"]),
    column(
        "timestamp",
        "$c::timestamp",
        &["'infinity'", "'-infinity'", "'0044-03-15 12:00 BC'", "'20000-01-01'"],
    ),
    column(
        "timestamptz",
        "$c::timestamptz",
        &["'infinity'", "'0044-03-15 12:00+00 BC'", "'20000-01-01 00:00+00'"],
    ),
    column("time", "$c::time", &["'24:00:00'"]),
    column("interval", DURATION, &["'1 month'", "'1 year 2 months 3 days'"]),
    column("varbit(20)", PRINTED, &["B'0010'", "B''", "B'1'"]),
    column("int[]", PRINTED, &["'{{1,2},{3,4}}'"]),
    column("int[]", PRINTED, &["'[0:1]={7,8}'"]),
    column("interval[]", PRINTED, &["'{01:00:00}'"]),
    column("bytea[]", PRINTED, &[r"array['\x00ff'::bytea, null]"]),
    column("pair", PRINTED, &["'(1,one)'"]),
    column("int4multirange", PRINTED, &["'{[1,3),[5,7)}'"]),
    column("tsquery", PRINTED, &["'fat & rat'"]),
    column("pg_lsn", PRINTED, &["'16/B374D848'"]),
    column("box", PRINTED, &["'(3,4),(1,2)'"]),
    column("polygon", PRINTED, &["'((0,0),(1,1),(2,0))'"]),
    column("circle", PRINTED, &["'<(1,2),3>'"]),
];
