//! Sets of transactions by their global identifiers.

use std::collections::BTreeMap;
use std::fmt;

use bytestring::ByteString;

use super::Product;

/// The transactions that are done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GtidSet {
    /// For each server, and perhaps a tag behind a colon: ranges of numbers, first and last.
    MySql(BTreeMap<ByteString, Vec<(u64, u64)>>),
    /// For each domain, the server and the number of the last one.
    MariaDb(BTreeMap<u32, (u32, u64)>),
}

/// Text that is no set of transactions.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a valid GTID set")]
pub struct InvalidGtids(String);

impl GtidSet {
    /// No transactions.
    pub const fn empty(product: Product) -> Self {
        match product {
            Product::MySql => Self::MySql(BTreeMap::new()),
            Product::MariaDb => Self::MariaDb(BTreeMap::new()),
        }
    }

    /// Reads the text that the server prints.
    ///
    /// # Errors
    ///
    /// The text is no set of this product.
    pub fn read(text: &str, product: Product) -> Result<Self, InvalidGtids> {
        let text: String = text.chars().filter(|c| !c.is_whitespace()).collect();
        let mut set = Self::empty(product);
        for part in text.split(',').filter(|part| !part.is_empty()) {
            set.read_part(part).ok_or_else(|| InvalidGtids(text.clone()))?;
        }
        Ok(set)
    }

    fn read_part(&mut self, part: &str) -> Option<()> {
        match self {
            Self::MariaDb(domains) => {
                let mut numbers = part.splitn(3, '-');
                let (domain, server, number) = (numbers.next()?, numbers.next()?, numbers.next()?);
                domains.insert(domain.parse().ok()?, (server.parse().ok()?, number.parse().ok()?));
            }
            Self::MySql(_) => {
                let (server, ranges) = part.split_once(':')?;
                let server = server.to_lowercase();
                let mut source = ByteString::from(server.as_str());
                for range in ranges.split(':') {
                    if range.starts_with(|c: char| c.is_ascii_digit()) {
                        let (first, last) = range.split_once('-').unwrap_or((range, range));
                        self.add_range(&source, (first.parse().ok()?, last.parse().ok()?));
                    } else {
                        source = format!("{server}:{range}").into();
                    }
                }
            }
        }
        Some(())
    }

    /// Adds a transaction of MySQL.
    pub fn add_mysql(&mut self, source: &ByteString, number: u64) {
        self.add_range(source, (number, number));
    }

    /// Adds a transaction of MariaDB. It stands for all before it in its domain.
    pub fn add_mariadb(&mut self, domain: u32, server: u32, number: u64) {
        if let Self::MariaDb(domains) = self {
            domains.insert(domain, (server, number));
        }
    }

    fn add_range(&mut self, source: &ByteString, range: (u64, u64)) {
        let Self::MySql(sources) = self else { return };
        let ranges = match sources.get_mut(source) {
            Some(ranges) => ranges,
            None => sources.entry(source.clone()).or_default(),
        };
        match ranges.last_mut() {
            // Nearly always the next number.
            Some((_, last)) if last.checked_add(1) == Some(range.0) => *last = range.1,
            Some((_, last)) if *last >= range.0 => {
                ranges.push(range);
                merge(ranges);
            }
            _ => ranges.push(range),
        }
    }

    /// Adds the transactions of all sources that this set lacks.
    #[must_use]
    pub fn with_sources_of(mut self, other: &Self) -> Self {
        if let (Self::MySql(own), Self::MySql(others)) = (&mut self, other) {
            for (source, ranges) in others {
                own.entry(source.clone()).or_insert_with(|| ranges.clone());
            }
        }
        self
    }

    /// Without the sources that are not wanted: `server_uuid` in MySQL, domain and server in MariaDB.
    #[must_use]
    pub fn retain(mut self, wants: impl Fn(&str) -> bool) -> Self {
        match &mut self {
            Self::MySql(sources) => sources.retain(|source, _| wants(server_of(source))),
            Self::MariaDb(domains) => {
                domains.retain(|domain, (server, _)| wants(&format!("{domain}-{server}")));
            }
        }
        self
    }

    /// Whether the other set has all of these transactions. Only MySQL tells which ones are purged.
    pub fn is_within(&self, other: &Self) -> bool {
        let (Self::MySql(own), Self::MySql(others)) = (self, other) else { return true };
        own.iter().all(|(source, ranges)| {
            let others = others.get(source).map_or(&[][..], Vec::as_slice);
            let is_covered =
                |(first, last): &(u64, u64)| others.iter().any(|(start, end)| start <= first && last <= end);
            ranges.iter().all(is_covered)
        })
    }

    /// Whether the set has no domain of the other. A server of MariaDB then takes the other for a position that is still to come.
    pub fn lacks_domains_of(&self, other: &Self) -> bool {
        let (Self::MariaDb(own), Self::MariaDb(others)) = (self, other) else { return false };
        !others.is_empty() && !others.keys().any(|domain| own.contains_key(domain))
    }

    /// Whether there are no transactions.
    pub fn is_empty(&self) -> bool {
        match self {
            Self::MySql(sources) => sources.is_empty(),
            Self::MariaDb(domains) => domains.is_empty(),
        }
    }

    /// The form in which MySQL takes the set when it shall send its log.
    pub(super) fn encode(&self) -> Vec<u8> {
        let Self::MySql(sources) = self else { return Vec::new() };
        let has_tags = sources.keys().any(|source| source.contains(':'));
        let count = sources.len() as u64;
        let mut bytes = if has_tags { 1 << 56 | count << 8 | 1 } else { count }.to_le_bytes().to_vec();
        for (source, ranges) in sources {
            let (server, tag) = source.split_once(':').unwrap_or((source, ""));
            let digits: Vec<_> = server.chars().filter_map(|c| c.to_digit(16)).collect();
            bytes.extend(
                digits
                    .chunks(2)
                    .map(|pair| pair.iter().fold(0, |byte, digit| byte << 4 | digit).to_le_bytes()[0]),
            );
            if has_tags {
                bytes.push((tag.len() << 1).to_le_bytes()[0]);
                bytes.extend_from_slice(tag.as_bytes());
            }
            bytes.extend_from_slice(&(ranges.len() as u64).to_le_bytes());
            for (first, last) in ranges {
                bytes.extend_from_slice(&first.to_le_bytes());
                bytes.extend_from_slice(&last.saturating_add(1).to_le_bytes());
            }
        }
        bytes
    }
}

/// The server of a source that may have a tag.
pub(super) fn server_of(source: &str) -> &str {
    source.split(':').next().unwrap_or(source)
}

fn merge(ranges: &mut Vec<(u64, u64)>) {
    ranges.sort_unstable();
    let mut merged: Vec<(u64, u64)> = Vec::with_capacity(ranges.len());
    for range in ranges.drain(..) {
        match merged.last_mut() {
            Some((_, last)) if range.0 <= last.saturating_add(1) => *last = (*last).max(range.1),
            _ => merged.push(range),
        }
    }
    *ranges = merged;
}

/// As the server prints it, in one line.
impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MySql(sources) => {
                for (at, (source, ranges)) in sources.iter().enumerate() {
                    write!(f, "{}{source}", if at > 0 { "," } else { "" })?;
                    for (first, last) in ranges {
                        if first == last { write!(f, ":{first}") } else { write!(f, ":{first}-{last}") }?;
                    }
                }
            }
            Self::MariaDb(domains) => {
                for (at, (domain, (server, number))) in domains.iter().enumerate() {
                    write!(f, "{}{domain}-{server}-{number}", if at > 0 { "," } else { "" })?;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVER: &str = "e2e3434e-fe4e-11f1-aeb8-02fc00000001";

    fn mysql(text: &str) -> GtidSet {
        GtidSet::read(&text.replace('S', SERVER), Product::MySql).unwrap()
    }

    #[track_caller]
    fn check(set: &GtidSet, expected: &str) {
        assert_eq!(set.to_string(), expected.replace('S', SERVER));
    }

    #[test]
    fn ranges_grow_and_merge() {
        let mut set = mysql("S:1-5:7,\nS:9");
        check(&set, "S:1-5:7:9");
        for number in [10, 8, 6] {
            set.add_mysql(&SERVER.into(), number);
        }
        check(&set, "S:1-10");
        check(&mysql("S:1-2:tag:1-3"), "S:1-2,S:tag:1-3");
    }

    #[test]
    fn mariadb_keeps_the_last_of_each_domain() {
        let mut set = GtidSet::read("0-1-82, 2-3-4", Product::MariaDb).unwrap();
        set.add_mariadb(0, 7, 83);
        check(&set, "0-7-83,2-3-4");
        GtidSet::read("0-1", Product::MariaDb).unwrap_err();
        GtidSet::read("0-1-1", Product::MySql).unwrap_err();
    }

    #[test]
    fn purged_transactions_must_be_done() {
        assert!(mysql("S:1-5").is_within(&mysql("S:1-9")));
        assert!(!mysql("S:1-5").is_within(&mysql("S:1-4:6-9")));
        assert!(!mysql("S:1-5").is_within(&mysql("")));
        check(&mysql("S:1-5").with_sources_of(&mysql("S:1-9,x:1")), "S:1-5,x:1");
        check(&mysql("S:1-5,x:1").retain(|server| server == SERVER), "S:1-5");
    }

    #[test]
    fn encoded_ranges_end_behind_their_last_number() {
        let bytes = mysql("S:1-5").encode();
        assert_eq!((bytes.len(), bytes[0], bytes[8]), (48, 1, 0xe2));
        assert_eq!((bytes[24], bytes[32], bytes[40]), (1, 1, 6));
        let tagged = mysql("S:t:1").encode();
        assert_eq!((&tagged[..8], &tagged[24..26]), (&[1, 1, 0, 0, 0, 0, 0, 1][..], &[2, b't'][..]));
    }
}
