//! The names of tables, columns and channels, which are those of the Java class.

use ottla_java::order::hash_code;

/// The name that Snowflake stores for one in SQL: in capitals, unless it has quotes.
pub(super) fn resolved(name: &str) -> String {
    match name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
        Some(exact) => exact.replace("\"\"", "\""),
        None => name.to_uppercase(),
    }
}

/// A name that needs no quotes. One that had to change gets a hash, so that it stays apart from others.
pub(super) fn sanitized(name: &str) -> String {
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || matches!(sign, '_' | '$');
    let starts_well =
        |name: &str| name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
    if name.len() > 1 && starts_well(name) && name.chars().all(is_plain) {
        return name.to_ascii_uppercase();
    }
    let rest = name.replace(".*", "");
    let signs = rest
        .encode_utf16()
        .map(|unit| char::from_u32(unit.into()).filter(|sign| is_plain(*sign)).unwrap_or('_'));
    let start = if starts_well(&rest) { "" } else { "_" };
    format!(
        "{start}{}_{}",
        signs.collect::<String>().to_ascii_uppercase(),
        hash_code(name).cast_signed().wrapping_abs()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_names_get_a_hash() {
        assert_eq!(["orders", "a-b", "12"].map(sanitized), ["ORDERS", "A_B_94710", "_12_1569"]);
        assert_eq!(["shop", "\"a\"\"b\""].map(resolved), ["SHOP", "a\"b"]);
    }
}
