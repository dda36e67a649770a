//! Checks the user's rights before requests to a schema registry, a Connect worker or an SQL server outside the node. These may have no
//! users of their own, and then would do everything for every user. The node's own services decide by themselves.
//!
//! For schemas, the ACLs of topics apply as in Confluent's registry: the subjects `orders-key` and `orders-value` belong to the topic
//! `orders`. Everything else needs `DESCRIBE` or `ALTER` on the cluster. Users with `ALTER` could grant themselves all other rights, too.

use std::collections::{BTreeMap, BTreeSet};

use super::Context;
use crate::server::access::{ALTER, DESCRIBE, READ, WRITE};
use crate::server::error::ApiError;
use crate::server::ports::UserPort;

/// What the user wants to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Reading.
    Look,
    /// Changing, which includes compatibility checks.
    Change,
}

impl Purpose {
    /// One of these operations on the topic is enough. Producers need to read schemas, too.
    const fn of_topic(self) -> i32 {
        match self {
            Self::Look => READ | WRITE,
            Self::Change => WRITE,
        }
    }

    const fn of_cluster(self) -> i32 {
        match self {
            Self::Look => DESCRIBE,
            Self::Change => ALTER,
        }
    }
}

/// The topic of a subject.
fn topic_of(subject: &str) -> Option<&str> {
    subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key")).filter(|topic| !topic.is_empty())
}

fn checks_rights(service: Option<&UserPort>) -> bool {
    service.is_some_and(|service| service.checks_rights)
}

/// Refuses users without the right on the cluster, unless the worker decides.
pub(super) async fn need_worker(context: &Context, purpose: Purpose, what: &str) -> Result<(), ApiError> {
    if checks_rights(context.access.ports.connect.as_ref()) {
        return Ok(());
    }
    need_cluster(context, purpose, what).await
}

/// Refuses users without the right on the cluster. `what` begins the error message.
pub(super) async fn need_cluster(context: &Context, purpose: Purpose, what: &str) -> Result<(), ApiError> {
    if context.access.cluster_operations().await? & purpose.of_cluster() != 0 {
        return Ok(());
    }
    let operation = if purpose == Purpose::Look { "Describe" } else { "Alter" };
    Err(ApiError::new(
        403,
        format!(
            "{what} requires {operation} permission on the cluster, which an administrator can grant: ottla acls --add --allow-principal \
             User:NAME --operation {operation} --cluster"
        ),
    ))
}

/// Refuses users without the right on the subject's topic or on the cluster.
pub(super) async fn need_subject(context: &Context, purpose: Purpose, subject: &str) -> Result<(), ApiError> {
    let subjects = [subject.to_owned()];
    if !allowed(context, purpose, &subjects).await?.is_empty() {
        return Ok(());
    }
    let operation = if purpose == Purpose::Look { "Read" } else { "Write" };
    let cluster = if purpose == Purpose::Look { "Describe" } else { "Alter" };
    let problem = match topic_of(subject) {
        Some(topic) => format!(
            "the schemas of {subject} require {operation} permission on the topic {topic}, which must exist, or {cluster} on the cluster"
        ),
        None => {
            format!("{subject} belongs to no topic: its schemas require {cluster} permission on the cluster")
        }
    };
    Err(ApiError::new(403, problem))
}

/// The subjects for which the user has the right; all if the registry decides.
pub(super) async fn allowed(
    context: &Context,
    purpose: Purpose,
    subjects: &[String],
) -> Result<Vec<String>, ApiError> {
    let access = &context.access;
    if checks_rights(access.ports.registry.as_ref())
        || access.cluster_operations().await? & purpose.of_cluster() != 0
    {
        return Ok(subjects.to_vec());
    }
    let topics: BTreeSet<&str> = subjects.iter().filter_map(|subject| topic_of(subject)).collect();
    let operations = access.topic_operations(&topics).await?;
    Ok(of_topics(purpose, subjects, &operations))
}

fn of_topics(purpose: Purpose, subjects: &[String], operations: &BTreeMap<String, i32>) -> Vec<String> {
    let may = |subject: &&String| {
        let bits = topic_of(subject).and_then(|topic| operations.get(topic));
        bits.is_some_and(|bits| bits & purpose.of_topic() != 0)
    };
    subjects.iter().filter(may).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_on_a_topic_apply_to_its_schemas() {
        let subjects =
            ["read-value", "write-key", "seen-value", "hidden-value", "com.example.Order", "-value"]
                .map(str::to_owned);
        let operations = [("read", READ | DESCRIBE), ("write", WRITE | DESCRIBE), ("seen", DESCRIBE)];
        let operations = operations.map(|(topic, bits)| (topic.to_owned(), bits)).into();
        let of = |purpose| of_topics(purpose, &subjects, &operations);
        assert_eq!(of(Purpose::Look), ["read-value", "write-key"]);
        assert_eq!(of(Purpose::Change), ["write-key"]);
    }
}
