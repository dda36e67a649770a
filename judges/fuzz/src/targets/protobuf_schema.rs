//! Protobuf schemas: read, written and compared.

use ottla_schema::SchemaType;

use crate::{Target, schema};

pub(super) const TARGET: Target = Target::new("protobuf_schema", run, seeds);

fn run(input: &[u8]) {
    schema::check(SchemaType::Protobuf, input);
}

fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        "syntax = \"proto3\";\npackage a.b;\nimport \"google/protobuf/timestamp.proto\";\noption java_package = \"x\\n\";\nmessage M {\n  reserved 4, 6 to max; reserved \"q\";\n  optional int32 n = 1 [deprecated = true, json_name = \"N\"];\n  map<string, M> m = 2;\n  oneof o { string s = 3; google.protobuf.Timestamp t = 5; }\n  enum E { A = 0; B = -1; }\n}\n",
        "message M { required string a = 1 [default = 'x']; optional group G = 2 { repeated bytes b = 1; } extensions 100 to 199; }\nextend M { optional int32 e = 100; }\0message M { optional string a = 1; }",
        "syntax = \"proto3\";\nservice S { rpc Call (stream R) returns (R) { option (x.y).z = { a: [1, 2] b { c: -inf } }; } }\nmessage R {}\n",
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}
