//! Counts requests, their errors and the time that they take.

use std::time::Duration;

use ottla_wire::ErrorCode;
use ottla_wire::api::{ApiKey, ResponseBody};
use parking_lot::Mutex;

use super::exposition::{Exposition, Summary};
use super::histogram::{QUANTILES, RecentHistogram};
use super::metric::Metric;
use super::per_thread::PerThread;
use super::table::requests as table;

/// More versions than any API has.
const VERSIONS: usize = 32;

/// A thread counts this many requests at once.
const RECENT_MAX: usize = 64;

/// Times of requests, in the order of [`RequestTimes::parts`].
const TIMES: [&Metric; 7] = [
    &table::TOTAL_TIME,
    &table::REQUEST_QUEUE_TIME,
    &table::LOCAL_TIME,
    &table::REMOTE_TIME,
    &table::THROTTLE_TIME,
    &table::RESPONSE_QUEUE_TIME,
    &table::RESPONSE_SEND_TIME,
];

/// Requests that are counted together. Like Kafka, it counts the fetches of followers and of consumers separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestType {
    pub(crate) api_key: ApiKey,
    pub is_from_follower: bool,
}

/// The times of a request's steps, since the node's start.
#[derive(Debug, Clone, Copy, Default)]
pub struct RequestTimes {
    /// Its last byte was read.
    pub read: Duration,
    /// Work on it began.
    pub begun: Duration,
    /// How long threads worked on it.
    pub worked: Duration,
    /// Its response was ready.
    pub answered: Duration,
    /// The client's throttle time after the response.
    pub throttled: Duration,
    /// The first byte of its response was offered to the socket.
    pub sending: Duration,
    /// The socket had taken its response, or its client had disconnected.
    pub ended: Duration,
}

/// A request that is done, or whose client has disconnected.
#[derive(Debug, Clone, Copy)]
pub struct HandledRequest {
    pub of: RequestType,
    pub version: i16,
    /// Its size.
    pub bytes: usize,
    pub times: RequestTimes,
    /// How many parts of its response have no error.
    pub successes: u64,
}

/// Metrics of all requests to a node. Each IO thread has its own, which are added up when they are read.
#[derive(Debug, Default)]
pub struct RequestMetrics {
    threads: PerThread<Mutex<ThreadMetrics>>,
}

/// The requests that one thread has handled.
#[derive(Debug, Default)]
struct ThreadMetrics {
    /// The latest ones, which are not counted yet. A thread that has slept finds the counters no longer in its caches, so it
    /// counts many requests at once.
    recent: Vec<HandledRequest>,
    counted: MetricsByType,
}

/// The fetches of followers, then the APIs by their keys. Most APIs are never used, so each entry is created on first
/// use.
#[derive(Debug, Default)]
struct MetricsByType(Vec<Option<Box<TypeMetrics>>>);

/// Metrics of the requests of one type.
#[derive(Debug, Default)]
struct TypeMetrics {
    by_version: [u64; VERSIONS],
    /// In the order of [`ErrorCode::ALL`], up to the last one that has occurred.
    errors: Vec<u64>,
    request_bytes: RecentHistogram,
    /// In microseconds, in the order of [`TIMES`].
    times: [RecentHistogram; TIMES.len()],
}

impl RequestTimes {
    fn parts(&self) -> [Duration; TIMES.len()] {
        let waited = self.answered.saturating_sub(self.begun).saturating_sub(self.worked);
        [
            self.ended.saturating_sub(self.read),
            self.begun.saturating_sub(self.read),
            self.worked,
            waited,
            self.throttled,
            self.sending.saturating_sub(self.answered),
            self.ended.saturating_sub(self.sending),
        ]
    }
}

impl From<ApiKey> for RequestType {
    fn from(api_key: ApiKey) -> Self {
        Self { api_key, is_from_follower: false }
    }
}

impl RequestMetrics {
    /// Starts without requests.
    pub fn new() -> Self {
        Self::default()
    }

    /// Counts the errors of a response. Returns the number of its parts without an error, which [`Self::ended`] counts.
    pub fn answered(&self, of: RequestType, body: &ResponseBody) -> u64 {
        let mut successes = 0;
        body.visit_error_codes(&mut |code| match code {
            0 => successes += 1,
            code => self.fail(of, ErrorCode::from(code)),
        });
        successes
    }

    #[cold]
    fn fail(&self, of: RequestType, code: ErrorCode) {
        self.threads.own().lock().counted.of(of).add_errors(code, 1);
    }

    /// Counts the errors of a fetch, whose response is no [`ResponseBody`].
    pub fn fetched(&self, is_from_follower: bool, codes: impl Iterator<Item = ErrorCode>) {
        let of = RequestType { api_key: ApiKey::Fetch, is_from_follower };
        let mut own = self.threads.own().lock();
        let metrics = own.counted.of(of);
        codes.for_each(|code| metrics.add_errors(code, 1));
    }

    /// Counts requests and their times.
    pub fn ended(&self, requests: impl IntoIterator<Item = HandledRequest>) {
        let mut own = self.threads.own().lock();
        for request in requests {
            own.recent.push(request);
            if own.recent.len() >= RECENT_MAX {
                own.count_recent();
            }
        }
    }

    /// Recent total times of clients' requests in milliseconds: the median and the 99th percentile. None if there were no
    /// requests. Fetches count with their local time, since they wait for records on purpose.
    pub(super) fn median_and_99_ms(&self, key: ApiKey, now: Duration) -> Option<[f64; 2]> {
        let all = self.of_all_threads();
        let [total, _, local, ..] = &all.0.get(key as usize + 1)?.as_ref()?.times;
        let quantiles = if key == ApiKey::Fetch { local } else { total }.quantiles(now);
        let of = |wanted: &str| {
            let place = QUANTILES.iter().position(|(name, _)| *name == wanted)?;
            Some(quantiles[place] as f64 / 1000.0)
        };
        Some([of("0.5")?, of("0.99")?]).filter(|[_, slowest]| *slowest > 0.0)
    }

    fn of_all_threads(&self) -> MetricsByType {
        let mut all = MetricsByType::default();
        for thread in self.threads.all() {
            let mut thread = thread.lock();
            thread.count_recent();
            all.merge(&thread.counted);
        }
        all
    }

    pub(super) fn encode(&self, out: &mut Exposition, now: Duration) {
        let named = self.of_all_threads().into_named();
        let counts = named.iter().flat_map(|(request, metrics)| {
            occurred(&metrics.by_version).map(move |(version, count)| {
                (vec![("request", (*request).to_owned()), ("version", version.to_string())], count)
            })
        });
        out.counters(&table::REQUESTS, counts);
        let errors = named.iter().flat_map(|(request, metrics)| {
            occurred(&metrics.errors).map(move |(index, count)| {
                let error = ErrorCode::ALL[index].name().to_owned();
                (vec![("error", error), ("request", (*request).to_owned())], count)
            })
        });
        out.counters(&table::ERRORS, errors);
        for (index, metric) in TIMES.into_iter().enumerate() {
            out.summaries(metric, &summaries(&named, now, 1000.0, |metrics| &metrics.times[index]));
        }
        let sizes = summaries(&named, now, 1.0, |metrics| &metrics.request_bytes);
        out.summaries(&table::REQUEST_BYTES, &sizes);
    }
}

impl ThreadMetrics {
    fn count_recent(&mut self) {
        for request in self.recent.drain(..) {
            self.counted.of(request.of).add(&request);
        }
    }
}

impl MetricsByType {
    fn of(&mut self, of: RequestType) -> &mut TypeMetrics {
        self.at(if of.is_from_follower { 0 } else { of.api_key as usize + 1 })
    }

    fn at(&mut self, index: usize) -> &mut TypeMetrics {
        if self.0.len() <= index {
            self.0.resize_with(index + 1, || None);
        }
        self.0[index].get_or_insert_default()
    }

    fn merge(&mut self, other: &Self) {
        for (index, metrics) in other.0.iter().enumerate() {
            if let Some(metrics) = metrics {
                self.at(index).merge(metrics);
            }
        }
    }

    /// The metrics by Kafka's names of requests: all fetches together, and those of consumers and of followers.
    fn into_named(mut self) -> Vec<(&'static str, Box<TypeMetrics>)> {
        // Fetch has its names even if only followers have fetched.
        self.0.resize_with(self.0.len().max(ApiKey::Fetch as usize + 2), || None);
        let mut of_followers = self.0.remove(0);
        let mut named = Vec::new();
        for (number, of_clients) in (0..).zip(self.0) {
            let Some(key) = ApiKey::from_number(number) else { continue };
            if key != ApiKey::Fetch {
                named.push((key.name(), of_clients));
                continue;
            }
            let mut all: Option<Box<TypeMetrics>> = None;
            for metrics in of_clients.iter().chain(&of_followers) {
                all.get_or_insert_default().merge(metrics);
            }
            named.push((key.name(), all));
            named.push(("FetchConsumer", of_clients));
            named.push(("FetchFollower", of_followers.take()));
        }
        named.into_iter().filter_map(|(name, metrics)| Some((name, metrics?))).collect()
    }
}

impl TypeMetrics {
    fn add(&mut self, request: &HandledRequest) {
        let HandledRequest { version, bytes, times, successes, .. } = request;
        let count = usize::try_from(*version).ok().and_then(|version| self.by_version.get_mut(version));
        count.into_iter().for_each(|count| *count += 1);
        self.add_errors(ErrorCode::None, *successes);
        self.request_bytes.add(times.ended, *bytes as u64);
        for (histogram, time) in self.times.iter_mut().zip(times.parts()) {
            histogram.add(times.ended, time.as_micros() as u64);
        }
    }

    fn add_errors(&mut self, code: ErrorCode, count: u64) {
        let first = ErrorCode::ALL[0].number();
        let index = usize::try_from(code.number() - first).unwrap_or(0);
        if count > 0 && index < ErrorCode::ALL.len() {
            self.add_errors_at(index, count);
        }
    }

    fn add_errors_at(&mut self, index: usize, count: u64) {
        if self.errors.len() <= index {
            self.errors.resize(index + 1, 0);
        }
        self.errors[index] += count;
    }

    fn merge(&mut self, other: &Self) {
        self.by_version.iter_mut().zip(&other.by_version).for_each(|(sum, count)| *sum += count);
        other.errors.iter().enumerate().for_each(|(index, count)| self.add_errors_at(index, *count));
        self.request_bytes.merge(&other.request_bytes);
        self.times.iter_mut().zip(&other.times).for_each(|(sum, times)| sum.merge(times));
    }
}

/// The counts that are not 0, with their indexes.
fn occurred(counts: &[u64]) -> impl Iterator<Item = (usize, u64)> {
    counts.iter().copied().enumerate().filter(|(_, count)| *count > 0)
}

/// One summary for each name, of numbers that are divided by `unit`.
fn summaries(
    named: &[(&'static str, Box<TypeMetrics>)],
    now: Duration,
    unit: f64,
    histogram: impl Fn(&TypeMetrics) -> &RecentHistogram,
) -> Vec<Summary> {
    let summary = |(request, metrics): &(&str, Box<TypeMetrics>)| {
        let histogram = histogram(metrics);
        Summary {
            labels: vec![("request", (*request).to_owned())],
            quantiles: histogram.quantiles(now).map(|number| number as f64 / unit),
            count: histogram.count(),
        }
    };
    named.iter().map(summary).collect()
}

#[cfg(test)]
mod tests {
    use ottla_wire::api::heartbeat::HeartbeatResponse;

    use super::*;
    use crate::metrics::Format;
    use crate::testing::Rig;

    /// The lines that begin with the name of a metric, without that name.
    fn values(rig: &Rig, name: &str) -> Vec<String> {
        let text = crate::metrics::text(&rig.broker, Format::Text);
        text.lines().filter_map(|line| line.strip_prefix(name)).map(str::to_owned).collect()
    }

    #[test]
    fn fetches_are_counted_by_sender() {
        let rig = Rig::new();
        for (api_key, is_from_follower) in
            [(ApiKey::Fetch, false), (ApiKey::Fetch, true), (ApiKey::Produce, false)]
        {
            let of = RequestType { api_key, is_from_follower };
            let times = RequestTimes::default();
            rig.broker.requests.ended([HandledRequest { of, version: 12, bytes: 100, times, successes: 1 }]);
        }
        let expected = [("Produce", 1), ("Fetch", 2), ("FetchConsumer", 1), ("FetchFollower", 1)]
            .map(|(name, count)| format!("{{request=\"{name}\",version=\"12\"}} {count}"));
        assert_eq!(values(&rig, "kafka_network_requestmetrics_requests_total"), expected);
    }

    #[test]
    fn times_of_a_request_by_part() {
        let rig = Rig::new();
        let ms = Duration::from_millis;
        let times = RequestTimes {
            read: ms(1),
            begun: ms(2),
            worked: ms(4),
            answered: ms(14),
            throttled: ms(50),
            sending: ms(30),
            ended: ms(62),
        };
        let of = ApiKey::Heartbeat.into();
        rig.broker.requests.ended([HandledRequest { of, version: 4, bytes: 100, times, successes: 1 }]);
        let slowest = |part: &str| {
            let name = format!("kafka_network_requestmetrics_{part}timems");
            values(&rig, &format!("{name}{{request=\"Heartbeat\",quantile=\"0.999\"}} ")).concat()
        };
        // A histogram is exact to an eighth.
        let near = |part, expected: f64| {
            let found: f64 = slowest(part).parse().unwrap();
            assert!((expected * 0.875..=expected).contains(&found), "{part}: {found}, not {expected}");
        };
        near("total", 61.0);
        near("requestqueue", 1.0);
        near("local", 4.0);
        near("remote", 8.0);
        near("throttle", 50.0);
        near("responsequeue", 16.0);
        near("responsesend", 32.0);
    }

    #[test]
    fn errors_are_counted_by_name() {
        let rig = Rig::new();
        for error_code in [0, 27, 27] {
            let body = HeartbeatResponse { error_code, ..HeartbeatResponse::default() }.into();
            let of = ApiKey::Heartbeat.into();
            let successes = rig.broker.requests.answered(of, &body);
            let times = RequestTimes::default();
            rig.broker.requests.ended([HandledRequest { of, version: 4, bytes: 100, times, successes }]);
        }
        rig.broker.requests.fetched(true, [ErrorCode::None, ErrorCode::OffsetOutOfRange].into_iter());
        assert_eq!(
            values(&rig, "kafka_network_requestmetrics_errors_total"),
            [
                r#"{error="NONE",request="Fetch"} 1"#,
                r#"{error="OFFSET_OUT_OF_RANGE",request="Fetch"} 1"#,
                r#"{error="NONE",request="FetchFollower"} 1"#,
                r#"{error="OFFSET_OUT_OF_RANGE",request="FetchFollower"} 1"#,
                r#"{error="NONE",request="Heartbeat"} 1"#,
                r#"{error="REBALANCE_IN_PROGRESS",request="Heartbeat"} 2"#,
            ]
        );
    }

    #[test]
    fn requests_of_all_threads_are_counted() {
        const REQUESTS: usize = 3 * RECENT_MAX / 2;
        let rig = Rig::new();
        let times = RequestTimes { ended: Duration::from_millis(1), ..RequestTimes::default() };
        let of = ApiKey::Produce.into();
        let request = HandledRequest { of, version: 12, bytes: 100, times, successes: 2 };
        std::thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| rig.broker.requests.ended(std::iter::repeat_n(request, REQUESTS)));
            }
        });
        let expected = |labels: &str, count: usize| vec![format!("{{{labels}}} {count}")];
        let requests = values(&rig, "kafka_network_requestmetrics_requests_total");
        assert_eq!(requests, expected("request=\"Produce\",version=\"12\"", 3 * REQUESTS));
        let errors = values(&rig, "kafka_network_requestmetrics_errors_total");
        assert_eq!(errors, expected("error=\"NONE\",request=\"Produce\"", 6 * REQUESTS));
        let times = values(&rig, "kafka_network_requestmetrics_totaltimems_count");
        assert_eq!(times, expected("request=\"Produce\"", 3 * REQUESTS));
    }
}
