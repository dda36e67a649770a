//! `TEXT_CHUNKS`

use crate::functions::{Call, Fault, Function};
use crate::size::array_of_texts;
use crate::types::Value;

fn text_chunks(values: &[Value]) -> Result<Value, Fault> {
    let [size, overlap] = [1, 2].map(|index| values.get(index).and_then(Value::as_whole).unwrap_or(0));
    array_of_texts(
        ottla_texts::text_chunks(values[0].as_text().unwrap_or_default(), size, overlap)
            .map_err(Fault::new)?,
    )
}

pub(super) const ALL: &[Function] = &[Function {
    name: "TEXT_CHUNKS",
    help: "Splits a string into chunks of at most the given number of tokens, preferring paragraph boundaries, then \
           sentences, then words. Four letters of a word in Latin script, two digits, or any other visible character count as \
           one token. The optional third argument is the maximum number of tokens that each chunk repeats from the previous \
           chunk. Without it, the chunks add up to the original string.",
    signatures: &["(VARCHAR, INT) ARRAY<VARCHAR>", "(VARCHAR, INT, INT) ARRAY<VARCHAR>"],
    examples: &[
        ("TEXT_CHUNKS('It came late. The box was wet.', 6)", r#"["It came late. ","The box was wet."]"#),
        ("TEXT_CHUNKS('one two six ten', 3, 1)", r#"["one two six ","six ten"]"#),
    ],
    call: Call::Strict(text_chunks),
}];
