//! `top`: repeatedly shows a cluster's problems, its busiest topics, and the groups with the largest lag.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

use ottla_cli_frame::times::parse_duration;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, OptionSpec, Run, Stop, StopSignals, Syntax,
    TIMEOUT, Tool, write_columns,
};
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::{Admin, TopicPartition};
use ottla_console::{ClusterObserver, ClusterSummary, QUORUM_REMEDY};
use ottla_wire::KafkaString;

use super::lag::{GROUP_COLUMNS, group_cells, lags_of, reading_groups};

pub(crate) const TOOL: Tool = Tool {
    name: "top",
    script: None,
    summary: "Monitor cluster health, topics and consumer lag.",
    description: "Shows a live view of cluster problems, the busiest topics and the groups with the largest lag, until \
        you press Ctrl-C. If the output is not a terminal, the view is printed once.",
    syntax: Syntax::Operands {
        operands: &[],
        options: &[INTERVAL, BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla top", "Refresh the view every two seconds."),
            ("ottla top --interval 30s | cat", "Measure for 30 seconds and print the result once."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const INTERVAL: OptionSpec = OptionSpec::value(
    "interval",
    "DURATION",
    "The measurement and refresh interval, such as 500ms, 2s or 1m.",
)
.with_default("2s");

/// The largest number of lines in each table.
const LINES_MAX: usize = 15;

/// Limits on the partitions and groups that are requested; larger clusters are shown in part.
const PARTITIONS_MAX: usize = 5000;
const GROUPS_MAX: usize = 200;

/// Clears the terminal and moves to its top.
const CLEAR: &str = "\x1b[2J\x1b[H";

type Ends = BTreeMap<TopicPartition, i64>;

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let text = arguments.value(&INTERVAL)?.unwrap_or_default();
    let wrong = || {
        Stop::Usage(format!(
            "--interval {text} is not a valid duration; use a value such as 500ms, 2s or 1m."
        ))
    };
    let interval = parse_duration(text).filter(|interval| !interval.is_zero()).ok_or_else(wrong)?;
    let (admin, limit) = arguments.reporting_admin().await.map_err(with_quorum_remedy)?;
    let mut signals = StopSignals::listen()?;
    tokio::select! {
        ended = watch(&admin, limit, interval, console) => ended,
        _ = signals.next() => Ok(()),
    }
}

/// Without a quorum, a restarted broker does not open its port. A message about TLS or a login comes from one that has.
fn with_quorum_remedy(stop: Stop) -> Stop {
    match stop {
        Stop::Message(text) if text.contains("--bootstrap-server") => Stop::Message(format!(
            "{text}\nA broker that has restarted answers only once it reaches the controllers. {QUORUM_REMEDY}"
        )),
        other => other,
    }
}

/// A broker that is silent for `limit` counts as not answering.
async fn watch(
    cluster: &Admin,
    limit: Duration,
    interval: Duration,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let is_live = console.terminals().out;
    let observer = ClusterObserver::default();
    let mut admin = cluster.survey(limit).await?;
    let mut before = ends(&admin, &summary(&admin, &observer).await?).await;
    let mut measured = Instant::now();
    loop {
        tokio::time::sleep(interval).await;
        if is_live {
            admin = cluster.survey(limit).await?;
        }
        let (summary, lags) = tokio::join!(summary(&admin, &observer), lags(&admin));
        let summary = summary?;
        let now = ends(&admin, &summary).await;
        let page = page(&summary, &rates(&before, &now, measured.elapsed()), &lags?)?;
        measured = Instant::now();
        before = now;
        write!(console.out(), "{}{page}", if is_live { CLEAR } else { "" })?;
        console.flush()?;
        if !is_live {
            return Ok(());
        }
    }
}

async fn summary(admin: &Admin, observer: &ClusterObserver) -> Result<ClusterSummary, Stop> {
    Ok(observer.look(admin, ottla_io::now_ms()).await?)
}

async fn ends(admin: &Admin, summary: &ClusterSummary) -> Ends {
    let asked = summary.partitions(PARTITIONS_MAX).map(|partition| (partition, OffsetSpec::Latest)).collect();
    let found = admin.list_offsets(asked, IsolationLevel::ReadUncommitted).await;
    found.into_iter().filter_map(|(partition, end)| Some((partition, end.ok()?.offset.0))).collect()
}

/// Records per second by topic.
fn rates(before: &Ends, now: &Ends, elapsed: Duration) -> BTreeMap<KafkaString, f64> {
    let mut rates = BTreeMap::new();
    for (partition, end) in now {
        let grown = before.get(partition).map_or(0, |before| (end - before).max(0));
        *rates.entry(partition.topic.clone()).or_insert(0.0) += grown as f64 / elapsed.as_secs_f64();
    }
    rates
}

/// The groups with the largest lag: group, state, members and lag.
async fn lags(admin: &Admin) -> Result<Vec<[String; 4]>, Stop> {
    // The summary names the brokers that list no groups.
    let (mut groups, _) = reading_groups(admin).await?;
    groups.truncate(GROUPS_MAX);
    let ids: Vec<KafkaString> = groups.iter().map(|group| group.group_id.clone()).collect();
    let (found, tails) = lags_of(admin, &ids).await;
    Ok(group_cells(&groups, &found, &tails))
}

fn page(
    summary: &ClusterSummary,
    rates: &BTreeMap<KafkaString, f64>,
    lags: &[[String; 4]],
) -> Result<String, Stop> {
    let mut page = String::new();
    let (brokers, topics, mebibytes) = (summary.brokers, summary.topics.len(), summary.bytes >> 20);
    let _ = writeln!(page, "Brokers: {brokers}  Topics: {topics}  Data: {mebibytes} MiB");
    if summary.concerns.is_empty() {
        page.push_str("The cluster is healthy.\n");
    }
    for (text, remedy) in &summary.concerns {
        let _ = writeln!(page, "! {text}\n  {remedy}");
    }
    for line in summary.scrubber.iter().chain(&summary.memory) {
        let _ = writeln!(page, "{line}");
    }
    let rate = |name: &str| rates.get(name).copied().unwrap_or_default();
    let mut busiest: Vec<_> = summary.topics.iter().collect();
    busiest.sort_by(|one, other| rate(&other.0).total_cmp(&rate(&one.0)).then(other.2.cmp(&one.2)));
    let rows: Vec<_> = busiest
        .into_iter()
        .take(LINES_MAX)
        .map(|(name, partitions, bytes)| {
            [name.clone(), partitions.to_string(), format!("{:.0}", rate(name)), (bytes >> 20).to_string()]
        })
        .collect();
    let columns = [
        Column::Left("TOPIC"),
        Column::Right("PARTITIONS"),
        Column::Right("RECORDS/S"),
        Column::Right("MIB"),
    ];
    let mut tables = Vec::new();
    tables.push(b'\n');
    write_columns(&mut tables, columns, &rows)?;
    tables.push(b'\n');
    write_columns(&mut tables, GROUP_COLUMNS, &lags[..lags.len().min(LINES_MAX)])?;
    page.push_str(&String::from_utf8_lossy(&tables));
    Ok(page)
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn tables_are_sorted() {
        let summary = ClusterSummary {
            memory: Vec::new(),
            brokers: 3,
            bytes: 30 << 20,
            scrubber: None,
            topics: vec![("idle".to_owned(), 1, 20 << 20), ("orders".to_owned(), 2, 10 << 20)],
            concerns: vec![(
                "The disk of /data on node 1 is nearly full: 7 % is free.".to_owned(),
                "Free some space.".to_owned(),
            )],
        };
        let ends = |first, second| {
            let end = |index, end| (TopicPartition::new("orders", index), end);
            Ends::from([end(0, first), end(1, second)])
        };
        let rates = rates(&ends(10, 10), &ends(30, 50), Duration::from_secs(2));
        let lags = [
            ["billing", "Stable", "2", "1200"].map(str::to_owned),
            ["mail", "Empty", "0", "7"].map(str::to_owned),
        ];
        expect![[r#"
            Brokers: 3  Topics: 2  Data: 30 MiB
            ! The disk of /data on node 1 is nearly full: 7 % is free.
              Free some space.

            TOPIC   PARTITIONS  RECORDS/S  MIB
            orders           2         30   10
            idle             1          0   20

            GROUP    STATE   MEMBERS   LAG
            billing  Stable        2  1200
            mail     Empty         0     7
        "#]]
        .assert_eq(&page(&summary, &rates, &lags).unwrap());
    }
}
