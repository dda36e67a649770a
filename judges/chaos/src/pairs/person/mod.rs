//! The person on call, who reads `top`, the mail of the backups, the tools' output and the last lines of a stopped node.
//!
//! Each look ends in at most one step. Steps that lose nothing come first: [`nodes`] are started, and outside causes ended. The other
//! remedies are for problems that have stayed since. Last come the [`restores`].

mod nodes;
mod restores;

use std::collections::{BTreeMap, BTreeSet};

use ottla_rival::Wait;
use restores::Restores;

use super::advice::{self, Problem};
use super::backups;
use super::machine::properties;
use super::runbook::{self, Entry};
use super::site::Site;
use super::store::MOUNT_POINT;
use super::terminal::{Output, at_cluster};
use super::verdict::Loss;
use crate::network::{self, NODES};

/// How long a problem must stay, also after the last step, before its remedy is tried.
const STAYS_SECONDS: u64 = 6;

/// How often the person tries the same step.
const ATTEMPTS_MAX: usize = 3;

/// Stands for the problems if `top` itself fails.
const NO_PAGE: &str = "The nodes do not answer";

#[derive(Debug, Default)]
pub(super) struct Person {
    /// Whether `top` has said so at the last look.
    pub(super) is_healthy: bool,
    /// All that the product has named.
    pub(super) losses: Vec<Loss>,
    pub(super) steps: usize,
    /// Since the last step.
    pub(super) idle: Wait,
    /// Those of the last look, each with the time for which it has stayed.
    problems: Vec<(Problem, Wait)>,
    /// What failed tools have printed since the last search for outside causes.
    errors: String,
    attempts: BTreeMap<String, usize>,
    /// The nodes that the person has found with an empty disk.
    emptied: BTreeSet<i32>,
    restores: Restores,
}

impl Person {
    pub(super) fn look(&mut self, site: &mut Site) -> anyhow::Result<()> {
        self.read_top(site)?;
        self.read_mail(site);
        self.idle.count_look();
        if self.tend_nodes(site)?
            || self.end_outside_cause(site)?
            || self.try_remedy(site)?
            || self.restore(site)?
        {
            self.steps += 1;
            self.idle = Wait::default();
        }
        Ok(())
    }

    fn read_top(&mut self, site: &Site) -> anyhow::Result<()> {
        let line = at_cluster(&format!("{} --interval 1ms --timeout 1s", runbook::TOP.words));
        let Output { is_ok, text } = site.terminal.run_quietly(None, &line)?;
        let no_page = || vec![Problem { text: format!("{NO_PAGE}: {text}"), remedy: String::new() }];
        let problems = if is_ok { advice::problems(&text) } else { no_page() };
        let is_healthy = is_ok && text.contains("is healthy");
        let before: BTreeMap<_, _> =
            self.problems.drain(..).map(|(problem, wait)| (problem.kind(), wait)).collect();
        let kinds: BTreeSet<_> = problems.iter().map(Problem::kind).collect();
        if is_healthy != self.is_healthy || !kinds.iter().eq(before.keys()) {
            let lines = text.lines().take_while(|line| !line.is_empty());
            site.terminal.note(&format!("$ ottla top\n{}", lines.collect::<Vec<_>>().join("\n")));
        }
        for problem in problems {
            let mut wait = before.get(&problem.kind()).copied().unwrap_or_default();
            wait.count_look();
            self.problems.push((problem, wait));
        }
        self.is_healthy = is_healthy;
        self.read_losses(&text);
        Ok(())
    }

    /// Returns whether the text names a new loss.
    fn read_losses(&mut self, text: &str) -> bool {
        let known = self.losses.len();
        for loss in advice::losses(text) {
            if !self.losses.contains(&loss) {
                self.restores.note_loss(&loss);
                self.losses.push(loss);
            }
        }
        self.losses.len() > known
    }

    fn sees(&self, phrases: &[&str]) -> bool {
        self.problems.iter().any(|(problem, _)| problem.says(phrases))
    }

    /// Ends a cause outside the product, if an output has named it.
    fn end_outside_cause(&mut self, site: &mut Site) -> anyhow::Result<bool> {
        let mut said = std::mem::take(&mut self.errors);
        said.extend(
            self.problems.iter().map(|(problem, _)| format!("\n{} {}", problem.text, problem.remedy)),
        );
        if said.contains("s3://") && std::mem::take(&mut site.store.bucket.lock().refuses) {
            site.terminal.note("renews the token of the bucket");
            return Ok(true);
        }
        if said.contains(MOUNT_POINT) && site.store.is_unmounted {
            site.terminal.note("mounts the share");
            return site.store.mount().map(|()| true);
        }
        let expired = site.certificate.as_mut().filter(|certificate| certificate.is_expired);
        if let Some(certificate) = expired.filter(|_| said.contains("ertificate") && said.contains("expire"))
        {
            certificate.renew()?;
            cite(site, runbook::RENEW, "renews the certificate");
            return Ok(true);
        }
        let is_full = said.contains(" full") || said.contains("No space");
        if let Some(machine) = site.machines.iter_mut().find(|machine| is_full && machine.has_foreign_file) {
            site.terminal.note(&format!("deletes a foreign file from the disk of node {}", machine.id));
            return machine.delete_foreign_file().map(|()| true);
        }
        Ok(false)
    }

    /// Runs the next command of a remedy, or else what the pages have for its problem.
    fn try_remedy(&mut self, site: &mut Site) -> anyhow::Result<bool> {
        if !self.idle.is_over(STAYS_SECONDS) || self.lacks_quorum() {
            return Ok(false);
        }
        for (problem, _) in self.problems.clone().iter().filter(|(_, wait)| wait.is_over(STAYS_SECONDS)) {
            // A restore needs room.
            if problem.says(&["restor"]) && self.sees(&["full"]) {
                continue;
            }
            let node = problem.node().filter(|node| NODES.contains(node)).unwrap_or(NODES[0]);
            let spelled = advice::commands(&problem.remedy);
            let mut commands: Vec<_> = spelled.iter().map(|command| filled_in(site, command, node)).collect();
            // Each machine returns or is replaced, so no broker is to be removed.
            commands
                .retain(|command| !advice::has_placeholder(command) && !command.starts_with("ottla drain"));
            // A restore is given up only when nothing else has helped.
            if !self.idle.is_over(3 * STAYS_SECONDS) {
                commands.retain(|command| !command.starts_with("ottla mirror promote"));
            }
            // A command that would run a stopped node is for the visit to its machine.
            if !site.machine(node).runs() {
                commands.retain(|command| {
                    !command.starts_with("ottla join") && !command.starts_with("ottla server")
                });
            }
            if commands.is_empty() && self.look_up(site, problem)? {
                return Ok(true);
            }
            if let Some(command) = commands.iter().find(|command| self.may_try(command)) {
                site.terminal.note("follows the remedy");
                self.run_spelled(site, node, command)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn look_up(&mut self, site: &Site, problem: &Problem) -> anyhow::Result<bool> {
        if problem.says(&["no leader"]) && self.may_try("election") {
            cite(site, runbook::ELECT, "elects other replicas");
            self.run(site, None, &at_cluster(runbook::ELECT.words))?;
        } else if problem.says(&["full"])
            && problem.remedy.contains("lower the retention")
            && self.may_try("retention")
        {
            cite(site, runbook::SHORTEN_RETENTION, "shortens the retention of the largest topic");
            let sizes = self.run(site, None, &at_cluster(runbook::DISK.words))?.text;
            let largest = sizes.lines().skip_while(|line| !line.starts_with("TOPIC")).nth(1);
            if let Some(topic) = largest.and_then(|row| row.split(' ').next()) {
                self.run(
                    site,
                    None,
                    &at_cluster(&runbook::SHORTEN_RETENTION.words.replace("orders", topic)),
                )?;
            }
        } else if let Some(line) =
            site.killed_restore.as_ref().filter(|line| problem.says(&["restor"]) && self.may_try(line))
        {
            cite(site, runbook::RESTORE, "runs the restore again");
            self.run(site, None, &at_cluster(line))?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Runs a command with the cluster's addresses, and answers its question with yes. One that has worked is not run again.
    fn run_spelled(&mut self, site: &Site, node: i32, command: &str) -> anyhow::Result<bool> {
        let tool = command.split(' ').nth(1).unwrap_or_default();
        let help = site.terminal.run_quietly(None, &format!("ottla {tool} --help"))?.text;
        let mut line = command.to_owned();
        if help.contains("--yes") && !line.contains("--yes") {
            line += " --yes";
        }
        if help.contains("--bootstrap-server") && !line.contains("--bootstrap-") && !line.contains(" -b ") {
            line = at_cluster(&line);
        }
        let is_ok = self.run(site, Some(node), &line)?.is_ok;
        if is_ok {
            self.attempts.insert(command.to_owned(), ATTEMPTS_MAX);
        }
        Ok(is_ok)
    }

    fn run(&mut self, site: &Site, node: Option<i32>, line: &str) -> anyhow::Result<Output> {
        let output = site.terminal.run(node, line)?;
        self.read_losses(&output.text);
        if !output.is_ok {
            self.errors += &output.text;
        }
        Ok(output)
    }

    /// Counts an attempt at a step, unless there have been enough.
    fn may_try(&mut self, step: &str) -> bool {
        let attempts = self.attempts.entry(step.to_owned()).or_default();
        *attempts += 1;
        *attempts <= ATTEMPTS_MAX
    }

    /// After a new alarm, all steps are worth another attempt.
    pub(super) fn alarm(&mut self) {
        self.attempts.clear();
        self.idle = Wait::default();
    }
}

/// A command with this site's values for a node.
fn filled_in(site: &mut Site, command: &str, node: i32) -> String {
    let mut others = site.machines.iter_mut().filter(|machine| machine.id != node);
    let other = others.find_map(|machine| (machine.runs() && machine.is_formatted()).then_some(machine.id));
    let word = |word: &str| match word {
        "ADDRESS" | "one.example:9092" => {
            format!("{}:{}", network::host(other.unwrap_or(node)), network::BROKER_PORT)
        }
        "FILE" | "server.properties" => properties(node),
        "SERVERS" => network::bootstrap(),
        "URL" => backups::url(),
        _ => word.to_owned(),
    };
    command.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

fn cite(site: &Site, entry: Entry, step: &str) {
    site.terminal.note(&format!("{step} ({}: {})", entry.page, entry.words));
}
