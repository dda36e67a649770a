//! JSON Schemas: read, written and compared.

use ottla_schema::SchemaType;

use crate::{Target, schema};

pub(super) const TARGET: Target = Target::new("json_schema", run, seeds);

fn run(input: &[u8]) {
    schema::check(SchemaType::Json, input);
}

fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r##"{"type":"object","properties":{"a":{"type":"string","maxLength":5},"b":{"$ref":"#"}},"required":["a"],"additionalProperties":false}"##,
        "{\"anyOf\":[{\"type\":[\"string\",\"null\"]},{\"enum\":[1,2.5]}]}\0{\"oneOf\":[{\"const\":1},{\"not\":{\"type\":\"array\",\"items\":[true,false]}}]}",
        r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","$defs":{"n":{"multipleOf":0.5,"minimum":-1e3}},"prefixItems":[{"$ref":"#/$defs/n"}],"patternProperties":{"^x":{}}}"##,
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}
