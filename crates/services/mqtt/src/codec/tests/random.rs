//! Packets that are nearly valid.

use proptest::prelude::*;
use proptest::sample::Index;

use super::{Version, decode, encode, samples};

/// A valid packet with a few other bytes in its content.
fn damaged() -> impl Strategy<Value = (Version, Vec<u8>)> {
    let changes = prop::collection::vec((any::<Index>(), prop_oneof![0..4u8, any::<u8>()]), 1..4);
    (any::<Index>(), changes).prop_map(|(sample, changes)| {
        let samples = samples();
        let sample = sample.get(&samples);
        let mut bytes = sample.bytes.clone();
        for (place, byte) in changes {
            if let place @ 2.. = place.index(bytes.len()) {
                bytes[place] = byte;
            }
        }
        (sample.version, bytes)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    #[test]
    fn what_is_read_can_be_written_and_read_again((version, bytes) in damaged()) {
        if let Ok(Some(packet)) = decode(version, &bytes) {
            let written = encode(version, &packet);
            prop_assert!(written.len() <= bytes.len());
            prop_assert_eq!(decode(version, &written), Ok(Some(packet)));
        }
    }

    #[test]
    fn any_bytes_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..40), is_v3: bool) {
        let version = if is_v3 { Version::V3 } else { Version::V5 };
        let mut buffer = bytes::BytesMut::from(&bytes[..]);
        let mut decoder = super::Decoder::with_version(version, usize::MAX);
        while let Ok(Some(packet)) = decoder.decode(&mut buffer) {
            prop_assert!(packet.size(version).is_ok());
        }
    }
}
