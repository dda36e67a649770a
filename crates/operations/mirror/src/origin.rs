//! Tells a restored topic from a new one with the same name. Both have a new id, but only the first has the old records at the old offsets.

use std::fmt;
use std::str::FromStr;

use ottla_wire::Uuid;

/// The key of a topic whose records were copied from a topic with another id.
pub const ORIGIN: &str = "ottla.origin";

/// A value of a configuration must fit a string of Kafka's protocol.
const VALUE_BYTES_MAX: usize = i16::MAX as usize;

/// The value of [`ORIGIN`]: `ID`, or `ID:END/END/…`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// The id of the topic that first had the records. A copy of a copy keeps it.
    pub id: Uuid,
    /// The end offset of each partition after the restore. Later records are new. Empty if unknown, or if the copy goes on.
    pub ends: Vec<i64>,
}

impl Origin {
    /// `None` for a text that is no origin.
    pub fn parse(value: &str) -> Option<Self> {
        let (id, ends) = value.split_once(':').unwrap_or((value, ""));
        let ends = ends.split_terminator('/').map(|end| end.parse().ok()).collect::<Option<_>>()?;
        Some(Self { id: id.parse().ok()?, ends })
    }

    /// The ends are left out if a value has no room for them.
    pub fn value(&self) -> String {
        let ends: Vec<String> = self.ends.iter().map(i64::to_string).collect();
        let whole = format!("{}:{}", self.id, ends.join("/"));
        if ends.is_empty() || whole.len() > VALUE_BYTES_MAX { self.id.to_string() } else { whole }
    }
}

/// The id for a copy of a topic. It has the first half of its origin's id, so that an id alone tells whose records a topic had, also
/// after its deletion. An order of `ottla forget` has no more than the id.
pub fn id_of_copy(origin: Uuid, mut random: Uuid) -> Uuid {
    random.0[..8].copy_from_slice(&origin.0[..8]);
    random
}

/// The same for the ids of a topic and of all its [copies](id_of_copy). It has 60 random bits.
pub fn lineage(id: Uuid) -> u64 {
    (u128::from_be_bytes(id.0) >> 64) as u64
}

/// What a reader stores with its offsets to know their topic again. As text it is `ID`, or `ID~ORIGIN` for a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicMark {
    /// The id of the topic.
    pub id: Uuid,
    /// The id of its [`Origin`], or its own.
    pub origin: Uuid,
}

impl fmt::Display for TopicMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.id == self.origin {
            write!(f, "{}", self.id)
        } else {
            write!(f, "{}~{}", self.id, self.origin)
        }
    }
}

impl FromStr for TopicMark {
    type Err = <Uuid as FromStr>::Err;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (id, origin) = text.split_once('~').unwrap_or((text, text));
        Ok(Self { id: id.parse()?, origin: origin.parse()? })
    }
}

/// A topic as it is now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicIdentity {
    /// Zero in clusters without topic ids.
    pub id: Uuid,
    /// Its number of partitions.
    pub partitions: usize,
    /// The value of [`ORIGIN`].
    pub origin: Option<Origin>,
}

/// Where a reader goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resume {
    /// The topic is the same.
    Same,
    /// The topic is a copy. The offset is the reader's own, or lower if the copy lacks records that the reader has had.
    Copy(i64),
    /// The topic has other records, and is read from its start.
    New,
}

impl TopicIdentity {
    /// What to store with offsets of this topic.
    pub fn mark(&self) -> TopicMark {
        TopicMark { id: self.id, origin: self.origin.as_ref().map_or(self.id, |origin| origin.id) }
    }

    /// Where a reader goes on that has stored this offset with this mark.
    pub fn resume(&self, stored: TopicMark, partition: i32, offset: i64) -> Resume {
        if stored.id == self.id || stored.id.is_zero() || self.id.is_zero() {
            return Resume::Same;
        }
        if stored.origin != self.mark().origin {
            return Resume::New;
        }
        let ends = self.origin.as_ref().map_or(&[][..], |origin| &origin.ends);
        // A partition that the backup lacks has only new records.
        let end = ends.get(partition as usize).copied().unwrap_or(if ends.is_empty() { offset } else { 0 });
        Resume::Copy(offset.min(end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(id: u8, origin: Option<(u8, &[i64])>) -> TopicIdentity {
        let origin = origin.map(|(id, ends)| Origin { id: Uuid([id; 16]), ends: ends.to_vec() });
        TopicIdentity { id: Uuid([id; 16]), partitions: 2, origin }
    }

    #[test]
    fn reader_at_offset_20_of_partition_1() {
        let restored = topic(2, Some((1, &[0, 30])));
        for (read, now, expected) in [
            (topic(1, None), topic(1, None), Resume::Same),
            (topic(0, None), topic(1, None), Resume::Same),
            (topic(1, None), topic(2, None), Resume::New),
            (topic(1, None), topic(2, Some((3, &[0, 30]))), Resume::New),
            (topic(1, None), restored.clone(), Resume::Copy(20)),
            (topic(1, None), topic(2, Some((1, &[30, 15]))), Resume::Copy(15)),
            (topic(1, None), topic(2, Some((1, &[30]))), Resume::Copy(0)),
            (restored.clone(), topic(3, Some((1, &[]))), Resume::Copy(20)),
            (restored, topic(1, None), Resume::Copy(20)),
        ] {
            let stored = read.mark().to_string().parse().unwrap();
            assert_eq!(now.resume(stored, 1, 20), expected, "{read:?} {now:?}");
        }
    }

    #[test]
    fn value_is_read_again() {
        for (ends, kept) in [(vec![], 0), (vec![0, 7], 2), (vec![i64::MAX; 2000], 0)] {
            let value = Origin { id: Uuid([1; 16]), ends: ends.clone() }.value();
            assert_eq!(
                Origin::parse(&value),
                Some(Origin { id: Uuid([1; 16]), ends: ends[..kept].to_vec() })
            );
        }
        assert_eq!(["", "x", "AQEBAQEBAQEBAQEBAQEBAQ:x"].map(Origin::parse), [None, None, None]);
    }
}
