//! Random bytes from the operating system, for ids and salts.

use rustix::io::Errno;
use rustix::rand::{GetRandomFlags, getrandom};

/// 16 random bytes, safe for secrets.
pub fn random_bytes() -> [u8; 16] {
    let mut bytes = [0; 16];
    loop {
        match getrandom(&mut bytes, GetRandomFlags::empty()) {
            // The system never returns fewer for so short a request.
            Ok(_) => return bytes,
            Err(Errno::INTR) => {}
            Err(errno) => panic!("cannot get random bytes from the operating system: {errno}"),
        }
    }
}

/// A new id as Kafka's `Uuid.randomUuid` creates it.
pub fn random_uuid() -> ottla_wire::Uuid {
    ottla_wire::Uuid::random(random_bytes)
}
