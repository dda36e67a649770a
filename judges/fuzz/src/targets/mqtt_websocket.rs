//! The handshake and the frames of MQTT over WebSocket.

use bytes::BytesMut;
use ottla_gateway::mqtt::{Access, Origins, Transport};

use crate::Target;

pub(super) const TARGET: Target = Target::new("mqtt_websocket", run, seeds);

const REQUEST: &[u8] =
    b"GET /mqtt HTTP/1.1\r\nHost: localhost\r\nOrigin: https://a.example\r\nUpgrade: websocket\r\n\
    Connection: Upgrade\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\
    Sec-WebSocket-Protocol: mqtt\r\n\r\n";

/// The input as a whole connection, and as the frames behind a valid request. How it is cut into reads must not matter.
fn run(input: &[u8]) {
    for bytes in [input, &[REQUEST, input].concat()] {
        let whole = receive(bytes, usize::MAX);
        assert!(whole.0.len() <= bytes.len(), "packets are longer than their frames");
        for piece in [1, 7] {
            assert_eq!(receive(bytes, piece), whole);
        }
    }
}

/// The bytes of packets, and the transport's own output.
fn receive(bytes: &[u8], piece: usize) -> (BytesMut, BytesMut) {
    let origins = Origins::new("https://a.example", Access::ThisMachine);
    let (mut transport, mut packets, mut output) = (Transport::default(), BytesMut::new(), BytesMut::new());
    for bytes in bytes.chunks(piece) {
        transport.receive(bytes, &origins, &mut packets, &mut output);
    }
    transport.close(&mut output);
    (packets, output)
}

fn seeds() -> Vec<Vec<u8>> {
    let seeds: [&[u8]; 4] = [
        REQUEST,
        b"\x82\x82\x01\x02\x03\x04\xc1\x02\x88\x82\0\0\0\0\x03\xe8",
        b"\x02\x81\0\0\0\0\xc0\x89\x82\x01\x02\x03\x04ab\x8a\x80\0\0\0\0\x80\xfe\0\x01\0\0\0\0\0",
        b"\x82\xff\0\0\0\0\0\x01\0\0\x01\x02\x03\x04payload",
    ];
    seeds.map(<[u8]>::to_vec).into()
}
