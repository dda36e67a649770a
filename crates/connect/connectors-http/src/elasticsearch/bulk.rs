//! Bulk requests: how operations are put together, and what the answer says of each.

use std::collections::HashSet;
use std::ops::Range;

use serde_json::Value as Json;

use super::operation::{Guard, Operation};
use crate::http::parts::cut;

/// Path of bulk requests. The answer has only what is needed.
pub(super) const BULK: &str = "/_bulk?filter_path=errors,items.*.status,items.*.error.type,items.*.error.reason,items.*.error.caused_by.reason";

/// Errors with status 400 that a document causes. With others, such as that of a closed index, it may succeed later.
const MALFORMED: [&str; 9] = [
    "action_request_validation_exception",
    "document_parsing_exception",
    "illegal_argument_exception",
    "mapper_exception",
    "mapper_parsing_exception",
    "parse_exception",
    "routing_missing_exception",
    "strict_dynamic_mapping_exception",
    "x_content_exception",
];

/// Reasons of such errors that concern the index, and so all of its documents.
const OF_INDEX: [&str; 3] =
    ["no write index is defined", "pipeline with id", "only write ops with an op_type of create"];

/// Whether the cause of a refusal is the document.
pub(super) fn is_malformed(cause: &str) -> bool {
    let is_named = cause.contains("status 413") || MALFORMED.iter().any(|kind| cause.contains(kind));
    is_named && !OF_INDEX.iter().any(|reason| cause.contains(reason))
}

/// What the server says of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The document is as the record says.
    Done,
    /// The document stays as it was, with this version if the server tells it.
    Conflict(Option<i64>),
    /// The same operation may succeed later.
    Again(String),
    /// The server does not take the document.
    Refused(String),
}

/// Cuts operations into requests with limited numbers of operations and bytes. A larger operation has its own request.
pub(super) fn requests(operations: &[Operation], count_max: usize, bytes_max: usize) -> Vec<Range<usize>> {
    cut(operations.iter().map(|operation| operation.lines.len()), count_max, bytes_max)
}

/// The outcomes of operations in their order; an error if the answer is not that of a bulk request.
pub(super) fn outcomes(answer: &[u8], operations: &[&Operation]) -> Result<Vec<Outcome>, String> {
    let answer: Json =
        serde_json::from_slice(answer).map_err(|error| format!("its response is not JSON: {error}"))?;
    if answer["errors"] == false {
        return Ok(vec![Outcome::Done; operations.len()]);
    }
    let items = answer["items"].as_array().map_or(&[][..], Vec::as_slice);
    if items.len() != operations.len() {
        return Err(format!("its response has {} items for {} documents", items.len(), operations.len()));
    }
    let item =
        |item: &Json| item.as_object().and_then(|item| item.values().next()).cloned().unwrap_or_default();
    Ok(items.iter().zip(operations).map(|(found, operation)| outcome(&item(found), operation)).collect())
}

fn outcome(item: &Json, operation: &Operation) -> Outcome {
    let status = item["status"].as_u64().unwrap_or_default();
    let error = &item["error"];
    let text = |value: &Json| value.as_str().unwrap_or_default().to_owned();
    let mut cause = format!("status {status}, {}: {}", text(&error["type"]), text(&error["reason"]));
    if let Some(inner) = error["caused_by"]["reason"].as_str() {
        cause.push_str(&format!(" ({inner})"));
    }
    match status {
        200..300 => Outcome::Done,
        // Nothing to delete.
        404 if error.is_null() => Outcome::Done,
        409 if operation.guard == Guard::None => Outcome::Again(cause),
        409 => match (current_version(&cause), operation.guard) {
            // The record has come again.
            (Some(current), Guard::Version(version)) if current == version => Outcome::Done,
            (current, _) => Outcome::Conflict(current),
        },
        400 | 406 | 413 | 415 | 422 if is_malformed(&cause) => {
            Outcome::Refused(format!("the document was rejected: {cause}"))
        }
        // Missing rights, missing and closed indices, full disks, full queues.
        _ => Outcome::Again(cause),
    }
}

fn current_version(cause: &str) -> Option<i64> {
    cause.rsplit_once("current version [")?.1.split_once(']')?.0.parse().ok()
}

/// Which operations of a request to send once more. One without a version must not overtake a later one of its document: those are
/// repeated, too.
pub(super) fn repeated(outcomes: &[Outcome], operations: &[&Operation]) -> Vec<usize> {
    let mut documents = HashSet::new();
    let mut repeated = Vec::new();
    for (place, (outcome, operation)) in outcomes.iter().zip(operations).enumerate() {
        let document = operation.document.as_ref();
        let is_behind =
            operation.guard == Guard::None && document.is_some_and(|document| documents.contains(document));
        if matches!(outcome, Outcome::Again(_)) || is_behind {
            repeated.push(place);
            documents.extend(document);
        }
    }
    repeated
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(id: &str, is_update: bool) -> Operation {
        let document = Some(("orders".to_owned(), id.to_owned()));
        Operation {
            lines: format!("{id}\n"),
            document,
            guard: if is_update { Guard::None } else { Guard::Version(5) },
        }
    }

    fn read(item: &str, is_update: bool) -> Outcome {
        let answer = format!("{{\"errors\":true,\"items\":[{item}]}}");
        outcomes(answer.as_bytes(), &[&operation("a", is_update)]).unwrap().remove(0)
    }

    #[test]
    fn items_of_answers() {
        let refused = "the document was rejected: status 400, mapper_parsing_exception: failed to parse field [day] (\"x\" is no date)";
        for (item, is_update, expected) in [
            (r#"{"index":{"status":201}}"#, false, Outcome::Done),
            (r#"{"delete":{"status":404}}"#, false, Outcome::Done),
            (
                r#"{"index":{"status":409,"error":{"type":"version_conflict_engine_exception","reason":"current version [5] is higher or equal"}}}"#,
                false,
                Outcome::Done,
            ),
            (
                r#"{"index":{"status":409,"error":{"type":"version_conflict_engine_exception","reason":"current version [9] is higher"}}}"#,
                false,
                Outcome::Conflict(Some(9)),
            ),
            (
                r#"{"index":{"status":400,"error":{"type":"index_closed_exception","reason":"closed"}}}"#,
                false,
                Outcome::Again("status 400, index_closed_exception: closed".to_owned()),
            ),
            (
                r#"{"index":{"status":400,"error":{"type":"illegal_argument_exception","reason":"no write index is defined"}}}"#,
                false,
                Outcome::Again(
                    "status 400, illegal_argument_exception: no write index is defined".to_owned(),
                ),
            ),
            (
                r#"{"update":{"status":409,"error":{"type":"version_conflict_engine_exception","reason":"newer"}}}"#,
                true,
                Outcome::Again("status 409, version_conflict_engine_exception: newer".to_owned()),
            ),
            (
                r#"{"index":{"status":429,"error":{"type":"es_rejected_execution_exception","reason":"queue full"}}}"#,
                false,
                Outcome::Again("status 429, es_rejected_execution_exception: queue full".to_owned()),
            ),
            (
                r#"{"index":{"status":404,"error":{"type":"index_not_found_exception","reason":"no such index"}}}"#,
                false,
                Outcome::Again("status 404, index_not_found_exception: no such index".to_owned()),
            ),
            (
                r#"{"index":{"status":400,"error":{"type":"mapper_parsing_exception","reason":"failed to parse field [day]","caused_by":{"reason":"\"x\" is no date"}}}}"#,
                false,
                Outcome::Refused(refused.to_owned()),
            ),
        ] {
            assert_eq!(read(item, is_update), expected, "{item}");
        }
    }

    #[test]
    fn answers_of_something_else() {
        let one = operation("a", false);
        assert!(outcomes(b"<html>", &[&one]).unwrap_err().starts_with("its response is not JSON"));
        assert_eq!(outcomes(b"{}", &[&one]).unwrap_err(), "its response has 0 items for 1 documents");
        assert_eq!(outcomes(b"{\"errors\":false}", &[&one]), Ok(vec![Outcome::Done]));
    }

    #[test]
    fn later_updates_of_a_document_are_repeated_with_an_earlier_one() {
        let again = || Outcome::Again(String::new());
        let outcomes = [again(), Outcome::Done, Outcome::Done, again()];
        let repeated_of = |is_update| {
            let operations = ["a", "b", "a", "b"].map(|id| operation(id, is_update));
            repeated(&outcomes, &operations.each_ref())
        };
        assert_eq!(repeated_of(true), [0, 2, 3]);
        assert_eq!(repeated_of(false), [0, 3]);
    }

    #[test]
    fn requests_are_limited_in_number_and_bytes() {
        let operations = ["a", "b", "long document", "c", "d", "e"].map(|id| operation(id, false));
        assert_eq!(requests(&operations, 2, 5), [0..2, 2..3, 3..5, 5..6]);
        assert_eq!(requests(&operations, 100, usize::MAX).len(), 1);
        assert!(requests(&[], 2, 5).is_empty());
    }
}
