//! Follows channels of the Pub/Sub API, and subscribes again behind the last event after a stream has ended.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::select_all;
use ottla_connect_core::TaskError;
use ottla_connect_data::Struct;
use ottla_debezium::clock;
use tokio::time::{Instant, timeout_at};

use super::api::{self, ConsumerEvent, EVENTS_MAX, FetchRequest, FetchResponse, SchemaInfo};
use super::event::{EventSchema, time};
use super::org::{ATTEMPTS, Org};
use super::position::Position;
use crate::cloud::grpc::{Code, Status, Stream};
use crate::http::verdict::Attempts;

/// Salesforce sends something within 270 s.
const SILENCE_MAX: Duration = Duration::from_secs(600);
/// A stream that has lasted so long has worked, although it has brought nothing.
const STEADY: Duration = Duration::from_secs(10);
/// Each change of an object's fields gives a new schema.
const SCHEMAS_MAX: usize = 200;

#[derive(Default)]
pub(super) struct Subscriptions {
    all: Vec<Subscription>,
    schemas: BTreeMap<String, Arc<EventSchema>>,
    /// Whose events are looked for first, so that a busy channel holds up no other.
    turn: usize,
}

struct Subscription {
    channel: String,
    /// Behind the last event that was delivered.
    position: Position,
    /// Whether the stream leaves out the stored events, which count against the org's allocation. Only the first one after the position
    /// was taken may.
    is_at_end: bool,
    stream: Option<Stream>,
    heard_at: Instant,
    attempts: Attempts,
}

/// What a channel has brought.
pub(super) enum Delivery {
    /// There may be none, if only the position has moved.
    Events(Vec<Event>),
    /// Salesforce no longer has the events behind the position. The text says so.
    Gap(String),
}

pub(super) struct Event {
    pub(super) replay_id: Bytes,
    pub(super) fields: Struct,
}

impl Subscriptions {
    /// Adds a channel, whose place is the number of earlier ones. The stream begins with [`Self::next`].
    pub(super) fn add(&mut self, channel: String, position: Position) {
        let (stream, heard_at) = (None, Instant::now());
        self.all.push(Subscription {
            channel,
            position,
            is_at_end: false,
            stream,
            heard_at,
            attempts: ATTEMPTS,
        });
    }

    pub(super) fn position(&self, place: usize) -> &Position {
        &self.all[place].position
    }

    pub(super) fn seek(&mut self, place: usize, position: Position) {
        let subscription = &mut self.all[place];
        subscription.position = position;
        subscription.close();
    }

    /// Goes on with the events that come from now on.
    pub(super) fn seek_to_end(&mut self, place: usize) {
        self.seek(place, Position::since(clock::now().millis()));
        self.all[place].is_at_end = true;
    }

    /// Ends the streams until the next call of [`Self::next`].
    pub(super) fn close(&mut self) {
        self.all.iter_mut().for_each(Subscription::close);
    }

    /// The next delivery, with the place of its channel; none if there is none until then.
    pub(super) async fn next(
        &mut self,
        org: &mut Org,
        until: Instant,
    ) -> Result<Option<(usize, Delivery)>, TaskError> {
        loop {
            for (place, subscription) in
                self.all.iter_mut().enumerate().filter(|(_, one)| one.stream.is_none())
            {
                if subscription.position.is_outdated(clock::now().millis()) {
                    return Ok(Some((place, subscription.gap("the task started more than 72 hours ago"))));
                }
                subscription.open(org).await?;
            }
            let Some((place, answer)) = self.answer(until).await else {
                self.all
                    .iter_mut()
                    .filter(|one| one.heard_at.elapsed() > SILENCE_MAX)
                    .for_each(Subscription::close);
                return Ok(None);
            };
            let status = match answer {
                Ok(Some(response)) => return Ok(Some((place, self.deliver(org, place, response).await?))),
                Ok(None) => Status::new(Code::Unavailable, "Salesforce closed the subscription"),
                Err(status) => status,
            };
            let subscription = &mut self.all[place];
            subscription.close();
            if status.trailer("error-code").is_some_and(|code| code.contains(".fetch.replayid.")) {
                // The id is that of a skipped event. The time says which ones are wanted.
                if subscription.position.since.is_some() && subscription.position.replay_id.take().is_some() {
                    continue;
                }
                return Ok(Some((place, subscription.gap(&status.to_string()))));
            }
            if subscription.heard_at.elapsed() >= STEADY {
                subscription.attempts = ATTEMPTS;
            }
            org.recover(&subscription.channel, &status, &mut subscription.attempts).await?;
        }
    }

    async fn answer(&mut self, until: Instant) -> Option<(usize, Result<Option<FetchResponse>, Status>)> {
        self.turn = (self.turn + 1) % self.all.len();
        let streams =
            self.all.iter_mut().enumerate().filter_map(|(place, one)| Some((place, one.stream.as_mut()?)));
        let mut answers: Vec<_> =
            streams.map(|(place, stream)| Box::pin(async move { (place, stream.next().await) })).collect();
        answers.rotate_left(self.turn);
        timeout_at(until, select_all(answers)).await.ok().map(|(answer, ..)| answer)
    }

    async fn deliver(
        &mut self,
        org: &mut Org,
        place: usize,
        response: FetchResponse,
    ) -> Result<Delivery, TaskError> {
        let FetchResponse { events: received, latest_replay_id } = response;
        let subscription = &mut self.all[place];
        (subscription.heard_at, subscription.attempts) = (Instant::now(), ATTEMPTS);
        if subscription.is_at_end && !(received.is_empty() && latest_replay_id.is_empty()) {
            // All that it brings is new, whatever the clocks say.
            subscription.position.since = None;
        }
        if !received.is_empty() {
            subscription.request(received.len() as i32);
        } else if !latest_replay_id.is_empty() {
            subscription.position.replay_id = Some(latest_replay_id.into());
        }
        let mut events = Vec::new();
        for ConsumerEvent { event, replay_id } in received {
            let schema = self.schema(org, &event.schema_id).await?;
            let Subscription { channel, position, .. } = &mut self.all[place];
            let fields = schema.read(&event.payload).map_err(|problem| {
                TaskError::Stop(format!(
                    "an event of {channel} does not match its schema {}: {problem}; {REPORT}",
                    event.schema_id
                ))
            })?;
            let replay_id = Bytes::from(replay_id);
            if position.pass(replay_id.clone(), time(&fields)) {
                events.push(Event { replay_id, fields });
            }
        }
        Ok(Delivery::Events(events))
    }

    async fn schema(&mut self, org: &mut Org, id: &str) -> Result<Arc<EventSchema>, TaskError> {
        if let Some(known) = self.schemas.get(id) {
            return Ok(Arc::clone(known));
        }
        let found: SchemaInfo = org.call(api::GET_SCHEMA, id).await?;
        let schema = EventSchema::parse(&found.schema_json).map_err(|problem| {
            TaskError::Stop(format!("the event schema {id} cannot be read: {problem}; {REPORT}"))
        })?;
        if self.schemas.len() == SCHEMAS_MAX {
            self.schemas.clear();
        }
        Ok(Arc::clone(self.schemas.entry(id.to_owned()).or_insert_with(|| Arc::new(schema))))
    }
}

pub(super) const REPORT: &str = "please report this to Ottla's developers";

impl Subscription {
    async fn open(&mut self, org: &mut Org) -> Result<(), TaskError> {
        let mut stream = loop {
            match org.subscribe().await {
                Ok(stream) => break stream,
                Err(status) => org.recover(&self.channel, &status, &mut self.attempts).await?,
            }
            self.is_at_end = false;
        };
        let replay_preset = match (&self.position.replay_id, self.is_at_end) {
            (Some(_), _) => api::CUSTOM,
            (None, true) => api::LATEST,
            (None, false) => api::EARLIEST,
        };
        let (topic_name, replay_id) =
            (self.channel.clone(), self.position.replay_id.clone().unwrap_or_default());
        stream.send(&FetchRequest { topic_name, replay_preset, replay_id, num_requested: EVENTS_MAX });
        (self.stream, self.heard_at) = (Some(stream), Instant::now());
        Ok(())
    }

    fn close(&mut self) {
        (self.stream, self.is_at_end) = (None, false);
    }

    /// Asks for as many events as have come, so that the next ones travel while the task writes.
    fn request(&mut self, num_requested: i32) {
        if let Some(stream) = &mut self.stream {
            stream.send(&FetchRequest {
                topic_name: self.channel.clone(),
                num_requested,
                ..FetchRequest::default()
            });
        }
    }

    fn gap(&self, cause: &str) -> Delivery {
        Delivery::Gap(format!(
            "Salesforce no longer has the next events of {}, which it keeps for 72 hours ({cause})",
            self.channel
        ))
    }
}
