//! How packets travel on a connection: as they are, or in the frames of WebSocket (RFC 6455). Both share a port, since no packet begins
//! with the `G` of `GET`.

mod frames;
mod handshake;
mod origins;

use bytes::BytesMut;
use ottla_mqtt::codec::{Packet, Version};

pub use origins::{Access, Origins};

use self::frames::{Close, Frames};

/// The transport of one connection, as the server sees it.
#[derive(Debug, Default)]
pub struct Transport(State);

#[derive(Debug, Default)]
enum State {
    /// Nothing has arrived.
    #[default]
    New,
    Plain,
    /// The start of an HTTP request.
    Handshake(Vec<u8>),
    Open(Frames),
    /// No more frames are read. Packets are still sent, such as the answers to the last ones.
    Closing(Close),
    /// The handshake was refused for this reason.
    Refused(String),
}

impl Transport {
    /// Takes bytes from the socket. Appends the bytes of packets to `packets`, and answers of the transport itself to `output`.
    pub fn receive(
        &mut self,
        bytes: &[u8],
        origins: &Origins,
        packets: &mut BytesMut,
        output: &mut BytesMut,
    ) {
        match &mut self.0 {
            State::New => {
                let Some(first) = bytes.first() else { return };
                self.0 = if *first == b'G' { State::Handshake(Vec::new()) } else { State::Plain };
                self.receive(bytes, origins, packets, output);
            }
            State::Plain => packets.extend_from_slice(bytes),
            State::Handshake(request) => {
                let searched = request.len();
                request.extend_from_slice(bytes);
                match handshake::answer(request, searched, origins) {
                    Ok(None) => {}
                    Ok(Some((length, response))) => {
                        output.extend_from_slice(response.as_bytes());
                        self.0 = State::Open(Frames::default());
                        self.receive(&bytes[length - searched..], origins, packets, output);
                    }
                    Err(refusal) => {
                        output.extend_from_slice(refusal.response().as_bytes());
                        self.0 = State::Refused(refusal.problem);
                    }
                }
            }
            State::Open(frames) => {
                if let Err(close) = frames.receive(bytes, packets, output) {
                    self.0 = State::Closing(close);
                }
            }
            State::Closing(_) | State::Refused(_) => {}
        }
    }

    /// Whether no more packets will arrive.
    pub fn has_ended(&self) -> bool {
        matches!(self.0, State::Closing(_) | State::Refused(_))
    }

    /// What the client has done wrong, if that has ended the transport.
    pub fn problem(&self) -> Option<&str> {
        match &self.0 {
            State::Closing(close) => close.problem,
            State::Refused(problem) => Some(problem),
            State::New | State::Plain | State::Handshake(_) | State::Open(_) => None,
        }
    }

    /// Appends a packet. One that cannot be written is left out: it has a text that the client could not read either.
    pub fn send(&self, packet: &Packet, version: Version, output: &mut BytesMut) {
        if matches!(self.0, State::Open(_) | State::Closing(_)) {
            let Ok(size) = packet.size(version) else { return };
            frames::write_binary_header(size, output);
        }
        let _ = packet.encode(version, output);
    }

    /// Appends the last bytes of the connection.
    pub fn close(&self, output: &mut BytesMut) {
        match &self.0 {
            State::Open(_) => Close::NORMAL.write(output),
            State::Closing(close) => close.write(output),
            State::New | State::Plain | State::Handshake(_) | State::Refused(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: &[u8] = b"GET /mqtt HTTP/1.1\r\nHost: localhost:1883\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
        Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n";

    /// The transport, the packets, and the output after an answer to PINGREQ and the end.
    fn converse(bytes: &[u8], piece: usize) -> (Transport, BytesMut, BytesMut) {
        let (mut transport, mut packets, mut output) =
            (Transport::default(), BytesMut::new(), BytesMut::new());
        for bytes in bytes.chunks(piece) {
            transport.receive(bytes, &Origins::new("", Access::ThisMachine), &mut packets, &mut output);
        }
        if !packets.is_empty() {
            transport.send(&Packet::PingResp, Version::V5, &mut output);
        }
        transport.close(&mut output);
        (transport, packets, output)
    }

    #[test]
    fn plain_packets_pass_unchanged() {
        let (_, packets, output) = converse(b"\x10GET", 1);
        assert_eq!((&packets[..], &output[..]), (&b"\x10GET"[..], &b"\xd0\0"[..]));
    }

    #[test]
    fn frames_follow_the_handshake_in_pieces_of_any_size() {
        let bytes = [REQUEST, b"\x82\x82\x01\x02\x03\x04\xc1\x02", b"\x88\x80\0\0\0\0", b"\x82\x81\0\0\0\0x"]
            .concat();
        for piece in 1..=bytes.len() {
            let (transport, packets, output) = converse(&bytes, piece);
            assert_eq!(
                (&packets[..], transport.has_ended(), transport.problem()),
                (&b"\xc0\0"[..], true, None)
            );
            assert!(output.starts_with(b"HTTP/1.1 101 "));
            assert!(output.ends_with(b"\r\n\r\n\x82\x02\xd0\0\x88\x02\x03\xe8"), "{output:?}");
        }
    }

    #[test]
    fn request_without_an_end() {
        let (transport, packets, output) = converse(&b"GET / HTTP/1.1\r\n".repeat(2000), 1000);
        assert!(transport.has_ended() && packets.is_empty() && output.starts_with(b"HTTP/1.1 431 "));
    }
}
