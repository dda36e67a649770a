//! Simulated faults of the disk, and simulated bugs of the code above it.

use std::io;

use rustix::io::Errno;

use super::dice::Dice;

/// Kinds of operations in rules and traces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Opening a file that exists.
    Open,
    /// Creating a file.
    Create,
    /// Creating a directory.
    CreateDir,
    /// Reading from a file.
    Read,
    /// Writing to a file.
    Write,
    /// Truncating or extending a file.
    SetLen,
    /// Syncing a file.
    Sync,
    /// Syncing the names of a directory.
    SyncDir,
    /// Renaming.
    Rename,
    /// Removing one file or empty directory.
    Remove,
    /// Listing a directory.
    List,
    /// Checking whether a path exists.
    Exists,
    /// Taking a lock.
    Lock,
}

impl Operation {
    /// Whether it changes what is left after a crash. [`SimDisk::cut_power_after`] counts these.
    ///
    /// [`SimDisk::cut_power_after`]: super::SimDisk::cut_power_after
    pub fn is_change(self) -> bool {
        self.modifies() || matches!(self, Self::Sync | Self::SyncDir)
    }

    /// Whether it fails on a read-only file system.
    pub(super) fn modifies(self) -> bool {
        matches!(
            self,
            Self::Create | Self::CreateDir | Self::Write | Self::SetLen | Self::Rename | Self::Remove
        )
    }
}

/// The files to which a rule applies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Names {
    /// All files.
    All,
    /// Files whose name, without its directory, has this suffix.
    EndingIn(String),
}

impl Names {
    /// Files whose name has this suffix.
    pub fn ending_in(suffix: &str) -> Self {
        Self::EndingIn(suffix.to_owned())
    }

    pub(super) fn matches(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::EndingIn(suffix) => name.ends_with(suffix.as_str()),
        }
    }
}

/// The effect of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The operation fails and changes nothing. After a failed sync, any part of the unsynced bytes may be on the disk.
    Fail(Failure),
    /// A sync fails and the unsynced bytes are dropped, as on Linux: they can still be read and a later sync succeeds,
    /// but a crash loses them. Other operations just fail.
    FailAndForget(Failure),
    /// A read or write processes only a part of its bytes. Other operations succeed.
    Short,
    /// A read returns one flipped bit; the next one may be right. Other operations succeed.
    FlipBit,
}

/// How an operation fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// The device fails.
    InputOutput,
    /// No space is left.
    NoSpace,
    /// The file system is read-only.
    ReadOnly,
    /// Not permitted.
    PermissionDenied,
    /// Too many open files.
    TooManyOpenFiles,
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::InputOutput => Errno::IO,
            Failure::NoSpace => Errno::NOSPC,
            Failure::ReadOnly => Errno::ROFS,
            Failure::PermissionDenied => Errno::ACCESS,
            Failure::TooManyOpenFiles => Errno::MFILE,
        }
        .into()
    }
}

/// A fault for certain operations on certain files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultRule {
    /// The operation.
    pub operation: Operation,
    /// The files or directories.
    pub names: Names,
    /// The effect.
    pub fault: Fault,
    /// Number of matching operations that succeed first.
    pub skip: u64,
    /// Number of operations that fail then; the rule has no effect afterwards.
    pub times: u64,
}

impl FaultRule {
    /// Applies to all such operations on files with this suffix.
    pub fn always(operation: Operation, suffix: &str, fault: Fault) -> Self {
        Self { operation, names: Names::ending_in(suffix), fault, skip: 0, times: u64::MAX }
    }

    /// Applies only to the next such operation.
    pub fn once(operation: Operation, suffix: &str, fault: Fault) -> Self {
        Self { times: 1, ..Self::always(operation, suffix, fault) }
    }

    /// Lets `skip` such operations succeed first.
    pub fn after(self, skip: u64) -> Self {
        Self { skip, ..self }
    }

    pub(super) fn hits(&mut self, operation: Operation, name: &str) -> Option<Fault> {
        if self.operation != operation || self.times == 0 || !self.names.matches(name) {
            return None;
        }
        if self.skip > 0 {
            self.skip -= 1;
            return None;
        }
        self.times -= 1;
        Some(self.fault)
    }
}

/// Probabilities of random faults: each number `n` means 1 in `n` operations, 0 means never.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FaultRates {
    /// Short reads.
    pub short_reads: u64,
    /// Short writes.
    pub short_writes: u64,
    /// Reads that fail.
    pub failed_reads: u64,
    /// Writes that fail.
    pub failed_writes: u64,
    /// Syncs that fail and drop unsynced data.
    pub failed_syncs: u64,
}

impl FaultRates {
    pub(super) fn draw(&self, operation: Operation, dice: &mut Dice) -> Option<Fault> {
        let io_error = Fault::Fail(Failure::InputOutput);
        let table = match operation {
            Operation::Read => [(self.failed_reads, io_error), (self.short_reads, Fault::Short)],
            Operation::Write => [(self.failed_writes, io_error), (self.short_writes, Fault::Short)],
            Operation::Sync => {
                [(self.failed_syncs, Fault::FailAndForget(Failure::InputOutput)), (0, Fault::Short)]
            }
            _ => return None,
        };
        table.into_iter().find(|(one_in, _)| dice.one_in(*one_in)).map(|(_, fault)| fault)
    }
}

/// A bug of the code above the disk, simulated by the disk to test that a checker finds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PlantedBug {
    /// Syncs of these files have no effect.
    SkipSync(Names),
    /// Syncs of these directories have no effect.
    SkipSyncDir(Names),
    /// `set_len` on these files has no effect.
    IgnoreSetLen(Names),
    /// Changes of these files are durable at once, before earlier changes of other files.
    DurableAtOnce(Names),
}
