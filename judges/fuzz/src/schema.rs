//! The checks shared by all schema languages.

use ottla_schema::{Policy, Schema, SchemaType, Sides};

/// The input is an old schema, a zero byte and a new schema. Each schema that can be read must stay the same when it is
/// written and read again, and any two schemas must be comparable.
pub(crate) fn check(kind: SchemaType, input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let (old, new) = text.split_once('\0').unwrap_or((&text, &text));
    let (Some(old), Some(new)) = (read(kind, old), read(kind, new)) else { return };
    for policy in [Policy::Strict, Policy::Lenient] {
        for difference in new.differences(&old, policy, Sides::BACKWARD) {
            assert!(difference.to_string().len() < 4096, "a message has its limits");
        }
    }
}

fn read(kind: SchemaType, text: &str) -> Option<Schema> {
    let schema = Schema::parse(kind, text, &[]).ok()?;
    for write in [Schema::canonical, Schema::normalized] {
        let written = write(&schema);
        let again = Schema::parse(kind, &written, &[]);
        let again = again.unwrap_or_else(|error| panic!("{error} in our own text {written}"));
        assert_eq!(write(&again), written, "written twice");
    }
    Some(schema)
}
