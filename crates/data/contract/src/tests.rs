use ottla_schema::protobuf::{Raw, put};
use ottla_schema::{Referenced, SchemaType, put_avro_long};

use crate::{Contract, Inference, OtherFields};

const DRAFT_2020: &str = r#""$schema": "https://json-schema.org/draft/2020-12/schema""#;

fn compiled(kind: SchemaType, schema: &str) -> Contract {
    Contract::compile(kind, schema, &[]).unwrap()
}

/// An empty expectation means that the payload is valid.
#[track_caller]
fn check(contract: &Contract, payload: impl AsRef<[u8]>, expected: &str) {
    let found = contract.check(payload.as_ref()).err().map(|violation| violation.to_string());
    assert_eq!(found.unwrap_or_default(), expected);
}

#[track_caller]
fn check_json(schema: &str, valid: &[&str], invalid: &[&str]) {
    let contract = compiled(SchemaType::Json, schema);
    for payload in valid {
        assert_eq!(contract.check(payload.as_bytes()), Ok(()), "{payload}");
    }
    for payload in invalid {
        assert!(contract.check(payload.as_bytes()).is_err(), "{payload}");
    }
}

#[track_caller]
fn check_limit(contract: &Contract, payload: impl AsRef<[u8]>, limit: &str) {
    let violation = contract.check(payload.as_ref()).unwrap_err();
    assert!(violation.cause().contains(limit), "{violation}");
    assert!(violation.to_string().len() < 300, "{violation}");
}

fn referenced(name: &str, text: &str) -> Referenced {
    Referenced { name: name.to_owned(), place: (name.to_owned(), 1), text: text.to_owned() }
}

#[test]
fn threads_can_share_a_contract() {
    let contract = std::sync::Arc::new(compiled(SchemaType::Json, r#"{"pattern": "^a"}"#));
    let shared = std::sync::Arc::clone(&contract);
    std::thread::scope(|scope| _ = scope.spawn(move || check(&shared, r#""ab""#, "")));
}

#[test]
fn avro_violations_name_the_field() {
    let item = r#"{"type": "record", "name": "Item", "fields": [{"name": "note", "type": ["null", "string"]}, {"name": "gift", "type": "boolean"}]}"#;
    let order = r#"{"type": "record", "name": "shop.Order", "fields": [{"name": "id", "type": "int"},
        {"name": "items", "type": {"type": "array", "items": "shop.Item"}}]}"#;
    let references = [referenced("item", &item.replace("Item", "shop.Item"))];
    let contract = Contract::compile(SchemaType::Avro, order, &references).unwrap();
    assert_eq!(contract.record_name(&[]), Some("shop.Order"));
    check(&contract, b"\x02\x04\x00\x01\x02\x02a\x00\x00", "");
    check(&contract, b"\x02\x01\x04\x00\x01\x00", "");
    check(
        &contract,
        b"\x02\x01\x06\x00\x01\x00",
        "field 'items': the size of a block does not match its declared size",
    );
    check(&contract, b"\x02\x04\x00\x01\x02\x02\xff\x00\x00", "field 'items[1].note': the text is not UTF-8");
    check(
        &contract,
        b"\x02\x02\x04",
        "field 'items[0].note': the index is out of range for the 2 types of the union",
    );
    check(&contract, b"\x02\x02\x00\x02\x00", "field 'items[0].gift': a boolean must be encoded as 0 or 1");
    check(&contract, b"\x80\x80\x80\x80\x10\x00", "field 'id': the number is out of range for a 32-bit int");
    check(&contract, b"\x02", "field 'items': the data ends in the middle of the value");
    check(&contract, b"\x02\x00ab", "2 bytes are left after the end of the value");
}

#[test]
fn avro_bytes_as_the_whole_value_have_no_length() {
    for schema in [r#""bytes""#, r#"{"type": "bytes", "logicalType": "decimal", "precision": 4}"#] {
        let contract = compiled(SchemaType::Avro, schema);
        for payload in [&b"hello world"[..], b"", b"\x02a"] {
            check(&contract, payload, "");
        }
        assert_eq!(contract.record_name(&[]), Some("bytes"));
    }
    check(
        &compiled(SchemaType::Avro, r#"["bytes"]"#),
        b"\0hello",
        "the data ends in the middle of the value",
    );
}

#[test]
fn avro_logical_types_limit_their_values() {
    let long = |number: i64| {
        let mut bytes = Vec::new();
        put_avro_long(number, &mut bytes);
        bytes
    };
    let sized = |bytes: &[u8]| [&long(bytes.len() as i64), bytes].concat();
    let (uuid, time) = (r#""string", "logicalType": "uuid""#, r#""int", "logicalType": "time-millis""#);
    let decimal =
        |precision| format!(r#""bytes", "logicalType": "decimal", "precision": {precision}, "scale": 2"#);
    let fixed = r#""fixed", "name": "F", "size": 2, "logicalType": "decimal", "precision": 4"#;
    // 2^136 has 41 digits.
    let large = sized(&[&[1][..], &[0; 17]].concat());
    for (ty, value, expected) in [
        (uuid, sized(b"123e4567-E89b-12d3-a456-426614174000"), ""),
        (uuid, sized(b"123e4567e89b12d3a456426614174000"), ""),
        (uuid, sized(b"123e4567-e89b-12d3-a456-42661417400g"), "the string is not a UUID"),
        (time, long(86_400_000), ""),
        (time, long(86_400_001), "the time of day is out of range"),
        (r#""long", "logicalType": "time-micros""#, long(86_400_001), ""),
        (r#""long", "logicalType": "time-micros""#, long(-1), "the time of day is out of range"),
        (r#""long", "logicalType": "time-millis""#, long(-1), ""),
        (&decimal(4), sized(&(-9999_i32).to_be_bytes()), ""),
        (
            &decimal(4),
            sized(&10_000_i32.to_be_bytes()),
            "the decimal has more digits than its precision of 4",
        ),
        (&decimal(1), sized(&10_000_i32.to_be_bytes()), ""),
        (&decimal(41), large.clone(), ""),
        (&decimal(40), large, "the decimal has more digits than its precision of 40"),
        (fixed, 9999_i16.to_be_bytes().to_vec(), ""),
        (fixed, i16::MIN.to_be_bytes().to_vec(), "the decimal has more digits than its precision of 4"),
    ] {
        check(
            &compiled(SchemaType::Avro, &format!(r#"[{{"type": {ty}}}]"#)),
            [vec![0], value].concat(),
            expected,
        );
    }
}

#[test]
fn avro_map_keys_are_shortened() {
    let contract = compiled(SchemaType::Avro, r#"{"type": "map", "values": "double"}"#);
    check(
        &contract,
        b"\x02\x1eada@example.com",
        "field '[ada@exam…]': the data ends in the middle of the value",
    );
}

#[test]
fn avro_values_without_bytes_take_no_time() {
    // A value of the last type holds 2^60 nulls.
    let mut ty = r#"{"type": "record", "name": "R0", "fields": [{"name": "a", "type": "null"}]}"#.to_owned();
    for level in 1..=60 {
        let fields = format!(r#"[{{"name": "a", "type": {ty}}}, {{"name": "b", "type": "R{}"}}]"#, level - 1);
        ty = format!(r#"{{"type": "record", "name": "R{level}", "fields": {fields}}}"#);
    }
    let contract = compiled(SchemaType::Avro, &format!(r#"{{"type": "array", "items": {ty}}}"#));
    let list = |count: i64| {
        let mut bytes = Vec::new();
        [count, 0].into_iter().for_each(|number| put_avro_long(number, &mut bytes));
        bytes
    };
    check(&contract, list(10_000_000), "");
    check_limit(&contract, list(i64::MAX), "limit of 10000000");
    check_limit(&contract, list(i64::MIN), "limit of 10000000");
}

#[test]
fn avro_recursion_ends_at_the_limit() {
    let list = compiled(
        SchemaType::Avro,
        r#"{"type": "record", "name": "A", "fields": [{"name": "next", "type": ["null", "A"]}]}"#,
    );
    check(&list, [vec![2; 199], vec![0]].concat(), "");
    check_limit(&list, vec![2; 100_000], "limit of 200 levels");
    let endless = compiled(
        SchemaType::Avro,
        r#"{"type": "record", "name": "A", "fields": [{"name": "a", "type": "A"}]}"#,
    );
    check_limit(&endless, b"", "limit of 200 levels");
}

const PROTO: &str = r#"syntax = "proto2"; package shop;
    message Order { optional int64 id = 1; repeated Item items = 2; repeated fixed32 codes = 3; optional Order parent = 4;
        message Item { required string sku = 1; } }"#;

#[test]
fn protobuf_violations_name_the_field() {
    let contract = compiled(SchemaType::Protobuf, PROTO);
    check(&contract, b"\0\x08\x01\x12\x03\x0a\x01a\x1dabcd\x1a\x04abcd", "");
    check(
        &contract,
        b"\0\x12\x03\x0a\x01a\x08\x01\x12\x00",
        "field 'items[1].sku': the field is required, but missing",
    );
    check(&contract, b"\0\x12\x03\x0a\x01\xff", "field 'items[0].sku': the text is not UTF-8");
    check(
        &contract,
        b"\0\x0a\x01a",
        "field 'id': the schema has the type int64, but the record has a string, bytes or a message",
    );
    check(&contract, b"\0\x1a\x03abc", "field 'codes': the data ends in the middle of the value");
    check(&contract, b"\0\0", "a field has the number 0");
}

#[test]
fn protobuf_unknown_fields_pass_if_they_are_whole() {
    let contract = compiled(SchemaType::Protobuf, PROTO);
    check(&contract, b"\0\x60\x07\x63\x08\x01\x64", "");
    check(&contract, b"\0\x63\x6c", "field '#12': an end-group tag has no matching start-group tag");
}

#[test]
fn protobuf_index_chooses_the_message() {
    let contract = compiled(SchemaType::Protobuf, PROTO);
    check(&contract, b"\x04\0\0\x0a\x01a", "");
    assert_eq!(contract.check_with_index(b"\x04\0\0", b"\x0a\x01a"), Ok(()));
    assert_eq!(contract.record_name(b"\x04\0\0"), Some("shop.Order.Item"));
    for payload in [&b""[..], b"\x02\x02", b"\x01", b"\xfe\xff\xff\xff\x0f\0\0\0"] {
        check(&contract, payload, "the message index does not match any message in the schema");
    }
}

#[test]
fn protobuf_groups_are_refused_by_name() {
    for (schema, expected) in [
        ("message A { optional group B = 1 {} }", "the group 'B'"),
        (r#"edition = "2023"; message A { A a = 1 [features.message_encoding = DELIMITED]; }"#, "DELIMITED"),
    ] {
        let error = Contract::compile(SchemaType::Protobuf, schema, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn protobuf_recursion_ends_at_the_limit() {
    let contract = compiled(SchemaType::Protobuf, PROTO);
    let nested = |levels: usize| {
        let message = (0..levels).fold(Vec::new(), |inner, _| {
            let mut outer = Vec::new();
            put(4, Raw::Bytes(&inner), &mut outer);
            outer
        });
        [vec![0], message].concat()
    };
    check(&contract, nested(100), "");
    check_limit(&contract, nested(101), "limit of 100 levels");
    check_limit(&contract, [vec![0], vec![0x63; 100_000]].concat(), "limit of 100 levels");
}

#[test]
fn json_violations_name_the_field_and_quote_no_value() {
    let contract = compiled(
        SchemaType::Json,
        r#"{"type": "object", "required": ["id"], "additionalProperties": false, "properties": {"id": {"type": "integer"},
            "mail": {"oneOf": [{"type": "null"}, {"type": "string", "format": "email"}]}, "state": {"enum": ["new", 1]},
            "items": {"items": {"properties": {"price": {"exclusiveMinimum": 0}}}}}}"#,
    );
    check(&contract, r#"{"\u0069d": 1.0, "mail": null, "state": 1e0}"#, "");
    check(&contract, "{}", "field 'id': the field is required, but missing");
    check(
        &contract,
        r#"{"id": "secret"}"#,
        "field 'id': the schema has the type integer, but the record has a string",
    );
    check(&contract, r#"{"mail": "secret"}"#, "field 'mail': the string does not have the format 'email'");
    check(
        &contract,
        r#"{"mail": 5}"#,
        "field 'mail': the schema has the type string or null, but the record has an integer",
    );
    check(
        &contract,
        r#"{"state": "secret"}"#,
        r#"field 'state': the value is not one of the allowed values: "new", 1"#,
    );
    check(
        &contract,
        r#"{"items": [{}, {"price": 0}]}"#,
        "field 'items[1].price': the number must be above 0",
    );
    check(&contract, r#"{"a\nb": 1}"#, r"field 'a\nb': the schema does not allow it");
    check(&contract, r#"{"id": 1, "id": 2}"#, "an object has the key 'id' twice");
    check(&contract, r#"{"id": 1"#, "not JSON at byte 8: unexpected end of input: expected ',' or '}'");
}

#[test]
fn json_follows_the_grammar() {
    let valid = [" [ ] ", "-0.0e-0", r#""\ud83d\ude00\ud800\/""#, r#"{"":{"":[null,true,false]}}"#];
    let invalid = [
        "",
        "[1,]",
        "[,1]",
        r#"{"a":1,}"#,
        "01",
        "1.",
        "-",
        "NaN",
        "1 1",
        "1\0",
        "\"\n\"",
        r#""\u12""#,
        "\"\\",
        "\u{feff}1",
        "nul",
    ];
    check_json("true", &valid, &invalid);
}

#[test]
fn json_key_twice_in_a_large_object() {
    let members: String = (0..50_000).map(|number| format!(r#""k{number}":0,"#)).collect();
    check_json("{}", &[&format!(r#"{{{members}"last":0}}"#)], &[&format!(r#"{{{members}"k7":0}}"#)]);
}

#[test]
fn json_numbers_are_not_rounded() {
    check_json(
        r#"{"multipleOf": 0.01}"#,
        &["19.99", "0", "1e308", "1e99999999999999999999"],
        &["0.001", "1e-400"],
    );
    check_json(r#"{"maximum": 9007199254740992}"#, &["9007199254740992.0", "-1e400"], &["9007199254740993"]);
    check_json(r#"{"minimum": -0.05}"#, &["-5e-2", "-0", "-0.049"], &["-0.0501", "-1"]);
    check_json(
        r#"{"$schema": "http://json-schema.org/draft-04/schema#", "type": "integer"}"#,
        &["1"],
        &["1.0"],
    );
}

#[test]
fn json_patterns_are_those_of_ecma() {
    check_json(r#"{"pattern": "^\\d[\\w-.[]{2}$"}"#, &[r#""1-[""#], &[r#""١ab""#, r#""1éa""#, r#""1ab\n""#]);
    check_json(r#"{"pattern": "^(?!tmp)(?=.*\\d)[a-z0-9]+$"}"#, &[r#""a1""#], &[r#""tmp1""#, r#""ab""#]);
    check_json(r#"{"pattern": "^(a+)+$"}"#, &[], &[&format!(r#""{}b""#, "a".repeat(100_000))]);
}

#[test]
fn json_patterns_may_look_around_and_refer_back() {
    check_json(r#"{"pattern": "^(?!a)b|c"}"#, &[r#""b""#, r#""ac""#], &[r#""ab""#]);
    check_json(r#"{"pattern": "^[a-z-]+(?<!-)\\b$"}"#, &[r#""a-b""#], &[r#""a-""#]);
    check_json(r#"{"pattern": "^(?=(.))(?<n>\\d)\\1\\k<n>$"}"#, &[r#""777""#], &[r#""778""#]);
    check_json(r#"{"pattern": "\\\\1\\(?="}"#, &[r#""\\1=""#], &[r#""1=""#]);
    let long = "a.".repeat(1000);
    check_json(r#"{"pattern": "^((?!\\.\\.).)*$"}"#, &[&format!(r#""{long}""#)], &[r#""a..b""#]);
}

#[test]
fn json_backtracking_ends_at_the_limit() {
    // `not` must not turn the limit into a pass.
    let exponential = compiled(SchemaType::Json, r#"{"not": {"pattern": "^((?=a)a+)+\\1b$"}}"#);
    check_limit(&exponential, format!(r#""{}cb""#, "a".repeat(100)), "limit of 256 steps");
    let quadratic = compiled(SchemaType::Json, r#"{"pattern": "^((?=.*b).)*$"}"#);
    check_limit(&quadratic, format!(r#""{}b""#, "a".repeat(1_000_000)), "limit of 256 steps");
}

#[test]
fn json_without_a_draft_has_the_keywords_of_7_and_2020() {
    check_json(r#"{"prefixItems": [{"type": "number"}], "items": false}"#, &["[1]"], &[r#"["a"]"#, "[1, 2]"]);
    check_json(
        r#"{"items": [{"type": "number"}], "additionalItems": false}"#,
        &["[1]"],
        &[r#"["a"]"#, "[1, 2]"],
    );
    for keyword in ["dependencies", "dependentRequired"] {
        check_json(
            &format!(r#"{{"{keyword}": {{"a": ["b"]}}}}"#),
            &[r#"{"a": 1, "b": 1}"#],
            &[r#"{"a": 1}"#],
        );
    }
    let closed = r##"{"$ref": "#/definitions/a", "unevaluatedProperties": false, "definitions": {"a": {"properties": {"a": true}}}}"##;
    check_json(closed, &[r#"{"a": 1}"#], &[r#"{"b": 1}"#]);
    let beside = r##"{"$ref": "#/$defs/a", "maximum": 5, "$defs": {"a": {"type": "integer"}}}"##;
    check_json(beside, &["5"], &["6"]);
    check_json(&beside.replace("$defs", "definitions"), &["6"], &["true"]);
}

#[test]
fn json_without_a_draft_takes_local_times() {
    check_json(r#"{"format": "date-time"}"#, &[r#""2026-01-02T03:04:00.5""#], &[r#""2026-02-30T03:04:00""#]);
    check_json(r#"{"format": "time"}"#, &[r#""03:04:00""#, r#""03:04:00Z""#], &[r#""03:04""#]);
}

#[test]
fn json_formats_are_checked_up_to_draft_7() {
    let (valid, invalid) = (r#""2024-02-29T23:59:60.5Z""#, r#""2023-02-29T10:00:00+01:00""#);
    let draft_7 = r#"{"$schema": "http://json-schema.org/draft-07/schema#", "format": "date-time"}"#;
    check_json(draft_7, &[valid, "1"], &[invalid, r#""2024-02-29T10:00:00""#]);
    check_json(&format!(r#"{{{DRAFT_2020}, "format": "date-time"}}"#), &[invalid], &[]);
}

#[test]
fn json_references_follow_base_and_dynamic_scope() {
    let list = format!(
        r##"{{{DRAFT_2020}, "items": {{"$dynamicRef": "#item"}}, "$defs": {{"any": {{"$dynamicAnchor": "item"}}}}}}"##
    );
    let schema = format!(
        r#"{{{DRAFT_2020}, "$id": "https://example.com/a/b.json", "$ref": "../list.json",
            "$defs": {{"item": {{"$dynamicAnchor": "item", "type": "string"}}}}}}"#
    );
    let contract =
        Contract::compile(SchemaType::Json, &schema, &[referenced("https://example.com/list.json", &list)])
            .unwrap();
    check(
        &contract,
        r#"["a", true]"#,
        "field '[1]': the schema has the type string, but the record has a boolean",
    );
}

#[test]
fn json_failed_alternative_evaluates_nothing() {
    let schema = format!(
        r#"{{{DRAFT_2020}, "unevaluatedProperties": false,
            "anyOf": [{{"properties": {{"a": true}}, "required": ["c"]}}, {{"properties": {{"b": true}}}}]}}"#
    );
    check_json(&schema, &[r#"{"b": 1}"#], &[r#"{"a": 1, "b": 1}"#]);
}

#[test]
fn unusable_parts_of_schemas_are_named() {
    for (schema, expected) in [
        (
            r#"{"pattern": "a(?=b(?!c))"}"#,
            "the pattern 'a(?=b(?!c))' cannot be checked: a nested look-around",
        ),
        (r#"{"pattern": "a(((?=b)){100}){100}"}"#, "more than 1000 parts"),
        (r#"{"pattern": "a(?=b)(?>b*)"}"#, "ECMA 262 does not have"),
        (r#"{"pattern": "(a{1000}){1000}"}"#, "size limit"),
        (
            r#"{"$ref": "https://example.com/a.json"}"#,
            "'https://example.com/a.json' is not among the schema's references",
        ),
        (r#"{"$schema": "http://json-schema.org/draft-03/schema#"}"#, "draft-03"),
        (r#"{"properties": {"a": {"type": "text"}}}"#, r#"'type' has "text""#),
        (r#"{"multipleOf": 0}"#, "'multipleOf' must be above 0"),
    ] {
        let error = Contract::compile(SchemaType::Json, schema, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn json_unique_items_of_a_long_list() {
    let items: String = (0..100_000).map(|number| format!("{number},")).collect();
    let objects = r#"[{"a": 1, "b": [2]}, {"b": [2.0], "a": 1}]"#;
    check_json(
        r#"{"uniqueItems": true}"#,
        &[&format!("[{items}true]")],
        &[&format!("[{items}7e3]"), objects],
    );
}

#[test]
fn json_exponential_alternatives_end_at_the_limit() {
    let level = |level: usize| {
        let next = format!(r##"{{"$ref": "#/definitions/{}"}}"##, level + 1);
        format!(r#""{level}": {{"anyOf": [{next}, {next}]}},"#)
    };
    let levels: String = (0..60).map(level).collect();
    let schema =
        format!(r##"{{"not": {{"$ref": "#/definitions/0"}}, "definitions": {{{levels} "60": false}}}}"##);
    check_limit(&compiled(SchemaType::Json, &schema), "1", "limit of 256 steps");
}

#[test]
fn json_recursion_ends_at_the_limits() {
    let lists = compiled(SchemaType::Json, r##"{"anyOf": [{"type": "array", "items": {"$ref": "#"}}]}"##);
    check(&lists, "[".repeat(200) + &"]".repeat(200), "");
    check_limit(&lists, "[".repeat(100_000), "limit of 200 levels");
    for circle in [r##"{"$ref": "#"}"##, r##"{"anyOf": [{"$ref": "#"}]}"##, r##"{"if": {"$ref": "#"}}"##] {
        check_limit(&compiled(SchemaType::Json, circle), " ".repeat(100) + "1", "limit of 600");
    }
}

fn inferred(samples: &[&str]) -> String {
    let mut inference = Inference::default();
    samples.iter().for_each(|sample| inference.add(sample.as_bytes()).unwrap());
    let schema = inference.schema(OtherFields::Refused).to_string();
    check_json(&schema, samples, &[]);
    schema.replace(r#""$schema":"http://json-schema.org/draft-07/schema#","#, "").replace('"', "")
}

#[test]
fn inference_joins_types_and_requires_what_all_have() {
    assert_eq!(
        inferred(&[r#"{"a": 1, "b": ["x"], "c": null}"#, r#"{"a": 1.5, "b": null}"#]),
        "{type:object,properties:{a:{type:number},b:{type:[array,null],items:{type:string}},c:{}},required:[a,b],additionalProperties:false}"
    );
}

#[test]
fn inference_takes_many_keys_for_a_map() {
    let samples: Vec<String> =
        (0..300).map(|number| format!(r#"{{"k{number}": {{"n": {number}}}}}"#)).collect();
    assert_eq!(
        inferred(&samples.iter().map(String::as_str).collect::<Vec<_>>()),
        "{type:object,additionalProperties:{type:object,properties:{n:{type:integer}},required:[n],additionalProperties:false}}"
    );
}
