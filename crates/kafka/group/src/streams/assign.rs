//! Assigns tasks to the members of a streams group: evenly, and as before where possible.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::KafkaString;

use super::tasks::{Tasks, each};
use super::topology::ConfiguredSubtopology;

/// A member to assign tasks to.
#[derive(Debug, Clone, Copy)]
pub(super) struct Worker<'a> {
    /// Its process. Members of a process share a state directory, so a task can be there only once.
    pub(super) process: &'a str,
    /// Its former tasks.
    pub(super) former: Option<&'a Tasks>,
}

/// A task: partition and subtopology.
type Task<'a> = (i32, &'a KafkaString);

/// How many of its former tasks each member may keep, so that all members get the same number.
#[derive(Debug)]
struct Quota {
    tasks: usize,
    members: usize,
    each: usize,
}

impl Quota {
    fn new(tasks: usize, members: usize) -> Self {
        Self { tasks, members, each: tasks.div_ceil(members.max(1)) }
    }

    /// A member now has `count` tasks. If it has reached its quota, the rest is divided among the others.
    fn note(&mut self, count: usize) {
        if count == self.each {
            let tasks = self.tasks.saturating_sub(count);
            *self = Self::new(tasks, self.members.saturating_sub(1));
        }
    }
}

#[derive(Debug, Default)]
struct Process<'a> {
    members: Vec<usize>,
    tasks: BTreeSet<Task<'a>>,
}

struct Assigning<'a> {
    workers: &'a [Worker<'a>],
    processes: BTreeMap<&'a str, Process<'a>>,
    counts: Vec<usize>,
    assigned: Vec<Tasks>,
    active: Quota,
    all: Quota,
}

/// Returns the tasks of each member, in the order of the members. If the former members of an active task are gone or have enough
/// tasks, a member with a standby replica takes it over.
pub(super) fn assign(
    workers: &[Worker<'_>],
    subtopologies: &BTreeMap<KafkaString, ConfiguredSubtopology>,
    standby_replicas: usize,
) -> Vec<Tasks> {
    let tasks_of = |is_wanted: fn(&ConfiguredSubtopology) -> bool| -> Vec<Task<'_>> {
        let wanted = subtopologies.iter().filter(|(_, part)| is_wanted(part));
        wanted.flat_map(|(id, part)| (0..part.tasks).map(move |partition| (partition, id))).collect()
    };
    let (active, stateful) = (tasks_of(|_| true), tasks_of(|part| part.is_stateful));
    let mut processes: BTreeMap<&str, Process<'_>> = BTreeMap::new();
    for (index, worker) in workers.iter().enumerate() {
        processes.entry(worker.process).or_default().members.push(index);
    }
    let mut assigning = Assigning {
        workers,
        processes,
        counts: vec![0; workers.len()],
        assigned: vec![Tasks::default(); workers.len()],
        active: Quota::new(active.len(), workers.len()),
        all: Quota::new(active.len() + stateful.len() * standby_replicas, workers.len()),
    };
    if !workers.is_empty() {
        assigning.assign_active(active);
        assigning.assign_standby(stateful, standby_replicas);
    }
    assigning.assigned
}

impl<'a> Assigning<'a> {
    fn assign_active(&mut self, mut tasks: Vec<Task<'a>>) {
        // Sorted by partition, so that tasks of one partition in several subtopologies stay together.
        tasks.sort_unstable();
        let had_active = self.former(|tasks| &tasks.active);
        let had_standby = self.former(|tasks| &tasks.standby);
        for had in [had_active, had_standby] {
            tasks.retain(|task| {
                let former = had.get(task).into_iter().flatten().copied();
                let Some(member) = former.min_by_key(|member| self.counts[*member]) else { return true };
                let is_full = self.counts[member] >= self.active.each;
                if !is_full {
                    self.give(member, *task, true);
                }
                is_full
            });
        }
        tasks.sort_unstable_by_key(|(partition, subtopology)| (*subtopology, *partition));
        for task in tasks {
            if let Some(member) = self.least_loaded(|_| true) {
                self.give(member, task, true);
            }
        }
    }

    fn assign_standby(&mut self, mut tasks: Vec<Task<'a>>, replicas: usize) {
        tasks.sort_unstable_by(|one, other| other.cmp(one));
        let had_active = self.former(|tasks| &tasks.active);
        let had_standby = self.former(|tasks| &tasks.standby);
        let mut left = Vec::new();
        for task in tasks {
            for _ in 0..replicas {
                let former = [&had_active, &had_standby].into_iter().flat_map(|had| had.get(&task));
                let free = former.flatten().copied().filter(|member| {
                    self.counts[*member] < self.all.each && !self.process_of(*member).tasks.contains(&task)
                });
                match free.min_by_key(|member| self.counts[*member]) {
                    Some(member) => self.give(member, task, false),
                    None => left.push(task),
                }
            }
        }
        left.sort_unstable_by(|one, other| (other.1, other.0).cmp(&(one.1, one.0)));
        for task in left {
            match self.least_loaded(|process| !process.tasks.contains(&task)) {
                Some(member) => self.give(member, task, false),
                None => tracing::debug!(?task, "there are too few processes for all standby tasks"),
            }
        }
    }

    /// The former members of each task.
    fn former(&self, kind: fn(&Tasks) -> &super::TaskIds) -> BTreeMap<Task<'a>, Vec<usize>> {
        let mut former: BTreeMap<Task<'a>, Vec<usize>> = BTreeMap::new();
        for (index, worker) in self.workers.iter().enumerate() {
            for (subtopology, partition) in worker.former.into_iter().flat_map(|tasks| each(kind(tasks))) {
                former.entry((partition, subtopology)).or_default().push(index);
            }
        }
        former
    }

    fn process_of(&self, member: usize) -> &Process<'a> {
        &self.processes[self.workers[member].process]
    }

    /// The member with the fewest tasks, in the process with the fewest tasks per member.
    fn least_loaded(&self, may_take: impl Fn(&Process<'a>) -> bool) -> Option<usize> {
        let able = self.processes.values().filter(|process| may_take(process));
        let process = able.min_by(|one, other| {
            // Compares the quotients without a division.
            (one.tasks.len() * other.members.len()).cmp(&(other.tasks.len() * one.members.len()))
        })?;
        process.members.iter().copied().min_by_key(|member| self.counts[*member])
    }

    fn give(&mut self, member: usize, task: Task<'a>, is_active: bool) {
        let tasks = &mut self.assigned[member];
        let kind = if is_active { &mut tasks.active } else { &mut tasks.standby };
        kind.entry(task.1.clone()).or_default().insert(task.0);
        self.counts[member] += 1;
        if let Some(process) = self.processes.get_mut(self.workers[member].process) {
            process.tasks.insert(task);
        }
        let count = self.counts[member];
        if is_active {
            self.active.note(count);
        }
        self.all.note(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stateful(tasks: i32) -> BTreeMap<KafkaString, ConfiguredSubtopology> {
        [("0".into(), ConfiguredSubtopology { tasks, is_stateful: true })].into()
    }

    fn counts(assigned: &[Tasks]) -> Vec<(usize, usize)> {
        assigned.iter().map(|tasks| (each(&tasks.active).count(), each(&tasks.standby).count())).collect()
    }

    #[test]
    fn new_member_takes_only_its_quota_of_tasks() {
        let alone = assign(&[Worker { process: "a", former: None }], &stateful(5), 0);
        let workers =
            [Worker { process: "a", former: Some(&alone[0]) }, Worker { process: "b", former: None }];
        let together = assign(&workers, &stateful(5), 0);
        assert_eq!(counts(&together), [(3, 0), (2, 0)]);
        assert!(together[0].is_within(&alone[0]));
    }

    #[test]
    fn standby_is_in_another_process() {
        let workers = ["a", "a", "b"].map(|process| Worker { process, former: None });
        let assigned = assign(&workers, &stateful(4), 1);
        let tasks: usize = counts(&assigned).iter().map(|(active, standby)| active + standby).sum();
        assert_eq!(tasks, 8);
        let in_b: Vec<_> = each(&assigned[2].active).chain(each(&assigned[2].standby)).collect();
        assert_eq!(in_b.iter().collect::<BTreeSet<_>>().len(), in_b.len());
    }

    #[test]
    fn standby_takes_over_active_task() {
        let workers = ["a", "b", "c"].map(|process| Worker { process, former: None });
        let before = assign(&workers, &stateful(3), 1);
        let left: Vec<Worker<'_>> = [("a", &before[0]), ("b", &before[1])]
            .map(|(process, former)| Worker { process, former: Some(former) })
            .to_vec();
        let after = assign(&left, &stateful(3), 1);
        let lost = each(&before[2].active).next().unwrap();
        let heir =
            before[..2].iter().position(|tasks| each(&tasks.standby).any(|task| task == lost)).unwrap();
        assert!(each(&after[heir].active).any(|task| task == lost));
    }
}
