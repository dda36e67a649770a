//! Follows a change stream: answers of the server go in, records come out.

use std::collections::VecDeque;

use mongodb::bson::{RawArrayBuf, RawBson, RawDocument, RawDocumentBuf, rawdoc};
use ottla_debezium::batch::Step;
use ottla_debezium::{Requests, Timestamp};

use super::change::Change;
use super::event::Events;
use super::position::Position;
use super::settings::{After, List, PipelineOrder, Settings};

/// The changes that the server has sent, and how far they have become records.
#[derive(Debug, Default)]
pub(super) struct Stream {
    /// Behind the last change that has become records, or that needs none.
    pub(super) position: Position,
    /// The session and number of the last change's transaction. No event marks its end, so it lasts until another change or an empty batch.
    pub(super) transaction: Option<(RawDocumentBuf, i64)>,
    waiting: VecDeque<RawDocumentBuf>,
    /// Of one change, whose last fragment is still to come.
    fragments: Vec<RawDocumentBuf>,
    /// Up to where the server has looked for the waiting changes.
    end: Option<RawDocumentBuf>,
}

impl Stream {
    pub(super) fn at(position: Position) -> Self {
        Self { position, ..Self::default() }
    }

    /// Takes the next batch of the cursor, once all of the last one is handled.
    pub(super) fn handle_batch(&mut self, changes: VecDeque<RawDocumentBuf>, answer: &RawDocument) {
        self.transaction.take_if(|_| changes.is_empty() && self.fragments.is_empty());
        self.waiting = changes;
        self.end = end_token(answer);
    }

    /// The records of the next change; none if the server must send more.
    pub(super) fn poll(
        &mut self,
        events: &mut Events,
        requests: &mut Requests,
        now: Timestamp,
    ) -> Result<Option<Step>, String> {
        while let Some(fragment) = self.waiting.pop_front() {
            self.fragments.push(fragment);
            let change =
                Change::read(&self.fragments).map_err(|error| format!("a change cannot be read: {error}"))?;
            if change.is_partial {
                continue;
            }
            let transaction = change.session.map(ToOwned::to_owned).zip(change.transaction);
            if self.transaction.take_if(|open| Some(&*open) != transaction.as_ref()).is_some() {
                // An empty step lets the batch end between the two.
                self.fragments.pop().into_iter().for_each(|fragment| self.waiting.push_front(fragment));
                return Ok(Some(Step::default()));
            }
            self.transaction = transaction;

            let position = Position::behind(change.token.ok_or("a change has no resume token")?.to_owned());
            let records = events.change(&change, &position, requests, now)?;
            self.position = position;
            let bytes = self.fragments.drain(..).map(|fragment| fragment.as_bytes().len()).sum();
            return Ok(Some((bytes, records)));
        }
        // A token within a change would lose its first fragments.
        if let Some(end) = self.end.take().filter(|_| self.fragments.is_empty()) {
            self.position = Position::behind(end);
        }
        Ok(None)
    }
}

/// The token behind a batch, which moves on even if no change is wanted.
pub(super) fn end_token(answer: &RawDocument) -> Option<RawDocumentBuf> {
    answer.get_document("cursor").ok()?.get_document("postBatchResumeToken").ok().map(ToOwned::to_owned)
}

/// Whether the server is to send changes above 16 MB in fragments. Versions before 6.0.9 cannot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Large {
    Split,
    Fail,
}

/// The command that opens the stream behind a position, or at the present. Its first batch is empty.
pub(super) fn command(settings: &Settings, position: &Position, large: Large) -> RawDocumentBuf {
    let own = [rawdoc! {"$match": filter(settings)}];
    let (own, users) = (&own[..], &settings.stages[..]);
    let filters = match settings.order {
        PipelineOrder::InternalFirst => [own, users],
        PipelineOrder::UserFirst => [users, own],
        PipelineOrder::UserOnly => [users, &[]],
    };
    let mut stages = vec![rawdoc! {"$changeStream": options(settings, position)}];
    stages.extend(settings.document_bytes_max.map(|most| {
        let fits = |field: &str| rawdoc! {"$lte": [{"$bsonSize": field}, most]};
        rawdoc! {"$match": {"$expr": {"$and": [fits("$fullDocument"), fits("$fullDocumentBeforeChange")]}}}
    }));
    stages.extend(filters.concat());
    stages.extend((large == Large::Split).then(|| rawdoc! {"$changeStreamSplitLargeEvent": {}}));
    let target = settings.collection.clone().map_or(RawBson::Int32(1), RawBson::String);
    rawdoc! {"aggregate": target, "pipeline": RawArrayBuf::from_iter(stages), "cursor": {"batchSize": 0}}
}

fn options(settings: &Settings, position: &Position) -> RawDocumentBuf {
    use mongodb::bson::raw::cstr;
    let mut options = RawDocumentBuf::new();
    if settings.database.is_none() {
        options.append(cstr!("allChangesForCluster"), true);
    }
    match settings.after {
        After::Absent => {}
        After::Lookup => options.append(cstr!("fullDocument"), "updateLookup"),
        After::PostImage => options.append(cstr!("fullDocument"), "whenAvailable"),
    }
    if settings.has_before {
        options.append(cstr!("fullDocumentBeforeChange"), "whenAvailable");
    }
    match (&position.token, position.time) {
        // Unlike `resumeAfter`, this also goes on behind the end of a dropped collection.
        (Some(token), _) => options.append(cstr!("startAfter"), token),
        (None, Some(time)) => options.append(cstr!("startAtOperationTime"), time),
        (None, None) => {}
    }
    options
}

/// Spares the server the lookups and the network the changes that would be left out here.
fn filter(settings: &Settings) -> RawDocumentBuf {
    let operations = [("c", "insert"), ("u", "update"), ("u", "replace"), ("d", "delete")];
    let wanted = operations.into_iter().filter(|(letter, _)| !settings.events.skipped.contains(letter));
    let mut all =
        vec![rawdoc! {"operationType": {"$in": RawArrayBuf::from_iter(wanted.map(|(_, name)| name))}}];
    let matches = |list: &List, name: RawBson| {
        let found =
            rawdoc! {"$regexMatch": {"input": name, "regex": {"$literal": list.expression.as_deref()?}}};
        Some(rawdoc! {"$expr": {"$eq": [found, list.includes]}})
    };
    all.extend(matches(&settings.databases, "$ns.db".into()));
    all.extend(matches(&settings.collections, rawdoc! {"$concat": ["$ns.db", ".", "$ns.coll"]}.into()));
    rawdoc! {"$or": [{"operationType": {"$in": ["drop", "rename", "invalidate"]}}, {"$and": RawArrayBuf::from_iter(all)}]}
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_connect_core::Warnings;
    use ottla_connect_data::Value;

    use super::super::settings::test_settings;
    use super::*;

    struct Bed {
        stream: Stream,
        events: Events,
        warnings: Warnings,
    }

    impl Bed {
        fn new(more: &[(&str, &str)]) -> Self {
            let warnings = Warnings::default();
            let events = Events::new(Arc::new(test_settings(more).unwrap()), warnings.clone(), "run");
            Self { stream: Stream::default(), events, warnings }
        }

        /// The values of the records, and the token behind them.
        fn batch<const N: usize>(
            &mut self,
            changes: [RawDocumentBuf; N],
            end: &str,
        ) -> (Vec<Value>, Option<String>) {
            self.stream
                .handle_batch(changes.into(), &rawdoc! {"cursor": {"postBatchResumeToken": {"_data": end}}});
            let mut values = Vec::new();
            while let Some((_, records)) =
                self.stream.poll(&mut self.events, &mut Requests::default(), Timestamp(0)).unwrap()
            {
                values.extend(records.into_iter().map(|record| record.record.value.value));
            }
            (
                values,
                self.stream.position.token.as_ref().map(|token| token.get_str("_data").unwrap().to_owned()),
            )
        }
    }

    #[test]
    fn transaction_ends_before_another_change_or_with_an_empty_batch() {
        let of_transaction = |number: i64| {
            let mut change = change("delete");
            change.append(mongodb::bson::raw::cstr!("lsid"), rawdoc! {"id": 1});
            change.append(mongodb::bson::raw::cstr!("txnNumber"), number);
            change
        };
        let mut bed = Bed::new(&[]);
        bed.stream.handle_batch([1, 1, 2].map(of_transaction).into(), &rawdoc! {});

        let mut open = Vec::new();
        while bed.stream.poll(&mut bed.events, &mut Requests::default(), Timestamp(0)).unwrap().is_some() {
            open.push(bed.stream.transaction.as_ref().map(|(_, number)| *number));
        }
        assert_eq!(open, [Some(1), Some(1), None, Some(2)]);

        bed.batch([], "2");
        assert_eq!(bed.stream.transaction, None);
    }

    fn change(operation: &str) -> RawDocumentBuf {
        rawdoc! {"_id": {"_data": "1"}, "operationType": operation, "ns": {"db": "d", "coll": "c"}, "documentKey": {"_id": 1}}
    }

    #[test]
    fn position_moves_without_changes() {
        assert_eq!(Bed::new(&[]).batch([], "9"), (Vec::new(), Some("9".to_owned())));
    }

    #[test]
    fn position_waits_for_the_last_fragment() {
        let mut bed = Bed::new(&[]);
        let mut first = change("update");
        first.append(mongodb::bson::raw::cstr!("splitEvent"), rawdoc! {"fragment": 1, "of": 2});
        assert_eq!(bed.batch([first], "1"), (Vec::new(), None));
        let last =
            rawdoc! {"_id": {"_data": "2"}, "splitEvent": {"fragment": 2, "of": 2}, "fullDocument": {"a": 1}};
        let (values, token) = bed.batch([last], "2");
        assert_eq!(values[0].as_struct().unwrap().get("after"), Some(&r#"{"a": 1}"#.into()));
        assert_eq!((values.len(), token.as_deref()), (1, Some("2")));
    }

    #[test]
    fn tombstone_follows_a_delete() {
        let (values, _) = Bed::new(&[]).batch([change("delete")], "1");
        assert_eq!(values.iter().map(Value::is_null).collect::<Vec<_>>(), [false, true]);
        assert_eq!(Bed::new(&[("skipped.operations", "d")]).batch([change("delete")], "1").0, []);
    }

    #[test]
    fn what_events_cannot_tell_is_a_warning() {
        let mut bed = Bed::new(&[("capture.mode.full.update.type", "post_image")]);
        assert_eq!(bed.batch([change("update"), change("drop")], "1").0.len(), 1);
        let keys: Vec<_> = bed.warnings.incidents().into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, ["dropped:d.c", "no-image:d.c"]);
        let mut bed = Bed::new(&[("collection.exclude.list", "d.c")]);
        assert_eq!(bed.batch([change("update"), change("drop")], "1").0, []);
        assert_eq!(bed.warnings.texts(), [""; 0]);
    }
}
