//! Stops queries on all servers for an erasure, by records of the command topic.
//!
//! A hold ends by itself unless it is renewed, so a server that dies in an erasure leaves no query stopped. A server that was down
//! meanwhile finds the erasure in the topic, and deletes its state before it answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_io::now_ms;
use ottla_sql::plan::QueryNames;
use ottla_sql::state::StateDirectory;
use ottla_wire::Uuid;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::texts;
use crate::server::commands::Writer;
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::tasks::{Runners, leave_group};

/// How long a record holds its queries.
pub(super) const HOLD: Duration = Duration::from_secs(120);

/// The pause after the state could not be deleted.
const RETRY: Duration = Duration::from_secs(10);

/// How often a record is written before that fails. A statement on another server fences the writer.
const WRITE_ATTEMPTS: usize = 5;

/// Stands for the end of the hold in a record that only purges state.
const PURGE: i64 = -1;

/// The latest record about an erasure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::server) struct Erasure {
    /// The order of the tool.
    pub(super) id: Uuid,
    /// The user who has asked for it.
    pub(super) principal: String,
    pub(super) queries: Vec<String>,
    /// The end of the hold, in milliseconds since 1970.
    pub(super) until: i64,
    /// Ends the hold.
    pub(super) report: Option<Report>,
}

/// The result of an erasure, for the receipt.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) records: u64,
    /// What it has not reached.
    pub(super) notes: Vec<String>,
    pub(super) error: Option<String>,
}

impl Report {
    /// The views that the erasure has left out, wholly or in part. A note begins with `the view NAME` or `PART of the view NAME`.
    pub(super) fn left_out_views(&self) -> impl Iterator<Item = &str> {
        self.notes.iter().filter_map(|note| {
            let subject = note.split(" (").next()?;
            let in_part = || subject.split_once(" of the view ")?.1.split([' ', ',']).next();
            subject.strip_prefix("the view ").or_else(in_part)
        })
    }
}

impl Erasure {
    /// A second record of an erasure, which holds nothing and has the state of ended queries deleted.
    pub(super) fn purge(order: Uuid, principal: String, queries: Vec<String>) -> Self {
        Self {
            id: ottla_forget_client::derived_order_id(order),
            principal,
            queries,
            until: PURGE,
            report: Some(Report::default()),
        }
    }

    pub(super) const fn is_purge(&self) -> bool {
        self.until == PURGE
    }

    pub(super) fn is_held(&self, now: i64) -> bool {
        self.report.is_none() && now < self.until
    }

    /// `None` while it runs.
    pub(super) fn outcome(&self, now: i64) -> Option<Report> {
        let lost = || Report {
            error: Some("its SQL server stopped during the erasure".to_owned()),
            ..Report::default()
        };
        self.report.clone().or_else(|| (!self.is_held(now)).then(lost))
    }

    /// To earlier releases, it is a statement that changes nothing.
    fn to_bytes(&self) -> Vec<u8> {
        let report = self.report.as_ref().map(
            |Report { records, notes, error }| json!({ "records": records, "notes": notes, "error": error }),
        );
        let erasure = json!({ "order": self.id.to_string(), "principal": self.principal, "queries": self.queries, "until": self.until, "report": report });
        json!({ "version": 1, "statement": "DROP TYPE IF EXISTS `ottla forget`;", "properties": {}, "erasure": erasure }).to_string().into()
    }

    /// `None` for a statement.
    pub(in crate::server) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let record: Value = serde_json::from_slice(bytes).ok()?;
        let (erasure, report) = (&record["erasure"], &record["erasure"]["report"]);
        let report = report["records"].as_u64().map(|records| Report {
            records,
            notes: texts(&report["notes"]),
            error: report["error"].as_str().map(str::to_owned),
        });
        let (id, until) = (erasure["order"].as_str()?.parse().ok()?, erasure["until"].as_i64()?);
        let principal = erasure["principal"].as_str().unwrap_or_default().to_owned();
        Some(Self { id, principal, queries: texts(&erasure["queries"]), until, report })
    }

    /// Begins or renews the hold.
    pub(super) async fn hold(&mut self, engine: &Engine) -> Result<(), ApiError> {
        self.until = now_ms() + HOLD.as_millis() as i64;
        self.write(engine).await
    }

    pub(super) async fn write(&self, engine: &Engine) -> Result<(), ApiError> {
        let (_turn, bytes) = (engine.turn.lock().await, self.to_bytes());
        let mut result = Ok(());
        for _ in 0..WRITE_ATTEMPTS {
            result = async { Writer::open(engine).await?.write_bytes("erasure", &bytes).await }.await;
            if result.is_ok() {
                break;
            }
        }
        result
    }
}

/// The erasures in the command topic, and the queries that they have stopped here.
#[derive(Debug, Default)]
pub(in crate::server) struct Holds {
    /// Oldest first.
    erasures: Mutex<Vec<Erasure>>,
    /// The number of threads of each stopped query, and whether its state is deleted.
    stopped: Mutex<BTreeMap<String, (usize, bool)>>,
    /// The last erasure that the state directory has had, once it was read.
    applied: Mutex<Option<String>>,
}

impl Holds {
    pub(in crate::server) fn add(&self, erasure: Erasure) {
        let mut erasures = self.erasures.lock();
        match erasures.iter_mut().rfind(|other| other.id == erasure.id) {
            Some(other) => *other = erasure,
            None => erasures.push(erasure),
        }
    }

    /// The command topic was replaced.
    pub(in crate::server) fn clear(&self) {
        self.erasures.lock().clear();
        self.stopped.lock().clear();
    }

    pub(super) fn erasure(&self, id: Uuid) -> Option<Erasure> {
        self.erasures.lock().iter().rfind(|erasure| erasure.id == id).cloned()
    }

    pub(super) fn all(&self) -> Vec<Erasure> {
        self.erasures.lock().iter().cloned().collect()
    }

    /// Whether this server has read an erasure's hold, and all earlier holds have ended.
    pub(super) fn has_turn(&self, id: Uuid, now: i64) -> bool {
        self.erasures.lock().iter().find(|erasure| erasure.is_held(now)).is_some_and(|first| first.id == id)
    }

    /// Why the stores of a query give no rows, if an erasure holds it.
    pub(in crate::server) fn obstacle(&self, query: &str, now: i64) -> Option<String> {
        let holds = |erasure: &&Erasure| erasure.is_held(now) && erasure.queries.iter().any(|id| id == query);
        let order = self.erasures.lock().iter().rfind(holds)?.id;
        Some(format!(
            "an erasure has stopped the query that writes to the table; try again after ottla forget status {order} --wait"
        ))
    }

    /// Whether the last erasure has failed, or has left out a view. Its state may then have records that no topic has any more.
    pub(super) fn has_unfinished(&self) -> bool {
        let outcome = self
            .erasures
            .lock()
            .iter()
            .rfind(|erasure| !erasure.is_purge())
            .and_then(|erasure| erasure.outcome(now_ms()));
        outcome.is_some_and(|report| {
            report.error.is_some() || report.notes.iter().any(|note| note.ends_with(super::views::AGAIN))
        })
    }

    /// Whether the last erasure that held this query has failed. Later erasures for other queries do not delete its state.
    pub(super) fn has_failed_for(&self, query: &str, now: i64) -> bool {
        let has_held = |erasure: &&Erasure| erasure.queries.iter().any(|id| id == query);
        let outcome = self.erasures.lock().iter().rfind(has_held).and_then(|erasure| erasure.outcome(now));
        outcome.is_some_and(|report| report.error.is_some())
    }

    /// The queries that are held now, and when the first of these holds ends.
    fn held(&self, now: i64) -> (BTreeSet<String>, Option<Duration>) {
        let erasures = self.erasures.lock();
        let holds = || erasures.iter().filter(|erasure| erasure.is_held(now));
        let end = holds().map(|erasure| Duration::from_millis(erasure.until.abs_diff(now))).min();
        (holds().flat_map(|erasure| erasure.queries.clone()).collect(), end)
    }

    /// The queries of the erasures after the applied one, or of all if the topic does not have that.
    fn missed(&self, applied: Option<&str>) -> BTreeSet<String> {
        let erasures = self.erasures.lock();
        let later = erasures.iter().rev().take_while(|erasure| Some(&*erasure.id.to_string()) != applied);
        later.flat_map(|erasure| erasure.queries.clone()).collect()
    }

    /// Stops, empties and starts queries as the erasures demand. Returns when that is due again without a new command. No command may
    /// run meanwhile.
    pub(in crate::server) async fn apply(&self, engine: &Engine) -> Option<Duration> {
        let last = self.erasures.lock().last()?.id.to_string();
        if self.applied.lock().is_none() {
            // If the directory cannot be read, all state counts as older.
            let applied = with_directory(engine, |directory| {
                directory.last_erasure().map_err(|error| error.to_string())
            })
            .await;
            *self.applied.lock() = applied.ok().flatten();
        }
        let applied = self.applied.lock().clone();
        let ((held, end), mut due) = (self.held(now_ms()), self.missed(applied.as_deref()));
        let stopping: Vec<Runners> = held.union(&due).filter_map(|id| self.stop(engine, id)).collect();
        let _ = spawn_blocking(move || drop(stopping)).await;
        due.extend(
            self.stopped.lock().iter().filter(|(_, (_, is_emptied))| !is_emptied).map(|(id, _)| id.clone()),
        );
        if !due.is_empty() && !self.empty(engine, &due, last).await {
            return Some(RETRY);
        }
        let released: Vec<_> = self.stopped.lock().extract_if(.., |id, _| !held.contains(id)).collect();
        for (id, (threads, _)) in released {
            start(engine, &id, threads);
        }
        end
    }

    /// Whether this server has deleted the state of an erasure's queries.
    pub(super) fn has_applied(&self, id: Uuid) -> bool {
        let applied = self.applied.lock().clone();
        self.erasures
            .lock()
            .iter()
            .skip_while(|erasure| erasure.id != id)
            .any(|erasure| Some(erasure.id.to_string()) == applied)
    }

    /// Whether a query is held, and has no state in this process.
    pub(in crate::server) fn is_emptied(&self, id: &str) -> bool {
        self.stopped.lock().get(id).is_some_and(|(_, is_emptied)| *is_emptied)
    }

    /// Tells the threads of a query to stop, if it has any. Dropping them waits for that.
    fn stop(&self, engine: &Engine, id: &str) -> Option<Runners> {
        let mut running = engine.running.lock();
        let runners = &mut running.get_mut(id)?.runners;
        let (job, threads) = Some(runners.job()).filter(|(_, threads)| *threads > 0)?;
        let stopping = std::mem::replace(runners, Runners::start(job, 0, false).ok()?);
        stopping.stop();
        self.stopped.lock().insert(id.to_owned(), (threads, false));
        Some(stopping)
    }

    /// Deletes all that stopped queries have in this process, and then leaves their groups. Returns whether it has.
    async fn empty(&self, engine: &Engine, queries: &BTreeSet<String>, erasure: String) -> bool {
        let group = |id: &String| QueryNames::new(&engine.config().service_id, id).group().to_owned();
        let job_of = |id: &String| Some(engine.running.lock().get(id)?.runners.job().0);
        let has_state = |id: &&String| job_of(id).is_none_or(|job| !job.plan.stores.is_empty());
        let (groups, id): (Vec<String>, _) =
            (queries.iter().filter(has_state).map(group).collect(), erasure.clone());
        let erased = with_directory(engine, move |directory| {
            directory.erase(&groups, &id).map_err(|error| error.to_string())
        })
        .await;
        let jobs: Vec<_> = queries.iter().filter_map(job_of).collect();
        if let Err(error) = erased {
            let error = format!("the query is waiting for ottla forget to delete its state: {error}");
            tracing::warn!(error);
            jobs.iter().for_each(|job| job.status.set_error(0, error.clone()));
            return false;
        }
        *self.applied.lock() = Some(erasure);
        self.stopped.lock().values_mut().for_each(|(_, is_emptied)| *is_emptied = true);
        for job in jobs {
            job.status.clear_texts();
            job.recent.clear();
            // Static members stay in their group when they stop.
            leave_group(engine.admin(), &job.group, &engine.members()).await;
            engine.peers.forget(&job.group);
        }
        true
    }
}

async fn with_directory<T: Send + 'static>(
    engine: &Engine,
    work: impl FnOnce(&StateDirectory) -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let directory = Arc::clone(&engine.directory);
    spawn_blocking(move || work(&directory)).await.map_err(|error| error.to_string())?
}

fn start(engine: &Engine, id: &str, threads: usize) {
    let mut running = engine.running.lock();
    // A statement may have ended or replaced it.
    let Some(query) = running.get_mut(id).filter(|query| query.runners.job().1 == 0) else { return };
    let is_paused = engine.catalogue.lock().queries.get(id).is_some_and(|query| query.is_paused);
    match Runners::start(query.runners.job().0, threads, is_paused) {
        Ok(runners) => query.runners = runners,
        Err(error) => query.status.set_error(0, format!("cannot start the threads of the query: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn erasure(number: u64, query: &str) -> Erasure {
        Erasure {
            id: Uuid::from_halves(1, number),
            principal: "User:ann".to_owned(),
            queries: vec![query.to_owned()],
            until: 1000,
            report: None,
        }
    }

    #[test]
    fn record_is_a_harmless_statement_for_earlier_releases() {
        let report =
            Report { records: 3, notes: vec!["a note".to_owned()], error: Some("a cause".to_owned()) };
        for erasure in [erasure(1, "A"), Erasure { report: Some(report), ..erasure(1, "A") }] {
            let command = crate::server::commands::Command::from_bytes(&erasure.to_bytes()).unwrap();
            let statement = ottla_sql::parser::parse(&command.statement).unwrap().pop();
            assert!(matches!(statement, Some(ottla_sql::parser::ast::Statement::DropType { .. })));
            assert_eq!(Erasure::from_bytes(&erasure.to_bytes()), Some(erasure));
        }
    }

    #[test]
    fn hold_ends_with_its_report_or_its_time() {
        let holds = Holds::default();
        holds.add(erasure(1, "A"));
        assert_eq!(holds.held(400), (["A".to_owned()].into(), Some(Duration::from_millis(600))));
        assert_eq!(holds.held(1000), (BTreeSet::new(), None));
        assert!(holds.has_unfinished());
        holds.add(Erasure { report: Some(Report::default()), ..erasure(1, "A") });
        assert!(holds.held(400).0.is_empty() && !holds.has_unfinished());
    }

    #[test]
    fn notes_name_the_views_that_are_left_out() {
        let notes = [
            "the view a (requires READ)",
            "totals and rows of the view b that lack the searched field (retention prevents a rebuild)",
            "the state and the rows of the view c, since the searched field is not a key",
            "the queries that read the view d (add it to --topics)",
            "the topic e (a cause about the rows of the view f)",
        ];
        let report = Report { notes: notes.map(str::to_owned).into(), ..Report::default() };

        assert_eq!(Vec::from_iter(report.left_out_views()), ["a", "b", "c"]);
    }

    #[test]
    fn failure_stays_until_a_later_erasure_holds_the_same_query() {
        let finished = |number, query| Erasure { report: Some(Report::default()), ..erasure(number, query) };
        let holds = Holds::default();

        holds.add(erasure(1, "A"));
        holds.add(finished(2, "B"));
        assert_eq!(["A", "B", "C"].map(|query| holds.has_failed_for(query, 1000)), [true, false, false]);

        holds.add(finished(3, "A"));
        assert!(!holds.has_failed_for("A", 1000));
    }

    #[test]
    fn pull_query_learns_of_the_erasure_that_holds_its_table() {
        let (holds, erasure) = (Holds::default(), erasure(1, "A"));
        holds.add(erasure.clone());
        assert!(holds.obstacle("A", 400).unwrap().contains(&format!("ottla forget status {}", erasure.id)));
        assert_eq!([holds.obstacle("B", 400), holds.obstacle("A", 1000)], [None, None]);
    }

    #[test]
    fn server_that_was_down_has_missed_the_later_erasures() {
        let holds = Holds::default();
        [(1, "A"), (2, "B"), (3, "C")]
            .into_iter()
            .for_each(|(number, query)| holds.add(erasure(number, query)));
        let missed =
            |number| Vec::from_iter(holds.missed(Some(&Uuid::from_halves(1, number).to_string()))).concat();
        assert_eq!([1, 3, 9].map(missed), ["BC", "", "ABC"]);
    }

    #[test]
    fn later_erasure_waits_for_its_turn() {
        let (holds, later) = (Holds::default(), erasure(2, "A"));
        [erasure(1, "A"), later.clone()].into_iter().for_each(|erasure| holds.add(erasure));
        assert!(!holds.has_turn(later.id, 400));
        holds.add(Erasure { report: Some(Report::default()), ..erasure(1, "A") });
        assert!(holds.has_turn(later.id, 400));
    }
}
