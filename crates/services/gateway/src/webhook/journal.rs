//! The last events and refusals of a webhook on one node, for `ottla webhook show` and the console.

use std::collections::VecDeque;

use serde_json::{Value, json};

/// Events and refusals that are kept, of each.
const ENTRIES_MAX: usize = 20;

/// The most characters of an id or a cause.
const TEXT_MAX: usize = 300;

/// A stored event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// When, in milliseconds from 1970.
    pub at_ms: i64,
    /// The event's id, if the sender gives one.
    pub id: Option<String>,
    /// The partition of its record.
    pub partition: i32,
    /// The offset of its record.
    pub offset: i64,
}

/// A refused request, or several with the same cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// When the last of them came, in milliseconds from 1970.
    pub at_ms: i64,
    /// The status of the answer.
    pub status: u16,
    /// The cause in words.
    pub cause: String,
    /// The address of the last sender.
    pub address: String,
    /// How many there were.
    pub count: u64,
}

/// The last events and refusals of a webhook. Its length is limited, whatever senders do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Journal {
    /// Stored events, the oldest first.
    pub stored: VecDeque<Stored>,
    /// Refusals, the oldest first.
    pub refused: VecDeque<Refused>,
    /// The number of all stored events.
    pub stored_count: u64,
    /// The number of all repeats that were not stored again.
    pub repeated_count: u64,
}

impl Journal {
    /// Notes a stored event.
    pub fn store(&mut self, event: Stored) {
        self.stored_count += 1;
        push(&mut self.stored, Stored { id: event.id.map(shortened), ..event });
    }

    /// Notes a refused request. One with the cause of an earlier one replaces it, so that a flood pushes out no others.
    pub fn refuse(&mut self, refused: Refused) {
        let mut refused = Refused { cause: shortened(refused.cause), ..refused };
        if let Some(at) = self.refused.iter().position(|earlier| earlier.cause == refused.cause)
            && let Some(earlier) = self.refused.remove(at)
        {
            refused.count += earlier.count;
        }
        push(&mut self.refused, refused);
    }

    /// The journals of several nodes as one.
    pub fn merged(journals: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Self::default();
        let (mut stored, mut refused) = (Vec::new(), Vec::new());
        for journal in journals {
            all.stored_count += journal.stored_count;
            all.repeated_count += journal.repeated_count;
            stored.extend(journal.stored);
            refused.extend(journal.refused);
        }
        stored.sort_by_key(|event| event.at_ms);
        refused.sort_by_key(|refused| refused.at_ms);
        stored.into_iter().for_each(|event| push(&mut all.stored, event));
        refused.into_iter().for_each(|refused| push(&mut all.refused, refused));
        all
    }

    /// The journal as JSON.
    pub fn to_json(&self) -> Value {
        let stored = self.stored.iter().map(|event| {
            json!({"at": event.at_ms, "id": event.id, "partition": event.partition, "offset": event.offset})
        });
        let refused = self.refused.iter().map(|refused| {
            json!({
                "at": refused.at_ms, "status": refused.status, "cause": refused.cause, "address": refused.address,
                "count": refused.count
            })
        });
        json!({
            "storedCount": self.stored_count, "repeatedCount": self.repeated_count,
            "stored": stored.collect::<Vec<_>>(), "refused": refused.collect::<Vec<_>>()
        })
    }

    /// Reads the journal, and leaves out what it does not understand.
    pub fn from_json(json: &Value) -> Self {
        let list = |name: &str| json[name].as_array().into_iter().flatten();
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let stored = list("stored").filter_map(|event| {
            Some(Stored {
                at_ms: event["at"].as_i64()?,
                id: text(&event["id"]),
                partition: event["partition"].as_i64()?.try_into().ok()?,
                offset: event["offset"].as_i64()?,
            })
        });
        let refused = list("refused").filter_map(|refused| {
            Some(Refused {
                at_ms: refused["at"].as_i64()?,
                status: refused["status"].as_u64()?.try_into().ok()?,
                cause: text(&refused["cause"])?,
                address: text(&refused["address"])?,
                count: refused["count"].as_u64()?,
            })
        });
        Self {
            stored: stored.collect(),
            refused: refused.collect(),
            stored_count: json["storedCount"].as_u64().unwrap_or_default(),
            repeated_count: json["repeatedCount"].as_u64().unwrap_or_default(),
        }
    }
}

fn push<T>(entries: &mut VecDeque<T>, entry: T) {
    if entries.len() == ENTRIES_MAX {
        entries.pop_front();
    }
    entries.push_back(entry);
}

fn shortened(text: String) -> String {
    match text.char_indices().nth(TEXT_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(at_ms: i64, cause: &str) -> Refused {
        Refused { at_ms, status: 401, cause: cause.to_owned(), address: "::1".to_owned(), count: 1 }
    }

    fn journal() -> Journal {
        let mut journal = Journal::default();
        for offset in 0..30 {
            journal.store(Stored { at_ms: offset, id: Some("ä".repeat(400)), partition: 0, offset });
        }
        for at_ms in 0..100 {
            journal.refuse(refused(at_ms, if at_ms == 5 { "rare" } else { "often" }));
        }
        journal
    }

    #[test]
    fn flood_pushes_out_nothing() {
        let journal = journal();
        let causes =
            journal.refused.iter().map(|refused| (refused.cause.as_str(), refused.count, refused.at_ms));
        assert_eq!(causes.collect::<Vec<_>>(), [("rare", 1, 5), ("often", 99, 99)]);
        assert_eq!((journal.stored_count, journal.stored.len(), journal.stored[0].offset), (30, 20, 10));
        assert_eq!(journal.stored[0].id.as_ref().unwrap().chars().count(), 301);
    }

    #[test]
    fn journal_is_read_as_written() {
        let journal = journal();
        assert_eq!(Journal::from_json(&journal.to_json()), journal);
        assert_eq!(Journal::from_json(&json!({"stored": [1], "refused": {"at": 1}})), Journal::default());
    }

    #[test]
    fn nodes_are_merged_by_time() {
        let mut other = Journal::default();
        other.refuse(refused(50, "elsewhere"));
        let merged = Journal::merged([journal(), other]);
        let causes: Vec<&str> = merged.refused.iter().map(|refused| refused.cause.as_str()).collect();
        assert_eq!((causes, merged.stored_count), (vec!["rare", "elsewhere", "often"], 30));
    }
}
