//! Tests with schemas of all languages: canonical texts, errors and compatibility.

use expect_test::{Expect, expect};

use crate::{Form, Policy, Referenced, Schema, SchemaType, Sides};

fn read(kind: SchemaType, text: &str) -> Schema {
    Schema::parse(kind, text, &[]).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn problem(kind: SchemaType, text: &str) -> String {
    Schema::parse(kind, text, &[]).map_or_else(|error| error.to_string(), |schema| schema.canonical())
}

/// The kinds and paths of all differences if the new schema must read data of the old one.
fn differences(kind: SchemaType, old: &str, new: &str) -> String {
    let found = read(kind, new).differences(&read(kind, old), Policy::Strict, Sides::BACKWARD);
    found.iter().map(|difference| format!("{} {}\n", difference.kind, difference.path)).collect()
}

fn check(actual: &str, expected: &Expect) {
    expected.assert_eq(actual);
}

#[test]
fn avro_text_of_javas_library() {
    let text = r#"{"type":"record","x":1.50,"fields":[{"default":{"b":1,"a":2},"type":{"values":"int","type":"map"},"name":"m"},
        {"name":"e","type":{"name":"int2","type":"enum","symbols":["A"],"namespace":""}},{"name":"again","type":"int2"}],"name":"a.b.C"}"#;
    let schema = read(SchemaType::Avro, text);
    check(
        &schema.canonical(),
        &expect![[
            r#"{"type":"record","name":"C","namespace":"a.b","fields":[{"name":"m","type":{"type":"map","values":"int"},"default":{"b":1,"a":2}},{"name":"e","type":{"type":"enum","name":"int2","namespace":"","symbols":["A"]}},{"name":"again","type":"int2"}],"x":1.50}"#
        ]],
    );
}

/// The expected text comes from `Schema.toString(referenced, false)` of Avro 1.12, which Confluent's registry stores.
#[test]
fn avro_types_of_references_are_short_within_their_namespace() {
    let address = Referenced {
        name: "a.Address".to_owned(),
        place: ("addresses".to_owned(), 1),
        text: r#"{"type":"record","name":"Address","namespace":"a","fields":[]}"#.to_owned(),
    };
    for (namespace, written) in [("a", "Address"), ("b", "a.Address")] {
        let person = |home: &str| {
            format!(
                r#"{{"type":"record","name":"Person","namespace":"{namespace}","fields":[{{"name":"home","type":"{home}"}}]}}"#
            )
        };
        let schema = Schema::parse(SchemaType::Avro, &person("a.Address"), std::slice::from_ref(&address));
        assert_eq!(schema.map(|schema| schema.canonical()), Ok(person(written)));
    }
}

#[test]
fn avro_errors_have_a_path() {
    let field = |field: &str| {
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"a","type":"int"}},{field}]}}"#)
    };
    for (text, expected) in [
        (
            field(r#"{"name":"b","type":{"type":"array","items":"Missing"}}"#),
            "at /fields/1/type/items: the type 'Missing' is not an Avro type, and is not defined earlier in the schema or in a reference",
        ),
        (
            field(r#"{"name":"b","type":"int","default":null}"#),
            "the default null of the field 'b' of 'R' does not fit its type 'int'",
        ),
        (field(r#"{"type":"int"}"#), "at /fields/1: the field is missing 'name'"),
        (r#"{"type":"enum","name":"E","symbols":["A","A"]}"#.to_owned(), "the symbol 'A' is defined twice"),
        (
            r#"{"type":"fixed","name":"F","size":-1}"#.to_owned(),
            "the size of a fixed type must be a non-negative integer",
        ),
        (r#"{"type":"fixed","name":"F","#.to_owned(), "line 1, column 28: expected a key in quotes"),
    ] {
        assert_eq!(problem(SchemaType::Avro, &text), expected);
    }
}

#[test]
fn recursive_avro_default_is_refused() {
    let text = r#"{"type":"record","name":"R","fields":[{"name":"r","type":"R","default":{}}]}"#;
    assert_eq!(
        problem(SchemaType::Avro, text),
        "the default {} of the field 'r' of 'R' does not fit its type 'record'"
    );
}

#[test]
fn deeply_nested_schemas_are_refused_in_every_language() {
    let deep = 1000;
    let avro = r#"{"type":"array","items":"#.repeat(deep) + "\"int\"" + &"}".repeat(deep);
    let json = r#"{"items":"#.repeat(deep) + "{}" + &"}".repeat(deep);
    let protobuf = "message M {".repeat(deep) + &"}".repeat(deep);
    for (kind, text, limit) in
        [(SchemaType::Avro, avro, 500), (SchemaType::Json, json, 500), (SchemaType::Protobuf, protobuf, 100)]
    {
        let problem = problem(kind, &text);
        assert!(problem.contains(&format!("nested more than {limit} levels deep")), "{problem}");
    }
}

#[test]
fn schemas_at_the_limit_of_nesting_are_compared() {
    let avro = |inner: &str| r#"{"type":"array","items":"#.repeat(499) + inner + &"}".repeat(499);
    assert_eq!(differences(SchemaType::Avro, &avro("\"int\""), &avro("\"long\"")), "");
    let json = |inner: &str| r#"{"items":"#.repeat(499) + inner + &"}".repeat(499);
    assert_eq!(
        differences(SchemaType::Json, &json(r#"{"type":"integer"}"#), &json(r#"{"type":"number"}"#)),
        ""
    );
}

#[test]
fn wide_avro_schemas_are_compared_in_bounded_time() {
    let record = |name: &str| {
        let fields: Vec<String> =
            (0..10_000).map(|n| format!(r#"{{"name":"{name}{n}","type":"int","default":0}}"#)).collect();
        format!(r#"{{"type":"record","name":"R","fields":[{}]}}"#, fields.join(","))
    };
    assert_eq!(differences(SchemaType::Avro, &record("a"), &record("b")), "");
    let symbols = |name: &str| {
        let symbols: Vec<String> = (0..20_000).map(|n| format!("\"{name}{n}\"")).collect();
        format!(r#"{{"type":"enum","name":"E","symbols":[{}]}}"#, symbols.join(","))
    };
    let found = differences(SchemaType::Avro, &symbols("a"), &symbols("b"));
    assert_eq!(found, "MISSING_ENUM_SYMBOLS /symbols\n");
}

#[test]
fn avro_differences_have_a_path() {
    let old = r#"{"type":"record","name":"R","fields":[{"name":"u","type":["int","string"]},{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"]}}]}"#;
    let new = r#"{"type":"record","name":"R","fields":[{"name":"u","type":["long"]},{"name":"e","type":{"type":"enum","name":"E","symbols":["A"]}},{"name":"n","type":"int"}]}"#;
    check(
        &differences(SchemaType::Avro, old, new),
        &expect![[r"
        MISSING_UNION_BRANCH /fields/0/type/1
        MISSING_ENUM_SYMBOLS /fields/1/type/symbols
        READER_FIELD_MISSING_DEFAULT_VALUE /fields/2
    "]],
    );
}

#[test]
fn avro_recursive_types_are_compared_once() {
    let list = |value: &str| {
        format!(
            r#"{{"type":"record","name":"L","fields":[{{"name":"next","type":["null","L"]}},{{"name":"v","type":"{value}"}}]}}"#
        )
    };
    assert_eq!(differences(SchemaType::Avro, &list("int"), &list("long")), "");
    let found = differences(SchemaType::Avro, &list("long"), &list("int"));
    assert!(found.contains("TYPE_MISMATCH /fields/1/type"), "{found}");
}

#[test]
fn json_schema_text_keeps_decimals() {
    let schema = read(SchemaType::Json, "{ \"type\": \"number\", \"maximum\": 1.50 }");
    assert_eq!(schema.canonical(), r#"{"type":"number","maximum":1.50}"#);
    assert_eq!(schema.normalized(), r#"{"maximum":1.50,"type":"number"}"#);
}

#[test]
fn json_schema_errors_have_a_path() {
    for (text, expected) in [
        (
            r#"{"properties":{"a":{"type":"strin"}}}"#,
            "at /properties/a: the type 'strin' is not one of null, boolean, string, number, integer, object, array",
        ),
        (
            r##"{"items":{"$ref":"#/definitions/x"}}"##,
            "at /items: '$ref' to '#/definitions/x': the target does not exist",
        ),
        (
            r#"{"items":{"$ref":"other.json"}}"#,
            "at /items: '$ref' to 'other.json': no reference of the schema has this name",
        ),
        (r##"{"$ref":"#"}"##, "circular $ref"),
        (r#"{"maxLength":"5"}"#, "'maxLength' must be a number, not a string"),
    ] {
        assert_eq!(problem(SchemaType::Json, text), expected);
    }
}

#[test]
fn json_schema_differences_have_a_path() {
    let old = r#"{"type":"object","properties":{"a":{"type":"string"},"t":{"type":"array","items":[{"type":"integer"}]},"gone":{}},"additionalProperties":false}"#;
    let new = r#"{"type":"object","properties":{"a":{"type":"string","maxLength":3},"t":{"type":"array","items":[{"type":"string"}]}},"required":["a"],"additionalProperties":false}"#;
    check(
        &differences(SchemaType::Json, old, new),
        &expect![[r"
        MAX_LENGTH_ADDED #/properties/a/maxLength
        REQUIRED_ATTRIBUTE_ADDED #/required/a
        TYPE_CHANGED #/properties/t/items/0
        PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/gone
    "]],
    );
}

#[test]
fn avro_union_of_many_records_is_compared() {
    let union = |ty: &str| {
        let record =
            |n| format!(r#"{{"type":"record","name":"E{n}","fields":[{{"name":"a","type":"{ty}"}}]}}"#);
        format!("[{}]", (0..1000).map(record).collect::<Vec<_>>().join(","))
    };
    assert_eq!(differences(SchemaType::Avro, &union("int"), &union("long")), "");
}

#[test]
fn schemas_too_large_to_compare_are_refused() {
    let one_of = |ty: &str| {
        let member = |n| format!(r#"{{"type":"{ty}","description":"{n}"}}"#);
        format!(r#"{{"oneOf":[{}]}}"#, (0..400).map(member).collect::<Vec<_>>().join(","))
    };
    assert_eq!(differences(SchemaType::Json, &one_of("string"), &one_of("number")), "TOO_COMPLEX #/\n");
}

#[test]
fn recursive_json_schema_is_compared() {
    let tree = |value: &str| {
        format!(
            r##"{{"type":"object","properties":{{"v":{{"type":"{value}"}},"not":{{"not":{{"$ref":"#"}}}},"kids":{{"items":{{"$ref":"#"}}}}}}}}"##
        )
    };
    assert_eq!(differences(SchemaType::Json, &tree("integer"), &tree("integer")), "");
    let found = differences(SchemaType::Json, &tree("number"), &tree("integer"));
    assert!(found.starts_with("TYPE_NARROWED #/properties/v/type\n"), "{found}");
}

#[test]
fn json_schemas_with_many_unions_are_compared_in_bounded_time() {
    let mut schema = r#"{"type":"string"}"#.to_owned();
    for _ in 0..60 {
        schema = format!(r#"{{"anyOf":[{schema},{{"type":"null"}}]}}"#);
    }
    assert_eq!(differences(SchemaType::Json, &schema, &schema), "");
}

#[test]
fn protobuf_text_of_confluents_registry() {
    let text = r#"
        // A comment goes.
        package sea; syntax = "proto3"; import "google/protobuf/any.proto"; option java_package = "a\"b";
        enum Flag { NONE = 0; RED = 1 [deprecated = true]; }
        message Ship { message Mast { int32 n = 1; reserved 2 to 4, 9; } repeated Mast masts = 2 [json_name = "m", deprecated = true];
            oneof cargo { string name = 3; google.protobuf.Any any = 4; } string id = 1; }
        message Empty {}
        service Port { rpc Land(stream Ship) returns (Empty); }"#;
    // An empty line within a nested message bears the message's indent.
    let canonical = read(SchemaType::Protobuf, text).canonical().replace("\n  \n", "\n..\n");
    check(
        &canonical,
        &expect![[r#"
        syntax = "proto3";
        package sea;

        import "google/protobuf/any.proto";

        option java_package = "a\"b";

        message Ship {
          repeated Mast masts = 2 [
            deprecated = true,
            json_name = "m"
          ];
          string id = 1;

          oneof cargo {
            string name = 3;
            google.protobuf.Any any = 4;
          }

          message Mast {
            reserved 2 to 4, 9;
        ..
            int32 n = 1;
          }
        }
        message Empty {}
        enum Flag {
          NONE = 0;
          RED = 1 [deprecated = true];
        }

        service Port {
          rpc Land (stream Ship) returns (Empty);
        }
    "#]],
    );
}

#[test]
fn protobuf_errors_have_a_line() {
    for (text, expected) in [
        ("message M {\n  int32 a = 1\n}", "line 3, column 1: expected ';'"),
        (
            "message M { int32 a = 1; int32 b = 1; }",
            "line 1, column 39: the field number 1 is used twice in message 'M'",
        ),
        (
            "import \"sea.proto\"; message M { Ship s = 1; }",
            "the type 'Ship' of the field 'M.s' is neither declared nor imported; no reference of the schema provides the import 'sea.proto'",
        ),
        ("syntax = \"proto4\";", "line 1, column 18: the syntax \"proto4\" is neither proto2 nor proto3"),
    ] {
        assert_eq!(problem(SchemaType::Protobuf, text), expected);
    }
}

#[test]
fn protobuf_differences_have_a_path() {
    let old = "syntax = \"proto3\"; package a; message M { string s = 1; N n = 2; map<string, int32> m = 3; } message N { int32 i = 1; }";
    let new =
        "syntax = \"proto3\"; package a; message M { int32 s = 1; string n = 2; map<string, string> m = 3; }";
    let mut found: Vec<String> =
        differences(SchemaType::Protobuf, old, new).lines().map(str::to_owned).collect();
    found.sort_unstable();
    assert_eq!(
        found,
        [
            "FIELD_KIND_CHANGED #/M/2",
            "FIELD_SCALAR_KIND_CHANGED #/M/1",
            "FIELD_SCALAR_KIND_CHANGED #/M/3/value",
            "MESSAGE_REMOVED #/N",
        ]
    );
}

#[test]
fn protobuf_default_of_bytes_need_not_be_utf8() {
    let text = r#"syntax = "proto2"; message D { optional bytes magic = 1 [default = "\377\001" 'a"']; }"#;
    let schema = read(SchemaType::Protobuf, text);
    assert!(schema.canonical().contains(r#"[default = "\377\001a\""]"#), "{}", schema.canonical());
    let again = read(SchemaType::Protobuf, &schema.canonical());
    assert_eq!(again.canonical(), schema.canonical());
    let descriptor = schema.serialized("d.proto").expect("a descriptor");
    assert_eq!(read(SchemaType::Protobuf, &descriptor).canonical(), schema.canonical());
}

#[test]
fn protobuf_options_are_normalized() {
    let rules = Referenced {
        name: "r.proto".to_owned(),
        place: ("rules".to_owned(), 1),
        text: r#"syntax = "proto3"; package r; import "google/protobuf/descriptor.proto";
            extend google.protobuf.FieldOptions { Rule rule = 50001; }
            message Rule { int32 min = 1; double max = 2; repeated string tag = 3; Rule inner = 4; }"#
            .to_owned(),
    };
    let normalized = |options: &str| {
        let text = format!(
            r#"syntax = "proto3"; package r.use; import "r.proto"; message M {{ string a = 1 [{options}]; }}"#
        );
        let schema = Schema::parse(SchemaType::Protobuf, &text, std::slice::from_ref(&rules));
        schema.unwrap_or_else(|error| panic!("{error}: {text}")).normalized()
    };
    let expected = r#"
  string a = 1 [
    deprecated = true,
    (r.rule) = {
      inner: {
        max: 0.5,
        min: 16
      },
      tag: [
        "x",
        "y"
      ]
    }
  ];"#;
    for options in [
        r#"(r.rule) = {inner: {min: 0x10, max: 0.50}, tag: ["x", "y"]}, deprecated = true"#,
        r#"(rule).inner.min = 020, deprecated = true, (r.rule).tag = "x", (.r.rule).inner.max = 5e-1, (r.rule).tag = "y""#,
        r#"(r.rule) = {tag: "x" inner {min: 1 max: .5e0} tag: "y"}, (r.rule).inner.min = 16, (r.rule).inner.max = 0.5, deprecated = true"#,
    ] {
        let normalized = normalized(options);
        assert!(normalized.contains(expected), "{options} became {normalized}");
    }
}

#[test]
fn protobuf_fields_that_join_a_oneof() {
    let message = |body: &str| format!("syntax = \"proto3\"; message M {{ {body} }}");
    for (old, new, expected) in [
        (
            "oneof a { int32 x = 1; } oneof b { int32 y = 2; }",
            "oneof a { int32 x = 1; int32 y = 2; }",
            "FIELD_MOVED_TO_EXISTING_ONEOF #/M/a\n",
        ),
        (
            "int32 x = 1; int32 y = 2;",
            "oneof a { int32 x = 1; int32 y = 2; }",
            "MULTIPLE_FIELDS_MOVED_TO_ONEOF #/M/a\n",
        ),
        (
            "oneof a { int32 x = 1; } int32 y = 2;",
            "oneof a { int32 x = 1; int32 y = 2; }",
            "FIELD_MOVED_TO_EXISTING_ONEOF #/M/a\n",
        ),
        ("oneof a { int32 x = 1; int32 y = 2; }", "oneof b { int32 x = 1; int32 y = 2; int32 z = 3; }", ""),
        ("int32 x = 1;", "oneof a { int32 x = 1; int32 y = 2; }", ""),
        ("oneof a { int32 x = 1; }", "oneof a { int32 y = 2; }", "ONEOF_FIELD_REMOVED #/M/a/1\n"),
        ("oneof a { int32 x = 1; }", "int32 y = 2;", ""),
    ] {
        assert_eq!(
            differences(SchemaType::Protobuf, &message(old), &message(new)),
            expected,
            "{old} to {new}"
        );
    }
}

#[test]
fn another_language_is_incompatible() {
    let (old, new) = (read(SchemaType::Avro, "\"string\""), read(SchemaType::Json, "{}"));
    let found = new.differences(&old, Policy::Strict, Sides::BACKWARD);
    assert_eq!(found[0].kind, "SCHEMA_TYPE_CHANGED");
}

#[test]
fn data_round_trip_in_every_language() {
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"u","type":["null","string","long"]},{"name":"b","type":"bytes"},
        {"name":"l","type":{"type":"array","items":"double"}},{"name":"m","type":{"type":"map","values":"int"}},{"name":"d","type":"int","default":7}]}"#;
    let protobuf = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message R { string ship_name = 1; repeated sint32 n = 2; map<string, E> e = 3; google.protobuf.Timestamp at = 4; int64 big = 5; enum E { A = 0; B = 1; } optional bool o = 6; }"#;
    for (kind, schema, sent, shown) in [
        (
            SchemaType::Avro,
            avro,
            r#"{"u":"x","b":"\u00ff","l":[1.5,-0.25],"m":{"k":-3}}"#,
            r#"{"u":{"string":"x"},"b":"ÿ","l":[1.5,-0.25],"m":{"k":-3},"d":7}"#,
        ),
        (SchemaType::Json, "{}", r#"{ "a": 1.50 }"#, r#"{"a":1.50}"#),
        (
            SchemaType::Protobuf,
            protobuf,
            r#"{"ship_name":"x","n":[-1,2],"e":{"k":"B"},"at":"2026-12-21T04:30:00.250+01:00"}"#,
            r#"{"shipName":"x","n":[-1,2],"e":{"k":"B"},"at":"2026-12-21T03:30:00.250Z","big":"0"}"#,
        ),
    ] {
        let schema = read(kind, schema);
        let bytes = schema.encode(sent, Form::Own).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(schema.decode(&bytes, Form::Own).as_deref(), Ok(shown));
        if kind != SchemaType::Json {
            let cut = schema.decode(&bytes[..bytes.len() - 1], Form::Own).map_err(|error| error.to_string());
            assert!(cut.is_err_and(|error| error.contains("the bytes end too early")), "{kind:?}");
        }
    }
}

#[test]
fn mismatching_data_names_the_field() {
    let avro =
        r#"{"type":"record","name":"R","fields":[{"name":"l","type":{"type":"array","items":"int"}}]}"#;
    for (kind, schema, data, expected) in [
        (SchemaType::Avro, avro, r#"{"l":[1,"x"]}"#, "at l.1: x is not a 32-bit integer"),
        (SchemaType::Avro, avro, "{}", "the field 'l' is missing"),
        (SchemaType::Avro, avro, r#"{"l":[],"k":1}"#, "'k' is not a field of 'R'"),
        (
            SchemaType::Protobuf,
            "message M { optional M m = 1; }",
            r#"{"m":{"m":3}}"#,
            "at m.m: expected an object, not a number",
        ),
    ] {
        assert_eq!(
            read(kind, schema).encode(data, Form::Own).map_err(|error| error.to_string()),
            Err(expected.to_owned())
        );
    }
}

const AVRO_PLAIN: &str = r#"{"type":"record","name":"R","fields":[{"name":"u","type":["null","string"]},{"name":"b","type":"bytes"},
    {"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}},{"name":"n","type":"int","default":7},
    {"name":"t","type":["null",{"type":"long","logicalType":"timestamp-millis"}]},{"name":"s","type":{"type":"enum","name":"E","symbols":["X"]}},
    {"name":"m","type":{"type":"array","items":{"type":"record","name":"M","connect.internal.type":"MapEntry",
    "fields":[{"name":"key","type":["null","string"]},{"name":"value","type":["null","R"]}]}}}]}"#;

const PROTOBUF_PLAIN: &str = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto"; package p;
    message R { string ship_name = 1; repeated uint32 n = 2; map<string, O> m = 3; google.protobuf.Timestamp at = 4; optional bool o = 5; E e = 6;
        google.type.Date day = 7; google.type.TimeOfDay time = 8; enum E { A = 0; } R r = 10;
        confluent.type.Decimal d = 9 [(confluent.field_meta) = { params: [{ value: "4", key: "precision" }, { value: "2", key: "scale" }] }]; }
    message O { int32 a = 1; }"#;

const JSON_PLAIN: &str = r##"{"type":"object","definitions":{"P":{"type":"object","properties":{"x":{"type":"number"},"p":{"$ref":"#/definitions/P"}}}},"properties":{
    "b":{"connect.index":1,"oneOf":[{"type":"null"},{"type":"integer","connect.type":"int32"}]},"a":{"connect.index":0,"type":["null","string"]},
    "m":{"type":"object","additionalProperties":{"type":"integer"}},"l":{"type":"array","items":{"$ref":"#/definitions/P"}},
    "d":{"type":"number","title":"org.apache.kafka.connect.data.Decimal","connect.parameters":{"scale":"2","connect.decimal.precision":"4"}}}}"##;

#[test]
fn plain_json() {
    let sent = r#"{"U":"x","b":"/w==","d":1.5,"t":null,"s":"X","m":{"k":null}}"#;
    let schema = read(SchemaType::Avro, AVRO_PLAIN);
    let bytes = schema.encode(sent, Form::Plain).unwrap_or_else(|error| panic!("{error}"));
    let shown = r#"{"u":"x","b":"/w==","d":1.50,"n":7,"t":null,"s":"X","m":[{"key":"k","value":null}]}"#;
    assert_eq!(schema.decode(&bytes, Form::Plain).as_deref(), Ok(shown));

    let sent =
        r#"{"SHIP_NAME":"x","n":[1],"m":{"k":{"a":1}},"at":1500,"o":null,"day":-1,"time":3600001,"d":-0.05}"#;
    let schema = read(SchemaType::Protobuf, PROTOBUF_PLAIN);
    let bytes = schema.encode(sent, Form::Plain).unwrap_or_else(|error| panic!("{error}"));
    let shown =
        r#"{"ship_name":"x","n":[1],"m":{"k":{"a":1}},"at":1500,"e":"A","day":-1,"time":3600001,"d":-0.05}"#;
    assert_eq!(schema.decode(&bytes, Form::Plain).as_deref(), Ok(shown));
}

#[test]
fn data_types_are_the_same_in_all_languages() {
    let types = |kind, text, message| {
        format!("{:?}", read(kind, text).data_type(message).unwrap_or_else(|error| panic!("{error}")))
    };
    check(
        &types(SchemaType::Avro, AVRO_PLAIN, None),
        &expect![[
            r#"Record([("u", Text), ("b", Bytes), ("d", Decimal { precision: 4, scale: 2 }), ("n", Int), ("t", Timestamp), ("s", Text), ("m", Map(Text))])"#
        ]],
    );
    check(
        &types(SchemaType::Protobuf, PROTOBUF_PLAIN, Some("p.R")),
        &expect![[
            r#"Record([("ship_name", Text), ("n", List(Long)), ("m", Map(Record([("a", Int)]))), ("at", Timestamp), ("o", Boolean), ("e", Text), ("day", Date), ("time", Time), ("d", Decimal { precision: 4, scale: 2 })])"#
        ]],
    );
    check(
        &types(SchemaType::Json, JSON_PLAIN, None),
        &expect![[
            r#"Record([("a", Text), ("b", Int), ("m", Map(Long)), ("l", List(Record([("x", Double)]))), ("d", Decimal { precision: 4, scale: 2 })])"#
        ]],
    );
    let missing =
        read(SchemaType::Protobuf, PROTOBUF_PLAIN).data_type(Some("S")).map_err(|error| error.to_string());
    assert_eq!(missing, Err("the schema has no message 'S'".to_owned()));
}

#[test]
fn logical_types_are_the_same_in_all_languages() {
    let avro = r#"{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}"#;
    let micros = "Logical(Timestamp { unit: 1000 }, Long)";
    for (kind, text, expected) in [
        (SchemaType::Avro, avro, micros),
        (SchemaType::Avro, r#"{"type":"long","logicalType":"local-timestamp-micros"}"#, micros),
        (SchemaType::Json, r#"{"type":"integer","title":"io.debezium.time.MicroTimestamp"}"#, micros),
        (SchemaType::Json, r#"{"type":"string","format":"date"}"#, "Logical(Date, Text)"),
        (SchemaType::Json, r#"{"type":"string","title":"Date"}"#, "Text"),
        (SchemaType::Avro, r#"{"type":"double","logicalType":"date"}"#, "Double"),
        (
            SchemaType::Protobuf,
            r#"syntax = "proto3"; message VariableScaleDecimal { int32 scale = 1; bytes value = 2; }"#,
            r#"Logical(VariableDecimal, Record([("scale", Int), ("value", Bytes)]))"#,
        ),
    ] {
        assert_eq!(format!("{:?}", read(kind, text).data_type(None).unwrap()), expected, "{text}");
    }
}

#[test]
fn reader_gives_names_and_defaults() {
    let schema = |name: &str, fields: &str| {
        let row = format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#);
        let event =
            format!(r#"{{"type":"record","name":"E","fields":[{{"name":"after","type":["null",{row}]}}]}}"#);
        read(SchemaType::Avro, &event)
    };
    let fields = r#"{"name":"amount","type":"long","aliases":["amt"]},{"name":"unit","type":"string","default":"EUR"}"#;
    let (old, new) = (schema("Row", r#"{"name":"amt","type":"int"}"#), schema("Row", fields));
    let json = |keeps: bool| old.read_as(&new, |_| keeps).unwrap().decode(&[2, 20], Form::Plain).unwrap();
    assert_eq!(json(false), r#"{"after":{"amount":10,"unit":"EUR"}}"#);
    assert_eq!(json(true), r#"{"after":{"amt":10,"unit":"EUR"}}"#);
    assert_eq!(
        format!("{:?}", old.read_as(&new, |_| false).unwrap().data_type(None).unwrap()),
        r#"Record([("after", Record([("amount", Int), ("unit", Text)]))])"#
    );
    assert!(new.read_as(&new, |_| false).is_none());
    assert!(old.read_as(&schema("Other", fields), |_| false).is_none());
}

#[test]
fn exact_protobuf_keeps_microseconds() {
    let text = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message R { google.protobuf.Timestamp at = 1; int64 n = 2; }"#;
    let schema = read(SchemaType::Protobuf, text);
    let bytes = schema.encode(r#"{"at":"1969-12-31T23:59:59.000250Z","n":5}"#, Form::Own).unwrap();
    assert_eq!(schema.decode_exactly(&bytes).unwrap(), r#"{"at":-999.750000,"n":5}"#);
    assert_eq!(schema.decode(&bytes, Form::Plain).unwrap(), r#"{"at":-1000,"n":"5"}"#);
}

#[test]
fn exponentially_growing_types_are_refused() {
    let record = |number: usize| {
        let field = |name| format!(r#"{{"name":"{name}","type":"R{}"}}"#, number - 1);
        format!(r#"{{"type":"record","name":"R{number}","fields":[{},{}]}}"#, field("a"), field("b"))
    };
    let first = r#"{"type":"record","name":"R0","fields":[]}"#.to_owned();
    let records: Vec<String> = std::iter::once(first).chain((1..40).map(record)).collect();
    let schema = read(
        SchemaType::Avro,
        &format!(
            r#"{{"type":"record","name":"R","fields":[{{"name":"u","type":[{}]}}]}}"#,
            records.join(",")
        ),
    );
    assert!(schema.data_type(None).is_err());
}

#[test]
fn protobuf_values_without_an_index() {
    let schema = "syntax = \"proto3\"; package shop; message A { string a = 1; } message B { int32 b = 1; message C { string c = 1; } }";
    let schema = read(SchemaType::Protobuf, schema);
    let decode = |bytes: &[u8], message| {
        schema.decode_bare(bytes, message, Form::Plain).map_err(|error| error.to_string())
    };
    let text = b"\x0A\x02hi";
    assert_eq!(decode(text, None).as_deref(), Ok(r#"{"a":"hi"}"#));
    assert_eq!(decode(b"\x08\x07", Some("shop.B")).as_deref(), Ok(r#"{"b":7}"#));
    assert_eq!(decode(text, Some("B.C")).as_deref(), Ok(r#"{"c":"hi"}"#));
    assert_eq!(decode(text, Some("D")), Err("the schema has no message D".to_owned()));
}

#[test]
fn named_message_is_written_with_its_index() {
    let text =
        "syntax = \"proto3\"; package shop; message Item { int32 n = 1; } message Order { string id = 1; }";
    let schema = read(SchemaType::Protobuf, text);
    let encode =
        |text, name| schema.encode_message(text, Some(name), Form::Plain).map_err(|error| error.to_string());
    assert_eq!(encode(r#"{"n":1}"#, "Item"), Ok(vec![0, 8, 1]));
    let order = encode(r#"{"id":"a"}"#, "shop.Order").unwrap();
    assert_eq!(order, [2, 2, 10, 1, b'a']);
    assert_eq!(schema.decode(&order, Form::Plain).as_deref(), Ok(r#"{"id":"a"}"#));
    assert_eq!(encode("{}", "Cart"), Err("the schema has no message Cart".to_owned()));
}
