//! The consumer instances of this node. Each is a member of its group until it is deleted or unused for too long.
//!
//! It belongs to the user that has created it. Each call needs the rights of that user at the address of the call.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_http::percent;
use ottla_service::{AclOperation, Caller, Cluster, ResourceType, Sample};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::reader::Reader;
use crate::rest::{InstanceSettings, RestError};

/// Instances at the same time.
const COUNT_MAX: usize = 1000;

/// How often an instance answers its group between requests.
const TEND_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Instances(Mutex<HashMap<Name, Arc<Instance>>>);

/// Group and name of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Name {
    pub(super) group: String,
    pub(super) instance: String,
}

pub(super) struct Instance {
    pub(super) name: Name,
    pub(super) settings: InstanceSettings,
    /// Who has created it. Only this user may use it.
    pub(super) owner: Caller,
    /// None once it is closed. A request holds the lock until it is answered.
    pub(super) reader: tokio::sync::Mutex<Option<Reader>>,
    used: Mutex<Instant>,
}

impl Name {
    /// The path of its calls.
    pub(super) fn path(&self) -> String {
        format!("/consumers/{}/instances/{}", percent::encode(&self.group), percent::encode(&self.instance))
    }
}

impl Instance {
    pub(super) fn new(name: Name, owner: Caller, settings: InstanceSettings, reader: Reader) -> Self {
        let reader = tokio::sync::Mutex::new(Some(reader));
        Self { name, settings, owner, reader, used: Mutex::new(Instant::now()) }
    }

    /// Notes that the caller is still there.
    pub(super) fn touch(&self) {
        *self.used.lock() = Instant::now();
    }

    fn is_unused(&self) -> bool {
        self.used.lock().elapsed() >= self.settings.instance_timeout
    }

    /// The error of a request for an instance that does not exist.
    pub(super) fn missing() -> RestError {
        let problem =
            "Consumer instance not found: it was deleted, was unused for too long, or its node has stopped";
        RestError::new(RestError::INSTANCE, problem)
    }

    /// The error of a second instance with this name.
    pub(super) fn taken(name: &Name) -> RestError {
        RestError::new(RestError::TAKEN, format!("Consumer instance {} already exists", name.instance))
    }

    /// Leaves the group. Offsets that the caller has not confirmed are not committed.
    pub(super) async fn close(&self, limit: Duration) {
        let closed = async {
            if let Some(reader) = self.reader.lock().await.take()
                && let Err(error) = reader.consumer.close(limit).await
            {
                tracing::debug!(%error, group = self.name.group, "a consumer instance was not closed properly");
            }
        };
        // A request that is under way may hold the lock.
        let _ = tokio::time::timeout(limit, closed).await;
    }
}

impl Instances {
    pub(super) fn get(&self, name: &Name) -> Option<Arc<Instance>> {
        self.0.lock().get(name).cloned()
    }

    pub(super) fn samples(&self) -> Vec<Sample> {
        vec![("ottla_rest_consumers", Vec::new(), self.0.lock().len() as f64)]
    }

    /// Adds an instance and looks after it.
    ///
    /// # Errors
    ///
    /// The group has one of this name, or there are too many.
    pub(super) fn insert(self: &Arc<Self>, instance: Instance, cluster: &Cluster) -> Result<(), RestError> {
        let instance = Arc::new(instance);
        let mut instances = self.0.lock();
        if instances.contains_key(&instance.name) {
            return Err(Instance::taken(&instance.name));
        }
        if instances.len() >= COUNT_MAX {
            let problem = format!(
                "This node has reached the limit of {COUNT_MAX} consumer instances; delete unused instances"
            );
            return Err(RestError::new(503, problem));
        }
        instances.insert(instance.name.clone(), Arc::clone(&instance));
        tokio::spawn(look_after(Arc::downgrade(self), Arc::downgrade(&instance), cluster.clone()));
        Ok(())
    }

    /// Removes an instance, which the caller closes.
    pub(super) fn remove(&self, instance: &Arc<Instance>) {
        let mut instances = self.0.lock();
        if instances.get(&instance.name).is_some_and(|found| Arc::ptr_eq(found, instance)) {
            instances.remove(&instance.name);
        }
    }

    /// Closes all instances, as the node stops.
    pub(super) async fn close(&self, limit: Duration) {
        let instances: Vec<_> = self.0.lock().drain().map(|(_, instance)| instance).collect();
        join_all(instances.iter().map(|instance| instance.close(limit))).await;
    }
}

/// Takes part in rebalances between requests, so that other members of the group need not wait for the caller; and closes the
/// instance once the caller has gone or may no longer be a member.
async fn look_after(instances: Weak<Instances>, instance: Weak<Instance>, cluster: Cluster) {
    loop {
        sleep(TEND_INTERVAL).await;
        let (Some(instances), Some(instance)) = (instances.upgrade(), instance.upgrade()) else { return };
        // A request that has the lock polls, too.
        let Ok(mut reader) = instance.reader.try_lock() else { continue };
        let Some(open) = reader.as_mut() else { return };
        let may_stay =
            cluster.allows(&instance.owner, AclOperation::Read, ResourceType::Group, &instance.name.group);
        if may_stay && !instance.is_unused() {
            let absence = instance.used.lock().elapsed();
            open.tend(absence).await;
            continue;
        }
        drop(reader);
        instances.remove(&instance);
        instance.close(Duration::from_secs(5)).await;
        tracing::debug!(name = ?instance.name, may_stay, "closed a consumer instance");
        return;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_paths_are_escaped() {
        let name = Name { group: "my group/ä".to_owned(), instance: "a-1".to_owned() };
        assert_eq!(name.path(), "/consumers/my%20group%2F%C3%A4/instances/a-1");
    }
}
