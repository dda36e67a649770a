//! The language of scripts: each step sends a request to both nodes and compares their answers.
//!
//! A request is JSON with only the fields that matter. In its strings, `@` stands for a suffix that is unique to the
//! script's run, so that no other one uses the topic `t@`. A string `$name` stands for the value that was saved under
//! this name from the node's own answers. Both nodes thus get the same bytes, except for the ids that they have
//! generated themselves.

mod steps;
mod substitute;

use std::collections::{BTreeMap, VecDeque};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bytes::Bytes;
use ottla_rival::Release;
use ottla_wire::Versions;
use ottla_wire::api::ApiKey;
use serde_json::Value;

pub(crate) use steps::produce_body;

use crate::answer::{self, Answer};
use crate::compare::{self, Difference};
use crate::connection::{Connection, Received};
use crate::finding::Finding;
use crate::node_pair::NodePair;
use crate::normalise::{Normaliser, drop_missing_keys, now_ms};
use crate::peer::Peer;
use crate::request;

/// How long a node may take to answer.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for a state that takes time.
const UNTIL: Duration = Duration::from_secs(20);

/// How often to check for it.
const LOOK: Duration = Duration::from_millis(5);

/// What all scripts share: the nodes, the other codec, and the options.
#[derive(Debug)]
pub(crate) struct Stage<'a> {
    pub(crate) pair: NodePair<'a>,
    pub(crate) peer: Peer,
    /// Whether to compare the content of texts as well.
    pub(crate) with_texts: bool,
    /// Whether to print every request and answer.
    pub(crate) trace: bool,
    /// Requests with the same bytes for both nodes, which random requests are derived from.
    pub(crate) samples: Vec<Sample>,
    /// The number of requests so far.
    pub(crate) requests: u64,
}

/// A request as it was sent.
#[derive(Debug, Clone)]
pub(crate) struct Sample {
    pub(crate) api: ApiKey,
    pub(crate) version: i16,
    /// The body without its header.
    pub(crate) body: Bytes,
}

/// The largest number of samples for each API and version.
const SAMPLES_MAX: usize = 12;

/// A request without an answer so far.
#[derive(Debug, Clone, Copy)]
struct Asked {
    api: ApiKey,
    version: i16,
    correlation: i32,
}

/// A connection to each node.
#[derive(Debug)]
struct ConnectionPair {
    ends: [Connection; 2],
    asked: VecDeque<Asked>,
}

/// A script at one version of its API.
#[derive(Debug)]
pub(crate) struct Play<'a, 'b> {
    stage: &'a mut Stage<'b>,
    script: &'static str,
    walked: (ApiKey, i16),
    /// The replacement for `@`.
    suffix: String,
    number: usize,
    line: &'static str,
    lines: BTreeMap<&'static str, ConnectionPair>,
    kept: [BTreeMap<String, Value>; 2],
    correlation: i32,
    pub(crate) timeout: Duration,
    pub(crate) findings: Vec<Finding>,
}

impl<'a, 'b> Play<'a, 'b> {
    pub(crate) fn new(
        stage: &'a mut Stage<'b>,
        script: &'static str,
        walked: (ApiKey, i16),
        number: usize,
    ) -> Self {
        Self {
            stage,
            script,
            walked,
            suffix: format!("-{number}"),
            number,
            line: "first",
            lines: BTreeMap::new(),
            kept: Default::default(),
            correlation: 0,
            timeout: ANSWER_TIMEOUT,
            findings: Vec::new(),
        }
    }

    /// The API and version that the script runs at.
    pub(crate) fn walked(&self) -> (ApiKey, i16) {
        self.walked
    }

    /// The release of Apache Kafka's node.
    pub(crate) fn release(&self) -> Release {
        self.stage.pair.release
    }

    /// A producer id that no other script uses, since nodes check the sequences of each.
    pub(crate) fn producer_id(&self) -> i64 {
        1_000_000 + self.number as i64
    }

    /// The version for requests of this API: the script's values, or else the latest that both nodes support.
    pub(crate) fn version(&self, api: ApiKey) -> anyhow::Result<i16> {
        let (walked, version) = self.walked;
        if api == walked {
            return Ok(version);
        }
        let versions: Option<Versions> = self.stage.pair.versions(api);
        Ok(versions.with_context(|| format!("{api} is not offered by both"))?.last)
    }

    /// Uses another connection from here on.
    pub(crate) fn on(&mut self, line: &'static str) -> &mut Self {
        self.line = line;
        self
    }

    /// Sends a request to both nodes and compares their answers.
    pub(crate) fn ask(&mut self, api: ApiKey, body: Value) -> anyhow::Result<[Answer; 2]> {
        let version = self.version(api)?;
        self.ask_at(api, version, body)
    }

    pub(crate) fn ask_at(&mut self, api: ApiKey, version: i16, body: Value) -> anyhow::Result<[Answer; 2]> {
        self.send_at(api, version, body)?;
        self.receive()
    }

    /// Sends a request; [`Play::receive`] gets the answer.
    pub(crate) fn send(&mut self, api: ApiKey, body: Value) -> anyhow::Result<()> {
        let version = self.version(api)?;
        self.send_at(api, version, body)
    }

    fn send_at(&mut self, api: ApiKey, version: i16, body: Value) -> anyhow::Result<()> {
        self.correlation += 1;
        let mut frames = Vec::new();
        for kept in &self.kept {
            let body = substitute::substitute(&body, &self.suffix, kept)?;
            if self.stage.trace && frames.is_empty() {
                eprintln!("  {api} v{version} {body}");
            }
            frames.push(request::encode(api, version, self.correlation, &body)?);
        }
        self.keep_sample(api, version, &frames)?;
        let [kafka, other] = [frames.swap_remove(0), frames.swap_remove(0)];
        self.send_frames(api, version, [&kafka, &other])
    }

    fn keep_sample(&mut self, api: ApiKey, version: i16, frames: &[Bytes]) -> anyhow::Result<()> {
        let alike = |sample: &&Sample| sample.api == api && sample.version == version;
        let samples = &mut self.stage.samples;
        if frames[0] == frames[1] && samples.iter().filter(alike).count() < SAMPLES_MAX {
            let header = request::header(api.number(), version, 0, api.request_header_version(version))?;
            samples.push(Sample { api, version, body: frames[0].slice(header.len()..) });
        }
        Ok(())
    }

    /// Sends any body with a valid header.
    pub(crate) fn ask_bytes(
        &mut self,
        api: ApiKey,
        version: i16,
        body: &[u8],
    ) -> anyhow::Result<[Answer; 2]> {
        self.correlation += 1;
        let header_version = api.request_header_version(version);
        let mut frame = request::header(api.number(), version, self.correlation, header_version)?;
        frame.extend_from_slice(body);
        self.ask_frame(api, version, &frame)
    }

    /// Sends any frame. The answer is parsed as a response of `api` and `version`.
    pub(crate) fn ask_frame(
        &mut self,
        api: ApiKey,
        version: i16,
        frame: &[u8],
    ) -> anyhow::Result<[Answer; 2]> {
        self.send_frames(api, version, [frame, frame])?;
        self.receive()
    }

    /// The correlation id for the next frame.
    pub(crate) fn next_correlation(&mut self) -> i32 {
        self.correlation += 1;
        self.correlation
    }

    fn send_frames(&mut self, api: ApiKey, version: i16, frames: [&[u8]; 2]) -> anyhow::Result<()> {
        if self.stage.trace {
            let hex: String = frames[0].iter().take(400).map(|byte| format!("{byte:02x}")).collect();
            eprintln!("    {} bytes: {hex}", frames[0].len());
        }
        let asked = Asked { api, version, correlation: self.correlation };
        let pair = self.connections()?;
        for (end, frame) in pair.ends.iter_mut().zip(frames) {
            end.send_frame(frame);
        }
        pair.asked.push_back(asked);
        Ok(())
    }

    /// Sends bytes without a length before them and compares the answers.
    pub(crate) fn ask_raw(&mut self, bytes: &[u8]) -> anyhow::Result<[Answer; 2]> {
        let asked = Asked { api: self.walked.0, version: self.walked.1, correlation: self.correlation };
        let pair = self.connections()?;
        pair.ends.iter_mut().for_each(|end| end.send(bytes));
        pair.asked.push_back(asked);
        self.receive()
    }

    /// Forgets a request that gets no response.
    pub(crate) fn expect_nothing(&mut self) -> anyhow::Result<()> {
        self.connections()?.asked.pop_back();
        Ok(())
    }

    fn connections(&mut self) -> anyhow::Result<&mut ConnectionPair> {
        if !self.lines.contains_key(self.line) {
            let [kafka, other] = &self.stage.pair.nodes;
            let ends = [Connection::open(kafka.port())?, Connection::open(other.port())?];
            self.lines.insert(self.line, ConnectionPair { ends, asked: VecDeque::new() });
        }
        self.lines.get_mut(self.line).context("no such connection")
    }

    /// Receives and compares the answers to the oldest open request.
    pub(crate) fn receive(&mut self) -> anyhow::Result<[Answer; 2]> {
        let (asked, received) = self.take()?;
        self.stage.requests += 1;
        let answers = received
            .each_ref()
            .map(|received| Answer::read(received, asked.api, asked.version, asked.correlation));
        self.show(&answers);
        self.compare(asked, &answers);
        self.check_with_peer(asked, &received)?;
        Ok(answers)
    }

    fn take(&mut self) -> anyhow::Result<(Asked, [Received; 2])> {
        let timeout = self.timeout;
        let pair = self.connections()?;
        let asked = pair.asked.pop_front().context("nothing was asked")?;
        let [kafka, other] = &mut pair.ends;
        let mut received = [kafka.receive(timeout)?, other.receive(timeout)?];
        // If only one node has answered, the other may just be slow.
        for (end, turn) in [(kafka, 0), (other, 1)] {
            if received[turn] == Received::Silence && received[1 - turn] != Received::Silence {
                received[turn] = end.receive(ANSWER_TIMEOUT)?;
            }
        }
        if received.iter().any(|received| !matches!(received, Received::Frame(_))) {
            self.lines.remove(self.line);
        }
        Ok((asked, received))
    }

    fn show(&self, answers: &[Answer; 2]) {
        if self.stage.trace {
            let [kafka, other] = answers;
            eprintln!("    kafka: {kafka}");
            if kafka != other {
                eprintln!("    other: {other}");
            }
        }
    }

    fn compare(&mut self, asked: Asked, answers: &[Answer; 2]) {
        let [kafka, other] = self.normalised(asked.api, answers);
        for difference in compare::answers(&kafka, &other) {
            if self.stage.trace {
                let Difference { path, kafka, other } = &difference;
                eprintln!("    differs at {path}: kafka {kafka}, other {other}");
            }
            self.find(asked, difference);
        }
    }

    fn normalised(&self, api: ApiKey, answers: &[Answer; 2]) -> [Answer; 2] {
        let now_ms = now_ms();
        let mut answers = answers.clone();
        for ((answer, side), kept) in answers.iter_mut().zip(&self.stage.pair.nodes).zip(&self.kept) {
            if let Answer::Body(body) = answer {
                let with_texts = self.stage.with_texts;
                drop_missing_keys(body, self.stage.pair.release);
                Normaliser { values: &side.values, api, kept, now_ms, with_texts }.apply(body);
            }
        }
        answers
    }

    /// Checks each node's answer with the other codec.
    fn check_with_peer(&mut self, asked: Asked, received: &[Received; 2]) -> anyhow::Result<()> {
        let Asked { api, version, correlation } = asked;
        let Some(schema) = api.api().map(|api| api.response) else { return Ok(()) };
        let mut objections = Vec::new();
        for received in received {
            let objection = match received {
                Received::Frame(frame) => match answer::body(frame.clone(), api, version, correlation) {
                    Ok((version, body)) => self.stage.peer.rejection(schema, version, &body)?,
                    Err(_) => None,
                },
                _ => None,
            };
            objections.push(objection);
        }
        if objections[0].is_some() != objections[1].is_some() {
            let [kafka, other] = [0, 1].map(|side| objections[side].clone().unwrap_or_default());
            self.find(asked, Difference::new("another codec", kafka, other));
        }
        Ok(())
    }

    fn find(&mut self, asked: Asked, difference: Difference) {
        let Asked { api, version, .. } = asked;
        self.findings.push(Finding { script: self.script, played_at: self.walked, api, version, difference });
    }

    /// Saves a field of each node's own answer under a name.
    pub(crate) fn keep(&mut self, name: &str, answers: &[Answer; 2], pointer: &str) -> anyhow::Result<()> {
        for (kept, answer) in self.kept.iter_mut().zip(answers) {
            let value = answer.field(pointer);
            ensure!(!value.is_null(), "{pointer} is not in {answer}");
            kept.insert(name.to_owned(), value.clone());
        }
        Ok(())
    }

    /// Waits until the coordinators know all topics. Kafka tells them after the leaders, but before it applies the next change.
    pub(crate) fn settle_metadata(&mut self) -> anyhow::Result<()> {
        let samples = self.stage.samples.len();
        self.topic("settled", 1)?;
        self.stage.samples.truncate(samples);
        Ok(())
    }

    /// Repeats a request to each node until a field of the answer is `value`, then compares the answers.
    pub(crate) fn until(
        &mut self,
        api: ApiKey,
        body: Value,
        pointer: &str,
        value: &Value,
    ) -> anyhow::Result<[Answer; 2]> {
        let end = Instant::now() + UNTIL;
        let version = self.version(api)?;
        let mut samples = None;
        loop {
            self.send_at(api, version, body.clone())?;
            // Repeats are no samples: their number depends on timing, and a seed must always give the same random requests.
            let count = *samples.get_or_insert(self.stage.samples.len());
            self.stage.samples.truncate(count);
            let (asked, received) = self.take()?;
            let answers =
                received.each_ref().map(|received| Answer::read(received, api, version, asked.correlation));
            if answers.iter().all(|answer| answer.field(pointer) == value) {
                self.compare(asked, &answers);
                return Ok(answers);
            }
            if Instant::now() > end {
                self.show(&answers);
                self.compare(asked, &answers);
                anyhow::bail!("{pointer} of {api} did not become {value}");
            }
            thread::sleep(LOOK);
        }
    }
}
