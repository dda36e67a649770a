//! How much memory tasks may use for records on their way.

/// So many bytes each task has without asking.
const SHARE: usize = 4 << 20;

/// What a task borrows at a time, and altogether: a producer's buffer holds no more.
const LOAN: usize = 1 << 20;
const LOANS_MAX: usize = 28 << 20;

/// The memory of a worker for records: a share for each task, and the rest for those that ask.
#[derive(Debug)]
pub struct MemoryBudget {
    total: usize,
    tasks: usize,
    used: usize,
    lent: usize,
}

impl MemoryBudget {
    /// A budget of so many bytes.
    pub const fn new(total: usize) -> Self {
        Self { total, tasks: 0, used: 0, lent: 0 }
    }

    /// The share of a task: less than 4 MiB if there are too many tasks for that.
    pub fn share(&self) -> usize {
        SHARE.min(self.total / self.tasks.max(1))
    }

    /// The bytes of the records that all tasks hold.
    pub const fn used(&self) -> usize {
        self.used
    }

    fn lend(&mut self) -> bool {
        let taken = self.tasks * self.share() + self.lent;
        let has_room = taken + LOAN <= self.total;
        self.lent += if has_room { LOAN } else { 0 };
        has_room
    }
}

/// What one task uses of the budget.
#[derive(Debug)]
pub struct TaskMemory {
    room: usize,
    used: usize,
    lent: usize,
}

impl TaskMemory {
    /// The memory of a new task.
    pub fn new(budget: &mut MemoryBudget) -> Self {
        budget.tasks += 1;
        Self { room: budget.share(), used: 0, lent: 0 }
    }

    /// Takes room for a record, and borrows if the share is used up. If there is none, the task must first write out the
    /// records before and call [`clear`](Self::clear). A record that comes alone always has room, whatever its size.
    pub fn take(&mut self, bytes: usize, budget: &mut MemoryBudget) -> bool {
        while self.used > 0 && self.used + bytes > self.room {
            if self.lent + LOAN > LOANS_MAX || !budget.lend() {
                return false;
            }
            self.lent += LOAN;
            self.room += LOAN;
        }
        self.used += bytes;
        budget.used += bytes;
        true
    }

    /// All records are out of memory, and what was borrowed goes back.
    pub fn clear(&mut self, budget: &mut MemoryBudget) {
        budget.lent -= self.lent;
        budget.used -= self.used;
        *self = Self { room: budget.share(), used: 0, lent: 0 };
    }

    /// The task has ended.
    pub fn end(&mut self, budget: &mut MemoryBudget) {
        self.clear(budget);
        budget.tasks -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// How many records of a MiB fit.
    fn fill(task: &mut TaskMemory, budget: &mut MemoryBudget) -> usize {
        (0..1000).take_while(|_| task.take(MIB, budget)).count()
    }

    #[test]
    fn task_borrows_what_others_do_not_need() {
        let mut budget = MemoryBudget::new(16 * MIB);
        let [mut one, mut other] = [(); 2].map(|()| TaskMemory::new(&mut budget));
        assert_eq!(fill(&mut one, &mut budget), 12, "its share, and all but that of the other");
        assert_eq!(fill(&mut other, &mut budget), 4, "its share is left");
        one.clear(&mut budget);
        assert!(other.take(MIB, &mut budget));
        other.end(&mut budget);
        assert_eq!(fill(&mut one, &mut budget), 16);
        one.end(&mut budget);
        assert_eq!((budget.tasks, budget.lent), (0, 0));
    }

    #[test]
    fn one_task_does_not_borrow_everything() {
        let mut budget = MemoryBudget::new(256 * MIB);
        let mut task = TaskMemory::new(&mut budget);
        assert_eq!(fill(&mut task, &mut budget), 32);
    }

    #[test]
    fn large_record_passes_alone() {
        let mut budget = MemoryBudget::new(8 * MIB);
        let mut task = TaskMemory::new(&mut budget);
        assert!(task.take(100 * MIB, &mut budget));
        assert!(!task.take(1, &mut budget));
        task.clear(&mut budget);
        assert!(task.take(1, &mut budget) && !task.take(100 * MIB, &mut budget));
    }

    #[test]
    fn many_tasks_have_smaller_shares() {
        let mut budget = MemoryBudget::new(8 * MIB);
        let mut tasks: Vec<_> = (0..8).map(|_| TaskMemory::new(&mut budget)).collect();
        tasks.iter_mut().for_each(|task| task.clear(&mut budget));
        assert_eq!(budget.share(), MIB);
        assert_eq!(tasks.iter_mut().map(|task| fill(task, &mut budget)).sum::<usize>(), 8);
    }
}
