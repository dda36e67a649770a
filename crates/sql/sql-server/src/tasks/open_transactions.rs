//! Aborts the transaction that a terminated query has left open.
//!
//! A runner cannot abort it if its server has died, or if its records wait for a topic that another server has already deleted. No
//! later runner has the same transactional id, so the transaction would hold back the readers of the result until it times out.

use ottla_client::Admin;
use ottla_wire::KafkaString;

/// Fences those of these producers that have an open transaction.
pub(crate) async fn abort_open_transactions(admin: &Admin, transactional_ids: &[String]) {
    let ids: Vec<KafkaString> = transactional_ids.iter().map(|id| id.as_str().into()).collect();
    let described = admin.describe_transactions(&ids).await;
    let states = described.into_iter().map(|(id, found)| (id, found.ok().map(|found| found.state)));

    for (id, fenced) in admin.fence_producers(&open_ids(states)).await {
        if let Err(error) = fenced {
            tracing::warn!(%error, %id, "cannot abort the transaction of a terminated query");
        }
    }
}

/// Each start of a server terminates all former queries again. Fencing their ids would keep these from expiring.
fn open_ids(states: impl Iterator<Item = (KafkaString, Option<KafkaString>)>) -> Vec<KafkaString> {
    states.filter(|(_, state)| state.as_deref() == Some("Ongoing")).map(|(id, _)| id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_ids_and_ending_transactions_are_not_fenced() {
        let states =
            [("a", None), ("b", Some("Ongoing")), ("c", Some("PrepareCommit")), ("d", Some("Empty"))];
        let states = states.map(|(id, state)| (id.into(), state.map(Into::into)));

        assert_eq!(open_ids(states.into_iter()), [KafkaString::from("b")]);
    }
}
