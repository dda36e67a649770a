//! Warnings about persistent queries, for the overview.

use serde_json::Value;

use super::concern::{Concern, NAMES_MAX, count, grouped};

/// What the overview says about the queries of `SHOW QUERIES`. A cause may quote a hidden field, so only some users see it.
pub(crate) fn concerns(queries: &Value, sees_causes: bool) -> Vec<Concern> {
    let mut found: Vec<Concern> =
        queries.as_array().into_iter().flatten().filter_map(|query| concern(query, sees_causes)).collect();
    found.sort_by_key(|concern| !concern.is_urgent);
    if found.len() > NAMES_MAX + 1 {
        let text = format!(
            "Queries have {}.",
            count(found.split_off(NAMES_MAX).len(), "more problem", "more problems")
        );
        found.push(Concern::mild(text, "The SQL page lists all queries."));
    }
    found
}

/// The name of a materialized view, from the id of its query.
fn view_of(id: &str) -> Option<&str> {
    Some(id.strip_prefix("MV_")?.rsplit_once('_')?.0)
}

fn concern(query: &Value, sees_causes: bool) -> Option<Concern> {
    let id = query["id"].as_str()?;
    let cause = |field: &str, title: &str| match query[field].as_str().filter(|_| sees_causes) {
        Some(cause) => format!("{title}: {cause}"),
        None => "An administrator can see the cause with SHOW QUERIES.".to_owned(),
    };
    let subject = view_of(id).map_or_else(|| format!("Query {id}"), |view| format!("View {view}"));
    let concern = if query["state"] == "ERROR" {
        Concern::urgent(format!("{subject} is not running."), cause("error", "Cause"))
    } else {
        let skipped = grouped(query["skippedRecords"].as_i64().filter(|skipped| *skipped > 0)?);
        if query["lateRecords"] == query["skippedRecords"] {
            Concern::mild(
                format!("{subject} has skipped late messages: {skipped}."),
                "A longer GRACE PERIOD would include them.",
            )
        } else {
            Concern::mild(
                format!("{subject} has skipped messages or values: {skipped}."),
                cause("lastProblem", "Last problem"),
            )
        }
    };
    Some(Concern { query: Some(id.to_owned()), ..concern })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn queries() -> Value {
        json!([
            {"id": "A", "state": "RUNNING", "skippedRecords": 0, "lateRecords": 0},
            {"id": "B", "state": "RUNNING", "skippedRecords": 3, "lateRecords": 1, "lastProblem": "'4711' is no date"},
            {"id": "C", "state": "RUNNING", "skippedRecords": 2, "lateRecords": 2},
            {"id": "D", "state": "ERROR", "error": "no topic 4711"},
        ])
    }

    #[test]
    fn errors_come_before_skipped_messages() {
        let found = concerns(&queries(), true);
        let lines: Vec<String> =
            found.iter().map(|concern| format!("{} {}", concern.text, concern.remedy)).collect();
        let expected = [
            "Query D is not running. Cause: no topic 4711",
            "Query B has skipped messages or values: 3. Last problem: '4711' is no date",
            "Query C has skipped late messages: 2. A longer GRACE PERIOD would include them.",
        ];
        assert_eq!(lines, expected);
        assert_eq!(found[0].to_json()["query"], "D");
    }

    #[test]
    fn other_roles_see_no_values() {
        let found = concerns(&queries(), false);
        assert_eq!(found.iter().filter(|concern| !concern.remedy.contains("4711")).count(), 3);
    }
}
