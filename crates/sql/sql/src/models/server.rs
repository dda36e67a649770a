//! Asks one model: connections, time limits, and what to do without an answer.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use ottla_http::{HttpClient, HttpOptions, Proxy};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::sleep_until;

use super::apis::{self, Refusal, Reply, Request};
use super::definition::Definition;
use super::key::Keys;
use super::local::LocalModel;
use super::pace::Pace;
use super::pause::Pauses;
use super::record::hash_of;
use crate::expressions::ModelTask;

/// Local servers unload a model some time after its last answer. Then the limit for the first answer applies again.
const UNLOADED_AFTER: Duration = Duration::from_secs(240);

/// The limits below are shorter.
const ANSWER_LIMIT: Duration = Duration::from_secs(7200);

/// After this many failures of its request, a text is at fault if the model has answered others since.
const FAILURES: u32 = 5;

/// After this time, a text is at fault even if the model has answered no others: those behind it must not wait for ever.
const FAILING_FOR: Duration = Duration::from_secs(900);

/// After this many failures, several texts are asked in parts, so that one of them does not hold up the others.
const FAILURES_TOGETHER: u32 = 2;

/// A text that every model takes. If its request is invalid, too, no row is at fault.
const PROBE: &str = "Hello";

/// How long a query waits whose statement the model refuses.
const STATEMENT_PAUSE: Duration = Duration::from_secs(60);

/// Shorter keys, such as `none`, are for servers that need none. Hiding them would garble messages.
const SECRET_BYTES_MIN: usize = 8;

/// What models at the same server share.
#[derive(Debug)]
pub(crate) struct Capacity {
    pace: Mutex<Pace>,
    /// Limits the concurrent requests.
    permits: Semaphore,
}

impl Capacity {
    pub(crate) fn new(rate: u32, concurrency: usize) -> Arc<Self> {
        let pace = Mutex::new(Pace::new(rate, Instant::now()));
        Arc::new(Self { pace, permits: Semaphore::new(concurrency) })
    }
}

/// How long a model may take to answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The time without any answer of the model.
    pub(crate) usual: Duration,
    /// The same until its first answer, since the server may have to load it.
    pub(crate) first: Duration,
}

/// A model with its server.
#[derive(Debug)]
pub(crate) struct ModelServer {
    pub(crate) definition: Arc<Definition>,
    /// Answers in the place of a server.
    pub(super) local: Option<Arc<LocalModel>>,
    /// The key itself, for models without a statement.
    key: Option<String>,
    limits: Limits,
    capacity: Arc<Capacity>,
    pauses: Mutex<Pauses>,
    last_answer: Mutex<Option<Instant>>,
    /// The tasks that the model has answered: if a request for one of them is invalid, its text is the cause.
    known_tasks: Mutex<Vec<ModelTask>>,
    /// Requests that have failed without a reason, by their hash: how often, and since when.
    failing: Mutex<BTreeMap<String, (u32, Instant)>>,
    /// Dropped when a pause begins, so that a new key in a file is found.
    client: Mutex<Option<Arc<Client>>>,
}

/// The connections to a server, with the key in their headers.
struct Client {
    http: HttpClient,
    key: Option<String>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.http.url())
    }
}

impl Client {
    /// The body of a response without the key, if it has it. Some servers repeat a key in their errors, which go to statuses,
    /// dead letters and the audit topic.
    fn without_key(&self, body: &[u8]) -> Option<String> {
        let key = self.key.as_deref().filter(|key| key.len() >= SECRET_BYTES_MIN)?;
        let body = String::from_utf8_lossy(body);
        let hidden = body.replace(key, "[key]").replace(&key.replace('/', "\\/"), "[key]");
        (hidden != body).then_some(hidden)
    }
}

/// Why texts have no answer yet. Their rows wait.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the model {model} does not answer: {why}")]
pub struct Unanswered {
    pub(crate) model: String,
    pub(crate) why: String,
    /// When to ask again, unless a person acts earlier.
    pub(crate) until: Instant,
    /// Whether the model refuses only the requests of this statement, and is not paused for others.
    pub(crate) is_of_statement: bool,
}

impl Unanswered {
    pub(crate) fn new(model: &str, why: String, until: Instant) -> Self {
        Self { model: model.to_owned(), why, until, is_of_statement: false }
    }
}

/// The answer to a request, or why its texts cannot be answered, with the tokens that this has cost.
pub(crate) type Response = Result<Reply, (String, u64)>;

/// The error of a request that may be invalid because of its text, or of its statement.
struct InvalidRequest(String);

impl ModelServer {
    pub(crate) fn new(
        definition: Arc<Definition>,
        key: Option<String>,
        limits: Limits,
        capacity: Arc<Capacity>,
    ) -> Self {
        Self {
            definition,
            local: None,
            key,
            limits,
            capacity,
            pauses: Mutex::default(),
            last_answer: Mutex::default(),
            known_tasks: Mutex::default(),
            failing: Mutex::default(),
            client: Mutex::default(),
        }
    }

    /// The same for a model in this process.
    pub(super) fn with_local(self, local: Option<Arc<LocalModel>>) -> Self {
        Self { local, ..self }
    }

    /// Waits until another request may be under way. The caller keeps the permit until the response is in the audit topic.
    pub(crate) async fn permit(&self) -> Option<SemaphorePermit<'_>> {
        self.capacity.permits.acquire().await.ok()
    }

    /// Asks until there is a response, and returns the time that this took without waiting. After `give_up`, no request is sent.
    pub(crate) async fn ask(
        &self,
        keys: &Keys,
        task: &ModelTask,
        texts: &[&str],
        give_up: Instant,
    ) -> Result<(Response, Duration), Unanswered> {
        let (why, took) = match self.ask_until_response(keys, task, texts, give_up).await? {
            (Ok(response), took) => return Ok((response, took)),
            (Err(InvalidRequest(why)), took) => (why, took),
        };
        let is_known = self.known_tasks.lock().contains(task);
        if !is_known && self.ask_until_response(keys, task, &[PROBE], give_up).await?.0.is_err() {
            return Err(self.refuse_statement(task, &why));
        }
        Ok((Err((why, 0)), took))
    }

    async fn ask_until_response(
        &self,
        keys: &Keys,
        task: &ModelTask,
        texts: &[&str],
        give_up: Instant,
    ) -> Result<(Result<Response, InvalidRequest>, Duration), Unanswered> {
        let Some(request) = apis::request(&self.definition, task, texts) else {
            return Err(
                self.pause(format!("{} does not support embeddings", self.definition.provider.name()))
            );
        };
        let hash = hash_of(&request);
        loop {
            self.wait_for_turn(give_up).await?;
            let started = Instant::now();
            let result = self.send(keys, task, texts.len(), &request, started).await;
            let now = Instant::now();
            match result {
                Ok(reply) => {
                    self.answered(&hash, now);
                    let mut known_tasks = self.known_tasks.lock();
                    if !known_tasks.contains(task) {
                        known_tasks.push(task.clone());
                    }
                    return Ok((Ok(Ok(reply)), now - started));
                }
                Err(Refusal::Row { why, tokens }) => {
                    self.answered(&hash, now);
                    return Ok((Ok(Err((why, tokens))), now - started));
                }
                Err(Refusal::Invalid { why }) => {
                    self.answered(&hash, now);
                    return Ok((Err(InvalidRequest(why)), now - started));
                }
                Err(Refusal::Statement { why }) => {
                    self.answered(&hash, now);
                    return Err(self.refuse_statement(task, &why));
                }
                Err(Refusal::Paused { why }) => return Err(self.pause(why)),
                Err(Refusal::SlowDown { why }) => self.capacity.pace.lock().slow_down(now, started, why),
                Err(Refusal::Busy { why, wait }) => {
                    self.capacity.pace.lock().busy(now, started, wait, jitter(&hash), why);
                }
                Err(Refusal::Failed { why }) => {
                    if self.is_at_fault(&hash, texts.len(), now) {
                        return Ok((Ok(Err((why, 0))), now - started));
                    }
                    self.capacity.pace.lock().busy(now, started, None, jitter(&hash), why);
                }
            }
        }
    }

    /// Waits until the model may be asked.
    async fn wait_for_turn(&self, give_up: Instant) -> Result<(), Unanswered> {
        loop {
            let now = Instant::now();
            if let Some((until, why)) = self.pauses.lock().current(now) {
                return Err(self.unanswered(why, until));
            }
            let until = match self.capacity.pace.lock().turn(now) {
                Ok(()) if now < give_up => {
                    self.pauses.lock().request(now);
                    return Ok(());
                }
                Ok(()) => now,
                Err(until) => until,
            };
            if until >= give_up {
                let obstacle = self.capacity.pace.lock().obstacle(now).map(str::to_owned);
                let why = obstacle.unwrap_or_else(|| "it is slower than the rows arrive".to_owned());
                return Err(self.unanswered(&why, until));
            }
            sleep_until(until.into()).await;
        }
    }

    /// Sends a request once.
    async fn send(
        &self,
        keys: &Keys,
        task: &ModelTask,
        texts: usize,
        request: &Request,
        started: Instant,
    ) -> Result<Reply, Refusal> {
        let client = self.client(keys).map_err(|why| Refusal::Paused { why })?;
        let sent = tokio::select! {
            sent = client.http.post(&request.path, &[], request.body.as_bytes()) => sent,
            limit = self.time_limit(started) => {
                return Err(Refusal::Failed { why: format!("no response within {} s", limit.as_secs_f32()) });
            }
        };
        let response = sent.map_err(|error| {
            let why = format!("{}: {error}", client.http.url());
            match error.kind() {
                // The server may have crashed because of the text.
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::InvalidData => {
                    Refusal::Failed { why }
                }
                _ => Refusal::Busy { why, wait: None },
            }
        })?;
        let read = |body: &[u8]| apis::read(self.definition.provider, task, texts, response.status, body);
        let read = read(&response.body).or_else(|refusal| {
            client.without_key(&response.body).map_or(Err(refusal), |body| read(body.as_bytes()))
        });
        read.map_err(|refusal| match refusal {
            Refusal::Busy { why, wait } => {
                let asked = Some(response.wait(SystemTime::now())).filter(|wait| !wait.is_zero());
                Refusal::Busy { why, wait: asked.or(wait) }
            }
            other => other,
        })
    }

    fn client(&self, keys: &Keys) -> Result<Arc<Client>, String> {
        let mut client = self.client.lock();
        if let Some(client) = &*client {
            return Ok(Arc::clone(client));
        }
        let found = self.definition.key.as_ref().map(|reference| keys.find(reference)).transpose()?;
        let key = found.or_else(|| self.key.clone());
        let headers = apis::headers(self.definition.provider, key.as_deref());
        let options = HttpOptions {
            headers,
            answer_limit: ANSWER_LIMIT,
            proxy: Proxy::Environment,
            ..HttpOptions::default()
        };
        let http = HttpClient::new(&self.definition.url, options).map_err(|error| error.to_string())?;
        Ok(Arc::clone(client.insert(Arc::new(Client { http, key }))))
    }

    /// Ends when a request that was sent at `started` has taken too long. Returns the limit.
    async fn time_limit(&self, started: Instant) -> Duration {
        loop {
            let (since, limit) = self.limits.of(started, *self.last_answer.lock());
            if since + limit <= Instant::now() {
                return limit;
            }
            sleep_until((since + limit).into()).await;
        }
    }

    fn answered(&self, hash: &str, now: Instant) {
        *self.last_answer.lock() = Some(now);
        self.capacity.pace.lock().answered();
        self.pauses.lock().end();
        self.failing.lock().remove(hash);
    }

    /// Counts a failure of a request for this many texts. Returns whether a text is the cause of all failures.
    fn is_at_fault(&self, hash: &str, texts: usize, now: Instant) -> bool {
        let mut failing = self.failing.lock();
        let (failures, since) = failing.entry(hash.to_owned()).or_insert((0, now));
        *failures += 1;
        let answers_others = self.last_answer.lock().is_some_and(|answer| answer > *since);
        let is_at_fault = match texts {
            1 => *failures >= FAILURES && (answers_others || now.duration_since(*since) >= FAILING_FOR),
            _ => *failures >= FAILURES_TOGETHER,
        };
        if is_at_fault {
            failing.remove(hash);
        }
        is_at_fault
    }

    /// Begins a pause that lasts until a person acts.
    fn pause(&self, why: String) -> Unanswered {
        let now = Instant::now();
        *self.client.lock() = None;
        let mut pauses = self.pauses.lock();
        pauses.begin(now, why.clone());
        let until = pauses.current(now).map_or(now, |(until, _)| until);
        self.unanswered(&why, until)
    }

    /// Begins a pause whose end is known.
    pub(crate) fn pause_for(&self, length: Duration, why: String) -> Unanswered {
        let until = Instant::now() + length;
        self.pauses.lock().begin_until(until, why.clone());
        self.unanswered(&why, until)
    }

    /// Ends a pause, since a person says that its cause is gone.
    pub(crate) fn resume(&self) {
        self.pauses.lock().end();
        self.local.iter().for_each(LocalModel::resume);
    }

    fn unanswered(&self, why: &str, until: Instant) -> Unanswered {
        Unanswered::new(&self.definition.name, why.to_owned(), until)
    }

    /// Lets the query of a statement wait, whose requests the model refuses.
    fn refuse_statement(&self, task: &ModelTask, why: &str) -> Unanswered {
        let remedy = match task {
            ModelTask::Extract(_) => {
                "a typed result requires a model that accepts its JSON Schema: choose another model or a simpler type"
            }
            ModelTask::Classify(_) => {
                "labels require a chat model that accepts a JSON Schema, or a local model"
            }
            _ => "it rejects every input: check the properties of the model",
        };
        let unanswered = self.unanswered(&format!("{why}; {remedy}"), Instant::now() + STATEMENT_PAUSE);
        Unanswered { is_of_statement: true, ..unanswered }
    }

    /// Why the model gets no requests at the moment.
    pub(crate) fn obstacle(&self) -> Option<String> {
        let now = Instant::now();
        let paused = self.pauses.lock().current(now).map(|(_, why)| why.to_owned());
        let paused = paused.or_else(|| self.local.as_ref()?.obstacle());
        paused.or_else(|| self.capacity.pace.lock().obstacle(now).map(str::to_owned))
    }
}

impl Limits {
    /// The limit of a request, and since when it counts. Local servers answer one request after another, so each answer gives the others
    /// more time.
    fn of(self, started: Instant, last_answer: Option<Instant>) -> (Instant, Duration) {
        match last_answer {
            Some(last) if started.saturating_duration_since(last) < UNLOADED_AFTER => {
                (started.max(last), self.usual)
            }
            _ => (started, self.first),
        }
    }
}

/// A number from 0 to 1 that differs between questions.
fn jitter(hash: &str) -> f64 {
    hash.get(..2)
        .and_then(|start| u8::from_str_radix(start, 16).ok())
        .map_or(0.0, |byte| f64::from(byte) / 255.0)
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::thread::{self, JoinHandle};

    use super::*;
    use crate::models::definition::Provider;
    use crate::models::key::Callers;
    use crate::types::Value;

    const ANSWER: &str = r#"{"choices":[{"message":{"content":"Hi"}}]}"#;
    const LIMITS: Limits = Limits { usual: Duration::from_secs(30), first: Duration::from_secs(300) };

    /// A server that sends these responses in order, and then returns the requests.
    fn serve(answers: &'static [(u16, &'static str)]) -> (String, JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/v1", listener.local_addr().unwrap());
        let thread = thread::spawn(move || {
            let mut asked = Vec::new();
            for (status, body) in answers {
                let (mut stream, _) = listener.accept().unwrap();
                let mut request = Vec::new();
                let mut part = [0; 4096];
                while !request.ends_with(b"}") {
                    let length = stream.read(&mut part).unwrap();
                    request.extend(&part[..length]);
                }
                asked.push(String::from_utf8(request).unwrap());
                let head =
                    format!("HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {}", body.len());
                write!(stream, "{head}\r\n\r\n{body}").unwrap();
            }
            asked
        });
        (url, thread)
    }

    fn model(url: &str, concurrency: usize) -> ModelServer {
        let definition = Arc::new(Definition::new("small", Provider::OpenAi, "small", url));
        ModelServer::new(definition, Some("k".to_owned()), LIMITS, Capacity::new(1000, concurrency))
    }

    async fn ask(model: &ModelServer, text: &str) -> Result<Response, Unanswered> {
        let keys = Keys::new(&BTreeMap::new(), Callers::ThisMachine).unwrap();
        let _permit = model.permit().await;
        let give_up = Instant::now() + Duration::from_secs(60);
        model.ask(&keys, &ModelTask::Complete, &[text], give_up).await.map(|(response, _)| response)
    }

    #[tokio::test]
    async fn question_and_answer() {
        let (url, server) = serve(&[(200, ANSWER)]);
        let reply = Reply { answers: vec![Value::text("Hi")], tokens: 0 };
        assert_eq!(ask(&model(&url, 1), "Hello").await, Ok(Ok(reply)));
        let asked = server.join().unwrap().remove(0);
        assert!(asked.starts_with("POST /v1/chat/completions HTTP/1.1\r\n"), "{asked}");
        assert!(asked.contains("\r\nAuthorization: Bearer k\r\n"), "{asked}");
        assert!(
            asked.ends_with(r#"{"model":"small","messages":[{"role":"user","content":"Hello"}]}"#),
            "{asked}"
        );
    }

    #[tokio::test]
    async fn wrong_text_is_asked_once() {
        const TOO_LONG: (u16, &str) = (400, r#"{"error":{"message":"too long"}}"#);
        let (url, server) = serve(&[TOO_LONG, (200, ANSWER), TOO_LONG]);
        let model = model(&url, 1);
        for text in ["first", "second"] {
            assert_eq!(ask(&model, text).await, Ok(Err(("status 400: too long".to_owned(), 0))));
        }
        let asked = server.join().unwrap();
        assert!(
            asked[0].contains("first") && asked[1].contains(PROBE) && asked[2].contains("second"),
            "{asked:?}"
        );
    }

    #[tokio::test]
    async fn refusal_of_any_text_is_of_the_statement() {
        let (url, server) = serve(&[(400, r#"{"error":{"message":"too many unions"}}"#); 2]);
        let model = model(&url, 1);
        let error = ask(&model, "first").await.unwrap_err();
        assert!(error.is_of_statement && error.why.starts_with("status 400: too many unions; "), "{error:?}");
        assert_eq!(model.obstacle(), None, "other statements may ask");
        server.join().unwrap();
    }

    #[tokio::test]
    async fn no_requests_without_credit() {
        let refusal = r#"{"error":{"message":"no money left","code":"insufficient_quota"}}"#;
        let (url, server) = serve(Box::leak(Box::new([(429, refusal)])));
        let model = model(&url, 1);
        for _ in 0..2 {
            let error = ask(&model, "Hello").await.unwrap_err();
            assert_eq!(error.to_string(), "the model small does not answer: status 429: no money left");
        }
        assert_eq!(server.join().unwrap().len(), 1);
        assert_eq!(model.obstacle().as_deref(), Some("status 429: no money left"));
        model.resume();
        assert_eq!(model.obstacle(), None);
    }

    #[tokio::test]
    async fn errors_never_repeat_the_key() {
        let (url, server) =
            serve(&[(401, r#"{"error":{"message":"made-up/key or made-up\/key is wrong"}}"#)]);
        let model = ModelServer { key: Some("made-up/key".to_owned()), ..model(&url, 1) };
        assert_eq!(ask(&model, "Hello").await.unwrap_err().why, "status 401: [key] or [key] is wrong");
        server.join().unwrap();
    }

    #[tokio::test]
    async fn concurrent_requests_are_limited() {
        let (url, server) = serve(&[(200, ANSWER); 3]);
        let model = model(&url, 1);
        let answers = futures_util::future::join_all(["a", "b", "c"].map(|text| ask(&model, text))).await;
        assert!(answers.iter().all(|answer| matches!(answer, Ok(Ok(_)))), "{answers:?}");
        let asked = server.join().unwrap();
        assert!(asked[0].contains("\"a\"") && asked[2].contains("\"c\""), "{asked:?}");
    }

    #[tokio::test]
    async fn no_request_after_the_time_is_up() {
        let keys = Keys::new(&BTreeMap::new(), Callers::ThisMachine).unwrap();
        let model = model("http://127.0.0.1:1/v1", 1);
        let error = model.ask(&keys, &ModelTask::Complete, &["a"], Instant::now()).await.unwrap_err();
        assert_eq!(error.why, "it is slower than the rows arrive");
    }

    #[test]
    fn text_is_at_fault_if_only_its_request_fails() {
        let model = model("http://127.0.0.1:1/v1", 1);
        let start = Instant::now();
        let fails = |hash, seconds| model.is_at_fault(hash, 1, start + Duration::from_secs(seconds));
        assert_eq!([1, 2, 3, 4, 5, 6].map(|second| fails("a", second)), [false; 6], "the server is down");
        assert!(fails("a", 901), "it is down for long");
        assert_eq!([1, 2, 3].map(|second| fails("a", second)), [false; 3]);
        model.answered("b", start + Duration::from_secs(4));
        assert_eq!([5, 6].map(|second| fails("a", second)), [false, true]);
        assert_eq!([7, 8].map(|_| model.is_at_fault("several", 64, start)), [false, true]);
    }

    #[test]
    fn limit_for_the_first_answer_is_longer() {
        let started = Instant::now();
        let seconds = Duration::from_secs;
        assert_eq!(LIMITS.of(started, None), (started, LIMITS.first));
        // Another request has been answered since.
        let later = started + seconds(100);
        assert_eq!(LIMITS.of(started, Some(later)), (later, LIMITS.usual));
        assert_eq!(LIMITS.of(later + UNLOADED_AFTER, Some(later)), (later + UNLOADED_AFTER, LIMITS.first));
    }
}
