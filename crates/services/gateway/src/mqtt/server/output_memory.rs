//! The memory of the messages in a client's socket buffer. Each client has a copy, so a large message for a whole fleet goes to a few
//! clients at a time.

use std::sync::Arc;

use ottla_client::consumer::{MemoryCharge, MemoryGate};

use super::inbox::LogMessage;

pub(super) struct OutputMemory {
    pub(super) gate: MemoryGate,
    /// Only the last message can be large, since none follows while the buffer is full.
    granted: Option<MemoryCharge>,
    /// The last message, if it was granted its memory when it was read.
    message: Option<Arc<LogMessage>>,
}

impl OutputMemory {
    pub(super) const fn new(gate: MemoryGate) -> Self {
        Self { gate, granted: None, message: None }
    }

    /// Whether a message may be copied to the buffer now. If not, the gate opens later.
    ///
    /// A client that catches up never waits here, since its later messages may hold the memory that it would wait for.
    pub(super) fn admit(&mut self, message: &Arc<LogMessage>, is_catching_up: bool) -> bool {
        self.release();
        if is_catching_up {
            self.message = Some(Arc::clone(message));
            return true;
        }
        self.gate.admit(message.message.payload.len()).map(|charge| self.granted = Some(charge)).is_some()
    }

    /// The buffer is written.
    pub(super) fn release(&mut self) {
        self.granted = None;
        self.message = None;
    }
}
