//! Lists webhooks, and shows one with its last events and refusals.

use jiff::{Timestamp, ZonedDateTime};
use ottla_cli_frame::{Arguments, Column, Console, Stop, write_columns};
use ottla_gateway::webhook::{Place, Proof, Settings, TopicState};
use serde_json::{Value, json};

use super::settings_topic::{SettingsTopic, existing};

/// Printed for what there is not, as in Kafka's tables.
pub(super) const NONE: &str = "-";

pub(super) fn list(state: &TopicState, console: &mut Console<'_>) -> Result<(), Stop> {
    let rows: Vec<_> = state
        .webhooks
        .iter()
        .map(|(name, settings)| {
            let journal = state.journal(name);
            let refused: u64 = journal.refused.iter().map(|refused| refused.count).sum();
            let (sender, topic) = match settings {
                Ok(settings) => (sender(settings), settings.topic.clone()),
                Err(error) => (error.to_string(), NONE.to_owned()),
            };
            let last = journal.stored.back().map_or_else(|| NONE.to_owned(), |event| time(event.at_ms));
            [name.clone(), sender, topic, journal.stored_count.to_string(), refused.to_string(), last]
        })
        .collect();
    let columns = [
        Column::Left("NAME"),
        Column::Left("SENDER"),
        Column::Left("TOPIC"),
        Column::Right("EVENTS"),
        Column::Right("REFUSED"),
        Column::Left("LAST-EVENT"),
    ];
    Ok(write_columns(console.out(), columns, &rows)?)
}

pub(super) fn list_json(state: &TopicState) -> Vec<Value> {
    let item = |(name, settings): (&String, &Result<Settings, _>)| {
        let journal = state.journal(name);
        let settings = settings.as_ref().ok();
        json!({
            "name": name, "direction": "incoming", "topic": settings.map(|settings| &settings.topic), "sender": settings.map(sender),
            "events": journal.stored_count, "refused": journal.refused.iter().map(|refused| refused.count).sum::<u64>(),
            "lastEventMs": journal.stored.back().map(|event| event.at_ms),
        })
    };
    state.webhooks.iter().map(item).collect()
}

pub(super) async fn show(arguments: &Arguments, name: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let state = SettingsTopic::open(arguments).await?.read().await?;
    let settings = existing(&state, name)?;
    let journal = state.journal(name);
    let url = url_of(&settings, &state).unwrap_or_else(|| "no node listens for webhooks".to_owned());
    let secrets: Vec<String> = settings
        .secrets
        .iter()
        .map(|secret| {
            let place = match &secret.place {
                Place::Here(_) => "in Kafka".to_owned(),
                Place::File(path) => format!("in the file {path}"),
                Place::Variable(name) => format!("in the variable {name}"),
            };
            secret.until_ms.map_or_else(|| place.clone(), |until| format!("{place} until {}", time(until)))
        })
        .collect();
    for (title, text) in [
        ("Sender", sender(&settings)),
        ("Topic", settings.topic.clone()),
        ("User", format!("User:{}", settings.user())),
        ("URL", settings.public_url.clone().unwrap_or(url)),
        ("Secret", if secrets.is_empty() { "none".to_owned() } else { secrets.join(", ") }),
        ("Key", settings.key.to_string()),
        ("Event id", settings.id.to_string()),
        ("Limits", format!("{} bytes, {} events a second", settings.max_bytes, settings.rate)),
        ("Events", format!("{} stored, {} repeats left out", journal.stored_count, journal.repeated_count)),
    ] {
        writeln!(console.out(), "{title:9} {text}")?;
    }
    settings.loss_warnings().iter().try_for_each(|warning| writeln!(console.out(), "Note: {warning}"))?;
    if !journal.stored.is_empty() {
        writeln!(console.out())?;
        let rows: Vec<_> = journal
            .stored
            .iter()
            .rev()
            .map(|event| {
                let id = event.id.clone().unwrap_or_else(|| NONE.to_owned());
                [
                    time(event.at_ms),
                    format!("{}-{}", settings.topic, event.partition),
                    event.offset.to_string(),
                    id,
                ]
            })
            .collect();
        let columns =
            [Column::Left("STORED"), Column::Left("PARTITION"), Column::Right("OFFSET"), Column::Left("ID")];
        write_columns(console.out(), columns, &rows)?;
    }
    if !journal.refused.is_empty() {
        writeln!(console.out())?;
        let rows: Vec<_> = journal
            .refused
            .iter()
            .rev()
            .map(|refused| {
                [
                    time(refused.at_ms),
                    refused.count.to_string(),
                    refused.status.to_string(),
                    refused.address.clone(),
                    refused.cause.clone(),
                ]
            })
            .collect();
        let columns = [
            Column::Left("REFUSED"),
            Column::Right("TIMES"),
            Column::Left("STATUS"),
            Column::Left("FROM"),
            Column::Left("CAUSE"),
        ];
        write_columns(console.out(), columns, &rows)?;
    }
    Ok(())
}

fn sender(settings: &Settings) -> String {
    match (&settings.proof, settings.preset) {
        (_, Some(preset)) => preset.name.to_owned(),
        (Proof::Bearer, None) => "bearer token".to_owned(),
        (Proof::Basic, None) => "password".to_owned(),
        (Proof::Unsigned, None) => "unsigned".to_owned(),
        (Proof::Signature(scheme), None) => format!("signed by {}", scheme.signature),
    }
}

/// The URL of a webhook at the first node that listens for webhooks.
pub(super) fn url_of(settings: &Settings, state: &TopicState) -> Option<String> {
    let listener = state.listeners.values().next()?;
    Some(format!("{listener}/{}", settings.name))
}

/// A local time.
pub(super) fn time(at_ms: i64) -> String {
    let zone = ZonedDateTime::now().time_zone().clone();
    let time = Timestamp::from_millisecond(at_ms).map(|time| time.to_zoned_datetime(zone));
    time.map_or_else(|_| NONE.to_owned(), |time| time.strftime("%Y-%m-%d %H:%M:%S").to_string())
}
