//! How the person on call gets three nodes and their quorum back.

use super::{NO_PAGE, Person, STAYS_SECONDS, cite, filled_in};
use crate::network::NODES;
use crate::pairs::machine::{Presence, properties};
use crate::pairs::plan::Voters;
use crate::pairs::runbook;
use crate::pairs::site::Site;
use crate::pairs::terminal::without_log;

/// With these, `top` sends a person to the machines.
pub(super) const NODE_PROBLEMS: &[&str] =
    &["is down", "are down", "not answer", "no leader", "under-replicated", "lag behind"];

/// How much of a stopped node's log the person reads.
const LAST_LINES: usize = 3;

impl Person {
    pub(super) fn lacks_quorum(&self) -> bool {
        self.sees(&[NO_PAGE, "controllers do not answer"])
    }

    pub(super) fn tend_nodes(&mut self, site: &mut Site) -> anyhow::Result<bool> {
        for id in self.emptied.clone() {
            let output = without_log(&site.machine(id).log());
            if self.read_losses(&output) {
                site.terminal.note(&format!("ottla join on node {id} has printed:\n{output}"));
            }
        }
        if !self.sees(NODE_PROBLEMS) && site.load.runs() {
            return Ok(false);
        }
        if site.machines.iter().all(|machine| !machine.is_formatted()) {
            cite(site, runbook::STOP_CLIENTS, "stops the applications and the backups");
            site.stop_clients()?;
            cite(site, runbook::NEW_CLUSTER, "founds a cluster on three new machines");
            self.emptied.clear();
            self.restores.rebuild();
            return site.found_cluster().map(|()| true);
        }
        let mut has_acted = false;
        for id in NODES {
            has_acted |= self.visit(site, id)?;
        }
        Ok(has_acted || self.recover_quorum(site)?)
    }

    fn visit(&mut self, site: &mut Site, id: i32) -> anyhow::Result<bool> {
        let machine = site.machine(id);
        if machine.is_cut {
            machine.mend_network()?;
            site.terminal.note(&format!("has the network of node {id} repaired"));
            return Ok(true);
        }
        if machine.runs() || machine.presence == Presence::Late {
            return Ok(false);
        }
        let (is_gone, is_empty, log) =
            (machine.presence == Presence::Gone, !machine.is_formatted(), machine.log());
        let joins = is_empty && site.voters() == Voters::Dynamic;
        self.emptied.extend(is_empty.then_some(id));
        let step = format!("start {id}");
        let is_hasty = self.attempts.contains_key(&step) && !self.idle.is_over(STAYS_SECONDS / 2);
        if (joins && self.lacks_quorum()) || is_hasty || !self.may_try(&step) {
            return Ok(false);
        }
        if is_gone {
            site.terminal.note(&format!("supplies a new machine with the name and the file of node {id}"));
            site.machine(id).presence = Presence::Here;
        } else {
            let lines: Vec<&str> = log.lines().collect();
            self.read_last_lines(site, id, &lines[lines.len().saturating_sub(LAST_LINES)..].join("\n"))?;
        }
        if joins {
            cite(site, runbook::JOIN, &format!("lets node {id} join"));
            let line = filled_in(site, runbook::JOIN.words, id);
            site.machine(id).start_with(&line)?;
        } else {
            cite(
                site,
                if is_empty { runbook::NEW_POD } else { runbook::START },
                &format!("starts node {id}"),
            );
            site.boot(id)?;
        }
        Ok(true)
    }

    fn read_last_lines(&mut self, site: &Site, id: i32, lines: &str) -> anyhow::Result<()> {
        site.terminal.note(&format!("node {id} does not run; its log ends with:\n{lines}"));
        self.read_losses(lines);
        self.errors += lines;
        if lines.contains("another history") {
            cite(site, runbook::RECOVER_REJOIN, "gives up its history");
            self.run(site, Some(id), &format!("{} {} --yes", runbook::RECOVER_REJOIN.words, properties(id)))?;
        }
        Ok(())
    }

    /// Makes the last dynamic voter with its old disk the quorum.
    fn recover_quorum(&mut self, site: &mut Site) -> anyhow::Result<bool> {
        let survivors: Vec<i32> = NODES.into_iter().filter(|id| !self.emptied.contains(id)).collect();
        let (&[id], Voters::Dynamic) = (&survivors[..], site.voters()) else { return Ok(false) };
        // Unless both others are still empty, an election may just be slow.
        let is_alone = site.machines.iter().filter(|machine| machine.is_formatted()).count() == 1;
        let seconds = if is_alone { 2 } else { 3 * STAYS_SECONDS };
        let has_stayed = self
            .problems
            .iter()
            .any(|(problem, wait)| problem.says(&["do not answer"]) && wait.is_over(seconds));
        if !has_stayed
            || site.has_late_machine()
            || !self.idle.is_over(seconds)
            || self.attempts.insert("quorum".to_owned(), 1).is_some()
        {
            return Ok(false);
        }
        cite(site, runbook::RECOVER_QUORUM, &format!("stops the nodes, and makes node {id} the only voter"));
        site.machines.iter_mut().for_each(|machine| machine.kill());
        self.run(site, Some(id), &format!("{} {} --yes", runbook::RECOVER_QUORUM.words, properties(id)))?;
        self.attempts.retain(|step, _| !step.starts_with("start"));
        site.boot(id).map(|()| true)
    }
}
