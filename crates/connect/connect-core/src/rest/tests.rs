use std::collections::BTreeMap;

use ottla_connect_data::topics::{Incident, State, Status, StatusRecord};

use super::*;
use crate::ConnectorKind;
use crate::plugins::tests::{PLUGINS, settings};

const SETTINGS: &str = r#"{"connector.class":"FileStreamSink","topics":"a"}"#;

/// A user by its name. `admin` sees all connectors.
#[derive(Debug, Default)]
struct User(Option<&'static str>);

impl Requester for User {
    fn as_owner(&self) -> Option<String> {
        self.0.map(|name| format!("User:{name}@::1"))
    }

    fn team_as_owner(&self, team: &str) -> std::result::Result<String, Answer> {
        (team == "pay").then(|| format!("Group:{team}@::1")).ok_or_else(|| Answer::error(403, "no member"))
    }

    fn has_hidden_fields(&self, topics: &[&str]) -> bool {
        self.0 != Some("admin") && topics.contains(&"cards")
    }

    fn refusal(&self, owner: Option<&str>) -> Option<String> {
        (self.0 != Some("admin") && owner != self.as_owner().as_deref()).then(|| "no right".to_owned())
    }
}

#[derive(Default)]
struct Worker {
    user: User,
    connectors: Connectors,
    statuses: Statuses,
    /// Those of Apache's worker.
    java_connectors: Connectors,
    java_statuses: Statuses,
    java_classes: BTreeMap<String, (ConnectorKind, String)>,
    outage: Option<JavaOutage<'static>>,
}

impl Worker {
    fn with_connector() -> Self {
        let mut worker = Self::default();
        let created = Connectors::put("a b", settings([("connector.class", "FileStreamSink")]), None);
        let tasks = Connectors::publish_tasks("a b", vec![settings([("t", "1")])]);
        for record in created.into_iter().chain(tasks) {
            worker.connectors.replay(record);
        }
        let status = Status {
            state: State::Running,
            trace: None,
            worker_id: "w:1".to_owned(),
            generation: 1,
            version: Some("4.3.1".to_owned()),
            waiting: None,
            tables: Vec::new(),
            warnings: Vec::new(),
        };
        worker
            .statuses
            .replay(StatusRecord::Connector { connector: "a b".to_owned(), status: Some(status.clone()) });
        let failed = Status { state: State::Failed, trace: Some("why".to_owned()), ..status };
        worker.statuses.replay(StatusRecord::Task {
            connector: "a b".to_owned(),
            task: 0,
            status: Some(failed),
        });
        worker
    }

    /// Handles `METHOD PATH?QUERY` and applies the records.
    fn send(&mut self, line: &str, body: &str) -> Outcome {
        let (method, target) = line.split_once(' ').unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let content_type = Some("application/json; charset=utf-8");
        let request = Request { method, path, query, content_type, body: body.as_bytes() };
        let outcome = handle(&request, self.view());
        if let Outcome::Write(records, _) = &outcome {
            for record in records.clone() {
                self.connectors.replay(record);
            }
        }
        outcome
    }

    const fn view(&self) -> View<'_> {
        View {
            requester: &self.user,
            connectors: &self.connectors,
            statuses: &self.statuses,
            plugins: &PLUGINS,
            java: JavaView {
                connectors: &self.java_connectors,
                statuses: &self.java_statuses,
                classes: &self.java_classes,
                outage: self.outage,
            },
            cluster_id: "c",
            version: "4.3.1",
        }
    }

    /// Status and body of the answer.
    fn answer(&mut self, line: &str, body: &str) -> (u16, String) {
        let answer = match self.send(line, body) {
            Outcome::Answer(answer)
            | Outcome::Write(_, answer)
            | Outcome::WriteOffsets(_, _, answer)
            | Outcome::ResetOffsets(_, answer)
            | Outcome::RestartTask(_, _, answer) => answer,
            other => panic!("no answer but {other:?}"),
        };
        (answer.status, answer.body.map(|body| body.to_string()).unwrap_or_default())
    }
}

#[test]
fn connector_is_created_once() {
    let mut worker = Worker::default();
    let body = format!(r#"{{"name":"a","config":{SETTINGS},"initial_state":"paused"}}"#);
    let created = r#"{"name":"a","config":{"connector.class":"FileStreamSink","topics":"a","name":"a"},"tasks":[],"type":"sink"}"#;
    assert_eq!(worker.answer("POST /connectors", &body), (201, created.to_owned()));
    assert_eq!(worker.connectors.target("a"), TargetState::Paused);
    let exists = r#"{"error_code":409,"message":"Connector a already exists"}"#;
    assert_eq!(worker.answer("POST /connectors", &body), (409, exists.to_owned()));
    assert_eq!(worker.answer("GET /connectors", ""), (200, r#"["a"]"#.to_owned()));
    assert_eq!(worker.answer("PUT /connectors/a/config", SETTINGS), (200, created.to_owned()));
    assert_eq!(worker.answer("PATCH /connectors/a/config", r#"{"file":null,"tasks.max":2}"#).0, 200);
    let config = r#"{"connector.class":"FileStreamSink","topics":"a","name":"a","tasks.max":"2"}"#;
    assert_eq!(worker.answer("GET /connectors/a/config", ""), (200, config.to_owned()));
    assert_eq!(worker.answer("DELETE /connectors/a", ""), (204, String::new()));
    assert_eq!(worker.answer("DELETE /connectors/a", "").0, 404);
}

#[test]
fn wrong_requests_get_a_reason() {
    let mut worker = Worker::default();
    for (line, body, status, message) in [
        ("POST /connectors", "{", 400, "not JSON"),
        ("POST /connectors", r#"{"name":"a"}"#, 400, r#"must contain a \"config\" object"#),
        ("PUT /connectors/a/config", "{}", 400, "no connector type"),
        ("PUT /connectors/a/config", r#"{"name":"b"}"#, 400, "doesn't match connector name in the URL (a)"),
        (
            "PUT /connectors/a/config",
            r#"{"connector.class":"FileStreamSink","topics":"a","tasks.max":"x"}"#,
            400,
            "1 error(s)",
        ),
        ("PUT /connectors/a/config", r#"{"topics":["a"]}"#, 400, "the setting topics must be a string"),
        ("PUT /connectors/a/config", r#"{"topics":null}"#, 400, "the setting topics is null"),
        ("GET /connectors/a", "", 404, "Connector a not found"),
        ("PUT /connectors/a/pause", "", 404, "Unknown connector a"),
        ("GET /connectors/a/status", "", 404, "No status found"),
        ("GET /other", "", 404, "Not Found"),
        ("PUT /connector-plugins/Other/config/validate", SETTINGS, 400, "does not match request type Other"),
    ] {
        let (found, body) = worker.answer(line, body);
        assert!(found == status && body.contains(message), "{line}: {found} {body}");
    }
}

#[test]
fn other_classes_run_in_java() {
    let mut worker = Worker::default();
    worker.java_classes.insert("x.YConnector".to_owned(), (ConnectorKind::Source, "2".to_owned()));
    let outcome = worker.send("PUT /connectors/a/config", r#"{"connector.class":"Y"}"#);
    let Outcome::CheckInJava { reason, records, answer, .. } = outcome else { panic!("{outcome:?}") };
    assert_eq!((&*reason, answer.status), ("connector.class=Y", 201));
    for record in records {
        worker.connectors.replay(record);
    }
    let info = r#"{"name":"a","config":{"connector.class":"Y","name":"a"},"tasks":[],"type":"source"}"#;
    assert_eq!(worker.answer("GET /connectors/a", ""), (200, info.to_owned()));
    assert_eq!(worker.send("GET /connectors/a/offsets", ""), Outcome::Java { reason, class: "Y".to_owned() });
    assert!(worker.answer("GET /connector-plugins", "").1.contains(r#""class":"x.YConnector""#));
}

#[test]
fn states_and_tasks_of_java_connectors_are_those_of_apaches_worker() {
    let mut worker = Worker::default();
    let created = Connectors::put("a", settings([("connector.class", "x.Y")]), None);
    created.into_iter().for_each(|record| drop(worker.connectors.replay(record)));
    let status = |state, worker_id: &str| {
        let worker_id = worker_id.to_owned();
        Some(Status {
            state,
            trace: None,
            worker_id,
            generation: 1,
            version: None,
            waiting: None,
            tables: Vec::new(),
            warnings: Vec::new(),
        })
    };
    let connector = "a".to_owned();
    let own = StatusRecord::Connector { connector, status: status(State::Unassigned, "w:1") };
    worker.statuses.replay(own);
    let state = |worker: &mut Worker| {
        let status: Value = serde_json::from_str(&worker.answer("GET /connectors/a/status", "").1).unwrap();
        let text = |part: &Value| part.as_str().unwrap_or_default().to_owned();
        (
            text(&status["connector"]["state"]),
            text(&status["tasks"][0]["state"]),
            text(&status["tasks"][0]["trace"]),
        )
    };
    let states =
        |connector: &str, task: &str, trace: &str| (connector.to_owned(), task.to_owned(), trace.to_owned());
    assert_eq!(state(&mut worker), states("UNASSIGNED", "", ""));

    let list = [
        Connectors::put("a", settings([]), None),
        Connectors::publish_tasks("a", vec![settings([("t", "1")])]),
    ];
    list.into_iter().flatten().for_each(|record| drop(worker.java_connectors.replay(record)));
    let connector = || "a".to_owned();
    let running = status(State::Running, "w:1");
    worker.java_statuses.replay(StatusRecord::Connector { connector: connector(), status: running.clone() });
    worker.java_statuses.replay(StatusRecord::Task { connector: connector(), task: 0, status: running });
    assert_eq!(state(&mut worker), states("RUNNING", "RUNNING", ""));
    assert!(worker.answer("GET /connectors/a/tasks", "").1.contains(r#""config":{"t":"1"}"#));

    worker.outage = Some(JavaOutage { worker_id: "w:1", cause: None });
    assert_eq!(state(&mut worker), states("UNASSIGNED", "UNASSIGNED", ""));
    worker.outage = Some(JavaOutage { worker_id: "w:1", cause: Some("no Java") });
    assert_eq!(state(&mut worker), states("FAILED", "FAILED", "no Java"));
    worker.outage = Some(JavaOutage { worker_id: "other:1", cause: None });
    assert_eq!(state(&mut worker), states("RUNNING", "RUNNING", ""), "another node runs it");
    let ended = Connectors::publish_tasks("a", Vec::new());
    ended.into_iter().for_each(|record| drop(worker.java_connectors.replay(record)));
    assert_eq!(state(&mut worker), states("RUNNING", "", ""), "the task has ended");
}

#[test]
fn status_of_connector_and_tasks() {
    let mut worker = Worker::with_connector();
    let status = concat!(
        r#"{"name":"a b","connector":{"state":"RUNNING","worker_id":"w:1","version":"4.3.1"},"#,
        r#""tasks":[{"id":0,"state":"FAILED","worker_id":"w:1","version":"4.3.1","trace":"why"}],"type":"sink","runtime":"ottla"}"#
    );
    assert_eq!(worker.answer("GET /connectors/a%20b/status", ""), (200, status.to_owned()));
    let listed = worker.answer("GET /connectors?expand=status&expand=x", "").1;
    assert_eq!(listed, format!(r#"{{"a b":{{"status":{status}}}}}"#));
    assert_eq!(worker.answer("POST /connectors/a%20b/restart", "").0, 204);
    let (status, body) =
        worker.answer("POST /connectors/a%20b/restart?includeTasks=true&onlyFailed=true", "");
    assert!(
        status == 202 && body.contains(r#"{"state":"RUNNING""#) && body.contains(r#""state":"RESTARTING""#),
        "{body}"
    );
    assert_eq!(worker.answer("POST /connectors/a%20b/tasks/0/restart", "").0, 204);
    assert_eq!(worker.answer("POST /connectors/a%20b/tasks/1/restart", "").0, 404);
    let tasks = r#"[{"id":{"connector":"a b","task":0},"config":{"t":"1"}}]"#;
    assert_eq!(worker.answer("GET /connectors/a%20b/tasks", ""), (200, tasks.to_owned()));
}

#[test]
fn offsets_change_only_when_stopped() {
    let mut worker = Worker::with_connector();
    let body = r#"{"offsets":[{"partition":{"file":"x"},"offset":{"position":3}},{"partition":{"file":"y"},"offset":null}]}"#;
    assert_eq!(worker.answer("PATCH /connectors/a%20b/offsets", body).0, 400);
    assert_eq!(worker.answer("PUT /connectors/a%20b/stop", "").0, 204);
    for record in Connectors::publish_tasks("a b", Vec::new()) {
        worker.connectors.replay(record);
    }
    let Outcome::WriteOffsets(_, offsets, _) = worker.send("PATCH /connectors/a%20b/offsets", body) else {
        panic!("offsets are written");
    };
    assert_eq!(&**offsets[0].0.bytes(), br#"["a b",{"file":"x"}]"#);
    assert_eq!(offsets[1].1, None);
    let (partition, offset) = (&offsets[0].0.partition, offsets[0].1.as_ref().unwrap());
    let answer = offsets_answer([(partition, offset)]).body.unwrap().to_string();
    assert_eq!(answer, r#"{"offsets":[{"partition":{"file":"x"},"offset":{"position":3}}]}"#);
    assert_eq!(worker.answer("PATCH /connectors/a%20b/offsets", r#"{"offsets":[]}"#).0, 400);
    assert_eq!(worker.answer("DELETE /connectors/a%20b/offsets", "").0, 200);
}

#[test]
fn body_must_be_json() {
    let worker = Worker::default();
    let status = |request: Request<'_>| match handle(&request, worker.view()) {
        Outcome::Answer(answer) => answer.status,
        _ => 0,
    };
    let request = Request { method: "GET", path: "/connectors", ..Request::default() };
    assert_eq!(status(request), 200);
    let post = Request { method: "POST", body: b"{}", content_type: Some("text/plain"), ..request };
    assert_eq!(status(post), 415);
}

#[test]
fn incidents_stand_at_their_task_or_else_at_the_connector() {
    let mut worker = Worker::with_connector();
    for task in [0, 1] {
        let incident = Some(Incident { task, text: format!("of {task}") });
        worker.statuses.replay(StatusRecord::Incident {
            connector: "a b".to_owned(),
            key: task.to_string(),
            incident,
        });
    }
    let status: Value = serde_json::from_str(&worker.answer("GET /connectors/a%20b/status", "").1).unwrap();
    assert_eq!(status["tasks"][0]["warnings"], json!(["of 0"]));
    assert_eq!(status["connector"]["warnings"], json!(["of 1"]));
    assert!(matches!(worker.send("DELETE /connectors/a%20b/warnings", ""), Outcome::ClearWarnings(..)));
}

#[test]
fn resources_of_a_running_connector_are_not_dropped() {
    assert_eq!(Worker::with_connector().answer("DELETE /connectors/a%20b/resources", "").0, 400);
}

#[test]
fn connector_of_another_user_is_hidden() {
    let mut worker = Worker::with_connector();
    worker.user = User(Some("ann"));
    assert_eq!(worker.answer("PUT /connectors/own/config", SETTINGS).0, 201);
    assert_eq!(worker.answer("GET /connectors", "").1, r#"["own"]"#);
    assert_eq!(worker.answer("GET /connectors?expand=status", "").1, r#"{"own":{}}"#);
    assert_eq!(
        worker.send("GET /ottla/retained-logs", ""),
        Outcome::ReadRetainedLogs(vec!["own".to_owned()])
    );
    for (method, paths) in [
        (
            "GET",
            &["", "config", "status", "topics", "tasks", "tasks/0/status", "offsets", "verification"][..],
        ),
        ("PUT", &["config", "pause", "resume", "stop"]),
        ("PATCH", &["config", "offsets"]),
        ("POST", &["restart", "tasks/0/restart", "verification"]),
        ("DELETE", &["", "offsets", "warnings", "resources"]),
    ] {
        for path in paths {
            assert_eq!(
                worker.answer(&format!("{method} /connectors/a%20b/{path}"), SETTINGS).0,
                403,
                "{method} {path}"
            );
        }
    }
}

#[test]
fn owner_outlasts_changes_and_deletion() {
    let mut worker = Worker::with_connector();
    worker.answer("DELETE /connectors/a%20b", "");
    worker.user = User(Some("ann"));
    assert_eq!(worker.answer("GET /connectors/a%20b/status", "").0, 404, "its states are still there");
    worker.answer("PUT /connectors/a%20b/config", SETTINGS);
    worker.user = User(Some("admin"));
    assert_eq!(worker.answer("PATCH /connectors/a%20b/config", r#"{"owner":"User:admin@::1"}"#).0, 200);
    assert!(worker.answer("GET /connectors/a%20b/status", "").1.ends_with(r#""owner":"User:ann"}"#));
    worker.answer("DELETE /connectors/a%20b", "");
    assert_eq!(worker.connectors.owner("a b"), Some("User:ann@::1"));
}

#[test]
fn owner_gives_a_connector_to_its_team() {
    let mut worker = Worker::with_connector();
    worker.user = User(Some("ann"));
    worker.answer("PUT /connectors/own/config", &SETTINGS.replace("a b", "own"));
    let mut transfer = |name: &str, team: &str| {
        worker.answer(&format!("PUT /connectors/{name}/owner"), &format!(r#"{{"team":"{team}"}}"#)).0
    };

    assert_eq!([transfer("a%20b", "pay"), transfer("own", "hr"), transfer("own", "pay")], [403, 403, 204]);
    assert_eq!(worker.connectors.owner("own"), Some("Group:pay@::1"));
}

#[test]
fn cause_of_a_failure_on_a_topic_with_hidden_fields_is_for_administrators() {
    let mut worker = Worker::with_connector();
    let masked = settings([("connector.class", "FileStreamSink"), ("topics", "orders, cards")]);
    Connectors::put("a b", masked, None).into_iter().for_each(|record| _ = worker.connectors.replay(record));
    let mut shows_cause = |user| {
        worker.user = User(user);
        worker.answer("GET /connectors/a%20b/status", "").1.contains(r#""trace":"why""#)
    };

    assert_eq!([shows_cause(None), shows_cause(Some("admin"))], [false, true]);
}
