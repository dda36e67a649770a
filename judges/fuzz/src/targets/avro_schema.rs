//! Avro schemas: read, written and compared.

use ottla_schema::SchemaType;

use crate::{Target, schema};

pub(super) const TARGET: Target = Target::new("avro_schema", run, seeds);

fn run(input: &[u8]) {
    schema::check(SchemaType::Avro, input);
}

fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"type":"record","name":"a.R","aliases":["Q"],"fields":[{"name":"x","type":["null","int"],"default":null},{"name":"y","type":"a.R","doc":"d","order":"ignore"}]}"#,
        "{\"type\":\"enum\",\"name\":\"E\",\"symbols\":[\"A\",\"B\"],\"default\":\"A\"}\0{\"type\":\"enum\",\"name\":\"E\",\"symbols\":[\"B\"]}",
        "[{\"type\":\"fixed\",\"name\":\"F\",\"size\":4,\"logicalType\":\"decimal\",\"precision\":3},{\"type\":\"array\",\"items\":\"string\"}]\0{\"type\":\"map\",\"values\":\"bytes\"}",
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}
