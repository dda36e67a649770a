//! Decides which model calls in the audit topic belong to the person.
//!
//! A call has the offset of the record that caused it, and the texts that were sent and received. The audit topic often outlives that
//! record. Such a call may be the person's although no search can prove it, so the receipt reports it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{TopicDescription, TopicListing};
use ottla_forget::MODEL_CALLS;
use ottla_forget_client::{Reader, Search};
use ottla_record::{LeaderEpoch, Offset};
use ottla_service::topic_identity;
use ottla_wire::Uuid;
use serde_json::Value;

use super::lineage::{CallAccess, Lineage};
use super::scan::{SourceOffsets, Verdict, describe};
use crate::server::engine::Engine;
use crate::server::error::ApiError;
use crate::server::views::topic_settings;

const REMEDY: &str =
    "search for the person's other identifiers with --text, and use AUDIT='hashes' to store no texts";

const NOT_PERMITTED: &str = "they belong to dropped queries, pull or push queries, or queries that you lack permissions for; \
                             searching their texts requires READ and DELETE on _ottla_model_calls";

/// The record that caused a call.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The search has not found the person in this record, if it still exists.
    Record { topic: String, partition: i32, offset: Offset },
    /// It was in this topic, which has been deleted since.
    Deleted(String),
    /// The call does not identify it.
    Unknown,
}

/// What an erasure knows about the origins of calls.
pub(super) struct CallSearch<'a> {
    lineage: &'a Lineage,
    /// The id of this deployment. Others write to the same audit topic, and their queries may have the same ids.
    service: &'a str,
    sources: SourceOffsets,
    /// All topics of the cluster, with the id that their calls must have. A mirrored or restored topic has none, since it has kept
    /// the offsets of its original.
    topics: BTreeMap<String, Option<Uuid>>,
}

impl<'a> CallSearch<'a> {
    pub(super) async fn new(
        engine: &'a Engine,
        lineage: &'a Lineage,
        sources: SourceOffsets,
    ) -> Result<Self, ApiError> {
        let failed = |error| ApiError::of_kafka("list the topics", &error);
        let mut topics = BTreeMap::new();
        for TopicListing { name, id, .. } in engine.admin().list_topics().await.map_err(failed)? {
            let identity = match lineage.searches(&name) {
                true => topic_identity(engine.admin(), &name).await.map_err(failed)?,
                false => None,
            };
            let is_original = identity.is_some_and(|identity| identity.origin.is_none());
            topics.insert(name.to_string(), is_original.then_some(id));
        }
        Ok(Self { lineage, service: &engine.config().service_id, sources, topics })
    }

    /// The topic of a call, unless it was deleted since. Calls of earlier releases have no topic id.
    fn existing_topic<'c>(&self, call: &'c Value) -> Option<&'c str> {
        let topic = call["topic"].as_str()?;
        let recorded = call["topicId"].as_str().and_then(|id| id.parse::<Uuid>().ok());
        self.topics.get(topic)?.zip(recorded).is_none_or(|(id, recorded)| id == recorded).then_some(topic)
    }

    /// A call is the person's if the record that caused it is, or if its texts name the person.
    pub(super) fn judge(&self, search: &Search, call: &Value) -> Verdict {
        let is_own = call["service"].as_str().is_none_or(|service| service == self.service);
        let query = call["query"].as_str().filter(|_| is_own);
        let topic = self.existing_topic(call);
        let has_texts = !call["question"].is_null() || !call["answer"].is_null();
        let access = self.lineage.call_access(query, topic);
        match access {
            CallAccess::Allowed | CallAccess::ByOffset => {}
            CallAccess::Denied if has_texts => return Verdict::Doubt(NOT_PERMITTED),
            CallAccess::Denied | CallAccess::Unrelated => return Verdict::Other,
        }

        let partition = call["partition"].as_i64().and_then(|partition| i32::try_from(partition).ok());
        let place = topic.zip(partition).zip(call["offset"].as_i64().map(Offset));
        let is_caused = place.is_some_and(|((topic, partition), offset)| {
            let found = self.sources.get(&(topic.to_owned(), partition.into()));
            found.is_some_and(|found| found.contains(offset, LeaderEpoch::NONE))
        });
        let mut texts = ["question", "answer", "error"].iter().filter_map(|field| call[field].as_str());
        let is_mentioned =
            access == CallAccess::Allowed && texts.any(|text| search.is_mentioned(text.as_bytes()));
        if is_caused || is_mentioned && search.is_distinctive() {
            return Verdict::Erase;
        }
        if is_mentioned {
            return Verdict::Doubt("their texts contain the ID, which may have another meaning there");
        }

        // The text of a pull query comes from its statement, not from a record.
        let is_pull_query = partition.is_some_and(|partition| partition < 0);
        match place {
            // The note must not depend on the texts, or it would reveal them.
            _ if has_texts && access == CallAccess::ByOffset => Verdict::Doubt(NOT_PERMITTED),
            _ if !has_texts || is_pull_query => Verdict::Other,
            None => Verdict::DependsOn(
                call["topic"].as_str().map_or(Cause::Unknown, |topic| Cause::Deleted(topic.to_owned())),
            ),
            Some(((topic, partition), offset)) if self.lineage.searches(topic) => {
                Verdict::DependsOn(Cause::Record { topic: topic.to_owned(), partition, offset })
            }
            Some(((topic, _), _)) if self.lineage.views.iter().any(|view| view.name() == topic) => {
                Verdict::Doubt(
                    "they were made for the rows of a view; search for the person's other identifiers with --text",
                )
            }
            // The other side of a join.
            Some(_) => Verdict::Other,
        }
    }
}

/// The offsets of some records of a topic, by partition.
type Records = BTreeMap<i32, BTreeSet<Offset>>;

/// The causes of the calls that stay.
#[derive(Debug, Default)]
pub(super) struct Causes {
    topics: BTreeMap<String, Records>,
    /// The topics that have lost some of them.
    incomplete: BTreeSet<String>,
    has_unknown: bool,
}

impl Causes {
    pub(super) fn add(&mut self, cause: Cause) {
        match cause {
            Cause::Record { topic, partition, offset } => {
                self.topics.entry(topic).or_default().entry(partition).or_default().insert(offset);
            }
            Cause::Deleted(topic) => drop(self.incomplete.insert(topic)),
            Cause::Unknown => self.has_unknown = true,
        }
    }

    /// The notes about calls whose cause the search could not check.
    pub(super) async fn into_notes(mut self, engine: &Engine) -> Result<Vec<String>, ApiError> {
        let note = |reason: &str| format!("some records of {MODEL_CALLS} ({reason}; {REMEDY})");
        let mut notes = Vec::new();
        if self.has_unknown {
            notes.push(note(
                "their query joins or repartitions records, so they do not identify whose record caused them",
            ));
        }

        for (name, records) in self.topics {
            let are_retained = match describe(engine, &name).await? {
                Some(topic) => has_all(engine, &topic, records).await?,
                None => false,
            };
            self.incomplete.extend((!are_retained).then_some(name));
        }

        notes.extend(self.incomplete.iter().map(|name| {
            note(&format!(
                "the records of {name} that caused them no longer exist, so they may be the person's"
            ))
        }));
        Ok(notes)
    }
}

/// Whether neither retention nor compaction has removed any of these records.
async fn has_all(engine: &Engine, topic: &TopicDescription, mut records: Records) -> Result<bool, ApiError> {
    let reader = Reader::open(engine.admin(), topic).await?;
    if !are_within(&records, reader.starts(), reader.ends()) {
        return Ok(false);
    }

    let settings = topic_settings(engine.admin(), &topic.name).await;
    if settings.get("cleanup.policy").is_some_and(|policy| !policy.contains("compact")) {
        return Ok(true);
    }

    let mut pass = reader.leaders();
    while let Some(batch) = pass.next().await? {
        let Some(unseen) = records.get_mut(&batch.partition) else { continue };
        for record in &batch.records {
            unseen.remove(&record.place.last);
        }
    }
    Ok(records.values().all(BTreeSet::is_empty))
}

/// An offset beyond the end belongs to an earlier topic with the same name.
fn are_within(records: &Records, starts: &BTreeMap<i32, Offset>, ends: &BTreeMap<i32, Offset>) -> bool {
    records.iter().all(|(partition, offsets)| {
        let range = starts.get(partition).zip(ends.get(partition));
        range.is_some_and(|(start, end)| offsets.iter().all(|offset| (start..end).contains(&offset)))
    })
}

#[cfg(test)]
mod tests {
    use ottla_forget::{Offsets, Run};
    use ottla_forget_client::Wanted;
    use serde_json::json;

    use super::*;
    use crate::server::erasure::lineage::tests::lineage;

    /// Searches for Ann, who is in the record 7 of `orders`.
    fn verdict(call: &Value) -> Verdict {
        let search = Search::Text(Wanted::new("ann@example.com"));
        let found: Offsets = [Run::of_record(Offset(7), LeaderEpoch::NONE)].into_iter().collect();
        let sources = SourceOffsets::from([(("orders".to_owned(), 0), found)]);
        let topics = ["orders", "clicks", "BIG"].map(|topic| (topic.to_owned(), Some(Uuid([1; 16])))).into();
        CallSearch { lineage: &lineage(&["orders"], ""), service: "default_", sources, topics }
            .judge(&search, call)
    }

    #[test]
    fn call_of_a_model_goes_with_its_record_or_with_the_text() {
        let cause = Cause::Record { topic: "orders".to_owned(), partition: 0, offset: Offset(8) };
        for (offset, question, expected) in [
            (7, Some("Sum up her order"), Verdict::Erase),
            (8, Some("Who is ann@example.com?"), Verdict::Erase),
            (8, Some("Who is joe@example.com?"), Verdict::DependsOn(cause)),
            (8, None, Verdict::Other),
        ] {
            let call = json!({ "query": "BIG", "topic": "orders", "partition": 0, "offset": offset, "question": question });
            assert_eq!(verdict(&call), expected, "{call}");
        }
    }

    #[test]
    fn call_without_a_topic_is_reported_unless_its_query_is_unrelated() {
        let call =
            |query: &str| json!({ "query": query, "partition": 0, "offset": 7, "question": "A review" });
        assert_eq!(verdict(&call("VISITS")), Verdict::DependsOn(Cause::Unknown));
        assert_eq!(verdict(&call("OTHER")), Verdict::Other);
        assert!(matches!(verdict(&call("GONE")), Verdict::Doubt(reason) if reason.contains(MODEL_CALLS)));
    }

    #[test]
    fn query_of_another_deployment_is_not_taken_for_one_of_this() {
        let call = |service: &str| json!({ "service": service, "query": "BIG", "topic": "clicks", "question": "ann@example.com" });
        assert_eq!(verdict(&call("default_")), Verdict::Erase);
        assert_eq!(verdict(&call("staging_")), Verdict::Other);
    }

    #[test]
    fn permission_on_the_source_does_not_reveal_the_texts_of_a_foreign_query() {
        let call = |offset: i64, question: &str| {
            verdict(
                &json!({ "query": "FOREIGN", "topic": "orders", "partition": 0, "offset": offset, "question": question }),
            )
        };
        assert_eq!(call(7, "A review"), Verdict::Erase);
        assert_eq!(call(8, "ann@example.com"), call(8, "A review"));
    }

    #[test]
    fn texts_that_the_caller_may_not_search_are_reported() {
        let call = |question: Option<&str>| {
            verdict(
                &json!({ "query": "FOREIGN", "topic": "orders", "partition": 0, "offset": 8, "question": question }),
            )
        };
        assert!(matches!(call(Some("A review")), Verdict::Doubt(reason) if reason.contains(MODEL_CALLS)));
        assert_eq!(call(None), Verdict::Other);
    }

    #[test]
    fn offset_of_an_earlier_topic_does_not_match() {
        let call = |id: Uuid| {
            verdict(
                &json!({ "query": "BIG", "topic": "orders", "topicId": id.to_string(), "partition": 0, "offset": 7, "question": "A review" }),
            )
        };
        assert_eq!(call(Uuid([1; 16])), Verdict::Erase);
        assert_eq!(call(Uuid([2; 16])), Verdict::DependsOn(Cause::Deleted("orders".to_owned())));
    }

    #[test]
    fn only_a_searched_or_deleted_topic_can_cause_a_warning() {
        let warns = |topic: &str| {
            let call = json!({ "query": "VISITS", "topic": topic, "partition": 0, "offset": 1, "question": "A review" });
            verdict(&call) != Verdict::Other
        };
        assert_eq!(["orders", "BIG", "deleted", "clicks"].map(warns), [true, true, true, false]);
    }

    #[test]
    fn records_outside_the_range_of_their_partition_are_missing() {
        let starts = BTreeMap::from([(0, Offset(5))]);
        let ends = BTreeMap::from([(0, Offset(9))]);
        let exists = |(partition, offset)| {
            are_within(&Records::from([(partition, [Offset(offset)].into())]), &starts, &ends)
        };
        assert_eq!([(0, 4), (0, 5), (0, 8), (0, 9), (1, 5)].map(exists), [false, true, true, false, false]);
    }
}
