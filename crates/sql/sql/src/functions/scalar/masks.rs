//! `MASK` and its variants, which hide the content of text.

use super::super::{Call, Fault, Function};
use crate::types::Value;

/// The default masks for upper case, lower case, digits and all other characters.
const MASKS: [char; 4] = ['X', 'x', 'n', '-'];

/// The masks of the arguments from `first` on, or the defaults. `None` leaves such characters unchanged.
fn masks(values: &[Value], first: usize) -> Result<[Option<char>; 4], Fault> {
    let mut masks = MASKS.map(Some);
    for (mask, value) in masks.iter_mut().zip(values.iter().skip(first)) {
        let mut characters = value.as_text().map(str::chars);
        *mask = characters.as_mut().and_then(Iterator::next);
        if characters.is_some_and(|mut rest| mask.is_none() || rest.next().is_some()) {
            return Err(Fault::new(
                "a mask must be one character, or null to leave those characters unchanged",
            ));
        }
    }
    Ok(masks)
}

/// Masks the characters at some positions. These are counted as in `LEN`: a character that counts as two gets two masks.
fn masked(values: &[Value], first: usize, is_masked: impl Fn(usize, usize) -> bool) -> Result<Value, Fault> {
    let masks = masks(values, first)?;
    let Some(text) = values[0].as_text() else { return Ok(Value::Null) };
    let length = text.encode_utf16().count();
    let (mut result, mut position) = (String::with_capacity(text.len()), 0);
    for character in text.chars() {
        let kind = match character {
            _ if character.is_uppercase() => 0,
            _ if character.is_lowercase() => 1,
            _ if character.is_numeric() => 2,
            _ => 3,
        };
        match masks[kind].filter(|_| is_masked(position, length)) {
            Some(mask) => {
                result.push(mask);
                result.extend(masks[3].filter(|_| character.len_utf16() == 2));
            }
            None => result.push(character),
        }
        position += character.len_utf16();
    }
    Ok(Value::text(result))
}

fn count(values: &[Value]) -> Result<usize, Fault> {
    let count = values[1].as_whole().unwrap_or(-1);
    usize::try_from(count).map_err(|_| Fault::new("the number of characters must not be negative"))
}

const ALL_MASKS: &[&str] = &["(VARCHAR) VARCHAR", "(VARCHAR, VARCHAR, VARCHAR, VARCHAR, VARCHAR) VARCHAR"];
const SOME_MASKS: &[&str] =
    &["(VARCHAR, INT) VARCHAR", "(VARCHAR, INT, VARCHAR, VARCHAR, VARCHAR, VARCHAR) VARCHAR"];

pub(super) const ALL: &[Function] = &[
    Function {
        name: "MASK",
        help: "Replaces uppercase letters with X, lowercase letters with x, digits with n, and all other characters with -. \
               Four optional arguments set these mask characters, and null leaves that kind of character unchanged.",
        signatures: ALL_MASKS,
        examples: &[
            ("MASK('My Test $123')", "\"Xx-Xxxx--nnn\""),
            ("MASK('Ab 1', '*', '*', null, null)", "\"** 1\""),
        ],
        call: Call::Lenient(|values| masked(values, 1, |_, _| true)),
    },
    Function {
        name: "MASK_LEFT",
        help: "Masks the given number of characters at the start of a string, like MASK.",
        signatures: SOME_MASKS,
        examples: &[("MASK_LEFT('My Test', 4)", "\"Xx-Xest\"")],
        call: Call::Lenient(|values| {
            let count = count(values)?;
            masked(values, 2, |position, _| position < count)
        }),
    },
    Function {
        name: "MASK_RIGHT",
        help: "Masks the given number of characters at the end of a string, like MASK.",
        signatures: SOME_MASKS,
        examples: &[("MASK_RIGHT('My Test', 4)", "\"My Xxxx\"")],
        call: Call::Lenient(|values| {
            let count = count(values)?;
            masked(values, 2, |position, length| position + count >= length)
        }),
    },
    Function {
        name: "MASK_KEEP_LEFT",
        help: "Masks a string like MASK, except for the given number of characters at its start.",
        signatures: SOME_MASKS,
        examples: &[("MASK_KEEP_LEFT('My Test', 4)", "\"My Txxx\"")],
        call: Call::Lenient(|values| {
            let count = count(values)?;
            masked(values, 2, |position, _| position >= count)
        }),
    },
    Function {
        name: "MASK_KEEP_RIGHT",
        help: "Masks a string like MASK, except for the given number of characters at its end.",
        signatures: SOME_MASKS,
        examples: &[("MASK_KEEP_RIGHT('My Test', 4)", "\"Xx-Test\"")],
        call: Call::Lenient(|values| {
            let count = count(values)?;
            masked(values, 2, |position, length| position + count < length)
        }),
    },
];
