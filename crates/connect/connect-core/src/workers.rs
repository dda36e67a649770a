//! What the workers of a group say to each other through the group's coordinator, as JSON.
//!
//! Each worker names the tasks that it runs, and the leader answers with those that it is to run.

use std::collections::BTreeMap;

use ottla_connect_data::Bytes;
use serde_json::{Value, json};

use crate::{TaskId, assign};

/// The type of the groups of Apache's workers and of ours. So a coordinator never lets both into one group.
pub const PROTOCOL_TYPE: &str = "connect";

/// The protocol of our workers.
pub const PROTOCOL: &str = "ottla";

/// A list of tasks, as a member's metadata or its assignment.
pub fn write_tasks(tasks: &[TaskId]) -> Bytes {
    let tasks: Vec<Value> = tasks.iter().map(|id| json!([id.connector, id.task])).collect();
    json!({ "tasks": tasks }).to_string().into()
}

/// Reads such a list. What has another form is left out: a newer worker may know more.
pub fn read_tasks(bytes: &[u8]) -> Vec<TaskId> {
    let list: Value = serde_json::from_slice(bytes).unwrap_or_default();
    let task = |task: &Value| {
        let number = task[1].as_u64().and_then(|number| u32::try_from(number).ok())?;
        Some(TaskId { connector: task[0].as_str()?.to_owned(), task: number })
    };
    list["tasks"].as_array().into_iter().flatten().filter_map(task).collect()
}

/// The assignments of all members: each with its id and its metadata.
pub fn assignments<'a>(
    tasks: Vec<TaskId>,
    members: impl IntoIterator<Item = (&'a str, &'a [u8])>,
) -> Vec<(String, Bytes)> {
    let running: BTreeMap<String, Vec<TaskId>> =
        members.into_iter().map(|(id, metadata)| (id.to_owned(), read_tasks(metadata))).collect();
    assign(tasks, &running).into_iter().map(|(member, tasks)| (member, write_tasks(&tasks))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_stay_with_the_worker_that_names_them() {
        let task = |task| TaskId { connector: "a\"b".to_owned(), task };
        let running = write_tasks(&[task(1)]);
        let assigned = assignments(vec![task(0), task(1)], [("first", &b"{"[..]), ("second", &running)]);
        let read: Vec<_> = assigned.iter().map(|(member, tasks)| (&**member, read_tasks(tasks))).collect();
        assert_eq!(read, [("first", vec![task(0)]), ("second", vec![task(1)])]);
    }

    #[test]
    fn unknown_forms_are_left_out() {
        assert_eq!(read_tasks(br#"{"tasks":[["a"],["a",-1],[1,2],"x",["b",3]],"new":1}"#).len(), 1);
        assert_eq!(read_tasks(b""), []);
    }
}
