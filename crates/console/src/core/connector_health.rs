//! Warnings about connectors, for the overview.

use ottla_connect::cause::root_cause;
use serde_json::Value;

use super::concern::{Concern, NAMES_MAX, count, grouped};

/// The messages that a sink could not write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeadLetters {
    pub(crate) topic: String,
    pub(crate) count: i64,
    /// Partition and offset of the last one.
    pub(crate) last: (i32, i64),
}

/// The warnings in the status of a connector and its tasks, each once.
pub(crate) fn warnings(status: &Value) -> Vec<&str> {
    let mut found = Vec::new();
    for part in std::iter::once(&status["connector"]).chain(status["tasks"].as_array().into_iter().flatten())
    {
        for text in part["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            if !found.contains(&text) {
                found.push(text);
            }
        }
    }
    found
}

/// What the overview says about a connector with this status.
pub(crate) fn concerns(name: &str, status: &Value, letters: Option<&DeadLetters>) -> Vec<Concern> {
    let parts = || status["tasks"].as_array().into_iter().flatten().chain([&status["connector"]]);
    let cause = |state: &str| {
        parts().filter(|part| part["state"] == state).find_map(|part| part["trace"].as_str()).map(root_cause)
    };
    let mut found = Vec::new();
    if let Some(cause) = cause("FAILED") {
        found.push(Concern::urgent(format!("Connector {name} has failed."), cause));
    } else if let Some(cause) = cause("RESTARTING") {
        found.push(Concern::mild(format!("Connector {name} is retrying after an error."), cause));
    }
    match warnings(status)[..] {
        [] => {}
        [text] => found.push(Concern::mild(format!("Connector {name} has a warning."), text)),
        ref all @ [first, ..] => {
            found.push(Concern::mild(
                format!("Connector {name} has {} warnings.", all.len()),
                format!("First warning: {first}"),
            ));
        }
    }
    if let Some(DeadLetters { topic, count, .. }) = letters {
        let text = format!("Connector {name} has dead letters: {} in {topic}.", grouped(*count));
        found.push(Concern::mild(
            text,
            "The headers of each dead-letter message contain the cause. Fix it, then retry or dismiss the \
            messages on the Connectors page.",
        ));
    }
    found.iter_mut().for_each(|concern| concern.connector = Some(name.to_owned()));
    found
}

/// The most urgent warnings, and one that counts the others.
pub(crate) fn shortened(mut concerns: Vec<Concern>) -> Vec<Concern> {
    concerns.sort_by_key(|concern| !concern.is_urgent);
    if concerns.len() > NAMES_MAX + 1 {
        let rest = concerns.split_off(NAMES_MAX);
        let text = format!("Connectors have {}.", count(rest.len(), "more problem", "more problems"));
        concerns.push(Concern::mild(text, "The Connectors page lists all problems."));
    }
    concerns
}

/// How many messages a sink holds for files or batches, and until when; none if it holds none, or a task is in trouble.
pub(crate) fn waiting(status: &Value) -> Option<String> {
    let tasks = status["tasks"].as_array()?;
    // A task whose target hangs stays RUNNING, with a warning.
    let is_well = |task: &Value| {
        task["state"] == "RUNNING" && (task["waiting"].is_object() || task["warnings"].is_null())
    };
    let until = tasks.iter().find_map(|task| task["waiting"]["until"].as_str())?;
    let records: i64 = tasks.iter().filter_map(|task| task["waiting"]["records"].as_i64()).sum();
    tasks.iter().all(is_well).then(|| format!("Buffered messages: {}, until {until}.", grouped(records)))
}

/// Whether a warning is only about the groups of sinks that wait to fill a file or batch.
pub(crate) fn only_waits(concern: &Concern, connectors: &Value) -> bool {
    let waits = |group: &String| {
        group.strip_prefix("connect-").is_some_and(|name| waiting(&connectors[name]["status"]).is_some())
    };
    !concern.groups.is_empty() && concern.groups.iter().all(waits)
}

/// The warning about a group. A sink that a user has paused is not stuck.
pub(crate) fn of_group(concern: &Concern, connectors: &Value) -> Concern {
    let name = concern.groups.first().and_then(|group| group.strip_prefix("connect-"));
    let is_paused = |name: &&str| connectors[*name]["status"]["connector"]["state"] == "PAUSED";
    match name.filter(is_paused).filter(|_| concern.is_urgent) {
        Some(name) => Concern {
            connector: Some(name.to_owned()),
            ..Concern::mild(
                format!("Connector {name} is paused, and has a lag."),
                "Resume it before retention deletes the messages.",
            )
        },
        None => concern.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn texts(tasks: &Value, letters: Option<&DeadLetters>) -> Vec<String> {
        let status = json!({"connector": {"state": "RUNNING"}, "tasks": tasks});
        let text = |concern: Concern| format!("{} {}", concern.text, concern.remedy);
        concerns("shop", &status, letters).into_iter().map(text).collect()
    }

    #[test]
    fn running_connector_has_no_warnings() {
        assert_eq!(texts(&json!([{"state": "RUNNING"}, {"state": "RESTARTING"}]), None), [""; 0]);
    }

    #[test]
    fn warnings_of_tasks_count_once() {
        let task = |warnings: &[&str]| json!({"state": "RUNNING", "warnings": warnings});
        assert_eq!(texts(&json!([task(&["a"]), task(&["a"])]), None), ["Connector shop has a warning. a"]);
        assert_eq!(
            texts(&json!([task(&["a"]), task(&["b"])]), None),
            ["Connector shop has 2 warnings. First warning: a"]
        );
    }

    #[test]
    fn warnings_of_the_connector_itself() {
        let status = json!({"connector": {"warnings": ["a"]}, "tasks": [{"warnings": ["b"]}]});
        assert_eq!(warnings(&status), ["a", "b"]);
    }

    #[test]
    fn failure_and_dead_letters() {
        let letters = DeadLetters { topic: "lost".to_owned(), count: 4000, last: (0, 3999) };
        let found = texts(&json!([{"state": "FAILED", "trace": "no table"}]), Some(&letters));
        assert_eq!(found[0], "Connector shop has failed. no table");
        assert!(found[1].starts_with("Connector shop has dead letters: 4,000 in lost."), "{found:?}");
    }

    #[test]
    fn many_warnings_are_counted() {
        let mut all = vec![Concern::mild("mild", ""); 7];
        all.push(Concern::urgent("urgent", ""));
        let shown = shortened(all);
        assert_eq!((&*shown[0].text, &*shown[5].text), ("urgent", "Connectors have 3 more problems."));
    }

    #[test]
    fn sink_that_fills_a_file_is_not_stuck_unless_a_task_is_in_trouble() {
        let stuck = Concern { groups: vec!["connect-shop".to_owned()], ..Concern::urgent("stuck", "") };
        let first = json!({"state": "RUNNING", "waiting": {"records": 2, "until": "noon"}});
        let others = [
            json!({"state": "RUNNING"}),
            json!({"state": "FAILED"}),
            json!({"state": "RUNNING", "warnings": ["hangs"]}),
        ];
        let waits =
            others.map(|other| only_waits(&stuck, &json!({"shop": {"status": {"tasks": [first, other]}}})));
        assert_eq!(waits, [true, false, false]);
        assert!(!only_waits(&stuck, &Value::Null));
    }

    #[test]
    fn paused_sink_is_not_stuck() {
        let stuck = Concern { groups: vec!["connect-shop".to_owned()], ..Concern::urgent("stuck", "") };
        let shown =
            |state| of_group(&stuck, &json!({"shop": {"status": {"connector": {"state": state}}}})).text;
        assert_eq!(
            [shown("RUNNING"), shown("PAUSED")],
            ["stuck", "Connector shop is paused, and has a lag."]
        );
    }
}
