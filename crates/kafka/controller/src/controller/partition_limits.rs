//! `ottla.limit.partitions`: the most partitions of all topics with a prefix.

use ottla_config::{PARTITION_LIMITS, prefix_limits};
use ottla_wire::ErrorCode;

use super::Controller;
use super::error::ApiError;
use crate::image::ConfigResource;

impl Controller {
    /// Checks that a topic may get more partitions. `earlier` has those that the same request has added, by topic.
    pub(super) fn check_partition_limits(
        &self,
        topic: &str,
        more: usize,
        earlier: &[(&str, usize)],
    ) -> Result<(), ApiError> {
        let Some(limits) = self.image.configs().value(&ConfigResource::ALL_BROKERS, PARTITION_LIMITS) else {
            return Ok(());
        };
        for (prefix, limit) in prefix_limits(limits).flatten().filter(|(prefix, _)| topic.starts_with(prefix))
        {
            let existing =
                self.image.topics().iter().map(|topic| (topic.name.as_str(), topic.partitions.len()));
            let all = existing.chain(earlier.iter().copied());
            let count: usize = all.filter(|(name, _)| name.starts_with(prefix)).map(|(_, count)| count).sum();
            if (count + more) as u64 > limit {
                let message = format!(
                    "The topics that begin with {prefix} have {count} partitions, and the limit is \
                     {limit}. Delete a topic, or ask an administrator to raise {PARTITION_LIMITS}."
                );
                return Err(ApiError::new(ErrorCode::PolicyViolation, message));
            }
        }
        Ok(())
    }
}
