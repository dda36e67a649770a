//! How the person on call keeps the backups going, and gets records back from them and from the tiers.

use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use super::nodes::NODE_PROBLEMS;
use super::{Person, STAYS_SECONDS, cite, filled_in};
use crate::network::NODES;
use crate::pairs::load::{BULK, TIERED, WRITTEN};
use crate::pairs::machine::properties;
use crate::pairs::site::Site;
use crate::pairs::terminal::at_cluster;
use crate::pairs::verdict::Loss;
use crate::pairs::{advice, backups, runbook};

/// A restore lists the topics that are in its way behind this.
const HAS_RECORDS: &str = "have records here: ";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    RecoverTiers,
    RestoreAll,
    StartClients,
    /// Beside the living topic, under another name.
    RestoreTopic {
        topic: String,
        run: i64,
    },
    Spelled(String),
    FullRun,
}

#[derive(Debug, Default)]
pub(super) struct Restores {
    tasks: VecDeque<Task>,
    /// The topics with a named loss.
    topics: BTreeSet<String>,
    mails_read: usize,
    last_mail: String,
    last_run: Option<i64>,
    /// The newest run before the first damaged one.
    whole_run: Option<i64>,
    /// When the person has last asked for a full run.
    full_run_ordered: Option<Instant>,
}

impl Restores {
    pub(super) fn rebuild(&mut self) {
        let first = [Task::RecoverTiers, Task::RestoreAll, Task::StartClients];
        self.tasks.retain(|task| !first.contains(task));
        self.tasks = first.into_iter().chain(self.tasks.drain(..)).collect();
    }

    /// The last run from before the news has most of the lost records. A new cluster gets all of that run anyway.
    pub(super) fn note_loss(&mut self, loss: &Loss) {
        let topic = &loss.partition.topic;
        if self.tasks.contains(&Task::RestoreAll) {
            return;
        }
        if [TIERED, BULK, "__remote_log_metadata"].contains(&topic.as_str()) {
            self.add(Task::RecoverTiers);
        }
        if WRITTEN.contains(&topic.as_str()) {
            self.topics.insert(topic.clone());
            for run in self.last_run.into_iter().chain(self.whole_run) {
                self.add(Task::RestoreTopic { topic: topic.clone(), run });
            }
        }
    }

    fn add(&mut self, task: Task) {
        if !self.tasks.contains(&task) {
            self.tasks.push_back(task);
        }
    }
}

impl Person {
    pub(super) fn read_mail(&mut self, site: &Site) {
        let runs = site.backups.lock().runs[self.restores.mails_read..].to_vec();
        self.restores.mails_read += runs.len();
        for (started, run) in runs {
            let text = run.text;
            if !run.is_ok {
                if text != self.restores.last_mail && !text.is_empty() {
                    site.terminal.note(&format!("a backup has printed:\n{text}"));
                }
                self.errors += &text;
                self.read_losses(&text);
                for command in advice::commands(&text)
                    .into_iter()
                    .filter(|command| command.starts_with("ottla restore "))
                {
                    self.restores.add(Task::Spelled(command));
                }
            }
            self.restores.tasks.retain(|task| *task != Task::FullRun);
            if !run.is_ok && text.contains("--full") && Some(started) > self.restores.full_run_ordered {
                self.restores.add(Task::FullRun);
            }
            self.restores.last_run = advice::number_after(&text, "Run ").or(self.restores.last_run);
            self.restores.last_mail = text;
        }
    }

    /// Works on the first task, once the nodes and their disks are as well as they get.
    pub(super) fn restore(&mut self, site: &mut Site) -> anyhow::Result<bool> {
        let is_unwell = self.sees(NODE_PROBLEMS) || self.sees(&["full"]);
        if self.lacks_quorum() || (is_unwell && !self.idle.is_over(2 * STAYS_SECONDS)) {
            return Ok(false);
        }
        while let Some(task) = self.restores.tasks.front().cloned() {
            if self.may_try(&format!("{task:?}")) {
                if self.work_on(site, &task)? {
                    self.restores.tasks.pop_front();
                }
                return Ok(true);
            }
            self.restores.tasks.pop_front();
        }
        Ok(false)
    }

    /// Returns whether the task is done.
    fn work_on(&mut self, site: &mut Site, task: &Task) -> anyhow::Result<bool> {
        let node = NODES[0];
        match task {
            Task::RecoverTiers => {
                cite(site, runbook::RECOVER_TIERS, "gets the tiered topics back");
                let line = format!("{} {} --yes", runbook::RECOVER_TIERS.words, properties(node));
                Ok(self.run(site, Some(node), &at_cluster(&line))?.is_ok)
            }
            Task::RestoreAll => self.restore_all(site),
            Task::StartClients => {
                site.terminal.note("starts the applications and the backups");
                site.start_clients().map(|()| true)
            }
            Task::RestoreTopic { topic, run } => {
                cite(site, runbook::RESTORE, &format!("restores {topic} beside itself"));
                let line = format!(
                    "{} --run {run} --topics {topic} --rename {topic}={topic}_run{run}",
                    restore_line()
                );
                let output = self.run(site, None, &line)?;
                Ok(output.is_ok
                    || ["damaged", "no topic", HAS_RECORDS].iter().any(|cause| output.text.contains(cause)))
            }
            Task::Spelled(command) => {
                site.terminal.note("follows the backup's advice");
                let command = filled_in(site, command, node);
                self.run_spelled(site, node, &command)
            }
            Task::FullRun => {
                self.verify(site)?;
                cite(site, runbook::FULL_RUN, "makes the next run a full one");
                site.backups.lock().is_full_due = true;
                self.restores.full_run_ordered = Some(Instant::now());
                Ok(true)
            }
        }
    }

    /// Adds the options that the errors of the restore name.
    fn restore_all(&mut self, site: &Site) -> anyhow::Result<bool> {
        cite(site, runbook::RESTORE, "restores the backup");
        let mut line = restore_line();
        let mut output = self.run(site, None, &line)?;
        if !output.is_ok
            && output.text.contains("damaged")
            && let Some(run) = self.verify(site)?
        {
            line += &format!(" --run {run}");
            output = self.run(site, None, &line)?;
        }
        if let Some((topics, _)) =
            output.text.split_once(HAS_RECORDS).and_then(|(_, rest)| rest.split_once(';'))
        {
            let run = self.restores.last_run.unwrap_or_default();
            line.extend(topics.split(", ").map(|topic| format!(" --rename {topic}={topic}_run{run}")));
            output = self.run(site, None, &line)?;
        }
        Ok(output.is_ok)
    }

    /// Returns the newest whole run of a damaged backup.
    fn verify(&mut self, site: &Site) -> anyhow::Result<Option<i64>> {
        cite(site, runbook::VERIFY, "checks the backup");
        let output = site.terminal.run(None, &format!("{} {}", runbook::VERIFY.words, backups::url()))?;
        let Some(run) = advice::number_after(&output.text, "restored whole is ") else { return Ok(None) };
        self.restores.whole_run.get_or_insert(run);
        for topic in self.restores.topics.clone() {
            self.restores.add(Task::RestoreTopic { topic, run });
        }
        Ok(Some(run))
    }
}

fn restore_line() -> String {
    at_cluster(&runbook::RESTORE.words.replace("URL", &backups::url())) + " --yes"
}
