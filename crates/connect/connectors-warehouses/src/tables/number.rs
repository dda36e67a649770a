//! Numbers for columns. None is rounded here.

use ottla_connect_data::Decimal;

use super::cell::Cell;
use super::column::Type;

/// No target has wider numbers.
const DIGITS_MAX: i32 = 1000;

const TOO_LARGE: &str = "the number is out of range";
const TOO_FINE: &str = "the number has too many digits after the decimal point";

pub(super) fn of_integer(integer: i64, kind: &Type) -> Result<Cell, String> {
    match *kind {
        Type::Integer { bits, is_signed } => is_within(integer.into(), bits, is_signed)
            .then_some(Cell::Integer(integer))
            .ok_or_else(|| TOO_LARGE.into()),
        Type::Float32 | Type::Float64 => Ok(Cell::Float(integer as f64)),
        _ => of_text(&integer.to_string(), kind),
    }
}

/// For a number such as `12.50` or `1e-7`.
pub(super) fn of_text(text: &str, kind: &Type) -> Result<Cell, String> {
    let number = || text.trim().parse::<Decimal>().map_err(|_| "the text is not a number".to_owned());
    match kind {
        Type::Float32 | Type::Float64 => {
            text.trim().parse().map(Cell::Float).map_err(|_| "the text is not a number".to_owned())
        }
        Type::Text => Ok(Cell::Text(text.to_owned())),
        _ => of_decimal(number()?, kind),
    }
}

pub(super) fn of_decimal(number: Decimal, kind: &Type) -> Result<Cell, String> {
    if number.scale() < -DIGITS_MAX {
        return Err(TOO_LARGE.to_owned());
    }
    match *kind {
        Type::Decimal { precision, scale } => {
            let digits = plain(number.with_scale(scale.cast_signed()).ok_or(TOO_FINE)?);
            let whole = digits.split('.').next().unwrap_or_default().trim_start_matches(['-', '0']);
            let fits = whole.len() <= precision.saturating_sub(scale) as usize;
            fits.then_some(Cell::Decimal(digits)).ok_or_else(|| TOO_LARGE.to_owned())
        }
        Type::Integer { bits, is_signed } => {
            let digits = plain(number.with_scale(0).ok_or(TOO_FINE)?);
            let integer = digits
                .parse()
                .ok()
                .filter(|integer| is_within(*integer, bits, is_signed))
                .ok_or(TOO_LARGE)?;
            Ok(i64::try_from(integer).map_or(Cell::Decimal(digits), Cell::Integer))
        }
        Type::Float32 | Type::Float64 | Type::Text => of_text(&plain(number), kind),
        _ => Err("the column does not accept numbers".to_owned()),
    }
}

/// The digits without an exponent, unless it stands for very many zeros.
pub(super) fn plain(number: Decimal) -> String {
    let text = number.to_string();
    let scale = number.scale();
    match text.split_once('E') {
        Some((mantissa, _)) if (1..=DIGITS_MAX).contains(&scale) => {
            let sign = if mantissa.starts_with('-') { "-" } else { "" };
            format!("{sign}0.{:0>1$}", mantissa.replace(['-', '.'], ""), scale as usize)
        }
        Some(_) if (-DIGITS_MAX..0).contains(&scale) => {
            number.with_scale(0).map_or(text, |whole| whole.to_string())
        }
        _ => text,
    }
}

/// Whether a type of integers holds the number.
pub(crate) const fn is_within(integer: i128, bits: u32, is_signed: bool) -> bool {
    match is_signed {
        true => bits >= 128 || matches!(integer >> (bits - 1), 0 | -1),
        false => integer >= 0 && (bits >= 128 || integer >> bits == 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_at_their_ends() {
        let (byte, unsigned) = (Type::signed(8), Type::Integer { bits: 8, is_signed: false });
        for (integer, kind, fits) in [
            (127, &byte, true),
            (128, &byte, false),
            (-128, &byte, true),
            (-129, &byte, false),
            (255, &unsigned, true),
            (300, &unsigned, false),
            (-1, &unsigned, false),
            (i64::MIN, &Type::INT64, true),
        ] {
            assert_eq!(of_integer(integer, kind).is_ok(), fits, "{integer} {kind}");
        }
        let most = u64::MAX.to_string();
        assert_eq!(of_text(&most, &Type::Integer { bits: 64, is_signed: false }), Ok(Cell::Decimal(most)));
    }

    #[test]
    fn decimals_get_the_scale_of_the_column() {
        let kind = Type::Decimal { precision: 12, scale: 10 };
        let digits = |text| of_text(text, &kind);
        assert_eq!(digits("-1.2e-8"), Ok(Cell::Decimal("-0.0000000120".to_owned())));
        assert_eq!(digits("0"), Ok(Cell::Decimal("0.0000000000".to_owned())));
        assert_eq!(digits("9.9e1"), Ok(Cell::Decimal("99.0000000000".to_owned())));
        assert_eq!(digits("100"), Err(TOO_LARGE.to_owned()));
        assert_eq!(digits("1e999999999"), Err(TOO_LARGE.to_owned()));
        assert_eq!(digits("1e-11"), Err(TOO_FINE.to_owned()));
    }
}
