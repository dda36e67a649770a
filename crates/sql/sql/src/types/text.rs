//! Numbers and bytes as Java writes them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// `1.0`, `1.0E10`: plain between 0.001 and 10,000,000.
pub(crate) fn double_text(number: f64) -> String {
    if number.is_nan() {
        return "NaN".to_owned();
    }
    if number.is_infinite() {
        return if number > 0.0 { "Infinity" } else { "-Infinity" }.to_owned();
    }
    let size = number.abs();
    if number == 0.0 || (1e-3..1e7).contains(&size) {
        return format!("{number:?}");
    }
    let text = format!("{number:E}");
    match text.split_once('E') {
        // Java writes at least two digits: `4.9E-324`, not `5E-324`.
        Some((digits, _)) if !digits.contains('.') => format!("{number:.1E}"),
        _ => text,
    }
}

pub fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_are_formatted_as_in_java() {
        let cases = [
            (1.0, "1.0"),
            (0.001, "0.001"),
            (1e10, "1.0E10"),
            (1.5e-7, "1.5E-7"),
            (5e-324, "4.9E-324"),
            (9_999_999.0, "9999999.0"),
            (1e7, "1.0E7"),
            (-0.0, "-0.0"),
            (f64::INFINITY, "Infinity"),
        ];
        for (number, text) in cases {
            assert_eq!(double_text(number), text);
        }
    }
}
