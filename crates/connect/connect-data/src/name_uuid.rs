//! The UUID that stands for a name, as in Java.

use md5::{Digest, Md5};

/// Java's `UUID.nameUUIDFromBytes`: version 3, from a hash without a namespace.
pub fn name_uuid(name: &[u8]) -> String {
    let mut bytes: [u8; 16] = Md5::digest(name).into();
    bytes[6] = bytes[6] & 0x0F | 0x30;
    bytes[8] = bytes[8] & 0x3F | 0x80;
    ottla_java::uuid::text(&bytes)
}
