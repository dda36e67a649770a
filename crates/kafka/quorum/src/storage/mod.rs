//! Formats log directories, and checks at each start that they belong to this node.
//!
//! [`Formatter`] implements `kafka-storage format`, and [`StorageInfo`] `kafka-storage info`. [`NodeStorage::open`] is
//! the check at the start. They only access small files such as `meta.properties`, never the logs.

mod bootstrap;
mod directories;
mod features;
mod formatter;
mod info;
mod node;
mod scram;
#[cfg(test)]
mod tests;
mod voters;

pub use bootstrap::{BootstrapError, BootstrapMetadata};
pub use directories::{DirectoriesError, ExpectedNode, LogDirectories};
pub use features::FeatureLevelError;
pub use formatter::{FormatError, Formatter};
pub use info::StorageInfo;
pub use node::{NodeStorage, OpenStorageError};
pub use scram::ScramArgumentError;
pub use voters::{InitialControllers, InitialControllersError, InitialVoter};

/// Random bytes from the operating system.
///
/// # Panics
///
/// If it has none, which cannot happen after its start.
pub fn random_bytes() -> [u8; 16] {
    let mut bytes = [0; 16];
    let mut filled = 0;
    while filled < bytes.len() {
        let flags = rustix::rand::GetRandomFlags::empty();
        filled += rustix::rand::getrandom(&mut bytes[filled..], flags).expect("random bytes");
    }
    bytes
}

/// Source of random bytes for ids and salts: [`random_bytes`], or a seeded one in tests.
pub type Random<'a> = &'a mut dyn FnMut() -> [u8; 16];
