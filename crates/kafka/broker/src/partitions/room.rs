//! The free space of a log directory's volume, and its reserve.
//!
//! A node with a completely full volume cannot write checkpoints, committed offsets or metadata either, so that it
//! cannot even delete records. Clients are therefore refused while some space is left, and accepted again once there is
//! more. Asking the operating system costs a system call. So it is asked again only when clients may have used half of
//! the space last reported, and periodically, since other processes write to the volume as well.
//!
//! Coordinators may use the reserve down to a half, followers to a quarter, the cache of remote segments to an eighth, and the list
//! of remote segments to a sixteenth. The list comes last, since no segment can leave the disk without a record in it.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use ottla_io::DiskSpace;
use ottla_log::producer_state::AppendOrigin;

/// Limit of the reserve, in bytes.
const RESERVE_BYTES_MAX: u64 = 64 << 20;
/// The reserve of a small volume is its size divided by this.
const RESERVE_SHARE: u64 = 16;

/// Limit of `wanted`: a volume with this much space is not full. A larger append may still be refused.
const WANTED_BYTES_MAX: i64 = 1 << 20;

/// If less than the volume's size divided by this is left, segments are limited.
const PLENTY_SHARE: u64 = 4;
/// The limit of a segment is at least the volume's size divided by this.
const SEGMENT_SHARE_MIN: u64 = 64;

/// The free space of one log directory.
#[derive(Debug)]
pub(super) struct Room {
    /// Bytes that clients may append before the operating system is asked again.
    allowance: AtomicI64,
    is_full: AtomicBool,
    /// Whether followers were refused since the volume became full.
    is_exhausted: AtomicBool,
    /// The volume is full while it has fewer bytes than this: the size of the largest refused append since it last had
    /// enough.
    wanted: AtomicI64,
    /// Limit of the segment size, in addition to `segment.bytes`.
    segment_bytes_max: AtomicU64,
}

/// Before the first measurement.
impl Default for Room {
    fn default() -> Self {
        Self {
            allowance: AtomicI64::new(0),
            is_full: AtomicBool::new(false),
            is_exhausted: AtomicBool::new(false),
            wanted: AtomicI64::new(0),
            segment_bytes_max: AtomicU64::new(u64::MAX),
        }
    }
}

impl Room {
    /// Whether clients were refused at the last measurement.
    pub(super) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Whether followers were refused since the volume became full.
    pub(super) fn is_exhausted(&self) -> bool {
        self.is_exhausted.load(Ordering::Relaxed)
    }

    /// Limit of the segment size, in addition to `segment.bytes`. It falls while the volume fills up: retention removes
    /// whole segments only, and on a full volume no append would roll a large one.
    pub(super) fn segment_bytes_max(&self) -> u64 {
        self.segment_bytes_max.load(Ordering::Relaxed)
    }

    /// Reserves space for an append. Returns whether there is enough. `measure` asks the operating system; if it does
    /// not know, the append is accepted.
    pub(super) fn take(
        &self,
        bytes: usize,
        origin: AppendOrigin,
        measure: impl FnOnce() -> Option<DiskSpace>,
    ) -> bool {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        if self.allowance.fetch_sub(bytes, Ordering::Relaxed) >= bytes {
            return true;
        }
        let Some(space) = measure() else { return true };
        let left = available_bytes(space, 1);
        if left < bytes && origin != AppendOrigin::Replication {
            self.wanted.fetch_max(bytes.min(WANTED_BYTES_MAX), Ordering::Relaxed);
        }
        self.judge(left, space.total);
        self.allowance.store(allowance_of(left), Ordering::Relaxed);
        let has_room = left >= bytes
            || match origin {
                AppendOrigin::Client => false,
                // Coordinators write little, and consumers that commit depend on it.
                AppendOrigin::Coordinator | AppendOrigin::RaftLeader => available_bytes(space, 2) >= bytes,
                // Leaders wait for their followers. The rest is for metadata and checkpoints.
                AppendOrigin::Replication => available_bytes(space, 4) >= bytes,
            };
        if !has_room && origin == AppendOrigin::Replication {
            self.is_exhausted.store(true, Ordering::Relaxed);
        }
        has_room
    }

    /// Applies a new measurement.
    pub(super) fn note(&self, space: DiskSpace) {
        let left = available_bytes(space, 1);
        self.allowance.fetch_min(allowance_of(left), Ordering::Relaxed);
        self.judge(left, space.total);
    }

    /// Decides whether the volume is full. Refused clients retry: a volume that only has space for smaller appends is
    /// still full.
    fn judge(&self, left: i64, total: u64) {
        let bytes = u64::try_from(left).unwrap_or(0);
        let is_plenty = bytes >= total / PLENTY_SHARE;
        let segment_bytes_max = if is_plenty { u64::MAX } else { bytes.max(total / SEGMENT_SHARE_MIN) };
        self.segment_bytes_max.store(segment_bytes_max, Ordering::Relaxed);
        let is_full = left < self.wanted.load(Ordering::Relaxed).max(1);
        if !is_full {
            self.is_exhausted.store(false, Ordering::Relaxed);
            self.wanted.store(0, Ordering::Relaxed);
        }
        self.is_full.store(is_full, Ordering::Relaxed);
    }

    /// Called when a write failed for lack of space.
    pub(super) fn set_full(&self) {
        self.is_full.store(true, Ordering::Relaxed);
        self.allowance.store(0, Ordering::Relaxed);
    }
}

fn allowance_of(left: i64) -> i64 {
    (left / 2).max(0)
}

fn reserve_of(space: DiskSpace) -> u64 {
    (space.total / RESERVE_SHARE).min(RESERVE_BYTES_MAX)
}

/// Whether clients have at least as much space as the reserve.
pub fn is_ample(space: DiskSpace) -> bool {
    space.usable / 2 >= reserve_of(space)
}

/// Whether a large append of a client would be refused.
pub fn may_refuse_clients(space: DiskSpace) -> bool {
    available_bytes(space, 1) < WANTED_BYTES_MAX
}

/// The bytes by which the cache of remote segments may grow at most; negative if it must shrink.
pub(crate) fn room_for_cache(space: DiskSpace) -> i64 {
    available_bytes(space, 8)
}

/// Whether the list of remote segments may grow by this many bytes.
pub(super) fn has_room_for_list(space: DiskSpace, bytes: usize) -> bool {
    usize::try_from(available_bytes(space, 16)).is_ok_and(|left| left >= bytes)
}

/// The free bytes beyond the reserve, or beyond the reserve divided by `part`.
pub(super) fn available_bytes(space: DiskSpace, part: u64) -> i64 {
    let reserve = reserve_of(space) / part;
    let left = i128::from(space.usable) - i128::from(reserve);
    i64::try_from(left).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn space(usable: u64) -> Option<DiskSpace> {
        Some(DiskSpace { total: 160 * MIB, usable })
    }

    #[test]
    fn clients_are_refused_before_coordinators() {
        let room = Room::default();
        assert!(room.take(1 << 20, AppendOrigin::Client, || space(160 * MIB)));
        assert!(room.take(1 << 20, AppendOrigin::Client, || panic!("there is plenty")));
        room.set_full();
        assert!(!room.take(1, AppendOrigin::Client, || space(10 * MIB)) && room.is_full());
        assert!(room.take(1, AppendOrigin::Coordinator, || space(10 * MIB)));
        assert!(!room.take(1, AppendOrigin::Coordinator, || space(5 * MIB)));
        assert!(room.take(1 << 20, AppendOrigin::Client, || space(11 * MIB)) && !room.is_full());
        assert!(!room.take(1 << 20, AppendOrigin::Client, || space(10 * MIB + MIB / 4)) && room.is_full());
        room.note(space(10 * MIB + MIB / 4).unwrap());
        assert!(room.is_full(), "the refused client would be refused again");
        room.note(space(11 * MIB).unwrap());
        assert!(!room.is_full());
        assert_eq!(room.segment_bytes_max(), 160 * MIB / 64);
        room.note(space(40 * MIB).unwrap());
        assert_eq!(room.segment_bytes_max(), 30 * MIB);
        room.note(space(50 * MIB).unwrap());
        assert_eq!(room.segment_bytes_max(), u64::MAX);
        assert!(room.take(1 << 20, AppendOrigin::Client, || None), "an unknown size refuses nothing");
    }
}
