//! Observes the cluster after the damage until the verdict has no findings, or the time is up.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{bail, ensure};
use ottla_client::TopicPartition;
use ottla_rival::files::see;

use super::ledger::{Found, number_of};
use super::report::{self, Report};
use super::verdict::Expected;
use super::{files, load};
use crate::cluster::{Cluster, LOOK, all_in_sync};
use crate::connection::Connection;
use crate::network::NODES;
use crate::pairs::terminal::Terminal;
use crate::verdict::consume;

const TIME_LIMIT: Duration = Duration::from_secs(60);
const CLIENT_TIMEOUT: Duration = Duration::from_secs(4);
const CHECK_PAUSE: Duration = Duration::from_millis(500);

/// A scrub can miss a broker that is still starting, so it is repeated.
const SCRUB_INTERVAL: Duration = Duration::from_secs(15);

/// Returns a summary once the cluster has recovered.
pub(super) fn verify(
    cluster: &mut Cluster<'_>,
    terminal: &Terminal,
    expected: &[Expected],
) -> anyhow::Result<String> {
    let deadline = Instant::now() + TIME_LIMIT;
    while !are_brokers_registered() && Instant::now() < deadline {
        check_alive(cluster)?;
        thread::sleep(LOOK);
    }
    terminal.note("the checks begin");

    let mut scrubs = 0;
    let mut next_scrub = Instant::now();
    let mut is_fenced = false;
    let mut hanging = 0;
    loop {
        if (next_scrub..deadline).contains(&Instant::now()) {
            report::scrub(terminal, deadline.saturating_duration_since(Instant::now()));
            scrubs += 1;
            next_scrub = Instant::now() + SCRUB_INTERVAL;
        }

        let mut findings = Vec::new();
        if !is_fenced {
            is_fenced = or_finding(load::fence(CLIENT_TIMEOUT), &mut findings).is_some();
        }
        let report = or_finding(Report::fetch(terminal), &mut findings);
        for topic in expected.iter().map(|topic| &topic.ledger.topic) {
            if is_fenced && report.as_ref().is_some_and(|report| report.has_lost_tail(topic)) {
                hanging += or_finding(load::abort_hanging(topic, CLIENT_TIMEOUT), &mut findings).unwrap_or(0);
            }
        }

        let missing = check_topics(cluster, report.as_ref(), expected, &mut findings)?;
        check_alive(cluster)?;

        if findings.is_empty() {
            let committed: usize = expected.iter().map(|topic| topic.promised().count()).sum();
            return Ok(format!(
                "{committed} records, {missing} lost and reported, scrubs: {scrubs}, hanging transactions: {hanging}"
            ));
        }

        let findings = findings.join("\n");
        ensure!(Instant::now() < deadline, "{findings}");
        terminal.note(&findings);
        thread::sleep(CHECK_PAUSE);
    }
}

/// Fails if a node has exited by itself or has panicked.
pub(super) fn check_alive(cluster: &mut Cluster<'_>) -> anyhow::Result<()> {
    ensure!(cluster.crashes.is_empty(), "{}", cluster.crashes.join("\n"));

    for node in &mut cluster.nodes {
        if let Some(status) = node.poll_exit()? {
            bail!("node {} has ended with {status}, {}", node.id, see(&node.log()));
        }

        let panics = node.panics()?;
        ensure!(panics.is_empty(), "{}", panics.join("\n"));
    }
    Ok(())
}

fn are_brokers_registered() -> bool {
    let knows_all = |node| {
        Connection::to(node).metadata(None).is_ok_and(|metadata| metadata.brokers.len() == NODES.len())
    };
    NODES.into_iter().all(knows_all)
}

/// Adds the findings that a repair may still resolve, and fails for the others. Returns the number of missing records.
fn check_topics(
    cluster: &Cluster<'_>,
    report: Option<&Report>,
    expected: &[Expected],
    findings: &mut Vec<String>,
) -> anyhow::Result<usize> {
    let mut missing = 0;
    for topic in expected {
        let name = &topic.ledger.topic;
        let mut read = Vec::new();
        let result = consume(&[TopicPartition::new(name.clone(), 0)], CLIENT_TIMEOUT, |record| {
            read.push(Found { offset: record.offset().0, number: number_of(record.key(), record.value()) });
        });
        if let Some(finding) = topic.check_delivered(&read) {
            bail!("{name}: {finding}");
        }

        let replicas: Vec<_> = cluster.nodes.iter().map(|node| files::scan(&node.data(), name)).collect();
        let mut found = topic.check_replicas(&replicas);
        if or_finding(result, &mut found).is_some()
            && let Some(report) = &report
        {
            found.extend(topic.check_missing(&read, &report.lost_in(name)));
            found
                .extend(report.damaged.contains(name).then(|| "a replica is reported as damaged".to_owned()));
        }

        findings.extend(found.iter().map(|finding| format!("{name}: {finding}")));
        missing += topic.missing(&read).len();
    }

    or_finding(all_in_sync(), findings);
    Ok(missing)
}

fn or_finding<T>(result: anyhow::Result<T>, findings: &mut Vec<String>) -> Option<T> {
    result.map_err(|error| findings.push(format!("{error:#}"))).ok()
}
