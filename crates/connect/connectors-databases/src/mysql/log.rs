//! The log without what the server has undone: the shell of [`Lookahead`], and of a position's [`Proof`].

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::TaskError;
use tokio::time::Instant;

use super::binlog::{Event, Header};
use super::catalog;
use super::chunk::LogPlace;
use super::dump::{Dump, DumpError, FILE_START};
use super::gtids::GtidSet;
use super::lookahead::{Lookahead, Release, Replay};
use super::position::Position;
use super::proof::{Finding, Landmark, Proof, WENT_BACK};
use super::settings::Settings;
use super::start::{BEHIND, REMEDY, ServerFacts, diverged};
use crate::databases::mysql::ConnectionError;

/// Returns the events of the log, one by one.
pub(super) struct Log {
    settings: Arc<Settings>,
    dump: Dump,
    heard: Instant,
    lookahead: Lookahead,
    /// What is to be returned before the next event is received.
    released: Option<Release>,
    /// Reads the released transaction a second time, if it was not kept.
    again: Option<Dump>,
}

/// Why the log cannot be read from a position.
pub(super) enum OpenError {
    /// The changes behind it are gone.
    Lost(String),
    Other(TaskError),
}

/// After so long without a sign, the connection counts as lost.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// For so long beyond its time a call receives the events of a transaction.
const GRACE: Duration = Duration::from_millis(20);
/// What MariaDB and MySQL say if they lack transactions of the position.
const UNKNOWN_GTIDS: [&str; 2] = ["which is not in the master's binlog", "has more GTIDs than"];
/// Larger transactions are read twice.
const HELD_BYTES_MAX: usize = 16 << 20;

impl Log {
    /// Begins behind a position, if the server's log is the one that it means. `gtids` are the transactions that are done, if they
    /// count.
    pub(super) async fn open(
        settings: &Arc<Settings>,
        facts: &ServerFacts,
        position: &Position,
        gtids: Option<&GtidSet>,
    ) -> Result<Self, OpenError> {
        let finding = Proof::of(position).map_or(Finding::Fits, |proof| proof.finding(facts, position));
        let difference = match finding {
            Finding::Fits => None,
            Finding::Depends(landmark) => (!has_event(settings, &landmark).await?).then_some(WENT_BACK),
            Finding::Differs(reason) => Some(reason),
        };
        if let Some(reason) = difference {
            return Err(OpenError::Lost(diverged(position, reason)));
        }
        let dump = Dump::follow(settings, &position.place(), gtids).await.map_err(|error| {
            match error.unreadable() {
                Some(problem) if UNKNOWN_GTIDS.iter().any(|words| problem.contains(words)) => {
                    OpenError::Lost(diverged(position, BEHIND))
                }
                Some(problem) => OpenError::Lost(format!(
                    "changes since {} at {} are missing, because the server reports: {problem}: {REMEDY}",
                    position.file, position.position
                )),
                None => OpenError::Other(error.for_task(settings)),
            }
        })?;
        let (settings, lookahead) = (Arc::clone(settings), Lookahead::new(HELD_BYTES_MAX));
        Ok(Self { settings, dump, heard: Instant::now(), lookahead, released: None, again: None })
    }

    /// The next event; none if none comes in time. A dropped future loses nothing.
    pub(super) async fn next(&mut self, wait: Duration) -> Result<Option<(Header, Event)>, TaskError> {
        let deadline = Instant::now() + wait;
        loop {
            match &mut self.released {
                Some(Release::Transaction(replay)) if !replay.is_done() => {
                    return match replay.next() {
                        Some(event) => Ok(Some(event)),
                        None => Box::pin(read_again(replay, &mut self.again, &self.settings)).await.map(Some),
                    };
                }
                Some(Release::Unprepared(..)) => {
                    Box::pin(self.find_prepared()).await?;
                    continue;
                }
                _ => {}
            }
            match self.released.take() {
                Some(Release::Event(header, event)) => return Ok(Some((header, event))),
                Some(_) => (self.again, self.heard) = (None, Instant::now()),
                None if Instant::now() > deadline + GRACE => return Ok(None),
                None => {}
            }
            let Ok(received) = tokio::time::timeout_at(deadline, self.dump.next()).await else {
                if self.heard.elapsed() > SILENCE_MAX {
                    let cause = "the server has sent no data for one minute".to_owned();
                    return Err(TaskError::retriable(cause));
                }
                return Ok(None);
            };
            let received = received.map_err(|error| error.for_task(&self.settings))?;
            let (header, event) = received.ok_or_else(ConnectionError::closed)?;
            self.heard = Instant::now();
            self.released = self.lookahead.handle(header, event);
        }
    }

    /// Searches the log backwards, file by file, for the XA transaction that was just committed.
    async fn find_prepared(&mut self) -> Result<(), TaskError> {
        let Some(Release::Unprepared(xid, header, event)) = &self.released else { return Ok(()) };
        let commit =
            LogPlace { file: self.lookahead.file().clone(), position: header.start().unwrap_or_default() };
        let files = catalog::files(&mut catalog::connect(&self.settings).await?).await?;
        for (file, _) in files.iter().rev().skip_while(|(file, _)| *file != *commit.file) {
            if self.lookahead.has_prepared(xid) {
                break;
            }
            let earlier = prepared_in(&self.settings, file, &commit).await;
            self.lookahead.adopt(earlier.map_err(|error| error.for_task(&self.settings))?);
        }
        self.released = if self.lookahead.has_prepared(xid) {
            self.lookahead.handle(*header, event.clone())
        } else {
            let text = format!(
                "the XA transaction {xid} was committed, but its rows are missing from the binlog, for example after a purge or a crash, so \
                 any captured table may be missing changes: empty the target tables, and reset the connector's offsets"
            );
            self.settings.warnings.incident("xa", text);
            Some(Release::Event(*header, event.clone()))
        };
        Ok(())
    }
}

/// The transactions that a file prepares and does not end before `commit`.
async fn prepared_in(settings: &Settings, file: &str, commit: &LogPlace) -> Result<Lookahead, DumpError> {
    let mut dump = Dump::visit(settings, &LogPlace { file: file.into(), position: FILE_START }).await?;
    let mut lookahead = Lookahead::new(0);
    while let Some((header, event)) = dump.next().await? {
        let is_next_file = matches!(&event, Event::Rotate { file: next, .. } if *next != *file);
        if is_next_file || commit.file == *file && header.end > commit.position {
            return Ok(lookahead);
        }
        lookahead.handle(header, event);
    }
    Err(ConnectionError::closed().into())
}

/// The next event of a transaction that was not kept.
async fn read_again(
    replay: &mut Replay,
    again: &mut Option<Dump>,
    settings: &Settings,
) -> Result<(Header, Event), TaskError> {
    let failed = |error: DumpError| error.for_task(settings);
    let place = replay.place();
    let dump = match again {
        Some(dump) => dump,
        None => again.insert(Dump::visit(settings, &place).await.map_err(failed)?),
    };
    loop {
        let (header, event) = dump.next().await.map_err(failed)?.ok_or_else(ConnectionError::closed)?;
        if replay.takes(&header, &event) {
            return replay.pass(header, event).ok_or_else(|| {
                let cause = format!(
                    "the server has sent two different transactions for {} at {}",
                    place.file, place.position
                );
                TaskError::retriable(cause)
            });
        }
    }
}

/// The header of the first event of the file at this place; none if no event begins there.
async fn header_at(settings: &Settings, place: &LogPlace) -> Result<Option<Header>, TaskError> {
    let read = async {
        let mut dump = Dump::visit(settings, place).await?;
        while let Some((header, _)) = dump.next().await? {
            if header.start().is_some_and(|start| start >= place.position) {
                return Ok(Some(header));
            }
        }
        Ok::<_, DumpError>(None)
    };
    match read.await {
        Err(error) if error.unreadable().is_some() || matches!(error, DumpError::Decode(_)) => Ok(None),
        read => read.map_err(|error| error.for_task(settings)),
    }
}

async fn has_event(settings: &Settings, landmark: &Landmark) -> Result<bool, TaskError> {
    let is_same = |header: Header| {
        header.seconds == landmark.seconds && header.start() == Some(landmark.place.position)
    };
    Ok(header_at(settings, &landmark.place).await?.is_some_and(is_same))
}

/// The proof for a place that no event has led to: the first event of its file. Only a user who may read the log gets one.
pub(super) async fn prove(
    settings: &Settings,
    facts: &ServerFacts,
    place: LogPlace,
) -> Result<Proof, TaskError> {
    let first = LogPlace { file: place.file, position: FILE_START };
    let header = header_at(settings, &first).await?;
    let landmark =
        header.map(|header| Landmark { place: first, seconds: header.seconds, size: place.position });
    Ok(Proof { server: facts.identity.clone(), landmark })
}

impl From<TaskError> for OpenError {
    fn from(error: TaskError) -> Self {
        Self::Other(error)
    }
}

impl From<ConnectionError> for OpenError {
    fn from(error: ConnectionError) -> Self {
        Self::Other(error.into())
    }
}

impl From<OpenError> for TaskError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Lost(sentence) => Self::Stop(sentence),
            OpenError::Other(error) => error,
        }
    }
}
