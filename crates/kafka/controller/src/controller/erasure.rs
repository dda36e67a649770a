//! Stores the orders of `ottla forget`. The node has checked the caller's rights, and filled in the principal.

use ottla_forget::messages::{ErasureRequest, ErasureResponse, Notes};
use ottla_forget::{FEATURE, Offsets, Order, PartitionId, is_erasable};
use ottla_record::Timestamp;
use ottla_wire::ErrorCode;

use super::Controller;
use super::error::ApiError;
use crate::image::order_records;
use crate::outcome::Outcome;

impl Controller {
    /// Stores an order, or only checks it. Repeating a request does no harm.
    pub(super) fn handle_erasure(
        &self,
        now: Timestamp,
        request: &ErasureRequest,
        notes: &Notes,
    ) -> Outcome<ErasureResponse> {
        self.store_order(now, request, notes).unwrap_or_else(|error| {
            Outcome::unchanged(ErasureResponse::error(error.code, error.message.unwrap_or_default()))
        })
    }

    fn store_order(
        &self,
        now: Timestamp,
        request: &ErasureRequest,
        notes: &Notes,
    ) -> Result<Outcome<ErasureResponse>, ApiError> {
        if ![ErasureRequest::STORE, ErasureRequest::CHECK].contains(&request.action) {
            return Err(ApiError::new(
                ErrorCode::UnsupportedVersion,
                "the controller does not support this command",
            ));
        }
        let time =
            if self.image.is_restored_order(&request.order) { Timestamp(request.order.time_ms) } else { now };
        let order = Order { time, ..Order::from(&request.order) };
        let response =
            |order: &Order| ErasureResponse { orders: vec![order.into()], ..ErasureResponse::default() };
        let refused = |message| ApiError::new(ErrorCode::InvalidRequest, message);
        match self.image.erasures().order(order.id) {
            Some(stored) if stored.partitions == order.partitions => {
                return Ok(Outcome::unchanged(response(stored)));
            }
            None if !order.id.is_zero() => {}
            _ => return Err(refused(format!("the id {} is already in use", order.id))),
        }
        order.check().map_err(refused)?;
        order
            .partitions
            .iter()
            .try_for_each(|(partition, offsets)| self.check_erasable(*partition, offsets))?;
        self.check_supported(self.metadata_version()?, FEATURE, 1).map_err(|reason| {
            let remedy = "all nodes must run a release of Ottla that supports ottla forget, because other nodes \
             would keep the records";
            ApiError::new(ErrorCode::UnsupportedVersion, format!("{remedy}: {reason}"))
        })?;
        Ok(match request.action {
            ErasureRequest::STORE => {
                Outcome::atomic(order_records(&order, notes.of(order.id)).collect(), response(&order))
            }
            _ => Outcome::unchanged(response(&order)),
        })
    }

    fn check_erasable(
        &self,
        PartitionId { topic_id, partition }: PartitionId,
        offsets: &Offsets,
    ) -> Result<(), ApiError> {
        let topics = self.image.topics();
        let Some(topic) = topics.topic(topic_id).filter(|_| topics.partition(topic_id, partition).is_some())
        else {
            let message =
                format!("there is no partition {partition} of a topic with the id {topic_id}; search again");
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        };
        let latest = topics.partition(topic_id, partition).map(|partition| partition.leader_epoch);
        if offsets.runs().iter().any(|run| latest.is_some_and(|latest| run.leader_epoch > latest)) {
            let message = format!(
                "the request specifies a leader epoch that {}-{partition} has not reached yet",
                topic.name
            );
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        if !is_erasable(&topic.name) {
            let message = format!("{} is an internal topic, whose records cannot be erased", topic.name);
            return Err(ApiError::new(ErrorCode::InvalidTopicException, message));
        }
        Ok(())
    }
}
