//! Files as `gzip` writes them, without their time.

use std::io::Write;
use std::sync::Arc;

use flate2::Compression;
use flate2::write::GzEncoder;
use ottla_connect_data::{Schema, Value};

use super::Encoder;

/// A compressed file.
struct Gzip<T> {
    plain: T,
    packed: GzEncoder<Vec<u8>>,
}

/// The file compressed at this level, or as it is without one.
pub(super) fn compressed(plain: impl Encoder + 'static, level: Option<u32>) -> Box<dyn Encoder> {
    match level {
        None => Box::new(plain),
        Some(level) => Box::new(Gzip { plain, packed: GzEncoder::new(Vec::new(), Compression::new(level)) }),
    }
}

impl<T: Encoder> Encoder for Gzip<T> {
    fn add(&mut self, schema: Option<&Arc<Schema>>, value: &Value) -> Result<(), String> {
        self.plain.add(schema, value)?;
        let bytes = self.plain.ready();
        self.packed.write_all(bytes).map_err(|error| error.to_string())?;
        bytes.clear();
        Ok(())
    }

    fn finish(&mut self) -> Result<(), String> {
        self.plain.finish()?;
        self.packed.try_finish().map_err(|error| error.to_string())
    }

    fn ready(&mut self) -> &mut Vec<u8> {
        self.packed.get_mut()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use flate2::read::GzDecoder;

    use super::super::lines::PlainBytes;
    use super::*;

    /// The file whose finished bytes are taken after each so many records.
    fn file(taken_after: usize) -> Vec<u8> {
        let mut file = compressed(PlainBytes::new(b"\n".to_vec()), Some(6));
        let mut bytes = Vec::new();
        for number in 0..10_000 {
            file.add(None, &format!("record {number}").into()).unwrap();
            if number % taken_after == 0 {
                bytes.append(file.ready());
            }
        }
        file.finish().unwrap();
        bytes.append(file.ready());
        bytes
    }

    #[test]
    fn bytes_do_not_depend_on_when_they_are_taken() {
        let bytes = file(1_000_000);
        assert_eq!(file(7), bytes);
        assert_eq!(bytes[4..8], [0; 4], "the time of the file");
        let mut text = String::new();
        GzDecoder::new(&*bytes).read_to_string(&mut text).unwrap();
        assert_eq!(text.lines().count(), 10_000);
        assert!(text.ends_with("record 9998\nrecord 9999\n"));
    }
}
