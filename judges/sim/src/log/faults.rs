//! The disk faults of a round.

use ottla_io::Disk as _;
use ottla_io::sim::{Failure, Fault, FaultRule, Operation};

use super::files;
use super::round::{Interruption, Round};

/// Operations that can fail once without further damage.
const FALLIBLE: [Operation; 10] = [
    Operation::Read,
    Operation::Read,
    Operation::Write,
    Operation::Create,
    Operation::Open,
    Operation::Rename,
    Operation::Remove,
    Operation::SetLen,
    Operation::SyncDir,
    Operation::List,
];

/// Suffixes of the file names that a fault applies to; the empty one matches every name, also of directories.
const SUFFIXES: [&str; 6] = [".log", "index", "", ".snapshot", "checkpoint.tmp", ".deleted"];

impl Round {
    /// Between two steps, may schedule a fault or end one.
    pub(super) fn draw_fault(&mut self) {
        if self.fault.is_some() && self.dice.one_in(10) {
            self.end_faults();
        }
        if self.fault.is_none() && self.dice.one_in(self.scenario.fault_one_in) {
            self.schedule_fault(40);
        }
    }

    /// Schedules a fault. A power loss comes after fewer than `changes_max` changes of the disk.
    pub(super) fn schedule_fault(&mut self, changes_max: u64) {
        let suffix = *self.dice.pick(&SUFFIXES);
        match self.dice.below(10) {
            0 => {
                let room = self.dice.below(3) * 4096;
                self.disk.set_capacity(Some(self.disk.used_bytes() + room));
                self.fault = Some(Interruption::Kill);
                self.note(|_| format!("  (the disk will be full after {room} bytes)"));
            }
            1 => {
                let fault = Fault::FailAndForget(Failure::InputOutput);
                self.disk.add_fault(FaultRule::once(Operation::Sync, suffix, fault));
                self.fault = Some(*self.dice.pick(&[Interruption::Kill, Interruption::PowerLoss]));
                self.note(|_| format!("  (the next sync of *{suffix} will fail)"));
            }
            2 | 3 => {
                let operation = *self.dice.pick(&FALLIBLE);
                let before = self.dice.below(6);
                let fault = Fault::Fail(Failure::InputOutput);
                self.disk.add_fault(FaultRule::once(operation, suffix, fault).after(before));
                self.fault = Some(Interruption::Kill);
                self.note(|_| format!("  ({operation:?} of *{suffix} will fail after {before} times)"));
            }
            4 => {
                let operation = *self.dice.pick(&[Operation::Read, Operation::Write]);
                self.disk.add_fault(FaultRule::once(operation, suffix, Fault::Short));
                self.note(|_| format!("  (the next {operation:?} of *{suffix} will be short)"));
            }
            _ => {
                let changes = self.dice.below(changes_max);
                self.disk.cut_power_after(changes);
                self.note(|_| format!("  (the power will fail after {changes} more changes)"));
            }
        }
    }

    /// Removes an index of a log that is not open.
    pub(super) fn remove_index(&mut self) {
        let indexes = files::replaceable_indexes(&self.disk, &self.dir);
        if indexes.is_empty() {
            return;
        }
        let path = self.dice.pick(&indexes);
        let removed = self.disk.remove_file(path);
        self.note(|_| format!("  ({} is removed: {removed:?})", path.display()));
    }

    /// What must follow the fault that occurred.
    pub(super) fn next_interruption(&mut self) -> Interruption {
        match self.fault {
            Some(Interruption::PowerLoss) => Interruption::PowerLoss,
            Some(how) if !self.disk.is_off() => how,
            // Without power, a failed sync could not be recorded, and a process that reads unsynced data from memory
            // could not know.
            Some(_) => Interruption::PowerLoss,
            None if self.dice.one_in(4) => Interruption::Kill,
            None => Interruption::PowerLoss,
        }
    }

    /// Ends all faults; a lost power stays lost.
    pub(super) fn end_faults(&mut self) {
        self.disk.clear_faults();
        self.fault = None;
    }
}
