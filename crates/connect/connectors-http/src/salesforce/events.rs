//! The task that writes the events of one channel as they are.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_connect_core::{KeyValues, Source, TaskContext, TaskError, Warnings, Work};
use ottla_connect_data::{
    Field, Kind, Recent, Record, Schema, SchemaAndValue, SourceOffset, SourceRecord, Struct, Value,
};
use tokio::time::Instant;

use super::event::{Header, time};
use super::org::{Org, OrgSettings};
use super::position::{self, Position};
use super::subscriptions::{Delivery, Event, Subscriptions};

/// How long `next` waits for events.
pub(super) const IDLE: Duration = Duration::from_secs(2);

/// What records have besides the fields of their events.
const ADDED: [&str; 4] = ["Id", "ReplayId", "_ObjectType", "_EventType"];

#[derive(Debug, Clone, Copy)]
pub(super) enum EventKind {
    Change,
    Platform,
}

pub(super) struct EventSource {
    org: Org,
    channel: String,
    subscriptions: Subscriptions,
    form: RecordForm,
    /// `invalid.replay.id.behaviour`
    after_gap: Option<String>,
    partition: Arc<SourceOffset>,
    /// The last offset that the runtime has.
    offset: SourceOffset,
    warnings: Warnings,
}

struct RecordForm {
    topic: String,
    is_lowercase: bool,
    text: Arc<Schema>,
    /// The schemas of events, each with that of its records.
    schemas: Recent<(Arc<Schema>, Arc<Schema>)>,
}

impl EventSource {
    pub(super) async fn start(context: &TaskContext, kind: EventKind) -> Result<Self, TaskError> {
        let (settings, channel, form, after_gap, wants_all) = {
            let values = KeyValues::new(kind.class().keys, &context.settings)?;
            let after_gap = values.optional("invalid.replay.id.behaviour").map(str::to_ascii_lowercase);
            let wants_all = values.text("salesforce.initial.start").eq_ignore_ascii_case("all");
            (
                OrgSettings::read(&values)?,
                channel(&values, kind)?,
                RecordForm::read(&values),
                after_gap,
                wants_all,
            )
        };
        let mut org = Org::log_in(settings).await?;
        let offset = position::stored(&context.offsets, org.id())?;
        org.check_channel(&channel).await?;
        let (stored, mut subscriptions) = (Position::read(&offset, &channel)?, Subscriptions::default());
        subscriptions.add(channel.clone(), stored.clone().unwrap_or_default());
        if stored.is_none() && !wants_all {
            subscriptions.seek_to_end(0);
        }
        let (partition, warnings) = (Arc::new(position::partition(org.id())), context.warnings.clone());
        Ok(Self { org, channel, subscriptions, form, after_gap, partition, offset, warnings })
    }

    async fn read(&mut self) -> Result<Vec<SourceRecord>, TaskError> {
        // The time of a new start is stored at once.
        let wait = if self.current_offset() == self.offset { IDLE } else { Duration::ZERO };
        let events = match self.subscriptions.next(&mut self.org, Instant::now() + wait).await? {
            Some((_, Delivery::Events(events))) => events,
            Some((_, Delivery::Gap(cause))) => return self.handle_gap(&cause).map(|()| Vec::new()),
            None => Vec::new(),
        };
        let offset = Arc::new(self.current_offset());
        let mut records = Vec::new();
        for record in events.iter().flat_map(|event| self.form.records(event)) {
            let (source_partition, source_offset) = (Arc::clone(&self.partition), Arc::clone(&offset));
            records.push(SourceRecord { record, source_partition, source_offset });
        }
        if !records.is_empty() {
            self.offset = (*offset).clone();
        }
        Ok(records)
    }

    fn handle_gap(&mut self, cause: &str) -> Result<(), TaskError> {
        let next = match self.after_gap.as_deref() {
            None => {
                return Err(TaskError::Stop(format!(
                    "{cause}: set invalid.replay.id.behaviour=all to continue with the oldest events that are still available"
                )));
            }
            Some("all") => {
                self.subscriptions.seek(0, Position::default());
                "the oldest available events"
            }
            Some(_) => {
                self.subscriptions.seek_to_end(0);
                "new events"
            }
        };
        self.warnings
            .incident("gap", format!("{cause}: the topic may lack events, and continues with {next}"));
        Ok(())
    }

    fn current_offset(&self) -> SourceOffset {
        let mut offset = SourceOffset::default();
        self.subscriptions.position(0).write(&self.channel, &mut offset);
        offset
    }
}

impl Source for EventSource {
    fn next(&mut self, _room: usize) -> Work<'_, Vec<SourceRecord>> {
        Box::pin(self.read())
    }

    fn committed(&mut self, _offset: &SourceOffset) {}

    fn idle_offset(&mut self) -> Option<SourceOffset> {
        let offset = self.current_offset();
        (std::mem::replace(&mut self.offset, offset.clone()) != offset).then_some(offset)
    }

    fn idle_partition(&self) -> Option<SourceOffset> {
        Some((*self.partition).clone())
    }

    fn pause(&mut self) {
        self.subscriptions.close();
    }

    fn stop(self: Box<Self>) -> Work<'static, ()> {
        Box::pin(async { Ok(()) })
    }
}

fn channel(values: &KeyValues<'_>, kind: EventKind) -> Result<String, TaskError> {
    let (folder, name) = match kind {
        EventKind::Change => (
            "/data/",
            values.optional("salesforce.cdc.channel").or_else(|| values.optional("salesforce.cdc.name")),
        ),
        EventKind::Platform => ("/event/", values.optional("salesforce.platform.event.name")),
    };
    let missing =
        || "salesforce.cdc.channel is missing: specify a channel such as AccountChangeEvent".to_owned();
    Ok(format!("{folder}{}", name.ok_or_else(|| TaskError::Stop(missing()))?.trim_start_matches(folder)))
}

impl RecordForm {
    fn read(values: &KeyValues<'_>) -> Self {
        Self {
            topic: values.text("kafka.topic").to_owned(),
            is_lowercase: values.is_true("kafka.topic.lowercase"),
            text: Schema::new(Kind::String).optional().shared(),
            schemas: Recent::new(64),
        }
    }

    /// One record for each row that the event is about, so that the changes of a row stay in one partition.
    fn records(&mut self, event: &Event) -> Vec<Record> {
        let schema = self.schema(event.fields.schema());
        let (header, object_type) = (Header::of(&event.fields), schema.name().unwrap_or_default());
        let event_type = header.as_ref().map_or(object_type, |header| header.change_type);
        let topic = self.topic.replace("${_ObjectType}", object_type).replace("${_EventType}", event_type);
        let topic = if self.is_lowercase { topic.to_ascii_lowercase() } else { topic };
        let mut ids: Vec<_> =
            header.iter().flat_map(|header| &header.record_ids).map(|id| Value::from(*id)).collect();
        if ids.is_empty() {
            ids.push(Value::Null);
        }
        let mut shared = own_values(&event.fields);
        let record = |id: Value| {
            // With all ids in each record, an event for 10,000 rows would give gigabytes.
            if let Some(Value::Struct(header)) = shared.first_mut().filter(|_| !id.is_null())
                && let Some(listed) = header.get_mut("recordIds")
            {
                *listed = vec![id.clone()].into();
            }
            let added = [
                id.clone(),
                BASE64_STANDARD.encode(&event.replay_id).into(),
                object_type.into(),
                event_type.into(),
            ];
            let value =
                Struct::new(Arc::clone(&schema), added.into_iter().chain(shared.iter().cloned()).collect());
            Record {
                topic: topic.as_str().into(),
                // JsonConverter would write a null with a schema as text.
                key: SchemaAndValue { schema: (!id.is_null()).then(|| Arc::clone(&self.text)), value: id },
                value: SchemaAndValue::new(Arc::clone(&schema), value),
                timestamp: time(&event.fields).filter(|time| *time >= 0),
                ..Record::default()
            }
        };
        ids.into_iter().map(record).collect()
    }

    fn schema(&mut self, event: &Arc<Schema>) -> Arc<Schema> {
        if let Some((_, known)) = self.schemas.find(|(known, _)| Arc::ptr_eq(known, event)) {
            return Arc::clone(known);
        }
        let added = ADDED.map(|name| Field::new(name, Arc::clone(&self.text)));
        let own = event.fields().iter().filter(|field| is_own(field)).cloned();
        let schema =
            Schema::of_fields(added.into_iter().chain(own)).named(event.name().unwrap_or_default()).shared();
        self.schemas.add((Arc::clone(event), Arc::clone(&schema)));
        schema
    }
}

/// Some platform events have an empty field `ReplayId`.
fn is_own(field: &Field) -> bool {
    !ADDED.contains(&&*field.name)
}

fn own_values(event: &Struct) -> Vec<Value> {
    let fields = event.schema().fields().iter().zip(event.values());
    fields.filter(|(field, _)| is_own(field)).map(|(_, value)| value.clone()).collect()
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::java_text;

    use super::super::event::tests::change;
    use super::super::{keys, test_settings};
    use super::*;

    #[test]
    fn merged_event_gives_a_record_for_each_row() {
        let settings = test_settings(&[("kafka.topic", "sf.${_ObjectType}.${_EventType}")]);
        let mut form = RecordForm::read(&KeyValues::new(keys::CHANGE_EVENTS.keys, &settings).unwrap());
        let records = form
            .records(&Event { replay_id: "*".into(), fields: change("DELETE", &["a", "b"], &[]).unwrap() });
        let [first, second] = &records[..] else { panic!("{records:?}") };
        assert_eq!(
            (&*first.topic, &first.key.value, first.timestamp),
            ("sf.accountchangeevent.delete", &"a".into(), Some(7))
        );
        let text = java_text(None, &second.value.value);
        let start = "Struct{Id=b,ReplayId=Kg==,_ObjectType=AccountChangeEvent,_EventType=DELETE,ChangeEventHeader=Struct{recordIds=[b],";
        assert!(text.starts_with(start), "{text}");
    }

    #[test]
    fn event_without_a_row_has_no_key() {
        let mut form =
            RecordForm::read(&KeyValues::new(keys::CHANGE_EVENTS.keys, &test_settings(&[])).unwrap());
        let records =
            form.records(&Event { replay_id: "*".into(), fields: change("UPDATE", &[], &[]).unwrap() });
        assert_eq!(records.iter().map(|record| &record.key).collect::<Vec<_>>(), [&SchemaAndValue::null()]);
    }

    #[test]
    fn channel_has_its_folder_once() {
        let channel = |pairs| {
            channel(
                &KeyValues::new(keys::CHANGE_EVENTS.keys, &test_settings(pairs)).unwrap(),
                EventKind::Change,
            )
        };
        assert_eq!(channel(&[("salesforce.cdc.name", "ChangeEvents")]).unwrap(), "/data/ChangeEvents");
        assert_eq!(channel(&[("salesforce.cdc.channel", "/data/A__chn")]).unwrap(), "/data/A__chn");
        assert!(channel(&[("salesforce.cdc.channel", "")]).is_err());
    }
}
