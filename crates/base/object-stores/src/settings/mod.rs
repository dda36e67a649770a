//! Where objects are, and with which credentials.

mod plugin;
mod url;

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::cloud::{Azure, Gcs, Requests, S3};

/// A store and a place in it. Neither `Debug` nor `Display` shows secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreSettings {
    /// Callers put this before their keys as it is. From a URL it is empty or ends in `/`.
    pub prefix: String,
    pub(crate) place: Place,
    pub(crate) requests: Requests,
    /// S3's name of the class of new objects, such as `STANDARD_IA`.
    pub(crate) storage_class: Option<String>,
    /// Whether S3 gets a checksum of each upload beside its signature, unless it refuses that.
    pub(crate) sends_checksums: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Place {
    S3(S3),
    Gcs(Gcs),
    Azure(Azure),
    Folder(PathBuf),
    Memory,
}

impl StoreSettings {
    /// The same store for objects that live for minutes. A colder storage class would bill each for weeks.
    #[must_use]
    pub fn without_storage_class(self) -> Self {
        Self { storage_class: None, ..self }
    }

    /// Objects are files below this folder.
    pub fn folder(path: PathBuf) -> Self {
        Self::new(Place::Folder(path))
    }

    /// Each store that is opened with these settings begins empty; its clones share its objects.
    pub fn memory() -> Self {
        Self::new(Place::Memory)
    }

    /// The folder, if objects are files.
    pub fn folder_path(&self) -> Option<&Path> {
        match &self.place {
            Place::Folder(path) => Some(path),
            _ => None,
        }
    }

    fn new(place: Place) -> Self {
        let requests = Requests::default();
        Self { prefix: String::new(), place, requests, storage_class: None, sends_checksums: true }
    }
}

impl fmt::Display for StoreSettings {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.prefix.trim_end_matches('/') {
            "" => write!(out, "{}", self.place),
            prefix => write!(out, "{}/{prefix}", self.place),
        }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::S3(s3) => write!(out, "s3://{}", s3.bucket),
            Self::Gcs(gcs) => write!(out, "gs://{}", gcs.bucket),
            Self::Azure(azure) => write!(out, "az://{}", azure.container),
            Self::Folder(path) => write!(out, "{}", path.components().as_path().display()),
            Self::Memory => out.write_str("memory"),
        }
    }
}

/// The library would drop a slash at the start, and objects would get other names than they were given.
pub(crate) fn is_usable_key(key: &str) -> bool {
    !key.chars().any(|character| character.is_ascii_control())
        && key.split('/').all(|part| !matches!(part, "" | "." | ".."))
}

fn check_prefix(name: &str, prefix: &str) -> Result<(), String> {
    if is_usable_key(&format!("{prefix}x")) {
        return Ok(());
    }
    Err(format!("{name} is '{prefix}': it must not begin with a slash, or contain '//', './' or '../'"))
}

fn endpoint(name: &str, url: &str) -> Result<String, String> {
    // The value is not shown, since it may have a password.
    let host = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://")).unwrap_or_default();
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-._~:/[]%".contains(character);
    if host.is_empty() || host.starts_with(['/', ':']) || !host.chars().all(is_allowed) {
        return Err(format!(
            "{name} must be a URL such as https://store.example.com:9000, without user information or parameters"
        ));
    }
    Ok(url.to_owned())
}

/// The library puts names of buckets, regions and accounts into URLs as they are.
fn word(name: &str, value: &str) -> Result<String, String> {
    if !value.is_empty()
        && value.chars().all(|character| character.is_ascii_alphanumeric() || "-._".contains(character))
    {
        return Ok(value.to_owned());
    }
    Err(format!("{name} is '{value}': it must consist of letters, digits, '-', '.' and '_'"))
}

fn boolean(name: &str, value: &str) -> Result<bool, String> {
    value.to_ascii_lowercase().parse().map_err(|_| format!("{name} is '{value}': it must be true or false"))
}

fn milliseconds(name: &str, value: &str) -> Result<Duration, String> {
    let number = value.parse().ok().filter(|number| *number > 0);
    number
        .map(Duration::from_millis)
        .ok_or_else(|| format!("{name} is '{value}': it must be a number of milliseconds, at least 1"))
}

/// Other stores than Amazon's seldom have a host for each bucket, and Amazon's certificate does not cover names with dots.
fn is_path_style_by_default(bucket: &str, requests: &Requests) -> bool {
    requests.endpoint.is_some() || bucket.contains('.')
}
