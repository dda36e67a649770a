//! Nonces and salts.

/// Creates a nonce or a salt from random bytes: letters and digits, each from five bits of one byte.
///
/// Twenty-six bytes give the 130 bits that Kafka uses.
pub fn nonce(random: [u8; 26]) -> String {
    const DIGITS: &[u8; 32] = b"0123456789abcdefghijklmnopqrstuv";
    random.iter().map(|byte| char::from(DIGITS[usize::from(byte % 32)])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nonces_have_only_letters_and_digits() {
        let mut random = [0; 26];
        random.iter_mut().zip(0..).for_each(|(byte, number)| *byte = number * 9);
        assert_eq!(nonce(random), "09ir4dmv8hq3clu7gp2bkt6fo1");
    }
}
