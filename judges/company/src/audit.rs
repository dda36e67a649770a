//! Waits until the departments agree with the model, follows the product's advice meanwhile, and judges stops and refusals.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use ottla_rival::{Wait, advice};

use crate::cluster::Cluster;
use crate::departments::{self, Department};
use crate::firm::Firm;
use crate::terminal::pause;
use crate::verdict::{Finding, Verdict};

/// A service gets so many seconds to go on by itself before the judge follows its advice.
const SECONDS_BEFORE_ADVICE: u64 = 6;

/// Advice that changes with each look must not keep a seed going.
const COMMANDS_MAX: usize = 40;

/// A message that has one of these says what to do: it names a command, an option, a key or a statement.
const REMEDIES: [&str; 7] = ["ottla ", " --", "ottla.", "broker.rack", "CREATE ", "TERMINATE", "DROP "];

/// What the transcript shows after an audit has failed.
const EVIDENCE: [&str; 3] = ["ottla lag", "ottla sql -e 'SHOW QUERIES;'", "ottla connector list"];

pub(crate) fn all(firm: &mut Firm) -> anyhow::Result<()> {
    of(firm, |_| true)
}

/// Fails with the last finding, and leaves the others with the firm.
pub(crate) fn of(firm: &mut Firm, is_chosen: impl Fn(&str) -> bool) -> anyhow::Result<()> {
    let chosen = departments::ALL
        .iter()
        .filter(|department| is_chosen(department.name) && firm.audits(department.name));
    let mut open: Vec<_> = chosen
        .map(|department| Case { department, findings: Vec::new(), followed: BTreeSet::new() })
        .collect();
    let (mut wait, mut agreed) = (Wait::default(), Vec::new());
    while !open.is_empty() && !firm.main.terminal.is_over(&wait) {
        pause(&mut wait);
        firm.standby.iter_mut().chain([&mut firm.main]).try_for_each(Cluster::check_nodes)?;
        for case in &mut open {
            case.look(firm);
            if case.findings.is_empty() {
                agreed.push(format!(
                    "{} after {:.1} s",
                    case.department.name,
                    wait.since.elapsed().as_secs_f64()
                ));
            } else if wait.is_over(SECONDS_BEFORE_ADVICE) && case.follow_advice(firm)? {
                wait = Wait::default();
            }
        }
        open.retain(|case| !case.findings.is_empty());
    }
    let mut findings = Vec::new();
    for case in open {
        let stops = (case.department.stops)(firm).unwrap_or_default();
        let topics = firm.main.clients.topics().unwrap_or_default();
        findings.extend(judge(case.findings, &stops, &topics, &case.followed));
    }
    firm.note(&format!("right: {}", agreed.join(", ")));
    let Some(last) = findings.pop() else { return Ok(()) };
    for line in EVIDENCE {
        firm.main.attempt(line)?;
    }
    firm.findings.extend(findings);
    Err(last.into())
}

/// A department that does not agree with the model yet.
struct Case {
    department: &'static Department,
    findings: Vec<Finding>,
    followed: BTreeSet<String>,
}

impl Case {
    fn look(&mut self, firm: &mut Firm) {
        let no_answer =
            |error| vec![Finding::lag("no answer", format!("{}: {error:#}", self.department.name))];
        self.findings = (self.department.check)(firm).unwrap_or_else(no_answer);
        if self.findings.is_empty() {
            firm.findings
                .extend(self.followed.iter().map(|command| Finding::with_cause(Verdict::Advised, command)));
        }
    }

    /// Runs each named command once, and returns whether there was a new one.
    fn follow_advice(&mut self, firm: &Firm) -> anyhow::Result<bool> {
        let known = self.followed.len();
        for stop in (self.department.stops)(firm).unwrap_or_default() {
            for command in commands(&stop) {
                if self.followed.len() == COMMANDS_MAX || !self.followed.insert(command.clone()) {
                    continue;
                }
                firm.note(&format!("{}: {stop}", self.department.name));
                let standby = firm.standby.as_ref().filter(|_| command.starts_with("ottla mirror"));
                let cluster = standby.unwrap_or(&firm.main);
                let answer = cluster.attempt(&command)?.text;
                if answer.contains("--yes") || answer.contains("(y/n)") {
                    cluster.attempt(&format!("{command} --yes"))?;
                }
            }
        }
        Ok(self.followed.len() > known)
    }
}

/// The commands that a message spells. A statement of SQL counts in backticks, with its semicolon.
fn commands(message: &str) -> Vec<String> {
    let quoted = message.split('`').skip(1).step_by(2);
    let statements = quoted.filter(|text| text.starts_with(char::is_uppercase) && text.ends_with(';'));
    // `advice::has_placeholder` would take the names of SQL's topics for placeholders.
    let is_whole = |command: &String| {
        !command.split([' ', '=']).any(|word| ["NAME", "TOPIC", "URL", "FILE"].contains(&word))
    };
    let tools = advice::commands(message).into_iter().filter(is_whole);
    tools.chain(statements.map(|statement| format!("ottla sql -e \"{statement}\""))).collect()
}

/// A stop explains what is missing if its message names a topic. It never explains what is too much.
fn judge(
    mut findings: Vec<Finding>,
    stops: &[String],
    topics: &[String],
    followed: &BTreeSet<String>,
) -> Vec<Finding> {
    let names_topic = |stop: &str| {
        topics.iter().any(|topic| stop.contains(topic))
            || departments::topics().any(|topic| stop.contains(topic.name))
    };
    if !followed.is_empty() {
        findings.push(Finding::wrong("advice does not help", format!("{followed:?}; now: {stops:?}")));
    } else if let Some(stop) = stops.iter().find(|stop| !names_topic(stop)) {
        findings.push(Finding::wrong("stop without a cause", stop));
    } else if let Some(stop) = stops.first() {
        findings.retain(|finding| !finding.is_lag);
        findings.push(Finding::with_cause(Verdict::Stopped, stop));
    }
    findings
}

/// Runs a change that the product may refuse, and returns the refusal. That must have a remedy, and leave all topics as they were.
pub(crate) fn refusal(cluster: &Cluster, line: &str) -> anyhow::Result<Option<Finding>> {
    let shape = || {
        let view = cluster.terminal.until("no answer", || cluster.clients.metadata())?;
        let topics = view.topics().filter(|topic| !topic.name.starts_with('_'));
        anyhow::Ok(
            topics
                .map(|topic| (topic.name.clone(), (topic.id, topic.partitions.len())))
                .collect::<BTreeMap<_, _>>(),
        )
    };
    let (before, output) = (shape()?, cluster.attempt(line)?);
    if output.is_ok {
        return Ok(None);
    }
    // A plan may come before the error, and the tool's own name is no remedy.
    let tool = format!("ottla {}: ", line.split(' ').nth(1).unwrap_or_default());
    let error = output.text.split_once(&tool).map_or(&*output.text, |(_, error)| error);
    ensure!(shape()? == before, Finding::wrong("change fails halfway", error));
    let has_remedy = REMEDIES.iter().any(|remedy| error.contains(remedy));
    ensure!(has_remedy, Finding::wrong("refusal without a remedy", error));
    Ok(Some(Finding::with_cause(Verdict::Refused, error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_cause_without_advice_excuses_a_lag() {
        let verdict = |finding: &Finding, stop: Option<&str>, followed: Option<&str>| {
            let stops = Vec::from_iter(stop.map(str::to_owned));
            Verdict::of(&judge(
                vec![finding.clone()],
                &stops,
                &[],
                &followed.map(str::to_owned).into_iter().collect(),
            ))
        };
        let (lag, excess, named) =
            (Finding::lag("low", ""), Finding::wrong("high", ""), Some("orders is gone"));
        assert_eq!(verdict(&lag, named, None), Verdict::Stopped);
        assert_eq!(verdict(&lag, None, None), Verdict::Wrong);
        assert_eq!(verdict(&lag, Some("UNKNOWN_TOPIC_OR_PARTITION"), None), Verdict::Wrong);
        assert_eq!(verdict(&lag, named, Some("ottla balance")), Verdict::Wrong);
        assert_eq!(verdict(&excess, named, None), Verdict::Wrong);
    }

    #[test]
    fn advice_has_tools_and_statements() {
        assert_eq!(
            commands(
                "`SUMS` is gone. Run `ottla restore URL` or `ottla topics --create --topic SUMS`, then `RESUME Q_1;`"
            ),
            ["ottla topics --create --topic SUMS", "ottla sql -e \"RESUME Q_1;\""]
        );
    }
}
