//! `forget status`: which replicas are done, and the receipt.

use std::time::Duration;

use anyhow::anyhow;
use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop, write_table};
use ottla_client::Admin;
use ottla_forget::Order;
use ottla_forget_client::{Overview, State, Survey, derived_order_id};
use ottla_mirror::{count, listed};
use ottla_wire::Uuid;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::readers::Readers;
use super::services::{Services, TIMEOUT, items, text, texts};

pub(super) const WAIT: OptionSpec = OptionSpec::flag(
    "wait",
    "With status: wait until all replicas have finished or a replica needs operator attention.",
);

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often a wait says what it waits for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// For so long a wait expects that brokers have not heard of a new order yet.
const UNKNOWN_MAX: Duration = Duration::from_secs(5);

/// A cluster knows neither its backups nor its mirrors.
const ELSEWHERE: &str = "\
Backups:  still hold the records. After the next ottla backup, restores leave them out; they go when --keep deletes the earlier runs.
Mirrors:  ottla mirror takes over the order; run ottla forget status there. Other copies, and promoted mirrors, need their own erasure.
Logs:     the nodes' own logs, the audit logs of console and MCP, and the wills of MQTT sessions are not searched.";

/// An order, and what the SQL server says of its part.
#[derive(Debug)]
struct Receipt {
    /// Its replicas include those of the queries' topics.
    overview: Overview,
    /// Null if the SQL server has had no part in it.
    derived: Value,
}

pub(super) async fn show(
    arguments: &Arguments,
    id: Option<Uuid>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let admin = arguments.admin().await?;
    let (services, started) = (Services::find(arguments, &admin).await?, Instant::now());
    let mut progress_due = started + PROGRESS_INTERVAL;
    let receipts = loop {
        let receipts = Receipt::all(&admin, &services, id).await?;
        let replicas = || receipts.iter().flat_map(|receipt| &receipt.overview.replicas);
        let has_failed = replicas().any(|(.., state)| matches!(state, State::Failed(_)));
        let waiting = replicas().find_map(|(partition, broker, state)| match state {
            State::Waiting(cause) => Some(format!("{partition} on broker {broker}: {cause}")),
            State::Done | State::Failed(_) => None,
        });
        match waiting
            .or_else(|| receipts.iter().any(Receipt::is_running).then(|| "the SQL server".to_owned()))
        {
            _ if !arguments.has(&WAIT) || has_failed => break receipts,
            Some(awaited) if Instant::now() >= progress_due => {
                writeln!(console.err()?, "Waiting for {awaited}")?;
                progress_due = Instant::now() + PROGRESS_INTERVAL;
            }
            Some(_) => {}
            None if receipts.is_empty() && id.is_some() && started.elapsed() < UNKNOWN_MAX => {}
            None => break receipts,
        }
        sleep(POLL_INTERVAL).await;
    };
    if receipts.is_empty() {
        return match id {
            Some(id) => Err(anyhow!(
                "there is no erasure order {id}, or you lack the DESCRIBE permission on one of its topics"
            )
            .into()),
            None => Ok(writeln!(console.out(), "There are no orders for topics that you may describe.")?),
        };
    }
    let readers = Readers::ask(&services).await;
    for (index, receipt) in receipts.iter().enumerate() {
        let Receipt { overview, derived } = receipt;
        if index > 0 {
            writeln!(console.out())?;
        }
        receipt.write(id.is_some() || receipts.len() == 1, console)?;
        // The remedy for a failure is a new order, so only the latest counts.
        if receipt.is_running() || derived["error"].is_string() && index + 1 == receipts.len() {
            console.note_failure();
        }
        let notes =
            overview.notes.iter().chain(&services.notes).cloned().chain(texts::<Vec<_>>(&derived["notes"]));
        let has_sql = derived.is_object() && derived["error"].is_null();
        readers.write(&overview.topics, has_sql, notes.collect(), console.out())?;
    }
    Ok(writeln!(console.out(), "{ELSEWHERE}")?)
}

impl Receipt {
    /// Of one order or of all, oldest first.
    async fn all(admin: &Admin, services: &Services, id: Option<Uuid>) -> anyhow::Result<Vec<Self>> {
        let overviews = Survey::take(admin, id).await?.overviews();
        let ids: Vec<String> = overviews.iter().map(|overview| overview.order.id.to_string()).collect();
        // If it does not answer, the receipt names the queries as not reached.
        let answers = services
            .ask_sql("/erasures/status", &json!({ "orders": ids }), TIMEOUT)
            .await
            .unwrap_or_default();
        let replica = |replica: &Value| {
            let state = match (replica[2].as_str().map(str::to_owned), replica[3] == true) {
                (None, _) => State::Done,
                (Some(cause), false) => State::Waiting(cause),
                (Some(cause), true) => State::Failed(cause),
            };
            (text(&replica[0]).to_owned(), replica[1].as_i64().unwrap_or(-1) as i32, state)
        };
        let receipt = |mut overview: Overview| {
            let derived = answers[overview.order.id.to_string()].clone();
            overview.replicas.extend(items(&derived["replicas"]).map(replica));
            Self { overview, derived }
        };
        // The SQL server's own order is part of the receipt of the user's.
        let is_own = |overview: &Overview| answers[derived_order_id(overview.order.id).to_string()].is_null();
        Ok(overviews.into_iter().filter(is_own).map(receipt).collect())
    }

    fn is_running(&self) -> bool {
        self.derived["isRunning"] == true
    }

    /// Prints the replicas, those that are done only if `shows_all`, and the receipt.
    fn write(&self, shows_all: bool, console: &mut Console<'_>) -> Result<(), Stop> {
        let Self { overview, derived } = self;
        let row = |(partition, broker, state): &(String, i32, State)| {
            let (state, cause) = match state {
                State::Done if !shows_all => return None,
                State::Done => ("DONE", ""),
                State::Waiting(cause) => ("WAITING", cause.as_str()),
                State::Failed(cause) => ("FAILED", cause.as_str()),
            };
            Some(vec![partition.clone(), broker.to_string(), state.to_owned(), cause.to_owned()])
        };
        let rows: Vec<_> = overview.replicas.iter().filter_map(row).collect();
        if !rows.is_empty() {
            write_table(console.out(), &["PARTITION", "BROKER", "STATE", "CAUSE"], &rows)?;
            writeln!(console.out())?;
        }
        let Order { id, principal, time, .. } = &overview.order;
        let time = jiff::Timestamp::from_second(time.0 / 1000).unwrap_or_default();
        let of_deleted =
            overview.order.partitions.iter().filter(|(id, _)| overview.deleted.contains(&id.topic_id));
        let unchecked: u64 = of_deleted.map(|(_, offsets)| offsets.count()).sum();
        let (all, records) = (
            overview.replicas.len(),
            count(overview.order.count() - unchecked + derived["records"].as_u64().unwrap_or(0), "record"),
        );
        let open = overview.replicas.iter().filter(|(.., state)| *state != State::Done).count();
        if open > 0 {
            console.note_failure();
        }
        let out = console.out();
        writeln!(out, "Order:    {id}\nGiven by: {principal}\nGiven at: {time}")?;
        let deleted = overview.deleted.iter().map(|id| format!("{id} (deleted since)"));
        writeln!(out, "Topics:   {}", listed(overview.topics.iter().cloned().chain(deleted)))?;
        if unchecked > 0 {
            writeln!(
                out,
                "Unknown:  {} of deleted topics, whose remains are not checked",
                count(unchecked, "record")
            )?;
        }
        match open {
            0 => writeln!(out, "Erased:   {records}, from {}", count(all, "replica"))?,
            _ => {
                writeln!(out, "NOT DONE: {records}; {open} of {} may still have some", count(all, "replica"))?
            }
        }
        let queries = listed(items(&derived["queries"]).map(text));
        match derived["error"].as_str() {
            Some(cause) => writeln!(out, "NOT DONE: the queries {queries}: {cause}; run ottla forget again")?,
            None if self.is_running() => {
                writeln!(out, "NOT DONE: the SQL server is still erasing from the queries {queries}")?
            }
            None if queries.is_empty() => {}
            None => writeln!(
                out,
                "Queries:  {queries} have rebuilt their state. A server that was down does so when it starts."
            )?,
        }
        Ok(())
    }
}
