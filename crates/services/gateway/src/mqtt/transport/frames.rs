//! The frames of WebSocket (RFC 6455, section 5).
//!
//! ```text
//! final (1 bit), reserved (3), opcode (4), masked (1), length (7; 126 and 127 announce 2 and 8 bytes of it), mask (4 bytes), payload
//! ```
//!
//! MQTT is a stream of bytes, whose packets need not begin or end with a frame. So a payload is passed on as it arrives: no frame is kept,
//! and the limit on packets is the only one that is needed.

use bytes::{BufMut as _, BytesMut};

const FINAL: u8 = 0x80;
const RESERVED: u8 = 0x70;
const MASKED: u8 = 0x80;

const CONTINUATION: u8 = 0x0;
const TEXT: u8 = 0x1;
const BINARY: u8 = 0x2;
const CLOSE: u8 = 0x8;
const PING: u8 = 0x9;
const PONG: u8 = 0xa;

/// The longest payload of a control frame, and the longest whose length fits into the second byte.
const SHORT_MAX: u8 = 125;

/// Why no more frames are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Close {
    code: u16,
    /// None if the client has closed properly.
    pub(super) problem: Option<&'static str>,
}

impl Close {
    pub(super) const NORMAL: Self = Self { code: 1000, problem: None };

    fn protocol_error(problem: &'static str) -> Self {
        Self { code: 1002, problem: Some(problem) }
    }

    pub(super) fn write(self, output: &mut BytesMut) {
        let reason = self.problem.unwrap_or_default();
        write_header(CLOSE, 2 + reason.len(), output);
        output.put_u16(self.code);
        output.extend_from_slice(reason.as_bytes());
    }
}

/// Reads the frames of a client.
#[derive(Debug, Default)]
pub(super) struct Frames {
    /// The start of the next frame's header.
    header: Vec<u8>,
    frame: Option<Frame>,
    /// Whether a message has begun whose last frame has not.
    is_in_message: bool,
}

/// A frame whose header has arrived.
#[derive(Debug)]
struct Frame {
    opcode: u8,
    /// Its first byte is the one for the next byte of the payload.
    mask: [u8; 4],
    bytes_left: u64,
    /// The payload so far, if this is a control frame.
    control: BytesMut,
}

impl Frames {
    /// Appends the payloads of binary frames to `packets`, and the answers to pings to `output`.
    pub(super) fn receive(
        &mut self,
        mut bytes: &[u8],
        packets: &mut BytesMut,
        output: &mut BytesMut,
    ) -> Result<(), Close> {
        loop {
            let Some(frame) = &mut self.frame else {
                let Some((byte, rest)) = bytes.split_first() else { return Ok(()) };
                bytes = rest;
                self.header.push(*byte);
                self.frame = self.read_header()?;
                continue;
            };
            let length = usize::try_from(frame.bytes_left).map_or(bytes.len(), |left| left.min(bytes.len()));
            let (payload, rest) = bytes.split_at(length);
            bytes = rest;
            frame.unmask(payload, packets);
            if frame.bytes_left > 0 {
                return Ok(());
            }
            match frame.opcode {
                CLOSE if frame.control.len() == 1 => {
                    return Err(Close::protocol_error(
                        "WebSocket: a close frame has an incomplete status code",
                    ));
                }
                CLOSE => return Err(Close::NORMAL),
                PING => {
                    write_header(PONG, frame.control.len(), output);
                    output.extend_from_slice(&frame.control);
                }
                _ => {}
            }
            self.frame = None;
        }
    }

    /// None if more bytes must arrive.
    fn read_header(&mut self) -> Result<Option<Frame>, Close> {
        let [first, second, rest @ ..] = &self.header[..] else { return Ok(None) };
        let (opcode, is_final, short_length) = (first & 0x0f, first & FINAL != 0, second & !MASKED);
        let problem = match opcode {
            _ if first & RESERVED != 0 => Some("WebSocket: a reserved bit is set"),
            _ if second & MASKED == 0 => Some("WebSocket: a client must mask its frames"),
            TEXT => {
                return Err(Close {
                    code: 1003,
                    problem: Some("WebSocket: MQTT requires binary frames, not text"),
                });
            }
            BINARY => self
                .is_in_message
                .then_some("WebSocket: a new message began before the previous message ended"),
            CONTINUATION => (!self.is_in_message).then_some("WebSocket: unexpected continuation frame"),
            CLOSE | PING | PONG => (!is_final || short_length > SHORT_MAX)
                .then_some("WebSocket: a control frame is fragmented or too long"),
            _ => Some("WebSocket: a frame has an unknown opcode"),
        };
        if let Some(problem) = problem {
            return Err(Close::protocol_error(problem));
        }
        let (bytes_left, mask) = match (short_length, rest) {
            (..=SHORT_MAX, &[a, b, c, d]) => (short_length.into(), [a, b, c, d]),
            (126, &[high, low, a, b, c, d]) => (u16::from_be_bytes([high, low]).into(), [a, b, c, d]),
            (127, &[ref length @ .., a, b, c, d]) if length.len() == 8 => {
                (length.iter().fold(0, |length, byte| length << 8 | u64::from(*byte)), [a, b, c, d])
            }
            _ => return Ok(None),
        };
        if bytes_left >> 63 != 0 {
            return Err(Close::protocol_error("WebSocket: the highest bit of a length is set"));
        }
        if opcode < CLOSE {
            self.is_in_message = !is_final;
        }
        self.header.clear();
        Ok(Some(Frame { opcode, mask, bytes_left, control: BytesMut::new() }))
    }
}

impl Frame {
    fn unmask(&mut self, payload: &[u8], packets: &mut BytesMut) {
        let target = if self.opcode < CLOSE { packets } else { &mut self.control };
        let start = target.len();
        target.extend_from_slice(payload);
        target[start..].iter_mut().zip(self.mask.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
        self.mask.rotate_left(payload.len() % 4);
        self.bytes_left -= payload.len() as u64;
    }
}

/// Begins a frame with so many bytes of packets.
pub(super) fn write_binary_header(length: usize, output: &mut BytesMut) {
    write_header(BINARY, length, output);
}

fn write_header(opcode: u8, length: usize, output: &mut BytesMut) {
    output.put_u8(FINAL | opcode);
    if let Ok(length @ ..=SHORT_MAX) = u8::try_from(length) {
        output.put_u8(length);
    } else if let Ok(length) = u16::try_from(length) {
        output.put_u8(126);
        output.put_u16(length);
    } else {
        output.put_u8(127);
        output.put_u64(length as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// "Hello" with its mask, from section 5.7 of the RFC.
    const HELLO: &[u8] = b"\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58";

    fn receive(bytes: &[u8]) -> Result<(Vec<u8>, Vec<u8>), Close> {
        let (mut frames, mut packets, mut output) = (Frames::default(), BytesMut::new(), BytesMut::new());
        bytes.chunks(3).try_for_each(|bytes| frames.receive(bytes, &mut packets, &mut output))?;
        Ok((packets.into(), output.into()))
    }

    #[test]
    fn ping_within_a_split_message() {
        let bytes =
            [b"\x02\x85", HELLO, b"\x89\x85", HELLO, b"\x8a\x80\0\0\0\0", b"\x80\x85", HELLO].concat();
        assert_eq!(receive(&bytes), Ok((b"HelloHello".to_vec(), b"\x8a\x05Hello".to_vec())));
    }

    #[test]
    fn lengths_of_each_form() {
        for (length, header_length) in [(0, 2), (125, 2), (126, 4), (65_535, 4), (65_536, 10)] {
            let mut frame = BytesMut::new();
            write_binary_header(length, &mut frame);
            assert_eq!(frame.len(), header_length);
            frame[1] |= MASKED;
            let bytes = [&frame[..], &vec![7; 4 + length], b"\x82\x85", HELLO].concat();
            assert_eq!(receive(&bytes).unwrap().0, [&vec![0; length][..], b"Hello"].concat());
        }
    }

    #[test]
    fn announced_length_costs_nothing() {
        assert_eq!(receive(b"\x82\xff\x7f\xff\xff\xff\xff\xff\xff\xff\0\0\0\0ab").unwrap().0, b"ab");
    }

    #[test]
    fn frames_that_break_the_rules() {
        let cases: [(&[u8], u16); 10] = [
            (b"\x81\x80", 1003),
            (b"\x82\x00", 1002),
            (b"\xc2\x80", 1002),
            (b"\x83\x80", 1002),
            (b"\x80\x80", 1002),
            (b"\x02\x80\0\0\0\0\x82\x80", 1002),
            (b"\x09\x80", 1002),
            (b"\x89\xfe", 1002),
            (b"\x88\x81\0\0\0\0\x03", 1002),
            (b"\x82\xff\x80\0\0\0\0\0\0\0\0\0\0\0", 1002),
        ];
        for (bytes, code) in cases {
            assert_eq!(receive(bytes).map_err(|close| close.code), Err(code), "{bytes:?}");
        }
    }
}
