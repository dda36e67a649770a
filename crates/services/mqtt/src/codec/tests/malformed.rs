//! What is refused, with which reason and words.

use bytes::BytesMut;

use super::{Decoder, Version, decode};
use crate::codec::Reason;
use crate::codec::Reason::{
    MalformedPacket, PacketTooLarge, ProtocolError, QuotaExceeded, UnsupportedVersion,
};
use crate::codec::Version::{V3, V5};

#[track_caller]
fn check(version: Version, bytes: &[u8], reason: Reason, message: &str) {
    let fault = decode(version, bytes).expect_err(message);
    assert_eq!((fault.reason, &*fault.message), (reason, message));
}

#[test]
fn outer_form() {
    check(V5, b"\x00\x00", MalformedPacket, "invalid first byte of a packet: 0x00");
    check(V3, b"\xf0\x00", MalformedPacket, "invalid first byte of a packet: 0xf0");
    check(V5, b"GET / HTTP/1.1\r\n", MalformedPacket, "PUBACK: has the wrong flags 0b0111");
    check(V5, b"\x80\x05\0\x01\0\0\0", MalformedPacket, "SUBSCRIBE: has the wrong flags 0b0000");
    check(
        V5,
        b"\xc0\x80\x00",
        MalformedPacket,
        "PINGREQ: the length is not encoded in the minimum number of bytes",
    );
    check(V5, b"\xc0\xff\xff\xff\xff", MalformedPacket, "PINGREQ: the length has more than four bytes");
    check(V5, b"\xc0\x01a", MalformedPacket, "PINGREQ: 1 bytes too many");
}

#[test]
fn connect() {
    check(V5, b"\x10\x06\0\x04MQTT", MalformedPacket, "CONNECT: protocol version: ends after 0 of 1 bytes");
    let message = "CONNECT: asks for version 2 of \"MQIsdp\"; MQTT 3.1, 3.1.1 and 5 are supported";
    check(V3, b"\x10\x0e\0\x06MQIsdp\x02\x02\0\0\0\0", UnsupportedVersion, message);
    check(V3, b"\x10\x0c\0\x04MQTT\x04\x03\0\0\0\0", MalformedPacket, "CONNECT: the reserved flag is set");
    let message = "CONNECT: has flags for a will, but no will";
    check(V3, b"\x10\x0c\0\x04MQTT\x04\x0a\0\0\0\0", MalformedPacket, message);
    let message = "CONNECT: has a password, but no user name, which needs version 5";
    check(V3, b"\x10\x0e\0\x04MQTT\x04\x42\0\0\0\0\0\0", MalformedPacket, message);
    check(V3, b"\x10\x0c\0\x04MQTT\x04\x1e\0\0\0\0", MalformedPacket, "CONNECT: will: QoS 3 is not valid");
    check(
        V3,
        b"\x10\x0e\0\x04MQTT\x04\x02\0\0\0\x02\xc3\x28",
        MalformedPacket,
        "CONNECT: client identifier: is not UTF-8",
    );
    check(
        V3,
        b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01\0",
        MalformedPacket,
        "CONNECT: client identifier: contains the null character",
    );
}

#[test]
fn publish() {
    check(V5, b"\x36\x06\0\x01a\0\x01\0", MalformedPacket, "PUBLISH: QoS 3 is not valid");
    check(V5, b"\x38\x04\0\x01a\0", MalformedPacket, "PUBLISH: has the DUP flag, which requires QoS 1 or 2");
    check(V5, b"\x32\x06\0\x01a\0\0\0", ProtocolError, "PUBLISH: packet identifier: must not be 0");
    check(V3, b"\x30\x03\0\x05a", MalformedPacket, "PUBLISH: topic name: ends after 1 of 5 bytes");
}

#[test]
fn properties() {
    check(V5, b"\x30\x05\0\x01a\x01\x7f", MalformedPacket, "PUBLISH: unknown property 0x7f");
    check(
        V5,
        b"\x30\x07\0\x01a\x03\x21\0\x01",
        MalformedPacket,
        "PUBLISH: does not allow the property receive maximum",
    );
    check(
        V5,
        b"\x30\x06\0\x01a\x02\x01\x02",
        ProtocolError,
        "PUBLISH: payload format indicator: is 2, but must be 0 or 1",
    );
    check(
        V5,
        b"\x30\x08\0\x01a\x04\x01\x01\x01\x01",
        ProtocolError,
        "PUBLISH: payload format indicator: is there twice",
    );
    check(V5, b"\x30\x06\0\x01a\x02\x0b\0", ProtocolError, "PUBLISH: subscription identifier: must not be 0");
    check(V5, b"\x30\x04\0\x01a\x09", MalformedPacket, "PUBLISH: properties: ends after 0 of 9 bytes");
    let repeated = b"\x26\0\0\0\0".repeat(1025);
    let packet = [b"\x30\x8a\x28\0\x01a\x85\x28", &repeated[..]].concat();
    check(V5, &packet, QuotaExceeded, "PUBLISH: user property: occurs more than 1024 times");
}

#[test]
fn subscribe_and_acknowledgements() {
    check(V3, b"\x82\x02\0\x01", ProtocolError, "SUBSCRIBE: has no topic filter");
    check(V3, b"\xa2\x02\0\x01", ProtocolError, "UNSUBSCRIBE: has no topic filter");
    check(V3, b"\x82\x06\0\x01\0\x01a\x04", MalformedPacket, "SUBSCRIBE: options: a reserved bit is set");
    check(
        V5,
        b"\x82\x07\0\x01\0\0\x01a\x30",
        ProtocolError,
        "SUBSCRIBE: options: retain handling 3 is not valid",
    );
    check(V5, b"\x40\x03\0\x01\x92", MalformedPacket, "PUBACK: has the invalid reason code 0x92");
    check(V3, b"\x40\x03\0\x01\0", MalformedPacket, "PUBACK: 1 bytes too many");
    let filters = b"\0\x01a\0".repeat(1025);
    check(
        V3,
        &[b"\x82\x86\x20\0\x01", &filters[..]].concat(),
        QuotaExceeded,
        "SUBSCRIBE: has more than 1024 filters",
    );
}

#[test]
fn first_packet_is_connect_and_not_too_long() {
    let refuse =
        |bytes: &[u8]| Decoder::new(100).decode(&mut BytesMut::from(bytes)).expect_err("it is refused");
    assert_eq!(refuse(b"\xc0").message, "PINGREQ: the first packet must be CONNECT");
    let fault = refuse(b"\x10\x63");
    assert_eq!(
        (fault.reason, &*fault.message),
        (PacketTooLarge, "CONNECT: has 101 bytes, at most 100 are allowed")
    );
    assert_eq!(Decoder::new(100).decode(&mut BytesMut::from(&b"\x10\x62"[..])), Ok(None));
}
