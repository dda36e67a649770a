//! `forget`: finds the records of a person and what the platform has derived from them, and lets all replicas erase them.

mod copies;
mod quarantines;
mod readers;
pub(super) mod restored_views;
mod search;
mod services;
mod status;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::anyhow;
use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Stop, Syntax, TIMEOUT,
    Tool, YES, confirm,
};
use ottla_client::Admin;
use ottla_client::admin::TopicDescription;
use ottla_console::RecordFilter;
use ottla_forget::{MODEL_CALLS, Offsets, Order, PartitionId, RETAINED_MESSAGES, is_internal};
use ottla_forget_client::{check_cluster, check_order, store_order};
use ottla_mirror::{count, listed};
use ottla_record::{Offset, Timestamp};
use ottla_security::AclOperation;
use serde_json::{Value, json};

use self::copies::{Origins, Scope};
use self::search::Searcher;
use self::services::{Services, allows, items, text, texts};

const TOPICS: OptionSpec = OptionSpec::value(
    "topics",
    "REGEX",
    "Search the topics whose full name matches this regular expression.",
);
const KEY: OptionSpec = OptionSpec::value("key", "KEY", "Find the records with this key.");
const WHERE: OptionSpec = OptionSpec::value(
    "where",
    "PATH=VALUE",
    "Find the records whose value meets this condition, such as customer.id=42.",
);
const TEXT: OptionSpec = OptionSpec::value(
    "text",
    "TEXT",
    "Find the records that contain this text in their key, value or headers. The search ignores case, and also finds \
     text that is escaped for JSON, URLs or HTML, or encoded in Base64.",
);
const IGNORE_CASE: OptionSpec = OptionSpec::flag(
    "ignore-case",
    "Make --key and --where case-insensitive. Email addresses and UUIDs are always compared without regard to case.",
);
const DRY_RUN: OptionSpec =
    OptionSpec::flag("dry-run", "Show what would be erased without changing anything.");

/// How long the SQL server may search.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

pub(crate) const TOOL: Tool = Tool {
    name: "forget",
    script: None,
    summary: "Erase a person's records from all replicas (GDPR).",
    description: "Erases a person's records, for example to fulfill a GDPR request. The command searches the topics, \
        shows the matches and asks for confirmation. Every replica then rewrites its log without these records; an \
        offline replica does so when it returns. All other records keep their offsets. In a compacted topic, all \
        records with the key of a matching record are erased.\
        \n\nThe erasure also covers the topics' dead-letter records and retained MQTT messages, and the results, state \
        and logged model calls of the SQL queries that read the topics. These queries are paused during the erasure. \
        Aggregates over other people's data are kept. The exit status is 1 if some records could not be decoded and \
        therefore may still match.\
        \n\nottla forget status shows which replicas have finished, and prints a receipt. Its exit status is 1 until \
        all replicas have finished.",
    syntax: Syntax::Operands {
        operands: &[
            Operand { choices: &["status"], ..Operand::optional("COMMAND") },
            Operand::optional("ID"),
        ],
        options: &[
            TOPICS,
            KEY,
            WHERE,
            TEXT,
            IGNORE_CASE,
            DRY_RUN,
            YES,
            search::REGISTRY,
            status::WAIT,
            services::SQL_SERVER,
            services::WORKER,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            (
                "ottla forget --topics 'orders|payments' --where customer.id=42",
                "Show one customer's records and erase them after confirmation.",
            ),
            (
                "ottla forget --topics '.*' --text ann@example.com --dry-run",
                "Show where an email address occurs, without erasing anything.",
            ),
            ("ottla forget status --wait", "Wait until all replicas have finished, and print the receipts."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let refuse =
        |options: &[&OptionSpec], place: &str| match options.iter().find(|option| arguments.has(option)) {
            Some(option) => Err(Stop::Usage(format!("--{} is {place}.", option.name))),
            None => Ok(()),
        };
    match arguments.words() {
        [] => {
            refuse(&[&status::WAIT], "for ottla forget status")?;
            Box::pin(forget(arguments, console)).await
        }
        [_, id @ ..] => {
            refuse(
                &[&TOPICS, &KEY, &WHERE, &TEXT, &IGNORE_CASE, &DRY_RUN, &YES, &search::REGISTRY],
                "not for status",
            )?;
            let parse = |id: &String| {
                id.parse().map_err(|_| Stop::Usage(format!("{id} is not a valid erasure order id.")))
            };
            Box::pin(status::show(arguments, id.first().map(parse).transpose()?, console)).await
        }
    }
}

async fn forget(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let filter = match (arguments.value(&KEY)?, arguments.value(&WHERE)?, arguments.value(&TEXT)?) {
        (Some(key), None, None) => Ok(RecordFilter::of_key(key)),
        (None, Some(condition), None) => RecordFilter::of_condition(condition),
        (None, None, Some(text)) => RecordFilter::of_text(text),
        _ => {
            Err("Specify exactly one of --key, --where and --text to select the records to erase.".to_owned())
        }
    };
    let mut filter = filter.map_err(Stop::Usage)?;
    if arguments.has(&IGNORE_CASE) {
        filter.ignore_case();
    }
    let missing = || Stop::Usage("--topics is missing, such as --topics 'orders|payments'.".to_owned());
    let pattern = arguments.value(&TOPICS)?.ok_or_else(missing)?;
    let admin = arguments.admin().await?;
    // A search may take hours, so a cluster that knows no orders is refused before.
    check_cluster(&admin).await.map_err(anyhow::Error::from)?;
    let services = Services::find(arguments, &admin).await?;
    let named = search::selected(&services.topics, pattern, console)?;
    let mut request = json!({ "search": filter.search().to_json(), "topics": named });
    let lineage = services.ask_sql("/erasures/topics", &request, services::TIMEOUT).await;
    let results = lineage.as_ref().map(|lineage| texts(&lineage["results"])).unwrap_or_default();
    let origins = Origins { named, results };

    let mut searcher = Searcher::new(arguments, &admin, &filter, &origins)?;
    let topics =
        search_all(&mut searcher, (&admin, &services), &origins, (pattern, &lineage), console).await?;
    searcher.show(console)?;
    request["found"] = searcher.found_json();
    let preview = match &lineage {
        Ok(_) => services.ask_sql("/erasures/preview", &request, SEARCH_TIMEOUT).await,
        Err(note) => Err(note.clone()),
    };
    let derived = preview.as_ref().map_or(Ok(0), |preview| show_derived(preview, console))?;
    let compacted = listed(searcher.compacted());
    if !compacted.is_empty() && (services.has_other_sql || lineage.is_err() && services.sql.may_exist) {
        writeln!(
            console.err()?,
            "WARNING: these compacted topics lose whole rows: {compacted}. If one of them is the table of a query whose \
             SQL server was not contacted, aggregates over other people are erased too; exclude it from --topics, or \
             see --sql-server."
        )?;
    }
    let mut order = Order {
        id: random_uuid(),
        principal: String::new(),
        time: Timestamp::NONE,
        partitions: searcher.offsets(),
    };
    let mut unanswered = Vec::new();
    for partition in quarantines::find(&admin, &topics, &mut unanswered).await {
        order.partitions.entry(partition).or_insert_with(|| Offsets::purging(Offset(0)));
    }

    let mut notes = [searcher.notes, services.notes.clone()].concat();
    notes.extend(preview.clone().err().filter(|_| services.sql.is_expected || lineage.is_ok()));
    let preview = preview.unwrap_or_default();
    for note in notes.iter().chain(&unanswered).chain(&texts::<Vec<_>>(&preview["notes"])) {
        writeln!(console.err()?, "WARNING: not checked: {note}")?;
    }
    if preview["hasExpiredSources"] == true {
        writeln!(
            console.out(),
            "Some materialized views are not rebuilt from their sources. Their state is searched during the erasure."
        )?;
    } else if order.count() + derived == 0 {
        let hint = "Nothing matches. Check the spelling of topics and paths; the items of a list need [*], as in items[*].id=42.";
        writeln!(console.err()?, "{hint}")?;
    }
    if preview["hasOutdatedViews"] == true {
        writeln!(
            console.out(),
            "Materialized views may have missed an earlier erasure, so they will be rebuilt."
        )?;
    }
    if order.partitions.is_empty() {
        // The receipt needs an order, even if only the queries have the person.
        let is_erasable = |topic: &&TopicDescription| {
            origins.named.contains(&*topic.name) && allows(topic.authorized_operations, AclOperation::Delete)
        };
        let Some(topic) = topics.iter().find(is_erasable).filter(|_| preview["hasRemains"] == true) else {
            return Ok(());
        };
        order
            .partitions
            .insert(PartitionId { topic_id: topic.id, partition: 0 }, Offsets::purging(Offset(0)));
    }
    check_order(&admin, &order).await.map_err(anyhow::Error::from)?;
    if arguments.has(&DRY_RUN) {
        return Ok(writeln!(console.out(), "Nothing has changed, because of --dry-run.")?);
    }
    let what = match order.count() + derived {
        0 => "the remains of deleted records in the log files".to_owned(),
        all => count(all, "record"),
    };
    confirm(arguments, console, &format!("Erase {what}? This cannot be undone."))?;

    if let Some(retained) = topics.iter().find(|topic| topic.name == RETAINED_MESSAGES) {
        copies::end_retention(arguments, &admin, retained, &filter, &mut order).await?;
    }
    let id = order.id;
    let stored = store_order(&admin, &order, &notes).await;
    stored.map_err(|error| {
        anyhow!("{error}; ottla forget status {id} shows whether the erasure order was stored")
    })?;
    writeln!(
        console.out(),
        "The order {id} is stored, and the replicas erase {}.",
        count(order.count(), "record")
    )?;
    if preview.is_object() {
        request["order"] = id.to_string().into();
        erase_derived(&services, &request, &preview, console).await?;
    }
    Ok(writeln!(console.out(), "For the receipt: ottla forget status {id} --wait")?)
}

/// Searches the named topics and those with copies of their records, without those that the SQL server searches. Returns all of them.
async fn search_all(
    searcher: &mut Searcher<'_>,
    (admin, services): (&Admin, &Services),
    origins: &Origins,
    (pattern, lineage): (&str, &Result<Value, String>),
    console: &mut Console<'_>,
) -> anyhow::Result<Vec<TopicDescription>> {
    let connectors = services.connectors().await;
    searcher.notes.extend(connectors.clone().err().filter(|_| services.connect.is_expected));
    let copies = origins.copies(admin, &services.topics, &connectors.unwrap_or_default()).await;
    let topics = search::describe(
        admin,
        origins.named.iter().chain(copies.keys().filter(|topic| !origins.named.contains(*topic))),
    )
    .await?;
    let claimed: BTreeSet<String> =
        lineage.as_ref().map(|lineage| texts(&lineage["claimed"])).unwrap_or_default();
    for topic in &topics {
        let name = &*topic.name;
        let is_log_of_sql = name == MODEL_CALLS || name.ends_with("ksql_processing_log");
        if claimed.contains(name)
            || lineage.is_ok() && is_log_of_sql && !allows(topic.authorized_operations, AclOperation::Read)
        {
            continue;
        }
        if let Some(note) = note_of_unclaimed(name, pattern) {
            searcher.notes.push(note);
            continue;
        }
        let scope = match origins.named.contains(name) {
            true => is_internal(name).then_some(Scope::All),
            false => copies.get(name).copied(),
        };
        searcher.search(topic, scope, console).await?;
    }
    Ok(topics)
}

/// Why a topic that no SQL server has claimed is left out. Its exact name erases in it, since its query may be gone.
fn note_of_unclaimed(name: &str, pattern: &str) -> Option<String> {
    (name.starts_with("_confluent-ksql-") && name != pattern).then(|| {
        format!(
            "the topic {name} (without its SQL server, aggregates over other people would be erased too; see \
             --sql-server, or select only this topic)"
        )
    })
}

/// Prints what the SQL server has found. Returns the number of records.
fn show_derived(preview: &Value, console: &mut Console<'_>) -> Result<u64, Stop> {
    let mut all = 0;
    for found in items(&preview["topics"]) {
        let [records, kept] = ["records", "keptRows"].map(|field| found[field].as_u64().unwrap_or(0));
        write!(console.out(), "{}: found {} of queries", text(&found["topic"]), count(records, "record"))?;
        if kept > 0 {
            write!(
                console.out(),
                "; {} of other people will stay, without the searched value",
                count(kept, "row")
            )?;
        }
        writeln!(console.out(), ".")?;
        all += records;
    }
    Ok(all)
}

async fn erase_derived(
    services: &Services,
    request: &Value,
    preview: &Value,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let queries = listed(items(&preview["queries"]).map(text));
    if !queries.is_empty() {
        writeln!(
            console.out(),
            "The SQL server stops {queries}, erases what they have derived, and starts them again."
        )?;
        console.flush()?;
    }
    if let Err(cause) = services.sql.call("/erasures", Some(request), SEARCH_TIMEOUT).await
        && (!queries.is_empty() || items(&preview["topics"]).next().is_some())
    {
        writeln!(
            console.err()?,
            "WARNING: the queries may still contain the person's data, so run the command again: {cause}"
        )?;
        console.note_failure();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_of_an_unknown_query_is_searched_only_by_its_exact_name() {
        for kind in ["changelog", "repartition"] {
            let name = format!("_confluent-ksql-other_query_CTAS_SUMS_1-Aggregate-{kind}");
            assert!(note_of_unclaimed(&name, ".*").unwrap().contains(&name));
            assert_eq!(note_of_unclaimed(&name, &name), None);
        }
        assert_eq!(note_of_unclaimed("orders", ".*"), None);
    }
}
