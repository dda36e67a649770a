//! Objects in S3 or a store like it, in Google Cloud Storage, in Azure Blob Storage, or in a folder.
//!
//! [`StoreSettings`] say where they are, from a URL or from the keys of Aiven's plugin for tiered storage. A [`Store`] writes, reads,
//! lists and deletes them, within a runtime of Tokio. The crate knows nothing of what they hold. It asks the cloud's metadata address
//! for credentials only if the settings say so.

mod checksums;
pub mod cloud;
mod error;
mod folder;
mod key_file;
mod mounts;
mod patience;
mod settings;
mod store;
#[cfg(test)]
mod tests;

pub use error::{StoreError, StoreErrorKind, element, shown};
pub use mounts::missing_mount;
pub use patience::Patience;
pub use settings::StoreSettings;
pub use store::{Store, Upload};
