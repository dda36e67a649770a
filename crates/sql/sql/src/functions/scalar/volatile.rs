//! Functions that read the clock, the time zone or random numbers. No other functions do.

use jiff::tz::TimeZone;
use rustix::rand::{GetRandomFlags, getrandom};

use super::super::{Call, Fault, Function};
use crate::types::Value;

/// The time zone of the system, or of `TZ`.
pub(crate) fn system_zone() -> TimeZone {
    TimeZone::system()
}

/// Days since 1970 of the current date in the system's time zone.
pub(super) fn today() -> i32 {
    let moment = jiff::Timestamp::from_millisecond(ottla_io::now_ms()).unwrap_or_default();
    let seconds = moment.as_second() + i64::from(system_zone().to_offset(moment).seconds());
    seconds.div_euclid(86_400) as i32
}

fn random<const N: usize>() -> Result<[u8; N], Fault> {
    let mut bytes = [0; N];
    let filled = getrandom(&mut bytes, GetRandomFlags::empty());
    match filled {
        Ok(length) if length == N => Ok(bytes),
        _ => Err(Fault::new("cannot get random numbers from the operating system")),
    }
}

pub(super) const ALL: &[Function] = &[
    Function {
        name: "RANDOM",
        help: "Returns a random number that is at least 0 and less than 1.",
        signatures: &["() DOUBLE"],
        examples: &[("RANDOM() BETWEEN 0 AND 1", "true")],
        call: Call::Lenient(|_| {
            // As many bits as a double holds.
            Ok(Value::Double((u64::from_be_bytes(random()?) >> 11) as f64 / (1_u64 << 53) as f64))
        }),
    },
    Function {
        name: "UUID",
        help: "Returns a random UUID. With an argument of 16 bytes, it formats those bytes as a UUID.",
        signatures: &["() VARCHAR", "(BYTES) VARCHAR"],
        examples: &[
            ("LEN(UUID())", "36"),
            (
                "UUID(TO_BYTES('000102030405060708090a0b0c0d0e0f', 'hex'))",
                "\"00010203-0405-0607-0809-0a0b0c0d0e0f\"",
            ),
        ],
        call: Call::Strict(|values| {
            let bytes = match values {
                [Value::Bytes(bytes)] => match bytes[..].try_into() {
                    Ok(bytes) => bytes,
                    Err(_) => return Ok(Value::Null),
                },
                _ => {
                    let mut bytes: [u8; 16] = random()?;
                    // Version 4, of the usual variant.
                    bytes[6] = bytes[6] & 0x0f | 0x40;
                    bytes[8] = bytes[8] & 0x3f | 0x80;
                    bytes
                }
            };
            let digits = format!("{:032x}", u128::from_be_bytes(bytes));
            let parts = [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]];
            Ok(Value::text(parts.join("-")))
        }),
    },
];
