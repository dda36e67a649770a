//! `AI_REDACT`

use crate::functions::{Call, Fault, Function};
use crate::types::Value;

fn ai_redact(values: &[Value]) -> Result<Value, Fault> {
    let kinds = match values.get(1) {
        Some(Value::Array(kinds)) => {
            Some(kinds.iter().map(|kind| kind.as_text().unwrap_or("NULL")).collect())
        }
        _ => None,
    };
    ottla_texts::redacted(values[0].as_text().unwrap_or_default(), kinds).map(Value::text).map_err(Fault)
}

pub(super) const ALL: &[Function] = &[Function {
    name: "AI_REDACT",
    help: "Replaces personal data in a string with `[EMAIL]`, `[PHONE]`, `[CARD]`, `[IBAN]` or `[IP]`. The optional second \
           argument lists the kinds to replace. The function uses patterns and check digits, not a model, and does not detect \
           names or postal addresses.",
    signatures: &["(VARCHAR) VARCHAR", "(VARCHAR, ARRAY<VARCHAR>) VARCHAR"],
    examples: &[
        ("AI_REDACT('Order 4711: ann@example.com, +44 20 7946 0958')", "\"Order 4711: [EMAIL], [PHONE]\""),
        ("AI_REDACT('ann@example.com at 192.0.2.7', ARRAY['IP'])", "\"ann@example.com at [IP]\""),
    ],
    call: Call::Strict(ai_redact),
}];
