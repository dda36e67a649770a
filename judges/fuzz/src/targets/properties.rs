//! Java's `.properties` files.

use ottla_java::{Properties, Writer};

use super::config;
use crate::Target;

pub(super) const TARGET: Target = Target::new("properties", run, config::seeds);

/// The content must be the same after it is written and read again.
fn run(input: &[u8]) {
    let Ok(read) = Properties::parse(input) else { return };
    let mut writer = Writer::new();
    read.entries.iter().for_each(|entry| writer.entry(&entry.key, &entry.value));
    let again = Properties::parse(writer.into_text().as_bytes()).expect("written by us");
    let pairs = |properties: &Properties| -> Vec<(String, String)> {
        properties.entries.iter().map(|entry| (entry.key.clone(), entry.value.clone())).collect()
    };
    assert_eq!(pairs(&again), pairs(&read));
}
