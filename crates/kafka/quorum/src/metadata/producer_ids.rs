//! Producer ids, from blocks that the controller allocates to this broker.

use std::fmt;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_wire::ErrorCode;
use ottla_wire::api::allocate_producer_ids::AllocateProducerIdsRequest;
use tokio::sync::Mutex;

use crate::ControllerHandle;

/// The producer ids that are allocated to this broker.
#[derive(Default)]
pub struct ProducerIds {
    block: Mutex<Block>,
    /// Ids below this one are not given out.
    first: AtomicI64,
}

/// The rest of the current block; empty before the first one.
#[derive(Debug, Clone, Copy, Default)]
struct Block {
    next: i64,
    end: i64,
}

impl ProducerIds {
    /// Adds the ids from 1000 to 1999 without a controller.
    #[cfg(any(test, feature = "testing"))]
    pub fn preload(&self) {
        *self.block.try_lock().expect("a new block is unlocked") = Block { next: 1000, end: 2000 };
    }

    /// Gives up the rest of a block below this id.
    pub fn discard_below(&self, first: i64) {
        self.first.fetch_max(first, Ordering::AcqRel);
    }

    /// Returns an unused producer id.
    ///
    /// # Errors
    ///
    /// `COORDINATOR_LOAD_IN_PROGRESS` if the controller allocates no block. Clients then retry.
    pub async fn next(&self, controller: &ControllerHandle, node_id: i32) -> Result<i64, ErrorCode> {
        let mut block = self.block.lock().await;
        if block.next == block.end || block.next < self.first.load(Ordering::Acquire) {
            *block = new_block(controller, node_id).await?;
        }
        let id = block.next;
        block.next += 1;
        Ok(id)
    }
}

async fn new_block(controller: &ControllerHandle, node_id: i32) -> Result<Block, ErrorCode> {
    let request = AllocateProducerIdsRequest {
        broker_id: node_id,
        broker_epoch: controller.broker_epoch(),
        ..AllocateProducerIdsRequest::default()
    };
    let response = controller.allocate_producer_ids(request).await;
    let response = response.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
    if response.error_code != ErrorCode::None.number() || response.producer_id_len <= 0 {
        tracing::warn!(error = response.error_code, "the controller did not allocate producer ids");
        return Err(ErrorCode::CoordinatorLoadInProgress);
    }
    let next = response.producer_id_start;
    Ok(Block { next, end: next + i64::from(response.producer_id_len) })
}

impl fmt::Debug for ProducerIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProducerIds").finish_non_exhaustive()
    }
}
