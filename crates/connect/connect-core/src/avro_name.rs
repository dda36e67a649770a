//! Names that are valid in Avro.

/// The name with an underscore for each character that Avro does not allow, as Debezium's adjustment `avro`
/// makes it. With `is_unicode`, as `avro_unicode` does, the code of the character follows, and underscores are
/// replaced as well.
///
/// The separator `.` may stay: the names of schemas have parts, those of fields do not.
pub fn avro_name(name: &str, separator: char, is_unicode: bool) -> String {
    let is_letter = |c: char| c.is_ascii_alphabetic() || c == '_' && !is_unicode;
    let mut adjusted = String::with_capacity(name.len());
    for (at, c) in name.chars().enumerate() {
        let is_inner = at > 0 && (c.is_ascii_digit() || c == separator && separator == '.');
        if is_letter(c) || is_inner {
            adjusted.push(c);
            continue;
        }
        replace(c, is_unicode, &mut adjusted);
        if at == 0 && c.is_ascii_digit() && !is_unicode {
            adjusted.push(c);
        }
    }
    adjusted
}

fn replace(c: char, is_unicode: bool, adjusted: &mut String) {
    for unit in c.encode_utf16(&mut [0; 2]) {
        adjusted.push('_');
        if is_unicode {
            let code = format!("{unit:x}");
            let zeros = if code.len() <= 2 { "00" } else { "" };
            adjusted.extend(["u", zeros, &code]);
        }
    }
}
