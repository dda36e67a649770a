//! RESP, the protocol of Redis, in its second version.

use ottla_connect_data::Bytes;

/// Replies within replies: a transaction has one level, modules may add some.
const DEPTH_MAX: usize = 8;

/// A command with its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Command(pub(super) Vec<Bytes>);

/// A reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Reply {
    /// `+OK`
    Text(String),
    /// `-ERR …`
    Error(String),
    /// `:1`
    Integer(i64),
    /// Bytes, or none.
    Bytes(Option<Bytes>),
    /// Several replies, or none.
    List(Option<Vec<Reply>>),
}

/// What arrived is no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the server does not use the Redis protocol")]
pub(super) struct Malformed;

impl Command {
    /// A command whose parts are text.
    pub(super) fn of(parts: &[&str]) -> Self {
        Self(parts.iter().map(|part| Bytes::copy_from_slice(part.as_bytes())).collect())
    }

    /// Appends the command as it is sent.
    pub(super) fn encode(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(format!("*{}\r\n", self.0.len()).as_bytes());
        for part in &self.0 {
            buffer.extend_from_slice(format!("${}\r\n", part.len()).as_bytes());
            buffer.extend_from_slice(part);
            buffer.extend_from_slice(b"\r\n");
        }
    }
}

impl Reply {
    /// The text of a string; none for other replies.
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Bytes(Some(bytes)) => str::from_utf8(bytes).ok(),
            _ => None,
        }
    }

    /// The elements of a list; none for other replies.
    pub(super) fn elements(&self) -> &[Self] {
        match self {
            Self::List(Some(replies)) => replies,
            _ => &[],
        }
    }

    /// Its error, or the first one of a transaction.
    pub(super) fn error(&self) -> Option<&str> {
        match self {
            Self::Error(error) => Some(error),
            other => other.elements().iter().find_map(Self::error),
        }
    }

    /// The first reply of a buffer with its length, or none if it has not arrived as a whole.
    pub(super) fn decode(buffer: &[u8]) -> Result<Option<(Self, usize)>, Malformed> {
        decode(buffer, DEPTH_MAX)
    }
}

fn decode(buffer: &[u8], depth: usize) -> Result<Option<(Reply, usize)>, Malformed> {
    let Some(kind) = buffer.first() else { return Ok(None) };
    if !b"+-:$*".contains(kind) {
        return Err(Malformed);
    }
    let Some(end) = buffer.windows(2).position(|pair| pair == b"\r\n") else { return Ok(None) };
    let line = String::from_utf8_lossy(&buffer[1..end]);
    let mut used = end + 2;
    let number = || line.parse::<i64>().map_err(|_| Malformed);
    let reply = match kind {
        b'+' => Reply::Text(line.into_owned()),
        b'-' => Reply::Error(line.into_owned()),
        b':' => Reply::Integer(number()?),
        b'$' => match usize::try_from(number()?) {
            Err(_) => Reply::Bytes(None),
            Ok(length) => {
                let Some(bytes) = buffer[used..].get(..length) else { return Ok(None) };
                if buffer.len() < used + length + 2 {
                    return Ok(None);
                }
                used += length + 2;
                Reply::Bytes(Some(Bytes::copy_from_slice(bytes)))
            }
        },
        _ => match usize::try_from(number()?) {
            Err(_) => Reply::List(None),
            Ok(_) if depth == 0 => return Err(Malformed),
            Ok(count) => {
                let mut replies = Vec::new();
                for _ in 0..count {
                    let Some((reply, length)) = decode(&buffer[used..], depth - 1)? else { return Ok(None) };
                    replies.push(reply);
                    used += length;
                }
                Reply::List(Some(replies))
            }
        },
    };
    Ok(Some((reply, used)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn commands_are_lists_of_bytes() {
        let mut buffer = Vec::new();
        Command::of(&["SET", "a", ""]).encode(&mut buffer);
        assert_eq!(buffer, b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$0\r\n\r\n");
    }

    #[test]
    fn replies_are_read_once_they_are_whole() {
        let bytes = |text: &'static str| Reply::Bytes(Some(Bytes::from_static(text.as_bytes())));
        for (text, expected) in [
            ("+OK\r\n", Reply::Text("OK".to_owned())),
            ("-ERR no\r\n", Reply::Error("ERR no".to_owned())),
            (":-12\r\n", Reply::Integer(-12)),
            ("$4\r\na\r\nb\r\n", bytes("a\r\nb")),
            ("$-1\r\n", Reply::Bytes(None)),
            ("*-1\r\n", Reply::List(None)),
            (
                "*2\r\n:1\r\n*1\r\n$0\r\n\r\n",
                Reply::List(Some(vec![Reply::Integer(1), Reply::List(Some(vec![bytes("")]))])),
            ),
        ] {
            for length in 0..text.len() {
                assert_eq!(Reply::decode(&text.as_bytes()[..length]), Ok(None), "{length} bytes of {text:?}");
            }
            let more = format!("{text}+X");
            assert_eq!(Reply::decode(more.as_bytes()), Ok(Some((expected, text.len()))));
        }
        for wrong in ["HTTP/1.1 400", "$x\r\n", &"*1\r\n".repeat(9)] {
            assert_eq!(Reply::decode(wrong.as_bytes()), Err(Malformed), "{wrong:?}");
        }
        assert_eq!(Reply::decode(b"*9223372036854775807\r\n"), Ok(None));
        assert_eq!(Reply::decode(b"$9223372036854775807\r\n"), Ok(None));
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_without_panic(bytes in proptest::collection::vec(prop_oneof![Just(b'*'), Just(b'$'), Just(b'\r'), Just(b'\n'), b'0'..=b'9', any::<u8>()], 0..64)) {
            if let Ok(Some((_, length))) = Reply::decode(&bytes) {
                prop_assert!(length <= bytes.len());
            }
        }
    }
}
