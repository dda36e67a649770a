//! A directory in memory.

use crate::Entries;
use crate::names::normalized;
use crate::session::{Entry, Search, equals};

pub(crate) struct FakeServer {
    entries: Vec<Entry>,
    pub(crate) requests: usize,
}

/// A DN and its values as `attribute=value`, separated by spaces.
pub(crate) fn entry(text: &str) -> Entry {
    let (dn, values) = text.split_once(' ').unwrap();
    let own_name = dn.split(',').take(1);

    let mut attributes = std::collections::BTreeMap::<_, Vec<_>>::new();
    for (attribute, value) in own_name.chain(values.split(' ')).filter_map(|pair| pair.split_once('=')) {
        attributes.entry(attribute.to_lowercase()).or_default().push(value.to_owned());
    }
    Entry { dn: dn.to_owned(), attributes: attributes.into_iter().collect() }
}

pub(crate) fn entries(name_attribute: &str) -> Entries {
    Entries { base: "dc=bank".to_owned(), filter: String::new(), name_attribute: name_attribute.to_owned() }
}

impl FakeServer {
    pub(crate) fn new(texts: &[impl AsRef<str>]) -> Self {
        Self { entries: texts.iter().map(|text| entry(text.as_ref())).collect(), requests: 0 }
    }
}

impl Search for FakeServer {
    /// Any condition of the filter selects an entry. One with the attribute `filtered` is not found by the name of its user.
    fn search(&mut self, _: &str, filter: &str, _: &[&str]) -> Result<Vec<Entry>, String> {
        self.requests += 1;
        let filter = filter.to_lowercase();
        let matches = |(name, values): &(String, Vec<String>)| {
            values.iter().any(|value| filter.contains(&equals(name, &value.to_lowercase())))
        };
        let is_hidden = |entry: &Entry| entry.first("filtered").is_some() && filter.contains("(uid=");
        let found =
            self.entries.iter().filter(|entry| entry.attributes.iter().any(matches) && !is_hidden(entry));
        Ok(found.cloned().collect())
    }

    fn read(&mut self, dn: &str, _: &[&str]) -> Result<Option<Entry>, String> {
        self.requests += 1;
        Ok(self.entries.iter().find(|entry| normalized(&entry.dn) == normalized(dn)).cloned())
    }
}
