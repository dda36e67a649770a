//! Numbers as spreadsheets show them: `1,234.50`, `1.234,50 €`, `(12.00)`, `15%`, `1.5E-03`.

use std::net::Ipv4Addr;

use super::is_digits;

const CURRENCIES: &[&str] = &["€", "$", "£", "¥", "EUR", "USD", "GBP", "CHF"];
/// Separators of thousands that go with either decimal mark.
const SPACES: [char; 5] = [' ', '\u{a0}', '\u{202f}', '\'', '’'];

/// What stands between a number's whole part and its fraction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalMark {
    /// `1,234.5`
    Point,
    /// `1.234,5`
    Comma,
}

/// A text that is a number with at least one of the decimal marks.
#[derive(Debug)]
pub(crate) struct NumberText<'a> {
    is_negative: bool,
    /// Digits, with the decimal mark and separators of thousands.
    digits: &'a str,
    /// The exponent with its letter, or nothing.
    exponent: &'a str,
    is_percent: bool,
    pub(crate) currency: Option<&'static str>,
}

impl<'a> NumberText<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let mut number =
            Self { is_negative: false, digits: text, exponent: "", is_percent: false, currency: None };
        if is_digits(text) {
            return number.fits(DecimalMark::Point).then_some(number);
        }
        number.take_currency();
        // Accountants write negative amounts so. Without a fraction or a currency, it is rather a note or a range.
        let amount = number.digits.strip_prefix('(').and_then(|inner| inner.strip_suffix(')'));
        let amount = amount.or_else(|| number.digits.strip_suffix('-'));
        let amount = amount.filter(|amount| number.currency.is_some() || !is_digits(amount));
        if let Some(rest) = number.digits.strip_prefix(['-', '−']).or(amount) {
            (number.is_negative, number.digits) = (true, rest);
            number.take_currency();
        }
        if let Some(rest) = number.digits.strip_suffix('%') {
            (number.is_percent, number.digits) = (true, rest.trim_end());
        } else if let Some(at) = number.digits.find(['e', 'E']) {
            (number.digits, number.exponent) = number.digits.split_at(at);
            let power = &number.exponent[1..];
            // `12E3` is rather the code of a product.
            let unsigned = (!is_digits(number.digits)).then_some(power);
            power.strip_prefix(['+', '-']).or(unsigned).filter(|power| is_digits(power))?;
        }
        let fits = number.fits(DecimalMark::Point) || number.fits(DecimalMark::Comma);
        (fits && text.parse::<Ipv4Addr>().is_err()).then_some(number)
    }

    fn take_currency(&mut self) {
        if self.currency.is_some() {
            return;
        }
        let is_digit = |letter: char| letter.is_ascii_digit();
        if self.digits.starts_with(is_digit) && self.digits.ends_with(is_digit) {
            return;
        }
        for currency in CURRENCIES {
            if let Some(rest) =
                self.digits.strip_prefix(currency).or_else(|| self.digits.strip_suffix(currency))
            {
                (self.currency, self.digits) = (Some(*currency), rest.trim());
                return;
            }
        }
    }

    /// The whole part with its separators, and the fraction.
    fn split(&self, mark: DecimalMark) -> Option<(&'a str, &'a str)> {
        let (decimal, thousands) = match mark {
            DecimalMark::Point => (b'.', ','),
            DecimalMark::Comma => (b',', '.'),
        };
        let (whole, fraction) = match self.digits.bytes().position(|byte| byte == decimal) {
            Some(at) => (&self.digits[..at], Some(&self.digits[at + 1..]).filter(|rest| is_digits(rest))?),
            None => (self.digits, ""),
        };
        let Some(separator) = whole.chars().find(|letter| !letter.is_ascii_digit()) else {
            let is_whole = whole == "0" || !whole.starts_with('0');
            return (is_whole && !self.digits.is_empty()).then_some((whole, fraction));
        };
        let mut groups = whole.split(separator);
        let is_grouped = (separator == thousands || SPACES.contains(&separator))
            && self.exponent.is_empty()
            && groups
                .next()
                .is_some_and(|first| first.len() <= 3 && is_digits(first) && !first.starts_with('0'))
            && groups.all(|group| group.len() == 3 && is_digits(group));
        is_grouped.then_some((whole, fraction))
    }

    pub(crate) fn fits(&self, mark: DecimalMark) -> bool {
        self.split(mark).is_some()
    }

    pub(crate) fn has_marks(&self) -> bool {
        self.digits.bytes().any(|byte| matches!(byte, b'.' | b','))
    }

    /// Whether this is how spreadsheets save a long number, such as an id, after they have dropped its last digits.
    pub(crate) fn is_cut(&self) -> bool {
        let power = self.exponent.strip_prefix("E+").and_then(|power| power.parse::<usize>().ok());
        let digits = self.digits.bytes().filter(u8::is_ascii_digit).count();
        power.is_some_and(|power| (11..30).contains(&power) && digits <= power)
    }

    /// The number as JSON has it, with all its digits.
    pub(crate) fn json(&self, mark: DecimalMark) -> Option<String> {
        let (whole, fraction) = self.split(mark)?;
        let mut digits = String::with_capacity(self.digits.len() + 4);
        if self.is_percent {
            digits.push_str("00");
        }
        digits.extend(whole.chars().filter(char::is_ascii_digit));
        let (whole, hundredths) = digits.split_at(digits.len() - if self.is_percent { 2 } else { 0 });
        let whole = whole.trim_start_matches('0');
        let sign = if self.is_negative { "-" } else { "" };
        let whole = if whole.is_empty() { "0" } else { whole };
        let point = if hundredths.is_empty() && fraction.is_empty() { "" } else { "." };
        Some([sign, whole, point, hundredths, fraction, self.exponent].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_with_each_decimal_mark() {
        for (text, with_point, with_comma) in [
            ("12345678901234567890123", "12345678901234567890123", "12345678901234567890123"),
            ("1.234", "1.234", "1234"),
            ("1,234", "1234", "1.234"),
            ("0,234", "", "0.234"),
            ("-1.234,50 €", "", "-1234.50"),
            ("($1,234.50)", "-1234.50", ""),
            ("-$5", "-5", "-5"),
            ("19.99-", "-19.99", ""),
            ("1\u{202f}234,5", "", "1234.5"),
            ("1'234.5", "1234.5", ""),
            ("1.000.000.000", "", "1000000000"),
            ("7,5 %", "", "0.075"),
            ("150%", "1.50", "1.50"),
            ("1,5E-03", "", "1.5E-03"),
            (".5", "0.5", ""),
        ] {
            let number = NumberText::parse(text).expect(text);
            let json = |mark| number.json(mark).unwrap_or_default();
            assert_eq!((&*json(DecimalMark::Point), &*json(DecimalMark::Comma)), (with_point, with_comma));
        }
    }

    #[test]
    fn texts_with_digits_are_no_numbers() {
        for text in
            ["007", "12E3", "192.168.100.200", "1.2.3", "12,34,56", "(12)", "1.", "-", "%", "€", "01.5"]
        {
            assert!(NumberText::parse(text).is_none(), "{text}");
        }
    }
}
