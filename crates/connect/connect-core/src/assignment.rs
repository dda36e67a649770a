//! Who runs which task.

use std::collections::BTreeMap;

/// A task of a connector.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId {
    /// The connector.
    pub connector: String,
    /// The task's number, from 0.
    pub task: u32,
}

/// Spreads tasks over workers, so that no worker has two more than another one. `running` has all workers with
/// the tasks that they run now: a task stays where it is, unless its worker has too many.
pub fn assign(
    mut tasks: Vec<TaskId>,
    running: &BTreeMap<String, Vec<TaskId>>,
) -> BTreeMap<String, Vec<TaskId>> {
    tasks.sort();
    tasks.dedup();
    let mut assigned: BTreeMap<String, Vec<TaskId>> = BTreeMap::new();
    let Some(fewest) = tasks.len().checked_div(running.len()) else { return assigned };
    // So many workers have one task more than the others.
    let mut larger_shares = tasks.len() % running.len();
    for (worker, old) in running {
        let kept = assigned.entry(worker.clone()).or_default();
        for task in old {
            let Ok(place) = tasks.binary_search(task) else { continue };
            if kept.len() >= fewest {
                if larger_shares == 0 || kept.len() > fewest {
                    break;
                }
                larger_shares -= 1;
            }
            kept.push(tasks.remove(place));
        }
    }
    for task in tasks {
        if let Some(least) = assigned.values_mut().min_by_key(|tasks| tasks.len()) {
            least.push(task);
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(task: u32) -> TaskId {
        TaskId { connector: "a".to_owned(), task }
    }

    /// The tasks of each worker after those before.
    fn assigned<const N: usize>(tasks: u32, running: [&[u32]; N]) -> Vec<Vec<u32>> {
        let running = running.iter().enumerate();
        let running = running
            .map(|(worker, tasks)| (format!("worker-{worker}"), tasks.iter().copied().map(task).collect()))
            .collect();
        let assigned = assign((0..tasks).map(task).collect(), &running);
        assigned.into_values().map(|tasks| tasks.into_iter().map(|task| task.task).collect()).collect()
    }

    #[test]
    fn tasks_stay_with_their_workers() {
        assert_eq!(assigned(4, [&[3, 1], &[0, 2]]), [[3, 1], [0, 2]]);
        assert_eq!(assigned(3, [&[1], &[]]), [vec![1, 2], vec![0]]);
    }

    #[test]
    fn new_worker_takes_over_a_fair_share() {
        assert_eq!(assigned(4, [&[0, 1], &[2, 3], &[]]), [vec![0, 1], vec![2], vec![3]]);
        assert_eq!(assigned(4, [&[0, 1, 2, 3], &[]]), [[0, 1], [2, 3]]);
    }

    #[test]
    fn task_of_two_workers_stays_with_one() {
        assert_eq!(assigned(2, [&[0], &[0, 9]]), [[0], [1]]);
        assert!(assigned(2, []).is_empty());
    }

    #[test]
    fn shares_differ_by_one_at_most() {
        for tasks in 0..12 {
            for old in 0..12 {
                let all: Vec<u32> = (0..old).collect();
                let (left, right) = all.split_at(all.len() / 3);
                let lengths: Vec<usize> = assigned(tasks, [left, right, &[]]).iter().map(Vec::len).collect();
                assert_eq!(lengths.iter().sum::<usize>(), tasks as usize);
                assert!(lengths.iter().max().unwrap() - lengths.iter().min().unwrap() <= 1, "{lengths:?}");
            }
        }
    }
}
