//! Packets beside their bytes.

mod malformed;
mod random;
mod samples;

use bytes::BytesMut;

use super::{Decoder, Fault, Packet, Version};
use samples::samples;

/// Reads one packet that another has to follow.
fn decode(version: Version, bytes: &[u8]) -> Result<Option<Packet>, Fault> {
    let mut decoder = Decoder::with_version(version, usize::MAX);
    let mut buffer = BytesMut::from(bytes);
    let packet = decoder.decode(&mut buffer)?;
    assert!(packet.is_none() || buffer.is_empty(), "bytes are left");
    Ok(packet)
}

fn encode(version: Version, packet: &Packet) -> Vec<u8> {
    let mut out = BytesMut::new();
    packet.encode(version, &mut out).expect("the packet can be written");
    assert_eq!(packet.size(version), Ok(out.len()));
    out.into()
}

#[test]
fn samples_in_both_directions() {
    for sample in samples() {
        assert_eq!(decode(sample.version, &sample.bytes), Ok(Some(sample.packet.clone())), "{}", sample.name);
        assert_eq!(encode(sample.version, &sample.packet), sample.bytes, "{}", sample.name);
    }
}

/// A packet needs all of its bytes, and takes none of the next one.
#[test]
fn packets_arrive_byte_by_byte() {
    for sample in samples() {
        let mut decoder = Decoder::with_version(sample.version, usize::MAX);
        let mut buffer = BytesMut::new();
        for (index, &byte) in sample.bytes.iter().enumerate() {
            assert_eq!(decoder.decode(&mut buffer), Ok(None), "{} at byte {index}", sample.name);
            buffer.extend_from_slice(&[byte]);
        }
        buffer.extend_from_slice(&[0xc0]);
        assert_eq!(decoder.decode(&mut buffer), Ok(Some(sample.packet)), "{}", sample.name);
        assert_eq!(&buffer[..], [0xc0]);
    }
}

/// Nothing is set aside for a packet that only says that it is long.
#[test]
fn announced_length_costs_nothing() {
    let mut buffer = BytesMut::with_capacity(8);
    buffer.extend_from_slice(&[0x10, 0xff, 0xff, 0xff, 0x7f]);
    assert_eq!(Decoder::new(usize::MAX).decode(&mut buffer), Ok(None));
    assert!(buffer.capacity() < 64);
}

#[test]
fn version_is_that_of_connect() {
    let connects = [
        (&b"\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0"[..], Some(Version::V3)),
        (b"\x10\x0d\0\x04MQTT\x05\x02\0\0\0\0\0", Some(Version::V5)),
        (b"\x10\x0e\0\x06MQIsdp\x03\x02\0\0\0\0", Some(Version::V31)),
        (b"\x10\x0c\0\x04MQTT\x07\x02\0\0\0\0", Some(Version::V5)),
        (b"\x10\x02\0\x04", None),
    ];
    for (bytes, version) in connects {
        let mut decoder = Decoder::new(100);
        // The last ones are refused, and the refusal must be readable.
        let _ = decoder.decode(&mut BytesMut::from(bytes));
        assert_eq!(decoder.version(), version, "{bytes:?}");
    }
}

#[test]
fn version_3_1_has_fewer_rules() {
    let same: [(&[u8], &[u8]); 4] = [
        // SUBSCRIBE and PUBREL with DUP.
        (b"\x8a\x06\0\x01\0\x01a\x01", b"\x82\x06\0\x01\0\x01a\x01"),
        (b"\x6a\x02\0\x01", b"\x62\x02\0\x01"),
        // Flags for a user, a password and the QoS of a will, which are all missing.
        (b"\x10\x0f\0\x06MQIsdp\x03\xca\0\0\0\x01c", b"\x10\x0f\0\x06MQIsdp\x03\x02\0\0\0\x01c"),
        // CONNACK says nothing about the session.
        (b"\x20\x02\x01\0", b"\x20\x02\0\0"),
    ];
    for (loose, strict) in same {
        let packet = decode(Version::V31, loose).expect("it is valid").expect("it is complete");
        assert_eq!(encode(Version::V31, &packet), strict);
    }
    assert!(decode(Version::V3, same[0].0).is_err());
}
