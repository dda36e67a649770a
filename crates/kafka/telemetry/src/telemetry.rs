//! The clients that push metrics to a broker.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_record::Codec;
use ottla_wire::api::push_telemetry::PushTelemetryRequest;
use ottla_wire::{ErrorCode, Uuid};

use crate::client::ClientDescription;
use crate::pushed::{PushError, PushedMetrics};
use crate::series::{Series, SeriesKey, apply};
use crate::subscription::{Selection, Subscription, sort_subscriptions};

/// Clients that a broker remembers at once; beyond that it forgets the one that was silent for longest.
const MAX_CLIENTS: usize = 16_384;
/// Memory for the series of all clients, in bytes.
const MAX_MEMORY: usize = 256 << 20;
/// A client is forgotten after this many of its push intervals without a request, but not before a minute.
const INTERVALS_OF_SILENCE: u32 = 3;
const SILENCE_MIN: Duration = Duration::from_secs(60);

/// The clients that push metrics, their latest values, and the subscriptions in force.
#[derive(Debug, Default)]
pub struct ClientTelemetry {
    subscriptions: Vec<Subscription>,
    clients: BTreeMap<Uuid, Client>,
    /// Memory that the series of all clients take, in bytes.
    memory: usize,
}

/// The current metrics of one client.
#[derive(Debug, Clone)]
pub struct ClientMetrics {
    /// The client.
    pub client: Arc<ClientDescription>,
    series: Arc<Series>,
}

#[derive(Debug)]
struct Client {
    description: Arc<ClientDescription>,
    selection: Selection,
    /// When it last got its subscription.
    asked: Option<Duration>,
    /// When it last pushed successfully.
    pushed: Option<Duration>,
    heard: Duration,
    has_ended: bool,
    last_error: ErrorCode,
    series: Arc<Series>,
    memory: usize,
}

impl ClientTelemetry {
    /// Replaces all subscriptions. Clients may then ask and push at once.
    pub fn set_subscriptions(&mut self, mut subscriptions: Vec<Subscription>) {
        sort_subscriptions(&mut subscriptions);
        self.subscriptions = subscriptions;
        for client in self.clients.values_mut() {
            let selection = Selection::of(&client.description, &self.subscriptions);
            client.reset(selection);
        }
    }

    /// Answers GetTelemetrySubscriptions: the metrics that the client has to push.
    ///
    /// # Errors
    /// `ThrottlingQuotaExceeded` if the client asks again before its push interval is over.
    pub fn handle_get(&mut self, now: Duration, client: ClientDescription) -> Result<Selection, ErrorCode> {
        let client = self.client(now, client);
        let last = client.asked.max(client.pushed);
        let may_ask_again = matches!(
            client.last_error,
            ErrorCode::UnknownSubscriptionId | ErrorCode::UnsupportedCompressionType
        );
        if client.is_due(last, now) {
            client.asked = Some(now);
        } else if !may_ask_again {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        client.last_error = ErrorCode::None;
        Ok(client.selection.clone())
    }

    /// Checks a PushTelemetry request and returns the codec of its payload.
    ///
    /// # Errors
    /// If it comes too early, names another subscription, follows the client's last push, or is larger than `max_bytes`.
    pub fn handle_push(
        &mut self,
        now: Duration,
        client: ClientDescription,
        push: &PushTelemetryRequest,
        max_bytes: usize,
    ) -> Result<Codec, ErrorCode> {
        if [Uuid::ZERO, Uuid::METADATA_TOPIC_ID].contains(&client.instance_id) {
            return Err(ErrorCode::InvalidRequest);
        }
        let client = self.client(now, client);
        let checked = client.check_push(now, push, max_bytes);
        client.has_ended = push.terminating;
        client.last_error = checked.err().unwrap_or(ErrorCode::None);
        checked
    }

    /// Stores the metrics of a push.
    ///
    /// # Errors
    /// `InvalidRecord` if the push could not be decoded; clients stop pushing after it. `TelemetryTooLarge` if the series of all
    /// clients take too much memory.
    pub fn keep(&mut self, client: Uuid, pushed: Result<PushedMetrics, PushError>) -> Result<(), ErrorCode> {
        // The client may have been forgotten since its push was checked.
        let Some(client) = self.clients.get_mut(&client) else { return Ok(()) };
        let others = self.memory - client.memory;
        let kept = pushed.map_err(|_| ErrorCode::InvalidRecord).and_then(|pushed| {
            let mut series = Series::clone(&client.series);
            apply(&mut series, pushed.changes);
            let memory = series.keys().map(SeriesKey::size).sum();
            if others + memory > MAX_MEMORY {
                return Err(ErrorCode::TelemetryTooLarge);
            }
            (client.series, client.memory) = (Arc::new(series), memory);
            Ok(())
        });
        self.memory = others + client.memory;
        client.last_error = kept.err().unwrap_or(ErrorCode::None);
        kept
    }

    /// The metrics of all clients that have not been silent for too long.
    pub fn metrics(&mut self, now: Duration) -> Vec<ClientMetrics> {
        self.forget_silent(now);
        let metrics = |client: &Client| ClientMetrics {
            client: Arc::clone(&client.description),
            series: Arc::clone(&client.series),
        };
        self.clients.values().map(metrics).collect()
    }

    fn client(&mut self, now: Duration, description: ClientDescription) -> &mut Client {
        let id = description.instance_id;
        if !self.clients.contains_key(&id) && self.clients.len() >= MAX_CLIENTS {
            self.forget_silent(now);
            if self.clients.len() >= MAX_CLIENTS {
                let longest = self.clients.iter().min_by_key(|(_, client)| client.heard);
                let longest = longest.map(|(id, _)| *id);
                longest.into_iter().for_each(|id| self.forget(id));
            }
        }
        let subscriptions = &self.subscriptions;
        let client = self.clients.entry(id).or_insert_with(|| Client::new(&description, subscriptions));
        let source = (&client.description.address, client.description.port);
        if source != (&description.address, description.port) {
            // Kafka forgets a client when its connection closes, so a client may ask at once on a new connection.
            let selection = Selection::of(&description, subscriptions);
            client.description = Arc::new(description);
            client.reset(selection);
        }
        client.heard = now;
        client
    }

    fn forget_silent(&mut self, now: Duration) {
        let is_silent = |client: &Client| now.saturating_sub(client.heard) > client.silence_max();
        let silent = self.clients.iter().filter(|(_, client)| is_silent(client));
        let silent: Vec<Uuid> = silent.map(|(id, _)| *id).collect();
        silent.into_iter().for_each(|id| self.forget(id));
    }

    fn forget(&mut self, id: Uuid) {
        let client = self.clients.remove(&id);
        self.memory -= client.map_or(0, |client| client.memory);
    }
}

impl Client {
    fn new(description: &ClientDescription, subscriptions: &[Subscription]) -> Self {
        Self {
            selection: Selection::of(description, subscriptions),
            description: Arc::new(description.clone()),
            asked: None,
            pushed: None,
            heard: Duration::ZERO,
            has_ended: false,
            last_error: ErrorCode::None,
            series: Arc::default(),
            memory: 0,
        }
    }

    /// Resets all but the metrics.
    fn reset(&mut self, selection: Selection) {
        self.selection = selection;
        (self.asked, self.pushed) = (None, None);
        (self.has_ended, self.last_error) = (false, ErrorCode::None);
    }

    fn interval(&self) -> Duration {
        Duration::from_millis(self.selection.interval_ms.unsigned_abs().into())
    }

    fn silence_max(&self) -> Duration {
        SILENCE_MIN.max(self.interval() * INTERVALS_OF_SILENCE)
    }

    fn is_due(&self, last: Option<Duration>, now: Duration) -> bool {
        last.is_none_or(|last| now.saturating_sub(last) >= self.interval())
    }

    fn check_push(
        &mut self,
        now: Duration,
        push: &PushTelemetryRequest,
        max_bytes: usize,
    ) -> Result<Codec, ErrorCode> {
        if self.has_ended {
            return Err(ErrorCode::InvalidRequest);
        }
        // The first push after GetTelemetrySubscriptions may come early: clients spread their first pushes over the interval.
        if self.asked > self.pushed || self.is_due(self.pushed, now) {
            self.pushed = Some(now);
        } else if !push.terminating {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        if push.subscription_id != self.selection.id {
            return Err(ErrorCode::UnknownSubscriptionId);
        }
        let codec = u8::try_from(push.compression_type).ok().and_then(|id| Codec::from_id(id).ok());
        let codec = codec.ok_or(ErrorCode::UnsupportedCompressionType)?;
        if push.metrics.len() > max_bytes {
            return Err(ErrorCode::TelemetryTooLarge);
        }
        Ok(codec)
    }
}

impl ClientMetrics {
    /// Each series with its value.
    pub fn series(&self) -> impl Iterator<Item = (&SeriesKey, f64)> {
        self.series.iter().map(|(key, value)| (key, *value))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use ottla_config::Written;

    use super::*;
    use crate::otlp::{DELTA, Metric};
    use crate::pushed::tests::{counter, encoded, gauge};

    const SECOND: Duration = Duration::from_secs(1);

    pub(crate) fn client(number: u64) -> ClientDescription {
        ClientDescription {
            instance_id: Uuid::from_halves(7, number),
            client_id: Some("orders".to_owned()),
            software: Some(("apache-kafka-java".to_owned(), "4.3.1".to_owned())),
            address: "10.0.0.1".to_owned(),
            port: 50_000,
        }
    }

    fn telemetry() -> ClientTelemetry {
        let mut telemetry = ClientTelemetry::default();
        telemetry.set_subscriptions(vec![every_10_seconds("*")]);
        telemetry
    }

    fn every_10_seconds(metrics: &str) -> Subscription {
        let keys = [("metrics", metrics), ("interval.ms", "10000")];
        Subscription::read("s", &Written::from_metadata_log(keys)).unwrap()
    }

    fn push(subscription_id: i32) -> PushTelemetryRequest {
        PushTelemetryRequest { subscription_id, ..Default::default() }
    }

    /// Pushes and returns the client's metrics afterwards.
    fn pushed(telemetry: &mut ClientTelemetry, now: Duration, metrics: Vec<Metric>) -> Vec<(String, f64)> {
        let id = Selection::of(&client(1), &telemetry.subscriptions).id;
        let codec = telemetry.handle_push(now, client(1), &push(id), 1_000).unwrap();
        let metrics = PushedMetrics::read(codec, &encoded(metrics), 1_000, 10_000);
        telemetry.keep(client(1).instance_id, metrics).unwrap();
        let all = telemetry.metrics(now);
        all[0].series().map(|(key, value)| (key.name.to_string(), value)).collect()
    }

    #[test]
    fn get_is_throttled_within_push_interval() {
        let mut telemetry = telemetry();
        let selection = telemetry.handle_get(SECOND, client(1)).unwrap();
        assert_eq!((selection.prefixes.first().unwrap().as_str(), selection.interval_ms), ("*", 10_000));
        let early = telemetry.handle_get(SECOND * 10, client(1));
        assert_eq!(early, Err(ErrorCode::ThrottlingQuotaExceeded));
        telemetry.handle_get(SECOND * 11, client(1)).unwrap();
        let reconnected = ClientDescription { port: 50_001, ..client(1) };
        telemetry.handle_get(SECOND * 12, reconnected.clone()).unwrap();
        telemetry.set_subscriptions(vec![every_10_seconds("a.")]);
        assert_eq!(telemetry.handle_get(SECOND * 12, reconnected).unwrap().prefixes.first().unwrap(), "a.");
    }

    #[test]
    fn early_and_invalid_pushes_are_refused() {
        let mut telemetry = telemetry();
        let id = telemetry.handle_get(SECOND, client(1)).unwrap().id;
        let mut ask = |seconds: u32, request: PushTelemetryRequest| {
            telemetry.handle_push(SECOND * seconds, client(1), &request, 10)
        };
        assert_eq!(ask(2, push(id)), Ok(Codec::None));
        assert_eq!(ask(3, push(id)), Err(ErrorCode::ThrottlingQuotaExceeded));
        assert_eq!(ask(12, push(id + 1)), Err(ErrorCode::UnknownSubscriptionId));
        let unknown = PushTelemetryRequest { compression_type: 5, ..push(id) };
        assert_eq!(ask(22, unknown), Err(ErrorCode::UnsupportedCompressionType));
        let large = PushTelemetryRequest { metrics: vec![0; 11].into(), ..push(id) };
        assert_eq!(ask(32, large), Err(ErrorCode::TelemetryTooLarge));
        // The last push may come early, and no push may follow it.
        let last = PushTelemetryRequest { terminating: true, ..push(id) };
        assert_eq!(ask(33, last), Ok(Codec::None));
        assert_eq!(ask(60, push(id)), Err(ErrorCode::InvalidRequest));
        let of_none = ClientDescription { instance_id: Uuid::ZERO, ..client(1) };
        let refused = telemetry.handle_push(SECOND, of_none, &push(id), 10);
        assert_eq!(refused, Err(ErrorCode::InvalidRequest));
    }

    #[test]
    fn deltas_add_up_and_missing_gauges_are_removed() {
        let mut telemetry = telemetry();
        let sent = |difference| counter("sent.total", DELTA, difference);
        let first = pushed(&mut telemetry, SECOND, vec![sent(5), gauge("depth", "a", 2.0)]);
        assert_eq!(first, [("depth".to_owned(), 2.0), ("sent".to_owned(), 5.0)]);
        let second = pushed(&mut telemetry, SECOND * 11, vec![sent(3), gauge("width", "a", 1.0)]);
        assert_eq!(second, [("sent".to_owned(), 8.0), ("width".to_owned(), 1.0)]);
        let total = pushed(&mut telemetry, SECOND * 21, vec![counter("sent.total", 2, 4)]);
        assert_eq!(total, [("sent".to_owned(), 4.0)]);
        // The client is forgotten a minute after its last request.
        assert_eq!(telemetry.metrics(SECOND * 81).len(), 1);
        assert_eq!(telemetry.metrics(SECOND * 82).len(), 0);
        assert_eq!(telemetry.memory, 0);
    }

    #[test]
    fn undecodable_push_is_an_invalid_record() {
        let mut telemetry = telemetry();
        telemetry.handle_get(SECOND, client(1)).unwrap();
        let unreadable = PushedMetrics::read(Codec::Gzip, b"no gzip", 1_000, 10_000);
        assert_eq!(telemetry.keep(client(1).instance_id, unreadable), Err(ErrorCode::InvalidRecord));
    }

    #[test]
    fn longest_silent_client_is_evicted_when_full() {
        let mut telemetry = telemetry();
        for number in 0..=MAX_CLIENTS as u64 {
            telemetry.handle_get(Duration::from_millis(number), client(number)).unwrap();
        }
        assert_eq!(telemetry.clients.len(), MAX_CLIENTS);
        assert!(!telemetry.clients.contains_key(&client(0).instance_id));
    }
}
