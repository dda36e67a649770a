//! Functions of text.

use super::super::{Call, Fault, Function};
use super::text;
use crate::size::{array_of_texts, check_text, joined};
use crate::types::{SqlType, Value};

fn whole(value: &Value) -> i64 {
    value.as_whole().unwrap_or_default()
}

/// The units of UTF-16, in which Java counts lengths and positions. An emoji has two.
fn units(text: &str) -> Vec<u16> {
    text.encode_utf16().collect()
}

fn of_units(units: &[u16]) -> Value {
    Value::text(String::from_utf16_lossy(units))
}

/// Whether Java's `\s` matches the character.
const fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t'..='\r')
}

/// Applies `work` to text or to bytes, which become text with one character per byte.
fn bytes_as_text(values: &[Value], work: fn(&[Value]) -> Result<Value, Fault>) -> Result<Value, Fault> {
    if !values.iter().any(|value| matches!(value, Value::Bytes(_))) {
        return work(values);
    }
    let to_text = |value: &Value| match value {
        Value::Bytes(bytes) => Value::text(bytes.iter().map(|byte| char::from(*byte)).collect::<String>()),
        other => other.clone(),
    };
    let texts: Vec<Value> = values.iter().map(to_text).collect();
    Ok(to_bytes(work(&texts)?))
}

fn to_bytes(value: Value) -> Value {
    match value {
        Value::Text(text) => Value::Bytes(text.chars().map(|character| character as u8).collect()),
        Value::Array(items) => Value::Array(items.into_iter().map(to_bytes).collect()),
        other => other,
    }
}

/// Converts a result to bytes if its type says so. If all arguments are null, their values do not show it.
fn of_type(value: Value, sql_type: &SqlType) -> Value {
    if *sql_type == SqlType::Bytes { to_bytes(value) } else { value }
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "UCASE",
        help: "The text in upper case.",
        signatures: &["(VARCHAR) VARCHAR"],
        examples: &[("UCASE('aB')", "\"AB\"")],
        call: Call::Strict(|values| Ok(Value::text(text(&values[0]).to_uppercase()))),
    },
    Function {
        name: "LCASE",
        help: "Converts a string to lowercase.",
        signatures: &["(VARCHAR) VARCHAR"],
        examples: &[("LCASE('aB')", "\"ab\"")],
        call: Call::Strict(|values| Ok(Value::text(text(&values[0]).to_lowercase()))),
    },
    Function {
        name: "TRIM",
        help: "Removes leading and trailing spaces and control characters from a string.",
        signatures: &["(VARCHAR) VARCHAR"],
        examples: &[("TRIM(' a b ')", "\"a b\"")],
        // Java also trims control characters.
        call: Call::Strict(|values| Ok(Value::text(text(&values[0]).trim_matches(|c: char| c <= ' ')))),
    },
    Function {
        name: "LEN",
        help: "Returns the number of characters in a string, or the number of bytes. A character above U+FFFF, such as an \
               emoji, counts as two characters, here and in all functions that use string positions.",
        signatures: &["(VARCHAR) INT", "(BYTES) INT"],
        examples: &[("LEN('abc')", "3"), ("LEN('😀')", "2")],
        call: Call::Strict(|values| {
            bytes_as_text(values, |values| Ok(Value::Integer(text(&values[0]).encode_utf16().count() as i32)))
        }),
    },
    Function {
        name: "CHR",
        help: "Returns the character for a Unicode code point, given as a number or as an escape such as '\\u004b'.",
        signatures: &["(INT) VARCHAR", "(VARCHAR) VARCHAR"],
        examples: &[("CHR(75)", "\"K\""), (r"CHR('\u004b')", "\"K\"")],
        call: Call::Strict(|values| Ok(character(&values[0]).map_or(Value::Null, Value::text))),
    },
    Function {
        name: "CONCAT",
        help: "Concatenates all arguments, skipping nulls.",
        signatures: &["(VARCHAR, VARCHAR...) VARCHAR", "(BYTES, BYTES...) BYTES"],
        examples: &[("CONCAT('a', null, 'b')", "\"ab\"")],
        call: Call::Typed(|values, types| {
            let all =
                bytes_as_text(values, |values| Ok(Value::text(values.iter().map(text).collect::<String>())))?;
            Ok(of_type(all, &types[0]))
        }),
    },
    Function {
        name: "CONCAT_WS",
        help: "Concatenates the arguments after the first, using the first argument as the separator. Nulls are skipped.",
        signatures: &["(VARCHAR, VARCHAR...) VARCHAR", "(BYTES, BYTES...) BYTES"],
        examples: &[("CONCAT_WS('-', 'a', null, 'b')", "\"a-b\"")],
        call: Call::Typed(|values, types| {
            let all = bytes_as_text(values, |values| {
                let Some(separator) = values[0].as_text() else { return Ok(Value::Null) };
                let parts: Vec<&str> = values[1..].iter().filter_map(Value::as_text).collect();
                joined(&parts, separator)
            })?;
            Ok(of_type(all, &types[0]))
        }),
    },
    Function {
        name: "SUBSTRING",
        help: "Returns the part of a string that starts at the given position, optionally limited to a maximum length. \
               Position 1 is the first character, and -1 is the last.",
        signatures: &[
            "(VARCHAR, INT) VARCHAR",
            "(VARCHAR, INT, INT) VARCHAR",
            "(BYTES, INT) BYTES",
            "(BYTES, INT, INT) BYTES",
        ],
        examples: &[
            ("SUBSTRING('stream', 3)", "\"ream\""),
            ("SUBSTRING('stream', 3, 2)", "\"re\""),
            ("SUBSTRING('stream', -4, 2)", "\"re\""),
            ("SUBSTRING('😀 hi', 4)", "\"hi\""),
        ],
        call: Call::Strict(|values| {
            bytes_as_text(values, |values| {
                let units = units(text(&values[0]));
                let (length, position) = (units.len() as i64, whole(&values[1]));
                let start =
                    if position < 0 { (length + position).max(0) } else { (position - 1).clamp(0, length) };
                let count = values.get(2).map_or(length, whole).clamp(0, length - start);
                Ok(of_units(&units[start as usize..(start + count) as usize]))
            })
        }),
    },
    Function {
        name: "REPLACE",
        help: "Replaces all occurrences of the second argument in a string with the third argument.",
        signatures: &["(VARCHAR, VARCHAR, VARCHAR) VARCHAR"],
        examples: &[("REPLACE('a-b-c', '-', '+')", "\"a+b+c\"")],
        call: Call::Strict(|values| {
            let [all, old, new] = [0, 1, 2].map(|index| text(&values[index]));
            if new.len() > old.len() {
                check_text(all.len() + all.matches(old).count() * (new.len() - old.len()))?;
            }
            Ok(Value::text(all.replace(old, new)))
        }),
    },
    Function {
        name: "INSTR",
        help: "Returns the position of the second string within the first, counting from 1, or 0 if it is not found. The \
               third argument is the position at which the search starts. A negative start counts from the end and searches \
               backward. The fourth argument selects which occurrence to find.",
        signatures: &[
            "(VARCHAR, VARCHAR) INT",
            "(VARCHAR, VARCHAR, INT) INT",
            "(VARCHAR, VARCHAR, INT, INT) INT",
        ],
        examples: &[
            ("INSTR('stream', 'ea')", "4"),
            ("INSTR('stream', 'x')", "0"),
            ("INSTR('corporate floor', 'or', 3, 2)", "14"),
            ("INSTR('corporate floor', 'or', -3, 2)", "2"),
            ("INSTR('😀 hi', 'hi')", "4"),
            ("INSTR(null, 'a')", "0"),
        ],
        call: Call::Lenient(|values| {
            let (Some(all), Some(part)) = (values[0].as_text(), values[1].as_text()) else {
                return Ok(Value::Integer(0));
            };
            if values[2..].iter().any(Value::is_null) {
                return Ok(Value::Null);
            }
            let (from, occurrence) = (values.get(2).map_or(1, whole), values.get(3).map_or(1, whole));
            Ok(Value::Integer(position(all, part, from, occurrence) as i32))
        }),
    },
    Function {
        name: "INITCAP",
        help: "Converts the first letter of each word to uppercase, and all other letters to lowercase.",
        signatures: &["(VARCHAR) VARCHAR"],
        examples: &[("INITCAP('hello WORLD')", "\"Hello World\"")],
        call: Call::Strict(|values| {
            let mut begins = true;
            let mut result = String::new();
            // Java's function drops the spaces before the first word.
            for character in text(&values[0]).to_lowercase().trim_start_matches(is_space).chars() {
                if begins {
                    result.extend(character.to_uppercase());
                } else {
                    result.push(character);
                }
                begins = is_space(character);
            }
            Ok(Value::text(result))
        }),
    },
    Function {
        name: "LPAD",
        help: "Pads a string on the left with the third argument until it has the given length. A longer string is truncated.",
        signatures: &["(VARCHAR, INT, VARCHAR) VARCHAR", "(BYTES, INT, BYTES) BYTES"],
        examples: &[("LPAD('7', 3, '0')", "\"007\""), ("LPAD('1234', 3, '0')", "\"123\"")],
        call: Call::Strict(|values| {
            bytes_as_text(values, |values| {
                Ok(padding(values)?
                    .map_or(Value::Null, |(kept, filling)| of_units(&[filling, kept].concat())))
            })
        }),
    },
    Function {
        name: "RPAD",
        help: "Pads a string on the right with the third argument until it has the given length. A longer string is \
               truncated.",
        signatures: &["(VARCHAR, INT, VARCHAR) VARCHAR", "(BYTES, INT, BYTES) BYTES"],
        examples: &[("RPAD('7', 3, '0')", "\"700\"")],
        call: Call::Strict(|values| {
            bytes_as_text(values, |values| {
                Ok(padding(values)?
                    .map_or(Value::Null, |(kept, filling)| of_units(&[kept, filling].concat())))
            })
        }),
    },
    Function {
        name: "SPLIT",
        help: "Splits a string at each occurrence of the delimiter in the second argument.",
        signatures: &["(VARCHAR, VARCHAR) ARRAY<VARCHAR>", "(BYTES, BYTES) ARRAY<BYTES>"],
        examples: &[("SPLIT('a,b', ',')", "[\"a\",\"b\"]")],
        call: Call::Strict(|values| {
            bytes_as_text(values, |values| {
                let (all, delimiter) = (text(&values[0]), text(&values[1]));
                match delimiter {
                    _ if all.is_empty() => array_of_texts([""]),
                    "" => array_of_texts(all.chars().map(String::from)),
                    _ => array_of_texts(all.split(delimiter)),
                }
            })
        }),
    },
];

/// The position of a part in a text, counted from 1; 0 if it is not found. The search starts at `from`: if that is negative, it counts from
/// the end, and the search goes backwards. `occurrence` is counted from 1; occurrences may overlap.
fn position(all: &str, part: &str, from: i64, occurrence: i64) -> i64 {
    let length = all.encode_utf16().count() as i64;
    if from == 0 || from.abs() > length || occurrence < 1 {
        return 0;
    }
    if part.is_empty() {
        return if from > 0 { from } else { length + from + 2 };
    }
    // The byte offset after this number of units. If the last one is half a character, `takes_half` includes the whole character.
    let byte_behind = |units: i64, takes_half: bool| {
        let mut passed = 0;
        let is_before = |character: &char| {
            let start = passed;
            passed += character.len_utf16() as i64;
            if takes_half { start < units } else { passed <= units }
        };
        all.chars().take_while(is_before).map(char::len_utf8).sum::<usize>()
    };
    let first_length = part.chars().next().map_or(0, char::len_utf8);
    let last_length = part.chars().next_back().map_or(0, char::len_utf8);
    let (mut start, mut end) = if from > 0 {
        (byte_behind(from - 1, true), all.len())
    } else {
        (0, byte_behind(length + from + 1, false))
    };
    for number in 1.. {
        let found = if from > 0 { all[start..end].find(part) } else { all[start..end].rfind(part) };
        let Some(at) = found.map(|at| start + at) else { return 0 };
        if number == occurrence {
            return all[..at].encode_utf16().count() as i64 + 1;
        }
        if from > 0 {
            start = at + first_length;
        } else {
            end = at + part.len() - last_length;
        }
    }
    0
}

/// The character of a code, or the text of escapes `\uXXXX`. These are units of UTF-16, of which some characters need two.
fn character(code: &Value) -> Option<String> {
    let Some(escapes) = code.as_text() else {
        return char::from_u32(u32::try_from(code.as_whole()?).ok()?).map(String::from);
    };
    let (mut units, mut rest) = (Vec::new(), escapes);
    while let Some(escape) = rest.strip_prefix("\\u") {
        let (digits, after) = escape.split_at_checked(4)?;
        let is_hex = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        units.push(is_hex.then(|| u16::from_str_radix(digits, 16).ok())??);
        rest = after;
    }
    let characters = String::from_utf16(&units).ok().filter(|characters| !characters.is_empty())?;
    Some(characters + rest)
}

/// The longest text that `LPAD` and `RPAD` return.
const PADDED_MAX: usize = 1 << 20;

/// The start of a text that is kept, and its padding.
type Padding = (Vec<u16>, Vec<u16>);

/// `None` if the length is negative or the padding is empty.
fn padding(values: &[Value]) -> Result<Option<Padding>, Fault> {
    let (length, filling) = (whole(&values[1]), units(text(&values[2])));
    let Ok(length) = usize::try_from(length) else { return Ok(None) };
    if filling.is_empty() {
        return Ok(None);
    }
    if length > PADDED_MAX {
        return Err(Fault::new(format!(
            "a string of {length} characters exceeds the maximum length of {PADDED_MAX}"
        )));
    }
    let mut kept = units(text(&values[0]));
    kept.truncate(length);
    let missing = length - kept.len();
    Ok(Some((kept, filling.into_iter().cycle().take(missing).collect())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instr_counts_as_ksqldb_does() {
        for (all, part, from, occurrence, expected) in [
            ("aaa", "aa", 1, 2, 2),
            ("aaa", "aa", -1, 2, 1),
            ("abcabc", "abc", 2, 1, 4),
            ("abcabc", "abc", -2, 1, 1),
            ("abc", "c", 0, 1, 0),
            ("abc", "a", 4, 1, 0),
            ("abc", "a", -4, 1, 0),
            ("abc", "a", 1, 0, 0),
            ("abc", "", 2, 1, 2),
            ("", "", 1, 1, 0),
            ("😀😀a", "😀", 2, 1, 3),
            ("a😀b", "b", 1, 1, 4),
        ] {
            assert_eq!(position(all, part, from, occurrence), expected, "{all} {part} {from} {occurrence}");
        }
    }
}
