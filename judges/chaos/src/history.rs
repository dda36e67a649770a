//! What clients did and saw. Each event is a line of text, in which the programs in Java and Python report it.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, bail};
use serde_json::{Value, json};

/// Names a record, and is its value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordId {
    pub(crate) producer: String,
    /// The records of a lane keep their order: it is a partition, or a device.
    pub(crate) lane: i32,
    /// Grows within a lane. The records of a transaction have its number.
    pub(crate) number: u64,
}

impl RecordId {
    pub(crate) fn new(producer: &str, lane: i32, number: u64) -> Self {
        Self { producer: producer.to_owned(), lane, number }
    }

    /// The value of its record. The names are in upper case, as SQL writes them.
    pub(crate) fn value(&self) -> String {
        json!({"PRODUCER": self.producer, "LANE": self.lane, "NUMBER": self.number}).to_string()
    }

    /// Reads a value, or the row in a change event. Other bytes give an id that no producer has sent.
    pub(crate) fn of_value(value: &[u8]) -> Self {
        let read = || {
            let value: Value = serde_json::from_slice(value).ok()?;
            let row = value.get("after").unwrap_or(&value);
            let lane = row["LANE"].as_i64()?.try_into().ok()?;
            Some(Self::new(row["PRODUCER"].as_str()?, lane, row["NUMBER"].as_u64()?))
        };
        read().unwrap_or_else(|| Self::new(&String::from_utf8_lossy(value), -1, 0))
    }
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.producer, self.lane, self.number)
    }
}

/// A record at its place in a topic. For receivers without offsets, the offset counts arrivals.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) id: RecordId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    /// Reported before the client gets the record.
    Sent(RecordId),
    /// With the offset, if the answer has one.
    Acknowledged(RecordId, Option<i64>),
    Begun {
        producer: String,
        number: u64,
    },
    /// The commit has succeeded.
    Committed {
        producer: String,
        number: u64,
    },
    /// The producer will not try to commit.
    Aborted {
        producer: String,
        number: u64,
    },
    /// The consumer may go back to its committed offset.
    Assigned {
        consumer: String,
        partition: i32,
    },
    Read {
        consumer: String,
        record: Stored,
    },
    /// An error that the application saw. It is no fault.
    Error {
        client: String,
        text: String,
    },
    /// The producer has ended, and has nothing under way.
    Finished {
        producer: String,
    },
}

impl Event {
    /// The client and its lane or partition, if the event shows that the cluster serves them.
    pub(crate) fn progress(&self) -> Option<(&str, i32)> {
        match self {
            Self::Acknowledged(id, _) => Some((&id.producer, id.lane)),
            Self::Read { consumer, record } => Some((consumer, record.partition)),
            _ => None,
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sent(id) => write!(f, "sent {id}"),
            Self::Acknowledged(id, offset) => write!(f, "acknowledged {id} {}", offset.unwrap_or(-1)),
            Self::Begun { producer, number } => write!(f, "begun {producer} {number}"),
            Self::Committed { producer, number } => write!(f, "committed {producer} {number}"),
            Self::Aborted { producer, number } => write!(f, "aborted {producer} {number}"),
            Self::Assigned { consumer, partition } => write!(f, "assigned {consumer} {partition}"),
            Self::Read { consumer, record } => {
                write!(f, "read {consumer} {} {} {}", record.partition, record.offset, record.id.value())
            }
            Self::Error { client, text } => write!(f, "error {client} {text}"),
            Self::Finished { producer } => write!(f, "finished {producer}"),
        }
    }
}

impl FromStr for Event {
    type Err = anyhow::Error;

    fn from_str(line: &str) -> anyhow::Result<Self> {
        let words: Vec<&str> = line.split(' ').collect();
        let name = (*words.get(1).context("no client")?).to_owned();
        Ok(match (words[0], &words[2..]) {
            ("sent", [lane, number]) => Self::Sent(RecordId::new(&name, lane.parse()?, number.parse()?)),
            ("acknowledged", [lane, number, offset]) => {
                let id = RecordId::new(&name, lane.parse()?, number.parse()?);
                Self::Acknowledged(id, Some(offset.parse()?).filter(|offset| *offset >= 0))
            }
            ("begun", [number]) => Self::Begun { producer: name, number: number.parse()? },
            ("committed", [number]) => Self::Committed { producer: name, number: number.parse()? },
            ("aborted", [number]) => Self::Aborted { producer: name, number: number.parse()? },
            ("assigned", [partition]) => Self::Assigned { consumer: name, partition: partition.parse()? },
            ("read", [partition, offset, value @ ..]) => {
                let id = RecordId::of_value(value.join(" ").as_bytes());
                let record = Stored { partition: partition.parse()?, offset: offset.parse()?, id };
                Self::Read { consumer: name, record }
            }
            ("error", text) => Self::Error { client: name, text: text.join(" ") },
            ("finished", []) => Self::Finished { producer: name },
            _ => bail!("no such event"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_written_as_they_are_read() {
        let lines = [
            "sent p 1 7",
            "acknowledged p 1 7 40",
            "acknowledged p 1 7 -1",
            "begun p 7",
            "committed p 7",
            "aborted p 7",
            "assigned c 2",
            r#"read c 1 40 {"PRODUCER":"p","LANE":1,"NUMBER":7}"#,
            "error p the broker is gone",
            "finished p",
        ];
        for line in lines {
            assert_eq!(line.parse::<Event>().unwrap().to_string(), line);
        }
    }

    #[test]
    fn change_event_has_the_id_of_its_row() {
        let event = br#"{"before":null,"after":{"PRODUCER":"p","LANE":0,"NUMBER":3}}"#;
        assert_eq!(RecordId::of_value(event), RecordId::new("p", 0, 3));
    }
}
