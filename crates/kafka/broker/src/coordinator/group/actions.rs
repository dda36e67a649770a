//! Actions of group coordinators: match the regular expressions of subscriptions, and initialize the state of share partitions.

use std::sync::Arc;

use ottla_group::{Action, ExpressionsToResolve, GroupCoordinator, SharePartitions};
use ottla_quorum::metadata::cache::MetadataCache;

use crate::coordinator::{ActionRunner, WeakShard};
use crate::share::ShareStates;

/// Runs the actions of group coordinators.
pub(super) struct GroupActionRunner {
    pub(super) metadata: Arc<MetadataCache>,
    pub(super) share_states: Arc<ShareStates>,
}

impl ActionRunner<GroupCoordinator> for GroupActionRunner {
    fn begin(self: Arc<Self>, action: Action, shard: &WeakShard<GroupCoordinator>) {
        match action {
            Action::ResolveExpressions(action) => self.resolve(action, shard),
            Action::InitializeShareStates(partitions) => self.initialize(partitions, shard),
        }
    }
}

impl GroupActionRunner {
    fn initialize(self: Arc<Self>, partitions: SharePartitions, shard: &WeakShard<GroupCoordinator>) {
        let shard = shard.clone();
        tokio::spawn(async move {
            let result = self.share_states.initialize(&partitions).await;
            shard.send(move |core, _| core.handle_share_states_initialized(&partitions, result));
        });
    }

    fn resolve(self: Arc<Self>, action: ExpressionsToResolve, shard: &WeakShard<GroupCoordinator>) {
        let (shard, group) = (shard.clone(), action.group().clone());
        // With many topics, this blocks for long.
        let search = tokio::task::spawn_blocking(move || {
            let image = self.metadata.image();
            action.resolve(image.provenance.offset.0, image.topics().iter().map(|topic| &topic.name))
        });
        tokio::spawn(async move {
            let resolved = search.await.ok();
            shard.send(move |core, now| core.handle_expressions_resolved(now, &group, resolved.as_ref()));
        });
    }
}
