//! Floating-point numbers as `Double.toString` prints them.
//!
//! Java from release 19 on prints the fewest digits, but at least two, that identify the number. Earlier
//! releases print a digit too many for some numbers (JDK-4511638), such as 1.9999999999999998E23 for 2.0E23.
//! That concerns about three numbers in a thousand, and hardly any that people write.

/// The text of a number. Numbers outside 0.001 to 10,000,000 have an exponent.
pub fn double(number: f64) -> String {
    special(number).unwrap_or_else(|| {
        let rounded = |behind_point: usize| {
            Some(format!("{number:.behind_point$e}")).filter(|text| text.parse() == Ok(number))
        };
        laid_out(&shortest(format!("{number:e}"), 16, rounded))
    })
}

/// The text of a number of 32 bits, by the same rule.
pub fn float(number: f32) -> String {
    special(number.into()).unwrap_or_else(|| {
        let rounded = |behind_point: usize| {
            Some(format!("{number:.behind_point$e}")).filter(|text| text.parse() == Ok(number))
        };
        laid_out(&shortest(format!("{number:e}"), 7, rounded))
    })
}

fn special(number: f64) -> Option<String> {
    let sign = if number.is_sign_negative() { "-" } else { "" };
    match number {
        _ if number.is_nan() => Some("NaN".to_owned()),
        _ if number.is_infinite() => Some(format!("{sign}Infinity")),
        0.0 => Some(format!("{sign}0.0")),
        _ => None,
    }
}

/// Of several shortest texts, Java takes the closest, and of two equally close ones the even one. With fewer
/// than `many` digits there is only one.
fn shortest(text: String, many: usize, rounded: impl Fn(usize) -> Option<String>) -> String {
    let digits = text.bytes().take_while(|byte| *byte != b'e').filter(u8::is_ascii_digit).count();
    match digits {
        1 => rounded(1).unwrap_or(text),
        _ if digits >= many => rounded(digits - 1).unwrap_or(text),
        _ => text,
    }
}

/// Puts the point of a number such as `-1.25e-3` where Java has it.
fn laid_out(scientific: &str) -> String {
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or_default();
    let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |mantissa| ("-", mantissa));
    let digits = mantissa.replace('.', "");
    let digits = match digits.trim_end_matches('0') {
        "" => "0",
        trimmed => trimmed,
    };
    let or_zero = |fraction: &str| if fraction.is_empty() { "0".to_owned() } else { fraction.to_owned() };
    match exponent {
        0..7 => {
            let whole = exponent as usize + 1;
            let padded = format!("{digits:0<whole$}");
            format!("{sign}{}.{}", &padded[..whole], or_zero(&padded[whole..]))
        }
        -3..0 => format!("{sign}0.{}{digits}", "0".repeat((-exponent - 1) as usize)),
        _ => format!("{sign}{}.{}E{exponent}", &digits[..1], or_zero(&digits[1..])),
    }
}
