//! The process in which a node runs its queries, so that none can take the broker's memory, or end it.
//!
//! The node keeps the connections of the clients. For each question it connects to the process, and both exchange `messages`.
//! The process starts with the first question, and again with the next one after it has died.

pub mod child;
mod memory;
mod messages;
mod watchdog;

use std::io::{self, BufRead, BufReader};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use ottla_http::server::MemoryPressure;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::Instant;

pub use self::memory::MemoryLimits;
use self::messages::{FRAME_BYTES, Start, Tag};
use crate::answer::{Output, Rows, Work};
use crate::cancellation::Cancellation;
use crate::engine::Limits;
use crate::error::{QueryError, Result, code};
use crate::session::Task;
use crate::settings::Settings;
use crate::statement::Question;

/// How often a question is started, if the process dies while it has others, too.
const ATTEMPTS_MAX: usize = 3;

/// How long a process may take to end once it has closed its sockets.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct QueryProcess {
    limits: Limits,
    /// What the process can never exceed.
    process_bytes: usize,
    current: Mutex<Option<Arc<Child>>>,
    /// Questions whose process has died run again one at a time, so that only the one at fault fails.
    turn: tokio::sync::Mutex<()>,
    /// The room in KiB for very long rows in the node's own memory.
    long_rows: Arc<Semaphore>,
    /// When a row has last got room, or the first one began to wait.
    room_taken_at: Mutex<Instant>,
}

#[derive(Debug)]
struct Child {
    id: u32,
    /// Its socket, in Linux's abstract namespace.
    socket: String,
    /// It ends when this is closed, also if the node is killed.
    _input: Option<ChildStdin>,
    state: watch::Receiver<State>,
    /// Each running question holds a clone.
    questions: Arc<()>,
}

#[derive(Debug, Clone)]
enum State {
    Starting,
    Ready,
    /// With whether it had one question, which thus is the cause.
    Ended(QueryError, bool),
}

impl QueryProcess {
    pub(crate) fn new(limits: Limits, process_bytes: usize) -> Self {
        let long_rows = Arc::new(Semaphore::new(messages::row_bytes_max(process_bytes) >> 10));
        Self {
            limits,
            process_bytes,
            current: Mutex::default(),
            turn: Default::default(),
            long_rows,
            room_taken_at: Mutex::new(Instant::now()),
        }
    }

    /// Whether slow clients should free their room for very long rows.
    pub(crate) fn is_short_of_room(&self) -> bool {
        (self.long_rows.available_permits() << 10) < messages::row_bytes_max(self.process_bytes) / 2
    }

    /// Whether rows wait for room, and none has got any for a while. A row that waits reserves all free room.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.long_rows.available_permits() == 0
            && self.room_taken_at.lock().elapsed() >= MemoryPressure::STALL_MAX
    }

    /// The memory of the running process, without mapped files.
    pub(crate) fn resident_bytes(&self) -> usize {
        let running =
            self.current.lock().clone().filter(|child| matches!(*child.state.borrow(), State::Ready));
        running
            .and_then(|child| ottla_service::memory::process_bytes(child.id, "RssAnon:"))
            .unwrap_or_default()
    }

    pub(crate) fn start(
        self: &Arc<Self>,
        logins: &Value,
        settings: &Settings,
        question: &Question,
        task: &Task,
        output: Output,
        deadline: Instant,
    ) -> Work {
        let request = messages::request(logins, settings, question, task);
        // Closing the socket cancels the question.
        Work::spawn(
            Handle::current(),
            deadline,
            Cancellation::default(),
            Arc::clone(self).ask(request, output, question.is_endless()),
        )
    }

    async fn ask(self: Arc<Self>, request: Vec<u8>, mut output: Output, is_endless: bool) -> Result<()> {
        let (mut turn, mut attempts) = (None, 0);
        loop {
            let child = self.child()?;
            let mut state = child.state.clone();
            if let Ok(State::Ended(error, _)) =
                state.wait_for(|state| !matches!(state, State::Starting)).await.as_deref()
                && attempts > 0
            {
                return Err(error.clone());
            }
            let mut running = None;
            let broken = match child.connect().await {
                Ok(stream) => {
                    running = Some(Arc::clone(&child.questions));
                    match self.exchange(stream, &request, &mut output).await {
                        Ok(ended) => return ended,
                        Err(error) => error,
                    }
                }
                Err(error) => error,
            };
            let ended =
                tokio::time::timeout(EXIT_TIMEOUT, state.wait_for(|state| matches!(state, State::Ended(..))))
                    .await;
            let Some(State::Ended(mut error, was_alone)) =
                ended.ok().and_then(Result::ok).map(|state| state.clone())
            else {
                return Err(QueryError::new(
                    code::INTERNAL,
                    format!("the query process cannot be reached: {broken}"),
                ));
            };
            attempts += 1;
            if running.is_some() && was_alone {
                return Err(error);
            }
            if output.described.is_none() || attempts == ATTEMPTS_MAX {
                error.message += "; a concurrent query may be the cause, so retry the query";
                return Err(error);
            }
            output.notices.take();
            // A subscription would never give up its turn.
            if !is_endless && turn.is_none() && running.take().is_some() {
                turn = Some(self.turn.lock().await);
            }
        }
    }

    /// The outer error is that of the socket.
    async fn exchange(
        &self,
        stream: UnixStream,
        request: &[u8],
        output: &mut Output,
    ) -> io::Result<Result<()>> {
        let mut stream = tokio::io::BufReader::new(stream);
        messages::write(&mut stream, Tag::Request, request).await?;
        let mut sent = 0;
        loop {
            let (tag, length) = messages::read_head(&mut stream).await?;
            let mut room = None;
            if tag == Tag::Rows && length > FRAME_BYTES {
                // A cursor that is not read must not keep the room from other questions.
                output.until_asked_after(sent).await;
                room = self.take_room(length).await;
            }
            sent += usize::from(tag == Tag::Rows);
            let body = messages::read_body(&mut stream, length).await?;
            match tag {
                Tag::Description => output.describe(messages::read_description(&body)?),
                Tag::Notices => output.notices.merge(serde_json::from_slice(&body)?),
                Tag::Rows => match messages::read_rows(body).and_then(Rows::new) {
                    Ok(rows) => output.send(rows.holding(room)).await,
                    Err(error) => return Ok(Err(error)),
                },
                Tag::Pause => {
                    output.until_asked_after(sent).await;
                    stream.write_u8(0).await?;
                }
                Tag::End | Tag::Request => return messages::read_end(&body),
            }
        }
    }

    async fn take_room(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        if self.long_rows.available_permits() > 0 {
            *self.room_taken_at.lock() = Instant::now();
        }
        let room = Arc::clone(&self.long_rows).acquire_many_owned((bytes >> 10) as u32).await.ok();
        *self.room_taken_at.lock() = Instant::now();
        room
    }

    fn child(&self) -> Result<Arc<Child>> {
        let mut current = self.current.lock();
        if let Some(child) =
            current.as_ref().filter(|child| !matches!(*child.state.borrow(), State::Ended(..)))
        {
            return Ok(Arc::clone(child));
        }
        let child = self.spawn().map_err(|error| {
            QueryError::new(code::INTERNAL, format!("the query process cannot start: {error}"))
        })?;
        Ok(Arc::clone(current.insert(Arc::new(child))))
    }

    fn spawn(&self) -> io::Result<Child> {
        let socket = format!("ottla-query-{}", ottla_service::random_text::<16>());
        let start =
            Start { socket: socket.clone(), limits: self.limits.clone(), process_bytes: self.process_bytes };
        // This is the running binary, also after an upgrade has replaced its file.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("ottla").args([child::COMMAND, &start.to_argument()]).process_group(0);
        // Memory that one arena has freed serves no other one, yet counts for the limit.
        command
            .env("MALLOC_ARENA_MAX", "2")
            .env("_RJEM_MALLOC_CONF", "narenas:1,retain:false,dirty_decay_ms:1000");
        let mut process =
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
        let ((sender, state), questions) = (watch::channel(State::Starting), Arc::new(()));
        let child = Child { id: process.id(), socket, _input: process.stdin.take(), state, questions };
        let (questions, process_bytes) = (Arc::downgrade(&child.questions), self.process_bytes);
        std::thread::Builder::new().name("query-watch".to_owned()).spawn(move || {
            let mut said = String::new();
            for line in process
                .stderr
                .take()
                .into_iter()
                .flat_map(|errors| BufReader::new(errors).lines())
                .map_while(Result::ok)
            {
                if line == child::READY {
                    sender.send_replace(State::Ready);
                } else if !line.is_empty() && !line.starts_with("note:") {
                    tracing::debug!(line, "output of the query process");
                    said = if said.starts_with(OUT_OF_MEMORY) { said } else { line };
                }
            }
            let error = cause(process.wait().ok().and_then(|status| status.signal()), &said, process_bytes);
            if questions.strong_count() > 0 {
                tracing::warn!("{error}");
            }
            sender.send_replace(State::Ended(error, questions.strong_count() == 2 && said != child::STUCK));
        })?;
        Ok(child)
    }
}

/// What Rust's allocator writes before it aborts.
const OUT_OF_MEMORY: &str = "memory allocation of";

impl Child {
    /// Another process could take the name of the socket once this one has died.
    async fn connect(&self) -> io::Result<UnixStream> {
        let stream = UnixStream::connect(format!("\0{}", self.socket)).await?;
        let is_ours = stream.peer_cred()?.pid() == Some(self.id as i32);
        is_ours
            .then_some(stream)
            .ok_or_else(|| io::Error::other("another process is listening on its socket"))
    }
}

/// Why the process has ended, by its signal and its last words.
fn cause(signal: Option<i32>, said: &str, process_bytes: usize) -> QueryError {
    if said.starts_with(OUT_OF_MEMORY) || said.contains("out of memory") {
        let message = format!(
            "the query needs more than the {} MiB of memory available to the query process; select fewer \
             rows or shorter values, or raise ottla.query.memory and ottla.query.process.memory",
            process_bytes >> 20
        );
        return QueryError::new(code::MEMORY, message);
    }
    let how = match signal {
        Some(9) => "was killed, probably because the machine or container ran out of memory; see ottla.query.process.memory".to_owned(),
        Some(signal) => format!("has ended with signal {signal}: {said:.500}"),
        None => format!("has ended: {said:.500}"),
    };
    QueryError::new(code::CRASH, format!("the process for queries {}", how.trim_end_matches(": ")))
}
