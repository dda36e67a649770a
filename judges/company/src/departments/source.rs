//! A source connector that reads a file into a topic with a contract.

use std::fs::File;
use std::io::Write;

use super::orders::{self, BAD_RECORD, CONTRACT};
use super::{Department, Topic, sink};
use crate::events::{Event, Forms};
use crate::firm::Firm;
use crate::terminal::HOME;

const NAME: &str = "source";
const TOPIC: &str = "invoices";
const FILE: &str = "invoices.jsonl";

pub(super) const DEPARTMENT: Department = Department {
    topics: &[Topic {
        name: TOPIC,
        configs: &[CONTRACT],
        write: |_, records| append(&records.iter().map(|record| record.json() + "\n").collect::<String>()),
    }],
    open,
    stops: |firm| sink::traces(firm, NAME),
    pause: |firm| sink::stop(firm, NAME),
    resume: |firm| sink::resume(firm, NAME),
    events: &[Event {
        name: "bad-line",
        about: "the source's file gets a line that breaks the contract",
        forms: Forms::One,
        weight: 1,
        play: |_, _| append(&format!("{BAD_RECORD}\n")),
    }],
    ..Department::new(NAME, |firm| orders::stored(firm, &[TOPIC]))
};

fn open(firm: &mut Firm) -> anyhow::Result<()> {
    File::create(FILE)?;
    firm.main.clients.register(TOPIC, "JSON", &orders::schema())?;
    let settings = format!("file={HOME}/{FILE} topic={TOPIC} errors.tolerance=all");
    firm.main.run(&format!("ottla connector create {NAME} FileStreamSource {settings}")).map(drop)
}

fn append(lines: &str) -> anyhow::Result<()> {
    Ok(File::options().append(true).open(FILE)?.write_all(lines.as_bytes())?)
}
