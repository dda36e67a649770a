//! `scrub`: verifies the stored records of all brokers now, and reports damage and losses.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::time::Duration;

use ottla_cli_frame::Column::{Left, Right};
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, JSON, Operand, OptionSpec, Run, Stop, Syntax,
    TIMEOUT, Tool, write_columns,
};
use ottla_client::Admin;
use ottla_client::admin::{DescribeClusterOptions, DescribeTopicsOptions, TopicSelector};
use ottla_controller::incidents::IncidentReport;
use ottla_controller::scrub::{ScrubReport, ScrubRequest};
use ottla_wire::codec::UnknownTaggedFields;
use ottla_wire::{ErrorCode, KafkaString};
use serde_json::{Value, json};

use super::disk::size;

pub(crate) const TOOL: Tool = Tool {
    name: "scrub",
    script: None,
    summary: "Verify stored records and repair damaged replicas.",
    description: "Makes each broker verify the checksums of its replicas, and waits until the brokers have repaired any \
        damage. The brokers continue if the command is interrupted. The command then lists the replicas that are still \
        damaged and the records that were lost in the last 24 hours. The exit status is 1 if the list is not empty or a \
        broker does not respond.\
        \n\nRequires the ALTER permission on the cluster, or DESCRIBE with --status. The output includes only topics \
        that you have permission to describe.",
    syntax: Syntax::Operands {
        operands: &[Operand::optional("TOPIC")],
        options: &[STATUS, RATE, JSON, BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla scrub", "Verify all replicas."),
            ("ottla scrub orders --rate 500", "Verify one topic at 500 MiB per second."),
            ("ottla scrub --status", "Show damaged replicas and lost records."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const STATUS: OptionSpec =
    OptionSpec::flag("status", "Show what the brokers have found so far, without starting a new check.");
const RATE: OptionSpec =
    OptionSpec::value("rate", "MIB", "The read rate of each broker, in MiB per second.").with_default("100");

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A repair counts as blocked after so many polls. Replicas that repair each other wait for a few attempts.
const BLOCKED_POLLS: u32 = 20;

/// The answers of all brokers.
#[derive(Debug, Default)]
struct Findings {
    reports: BTreeMap<i32, ScrubReport>,
    /// Why the other brokers have sent no report.
    failures: BTreeMap<i32, String>,
    /// The brokers that have no scrubber.
    unsupported: Vec<i32>,
    /// Topic, partition, first offset, and the last one if it is known.
    lost: BTreeSet<(KafkaString, i32, i64, Option<i64>)>,
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let rate = arguments.value(&RATE)?.unwrap_or_default().parse::<u32>().ok().filter(|rate| *rate > 0);
    let rate = rate.ok_or_else(|| {
        Stop::Usage("--rate must be a whole number of MiB per second, such as 100.".to_owned())
    })?;
    let topic = arguments.words().first().map(String::as_str);
    let (admin, limit) = arguments.reporting_admin().await?;
    let admin = admin.survey(limit).await?;
    if let Some(topic) = topic {
        let described = admin
            .describe_topics(&[TopicSelector::Name(topic.into())], DescribeTopicsOptions::default())
            .await?;
        if let Some(error) = described.into_values().find_map(Result::err) {
            return Err(Stop::Message(format!("The topic {topic} cannot be verified: {error}")));
        }
    }

    let options =
        DescribeClusterOptions { include_fenced_brokers: true, ..DescribeClusterOptions::default() };
    let nodes = admin.describe_cluster(options).await?.nodes;
    let brokers: Vec<i32> = nodes.iter().filter(|node| !node.is_fenced).map(|node| node.id).collect();

    let request = ScrubRequest {
        bytes_per_second: if arguments.has(&STATUS) { 0 } else { i64::from(rate) << 20 },
        topics: topic.into_iter().map(KafkaString::from).collect(),
    };
    let mut findings = Findings::ask(&admin, &brokers, &request, topic).await;
    findings
        .failures
        .extend(nodes.iter().filter(|node| node.is_fenced).map(|node| (node.id, "it is fenced".to_owned())));
    if !arguments.has(&STATUS) {
        findings = findings.wait(&admin, topic).await;
    }

    if arguments.has(&JSON) {
        writeln!(console.out(), "{}", findings.to_json())?;
    } else {
        findings.write(console.out())?;
    }
    if findings.is_healthy() { Ok(()) } else { Err(Stop::Status(1)) }
}

impl Findings {
    async fn ask(admin: &Admin, brokers: &[i32], request: &ScrubRequest, topic: Option<&str>) -> Self {
        let is_wanted = |name: &str| topic.is_none_or(|topic| topic == name);
        let mut fields = UnknownTaggedFields::default();
        request.add_to(&mut fields);
        IncidentReport::default().add_to(&mut fields);

        let mut findings = Self::default();
        for (broker, answer) in admin.describe_log_dirs_with(brokers, &fields).await {
            let fields = match answer {
                Ok(answer) => answer.fields,
                Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
                    findings.failures.insert(
                        broker,
                        "you need the permission ALTER on the cluster, or DESCRIBE with --status".to_owned(),
                    );
                    continue;
                }
                Err(error) => {
                    findings.failures.insert(broker, error.to_string());
                    continue;
                }
            };
            let Some(mut report) = ScrubReport::within(&fields) else {
                findings.unsupported.push(broker);
                continue;
            };

            let tails = IncidentReport::within(&fields).unwrap_or_default().losses;
            findings.lost.extend(tails.into_iter().map(|loss| (loss.topic, loss.partition, loss.from, None)));
            findings.lost.extend(
                report.lost.drain(..).map(|lost| (lost.topic, lost.partition, lost.first, Some(lost.last))),
            );
            report.damaged.retain(|replica| is_wanted(&replica.topic));
            report.hides_damage &= topic.is_none();
            findings.reports.insert(broker, report);
        }
        findings.lost.retain(|(topic, ..)| is_wanted(topic));
        findings
    }

    /// Polls until the verifications have ended, and the repairs have ended or are blocked.
    async fn wait(mut self, admin: &Admin, topic: Option<&str>) -> Self {
        let mut blocked_polls = 0;
        loop {
            let is_busy = |report: &ScrubReport| {
                report.requested > 0 || report.damaged.iter().any(|replica| !replica.is_blocked)
            };
            blocked_polls = if self.reports.values().any(is_busy) { 0 } else { blocked_polls + 1 };
            if blocked_polls > 0 && !self.has_damage() || blocked_polls > BLOCKED_POLLS {
                return self;
            }

            tokio::time::sleep(POLL_INTERVAL).await;
            let brokers: Vec<i32> = self.reports.keys().copied().collect();
            let mut next = Self::ask(admin, &brokers, &ScrubRequest::default(), topic).await;
            // A restart has dropped the request.
            let restarted = next
                .reports
                .extract_if(.., |broker, report| report.verified_bytes < self.reports[broker].verified_bytes);
            self.failures.extend(restarted.map(|(broker, _)| (broker, "it has restarted".to_owned())));
            self.failures.append(&mut next.failures);
            self = Self { reports: next.reports, lost: next.lost, ..self };
        }
    }

    fn has_damage(&self) -> bool {
        self.reports.values().any(|report| !report.damaged.is_empty())
    }

    fn hides_damage(&self) -> bool {
        self.reports.values().any(|report| report.hides_damage)
    }

    fn is_healthy(&self) -> bool {
        !self.reports.is_empty()
            && !self.has_damage()
            && !self.hides_damage()
            && self.lost.is_empty()
            && self.failures.is_empty()
    }

    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let row = |(broker, report): (&i32, &ScrubReport)| {
            [
                broker.to_string(),
                size(report.verified_bytes),
                report.repairs.to_string(),
                report.damaged.len().to_string(),
                size(report.quarantine_bytes),
            ]
        };
        if !self.reports.is_empty() {
            let columns =
                [Left("BROKER"), Right("VERIFIED"), Right("REPAIRS"), Right("DAMAGED"), Right("QUARANTINE")];
            write_columns(out, columns, &self.reports.iter().map(row).collect::<Vec<_>>())?;
            writeln!(out, "VERIFIED and REPAIRS are totals since the broker started.\n")?;
        }

        for (broker, report) in &self.reports {
            for replica in &report.damaged {
                writeln!(
                    out,
                    "{}-{} on broker {broker} {}.",
                    replica.topic, replica.partition, replica.state
                )?;
            }
        }
        for (topic, partition, first, last) in &self.lost {
            match last {
                Some(last) => writeln!(out, "{topic}-{partition} has lost offsets {first} to {last}.")?,
                None if *first < 0 => {
                    writeln!(out, "{topic}-{partition} may have lost records from an unknown offset on.")?
                }
                None => writeln!(
                    out,
                    "{topic}-{partition} may have lost records from offset {first} on, except those in tiered storage."
                )?,
            }
        }
        if self.hides_damage() {
            writeln!(
                out,
                "Topics that you have no permission to describe have damaged replicas or lost records."
            )?;
        }
        for (broker, cause) in &self.failures {
            writeln!(out, "Broker {broker} was not checked: {cause}")?;
        }
        for broker in &self.unsupported {
            writeln!(out, "Broker {broker} has no scrubber: it runs Apache Kafka or an earlier release.")?;
        }
        if self.is_healthy() {
            writeln!(out, "No replica is known to be damaged, and no records were lost.")?;
        }
        Ok(())
    }

    fn to_json(&self) -> Value {
        let brokers = self.reports.iter().map(|(broker, report)| {
            json!({
                "broker": broker,
                "verifiedBytes": report.verified_bytes,
                "lastPassMs": Some(report.last_pass_ms).filter(|ms| *ms > 0),
                "repairs": report.repairs,
                "quarantineBytes": report.quarantine_bytes,
            })
        });
        let damaged = self.reports.iter().flat_map(|(broker, report)| {
            report.damaged.iter().map(move |replica| {
                json!({"broker": broker, "topic": &*replica.topic, "partition": replica.partition, "state": &*replica.state})
            })
        });
        let lost = self.lost.iter().map(|(topic, partition, first, last)| {
            json!({"topic": &**topic, "partition": partition, "first": first, "last": last})
        });
        let failures = self.failures.iter().map(|(broker, cause)| json!({"broker": broker, "cause": cause}));

        json!({
            "brokers": brokers.collect::<Value>(),
            "damaged": damaged.collect::<Value>(),
            "lost": lost.collect::<Value>(),
            "hidesDamage": self.hides_damage(),
            "failures": failures.collect::<Value>(),
            "unsupported": self.unsupported,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_of_hidden_topics_is_not_healthy() {
        let report = ScrubReport { hides_damage: true, ..ScrubReport::default() };
        let findings = Findings { reports: [(1, report)].into(), ..Findings::default() };
        let mut out = Vec::new();
        findings.write(&mut out).unwrap();

        assert!(
            out.ends_with(b"no permission to describe have damaged replicas or lost records.\n")
                && !findings.is_healthy()
        );
    }

    #[test]
    fn losses_and_silent_brokers_are_listed() {
        let mut findings = Findings { reports: [(1, ScrubReport::default())].into(), ..Findings::default() };
        assert!(findings.is_healthy());

        findings.lost = [("a".into(), 0, 5, Some(9)), ("b".into(), 1, 7, None)].into();
        findings.failures.insert(2, "it is stopped".to_owned());
        let mut out = Vec::new();
        findings.write(&mut out).unwrap();

        let expected = "a-0 has lost offsets 5 to 9.\nb-1 may have lost records from offset 7 on, except those in tiered storage.\nBroker 2 was not checked: it is stopped\n";
        assert!(out.ends_with(expected.as_bytes()) && !findings.is_healthy());
        assert_eq!(
            findings.to_json()["lost"][1],
            json!({"topic": "b", "partition": 1, "first": 7, "last": null})
        );
    }
}
