//! Error codes, strings, ids and ranges of versions.

use bytes::Bytes;
use ottla_wire::{ErrorCode, KafkaString, Uuid, Versions};

#[test]
fn error_codes_have_no_gaps() {
    let numbers: Vec<_> = ErrorCode::ALL.iter().map(|code| code.number()).collect();
    assert_eq!(numbers, (-1..=136).collect::<Vec<_>>());
    assert!(ErrorCode::ALL.iter().all(|&code| ErrorCode::from(code.number()) == code));
}

#[test]
fn stale_metadata_errors_are_retriable() {
    assert!(ErrorCode::NotLeaderOrFollower.is_retriable());
    assert!(ErrorCode::RequestTimedOut.is_retriable());
    assert!(!ErrorCode::InvalidRequest.is_retriable() && !ErrorCode::None.is_retriable());
    assert_eq!(ErrorCode::from(9999), ErrorCode::UnknownServerError);
}

#[test]
fn valid_strings_share_their_buffer() {
    let bytes = Bytes::from_static("größe".as_bytes());
    let text = KafkaString::from_bytes_lossy(bytes.clone());
    assert_eq!(text, "größe");
    assert_eq!(text.as_bytes().as_ptr(), bytes.as_ptr());
    assert_ne!(text.detach().as_bytes().as_ptr(), bytes.as_ptr());
}

/// Java 17 printed the expected strings for the same bytes.
#[test]
fn malformed_utf8_is_replaced_as_in_java() {
    let cases: [(&[u8], &str); 11] = [
        (b"\xed\xa0\x80\xed\xb0\x80", "\u{fffd}\u{fffd}"),
        (b"\xf0\x9f\x98x", "\u{fffd}x"),
        (b"a\xffb", "a\u{fffd}b"),
        (b"\xed\xa0\x80x", "\u{fffd}x"),
        (b"\xed\xa0x", "\u{fffd}x"),
        (b"\xed\xa0", "\u{fffd}"),
        (b"\xe2\x82", "\u{fffd}"),
        (b"\xe2\x82x", "\u{fffd}x"),
        (b"\xc0\xaf", "\u{fffd}\u{fffd}"),
        (b"\xf0\x80\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"),
        (b"\xf4\x90\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"),
    ];
    for (bytes, text) in cases {
        assert_eq!(KafkaString::from_bytes_lossy(Bytes::from_static(bytes)), text, "{bytes:x?}");
    }
}

#[test]
fn uuid_text_matches_kafkas() {
    let id = Uuid::from_halves(1, 2);
    assert_eq!(id.to_string(), "AAAAAAAAAAEAAAAAAAAAAg");
    assert_eq!("AAAAAAAAAAEAAAAAAAAAAg".parse(), Ok(id));
    assert_eq!("AAAAAAAAAAEAAAAAAAAAAg==".parse(), Ok(id));
    assert!("AAAAAAAAAAEAAAAAAAAA".parse::<Uuid>().is_err());
    assert!("AAAAAAAAAAEAAAAAAAAAAg===".parse::<Uuid>().is_err());
    assert!("/AAAAAAAAAEAAAAAAAAAAg".parse::<Uuid>().is_err());
}

#[test]
fn uuid_order_matches_javas() {
    let mut ids = [Uuid::from_halves(1, 0), Uuid::from_halves(u64::MAX, 0), Uuid::from_halves(1, u64::MAX)];
    ids.sort();
    assert_eq!(
        ids,
        [Uuid::from_halves(u64::MAX, 0), Uuid::from_halves(1, u64::MAX), Uuid::from_halves(1, 0)]
    );
}

#[test]
fn random_ids_never_begin_with_a_dash() {
    let mut first = [0xf8, 0x40].into_iter();
    let id = Uuid::random(|| [first.next().unwrap_or(0); 16]);
    assert_eq!(id.0[0], 0x40);
    assert_eq!((id.0[6] >> 4, id.0[8] >> 6), (4, 2));
}

#[test]
fn ranges_print_as_in_kafkas_schemas() {
    let printed = [Versions::NONE, Versions::new(3, 3), Versions::new(3, 13), Versions::new(9, i16::MAX)]
        .map(|versions| versions.to_string());
    assert_eq!(printed, ["none", "3", "3-13", "9+"]);
}

#[test]
fn ranges_include_both_ends() {
    let versions = Versions::new(3, 5);
    assert_eq!(versions.iter().collect::<Vec<_>>(), [3, 4, 5]);
    assert!(!versions.contains(2) && versions.contains(3) && versions.contains(5) && !versions.contains(6));
    assert!(versions.intersect(Versions::new(6, 9)).is_empty());
}
