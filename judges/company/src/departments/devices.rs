//! MQTT: doors publish retained messages, and a display with a session is away except during audits.

use std::collections::BTreeMap;

use anyhow::ensure;

use super::orders::PLACEMENT;
use super::{Department, Topic};
use crate::clients::{ids, number};
use crate::device::Device;
use crate::events::{Event, Forms};
use crate::firm::Firm;
use crate::model::Record;
use crate::verdict::Finding;

const NAME: &str = "devices";
const TOPIC: &str = "mqtt";
const FILTER: &str = "doors/#";
const DISPLAY: Option<&str> = Some("display");

pub(super) const DEPARTMENT: Department = Department {
    topics: &[Topic { name: TOPIC, configs: &[], write }],
    open: |firm| {
        firm.main.terminal.until("no answer", || Device::connect(&firm.main, 1, DISPLAY)?.subscribe(FILTER))
    },
    events: &[Event {
        name: "place-devices",
        about: "the topic of the devices gets a region",
        forms: Forms::One,
        weight: 1,
        play: place,
    }],
    ..Department::new(NAME, check)
};

/// A device repeats a message that got no answer.
fn write(firm: &mut Firm, mut records: &[Record]) -> anyhow::Result<()> {
    firm.main.terminal.until("write fails", || {
        let mut door = Device::connect(&firm.main, firm.node(), None)?;
        while let [record, rest @ ..] = records {
            door.publish_retained(format!("doors/{}", record.person.0), record.json())?;
            records = rest;
        }
        Ok(())
    })
}

fn check(firm: &mut Firm) -> anyhow::Result<Vec<Finding>> {
    let found = ids(&firm.main.clients.read(&[TOPIC])?[TOPIC]);
    let stored = firm.model.compare(
        TOPIC,
        &found,
        firm.model.of(TOPIC).map(|record| (record, record.stored().or_more())),
    );
    Ok([stored, session(firm)?, retained(firm)?].concat())
}

/// The display gets all that was published while it was away, without a new subscription.
fn session(firm: &mut Firm) -> anyhow::Result<Vec<Finding>> {
    let mut display = Device::connect(&firm.main, firm.node(), DISPLAY)?;
    if !display.has_session {
        firm.findings.push(Finding::wrong("session lost", "the display"));
    }
    let received = firm.received.entry(NAME).or_default();
    let compare = |messages: &[String]| {
        let expected = firm.model.of(TOPIC).map(|record| (record, record.delivered(NAME)));
        firm.model.compare("the display's session", &[received.clone(), ids_in(messages)].concat(), expected)
    };
    let listened = display.listen(|messages| compare(messages).is_empty());
    let findings = compare(&display.messages);
    received.extend(ids_in(&display.messages));
    listened.map(|()| findings)
}

/// A new subscriber gets the last message of each door.
fn retained(firm: &Firm) -> anyhow::Result<Vec<Finding>> {
    let last: BTreeMap<_, _> = firm.model.of(TOPIC).map(|record| (record.person, record)).collect();
    let compare = |messages: &[String]| {
        let expected = last.values().map(|record| (*record, record.derived(NAME).or_more()));
        firm.model.compare("the retained messages", &ids_in(messages), expected)
    };
    let mut subscriber = Device::connect(&firm.main, firm.node(), None)?;
    subscriber.subscribe(FILTER)?;
    subscriber.listen(|messages| !compare(messages).iter().any(|finding| finding.is_lag))?;
    Ok(compare(&subscriber.messages))
}

fn ids_in(messages: &[String]) -> Vec<u64> {
    messages.iter().filter_map(|message| number(message, "id")).collect()
}

fn place(firm: &mut Firm, _: &str) -> anyhow::Result<()> {
    firm.main.run(&format!("ottla configs --alter --topic {TOPIC} --add-config '{PLACEMENT}'"))?;
    firm.day()?;
    firm.main.terminal.until("region lost", || {
        let page = firm.main.show("ottla residency")?;
        ensure!(page.contains("_ottla_mqtt_retained"), "retained messages have no region, and are no breach");
        Ok(())
    })
}
