//! Tests of requests and their replies.

use ottla_service::testing::caller;
use ottla_service::{Cluster, KafkaLogin};
use serde_json::{Value, json};

use super::{Method, Reply, Request, Rights, change, is_change, read};
use crate::core::{Key, Record, State};

/// A registry in memory.
#[derive(Default)]
pub(super) struct Registry {
    /// Has the rights of the caller, `ann`. Without it, she may do everything.
    pub(super) cluster: Option<Cluster>,
    state: State,
    /// The records of the last change.
    written: Vec<Record>,
}

impl Registry {
    /// Sends `POST /path?query` with a body; returns status and body of the reply.
    pub(super) fn ask(&mut self, line: &str, body: &Value) -> (u16, Value) {
        let (method, target) = line.split_once(' ').expect("a method and a path");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let method = match method {
            "GET" => Method::Get,
            "POST" => Method::Post,
            "PUT" => Method::Put,
            _ => Method::Delete,
        };
        let request = Request::new(method, path, query, body.to_string().into_bytes());
        let cluster = self.cluster.clone().unwrap_or_else(|| Cluster::standalone(KafkaLogin::plain("")));
        let rights = Rights { cluster: &cluster, caller: &caller("ann") };
        let reply = if is_change(&request) {
            change(&self.state, &request, rights).map(|(records, reply)| {
                self.written = records.clone();
                for record in records {
                    let key = record.key.to_json();
                    self.state.replay(record).unwrap_or_else(|error| panic!("{key}: {error}"));
                }
                reply
            })
        } else {
            read(&self.state, &request, rights)
        };
        let Reply { status, body } = reply.unwrap_or_else(Reply::from);
        (status, serde_json::from_str(&body).unwrap_or(Value::String(body)))
    }

    pub(super) fn get(&mut self, target: &str) -> Value {
        self.ask(&format!("GET {target}"), &Value::Null).1
    }

    fn register(&mut self, subject: &str, schema: &Value) -> (u16, Value) {
        self.ask(&format!("POST /subjects/{subject}/versions"), &json!({"schema": schema.to_string()}))
    }

    /// The keys that the last change wrote, a null value marked by `-`.
    fn written(&self) -> Vec<String> {
        let line = |record: &Record| {
            format!("{}{}", if record.value.is_some() { "" } else { "-" }, record.key.to_json())
        };
        self.written.iter().map(line).collect()
    }
}

fn ship(fields: &Value) -> Value {
    json!({"type": "record", "name": "Ship", "fields": fields})
}

fn name() -> Value {
    json!({"name": "name", "type": "string"})
}

#[test]
fn versions_follow_each_other_and_ids_are_shared() {
    let mut registry = Registry::default();
    let old = ship(&json!([name()]));
    let new = ship(&json!([name(), {"name": "flag", "type": "string", "default": "?"}]));
    for (subject, schema, id, version) in
        [("fleet", &old, 1, 1), ("fleet", &new, 2, 2), ("docks", &new, 2, 1), ("fleet", &old, 1, 1)]
    {
        let (status, answer) = registry.register(subject, schema);
        assert_eq!(
            (status, &answer["id"], &answer["version"]),
            (200, &json!(id), &json!(version)),
            "{subject}"
        );
    }
    assert_eq!(
        registry.get("/schemas/ids/2/versions"),
        json!([
            {"subject": "docks", "version": 1}, {"subject": "fleet", "version": 2},
        ])
    );
    assert_eq!(registry.get("/subjects/fleet/versions/latest/schema"), new);
}

#[test]
fn incompatible_schema_is_refused_with_field_and_rule() {
    let mut registry = Registry::default();
    registry.register("fleet", &ship(&json!([name()])));
    let (status, answer) =
        registry.register("fleet", &ship(&json!([name(), {"name": "crew", "type": "int"}])));
    assert_eq!((status, &answer["error_code"]), (409, &json!(40901)));
    let message = answer["message"].as_str().unwrap_or_default();
    for part in [
        "READER_FIELD_MISSING_DEFAULT_VALUE",
        "the field 'crew'",
        "/fields/1",
        "oldSchemaVersion: 1",
        "'BACKWARD'",
    ] {
        assert!(message.contains(part), "{part} in {message}");
    }
}

#[test]
fn references_in_a_circle_are_refused() {
    let mut registry = Registry::default();
    let body = |name: &str, used: &str| {
        json!({
            "schemaType": "JSON",
            "schema": json!({"title": name, "properties": {"x": {"$ref": used}}}).to_string(),
            "references": [{"name": used, "subject": used, "version": 1}],
        })
    };
    registry.ask("PUT /mode", &json!({"mode": "IMPORT"}));
    for (id, (subject, used)) in [("a", "b"), ("b", "a")].into_iter().enumerate() {
        let mut body = body(subject, used);
        body["id"] = json!(id + 1);
        assert_eq!(registry.ask(&format!("POST /subjects/{subject}/versions"), &body).0, 200);
    }
    registry.ask("PUT /mode", &json!({"mode": "READWRITE"}));
    let (status, answer) = registry.ask("POST /subjects/c/versions", &body("c", "a"));
    assert_eq!((status, &answer["error_code"]), (422, &json!(42201)));
    assert_eq!(answer["message"], "invalid schema: circular reference to version 1 of 'a'");
}

#[test]
fn missing_reference_is_named() {
    let mut registry = Registry::default();
    let references = json!([{"name": "Port", "subject": "ports", "version": 7}]);
    let body = json!({"schema": "\"Port\"", "references": references});
    let (status, answer) = registry.ask("POST /subjects/a/versions", &body);
    assert_eq!(status, 422);
    let problem =
        "invalid schema: the reference 'Port' is to version 7 of subject 'ports', which does not exist";
    assert_eq!(answer["message"], problem);
}

#[test]
fn used_version_cannot_be_deleted() {
    let mut registry = Registry::default();
    registry.register("ships", &ship(&json!([])));
    let references = json!([{"name": "Ship", "subject": "ships", "version": 1}]);
    let fleet = json!({"type": "array", "items": "Ship"}).to_string();
    let (status, answer) =
        registry.ask("POST /subjects/fleet/versions", &json!({"schema": fleet, "references": references}));
    assert_eq!((status, &answer["id"]), (200, &json!(2)));
    let (status, answer) = registry.ask("DELETE /subjects/ships/versions/1", &Value::Null);
    assert_eq!((status, &answer["error_code"]), (422, &json!(42206)));
    assert_eq!(registry.get("/subjects/ships/versions/1/referencedby"), json!([2]));
}

#[test]
fn deletion_writes_confluents_records() {
    let mut registry = Registry::default();
    registry.register("fleet", &ship(&json!([])));
    registry.register("fleet", &ship(&json!([{"name": "a", "type": "int", "default": 0}])));
    registry.ask("PUT /config/fleet", &json!({"compatibility": "FULL"}));
    assert_eq!(registry.ask("DELETE /subjects/fleet", &Value::Null), (200, json!([1, 2])));
    assert_eq!(registry.written(), [r#"{"keytype":"DELETE_SUBJECT","subject":"fleet","magic":0}"#]);
    assert_eq!(registry.ask("DELETE /subjects/fleet?permanent=true", &Value::Null), (200, json!([1, 2])));
    assert_eq!(
        registry.written(),
        [
            r#"-{"keytype":"SCHEMA","subject":"fleet","version":2,"magic":1}"#,
            r#"-{"keytype":"SCHEMA","subject":"fleet","version":1,"magic":1}"#,
            r#"-{"keytype":"CONFIG","subject":"fleet","magic":0}"#,
        ]
    );
    // Ids are not given twice.
    assert_eq!(registry.register("fleet", &ship(&json!([]))).1["id"], json!(3));
}

#[test]
fn schema_record_is_confluents() {
    let mut registry = Registry::default();
    registry.register("k", &json!("int"));
    let value = registry.written[0].value.as_ref().map(ToString::to_string);
    let expected =
        r#"{"subject":"k","version":1,"id":1,"schemaType":"AVRO","schema":"\"int\"","deleted":false}"#;
    assert_eq!(value.as_deref(), Some(expected));
}

#[test]
fn import_keeps_ids_and_replaces_deleted_versions() {
    let mut registry = Registry::default();
    registry.register("fleet", &json!("int"));
    registry.ask("DELETE /subjects/fleet", &Value::Null);
    assert_eq!(registry.ask("PUT /mode/fleet", &json!({"mode": "IMPORT"})), (200, json!({"mode": "IMPORT"})));
    assert_eq!(
        registry.written(),
        [
            r#"-{"keytype":"SCHEMA","subject":"fleet","version":1,"magic":1}"#,
            r#"{"keytype":"CLEAR_SUBJECT","subject":"fleet","magic":0}"#,
            r#"{"keytype":"MODE","subject":"fleet","magic":0}"#,
        ]
    );
    let body = json!({"schema": "\"long\"", "id": 900, "version": 4});
    assert_eq!(registry.ask("POST /subjects/fleet/versions", &body).1["version"], json!(4));
    assert_eq!(registry.get("/schemas/ids/900/schema"), json!("long"));
}

#[test]
fn metadata_and_rules_are_kept_and_inherited() {
    let mut registry = Registry::default();
    let rule = json!({"name": "mail", "kind": "condition", "type": "CEL", "expr": "isEmail(message.to)"});
    let body = json!({
        "schema": "\"int\"",
        "metadata": {"properties": {"owner": "harbour"}, "tags": {"a.b": ["PII"]}},
        "ruleSet": {"domainRules": [rule]},
    });
    registry.ask("POST /subjects/fleet/versions", &body);
    registry.register("fleet", &json!("long"));
    let latest = registry.get("/subjects/fleet/versions/latest");
    assert_eq!(latest["metadata"], json!({"tags": {"a.b": ["PII"]}, "properties": {"owner": "harbour"}}));
    let rule = &latest["ruleSet"]["domainRules"][0];
    assert_eq!((&rule["kind"], &rule["mode"]), (&json!("CONDITION"), &json!("WRITEREAD")));
    assert_eq!(registry.get("/subjects/fleet/metadata?key=owner&value=harbour")["version"], json!(2));
    assert_eq!(registry.get("/subjects/fleet/metadata?key=owner&value=sea")["error_code"], json!(40403));
}

#[test]
fn protobuf_descriptors_in_requests_and_replies() {
    let mut registry = Registry::default();
    let text = "syntax = \"proto3\";\npackage sea;\n\nmessage Ship {\n  string name = 1;\n  map<string, Mast> masts = 2;\n\n  message Mast {\n    optional int32 height = 1;\n  }\n}\n";
    let body = json!({"schemaType": "PROTOBUF", "schema": text});
    assert_eq!(registry.ask("POST /subjects/ship/versions", &body).0, 200);
    assert_eq!(registry.get("/schemas/ids/1")["schema"], text);
    let descriptor = registry.get("/schemas/ids/1?format=serialized")["schema"].clone();
    assert_ne!(descriptor, text);
    let body = json!({"schemaType": "PROTOBUF", "schema": descriptor});
    let (status, answer) = registry.ask("POST /subjects/ship/versions?normalize=true", &body);
    assert_eq!((status, &answer["version"]), (200, &json!(2)), "{answer}");
    let (_, again) = registry
        .ask("POST /subjects/ship?normalize=true", &json!({"schemaType": "PROTOBUF", "schema": text}));
    assert_eq!(again["version"], json!(2), "both are one schema when normalized: {answer}");
}

#[test]
fn bad_requests_say_what_would_be_right() {
    let mut registry = Registry::default();
    for (line, body, code, message) in [
        (
            "PUT /config",
            json!({"compatibility": "SOON"}),
            42203,
            "the compatibility \"SOON\" is not one of NONE, BACKWARD, ",
        ),
        ("POST /subjects/a/versions", json!({"schema": {"type": "int"}}), 400, "'schema' must be a string"),
        ("POST /subjects/a/versions", json!({"schema": ""}), 42201, "invalid schema: the schema is empty"),
        (
            "POST /subjects/a/versions?normalize=true",
            json!({"schemaType": "PROTOBUF", "schema": "// later\nsyntax = \"proto2\";"}),
            42201,
            "invalid schema: the schema declares nothing",
        ),
        (
            "GET /subjects?limit=few",
            Value::Null,
            400,
            "the parameter 'limit' must be a whole number, not 'few'",
        ),
        ("GET /subjects/a/versions/0", Value::Null, 42202, "the version '0' is neither 'latest' nor"),
        (
            "POST /subjects/a%00b/versions",
            json!({"schema": "\"int\""}),
            42208,
            "the subject holds the control character",
        ),
    ] {
        let (_, answer) = registry.ask(line, &body);
        let text = answer["message"].as_str().unwrap_or_default();
        assert!(answer["error_code"] == json!(code) && text.starts_with(message), "{line}: {answer}");
    }
}

#[test]
fn deleted_versions_are_listed_as_negative() {
    let mut registry = Registry::default();
    registry.register("fleet", &json!("int"));
    registry.register("fleet", &json!("long"));
    registry.ask("DELETE /subjects/fleet/versions/1", &Value::Null);
    assert_eq!(registry.get("/subjects/fleet/versions"), json!([2]));
    assert_eq!(registry.get("/subjects/fleet/versions?deletedAsNegative=true"), json!([-1, 2]));
}

#[test]
fn alias_stands_for_its_subject() {
    let mut registry = Registry::default();
    registry.register("fleet", &json!("int"));
    registry.ask("PUT /config/ships", &json!({"alias": "fleet"}));
    assert_eq!(registry.get("/subjects/ships/versions/latest")["subject"], "fleet");
    assert_eq!(registry.get("/subjects/ships/versions"), json!([1]));
    assert_eq!(registry.register("ships", &json!("long")).1["version"], 2);
    assert_eq!(registry.ask("POST /subjects/ships", &json!({"schema": "\"long\""})).1["subject"], "fleet");
    assert_eq!(registry.get("/subjects"), json!(["fleet"]));
    let schemas = registry.get("/schemas?subjectPrefix=ships&aliases=true&latestOnly=true");
    assert_eq!((&schemas[0]["subject"], &schemas[0]["aliases"]), (&json!("fleet"), &json!(["ships"])));
    assert_eq!(registry.get("/schemas?subjectPrefix=ships"), json!([]));
}

#[test]
fn plain_subject_is_found_in_its_context() {
    let mut registry = Registry::default();
    registry.register("ports", &json!("int"));
    registry.register(":.team:fleet", &json!("long"));
    assert_eq!(registry.get("/subjects/fleet/versions/1")["subject"], ":.team:fleet");
    assert_eq!(registry.ask("POST /subjects/fleet", &json!({"schema": "\"long\""})).1["version"], 1);
    // Both contexts have an id 1.
    assert_eq!(registry.get("/schemas/ids/1?subject=fleet")["schema"], "\"long\"");
    assert_eq!(registry.get("/schemas/ids/1?subject=other")["schema"], "\"int\"");
    assert_eq!(registry.get("/subjects/other/versions/1")["error_code"], 40401);
}

#[test]
fn references_are_qualified_on_demand() {
    let mut registry = Registry::default();
    registry.register(":.team:ships", &ship(&json!([])));
    let references = json!([{"name": "Ship", "subject": "ships", "version": 1}]);
    let fleet =
        json!({"schema": json!({"type": "array", "items": "Ship"}).to_string(), "references": references});
    assert_eq!(registry.ask("POST /subjects/:.team:fleet/versions", &fleet).0, 200);
    for (place, subject) in [
        ("/subjects/:.team:fleet/versions/1?", "ships"),
        ("/subjects/:.team:fleet/versions/1?referenceFormat=qualified", ":.team:ships"),
        ("/schemas/ids/2?subject=:.team:&referenceFormat=qualified", ":.team:ships"),
    ] {
        assert_eq!(registry.get(place)["references"][0]["subject"], subject, "{place}");
    }
}

#[test]
fn read_only_subject_keeps_its_configuration() {
    let mut registry = Registry::default();
    registry.ask("PUT /mode/fleet", &json!({"mode": "READONLY"}));
    for line in ["PUT /config/fleet", "DELETE /config/fleet"] {
        assert_eq!(registry.ask(line, &json!({"compatibility": "NONE"})).1["error_code"], 42205, "{line}");
    }
    assert_eq!(registry.ask("PUT /config", &json!({"compatibility": "FULL"})).0, 200);
    registry.ask("PUT /mode", &json!({"mode": "READONLY"}));
    assert_eq!(registry.ask("PUT /config", &json!({"compatibility": "NONE"})).1["error_code"], 42205);
}

/// Karapace sorts the attributes of Avro, keeps comments of Protobuf and writes `deleted` before the type.
#[test]
fn topic_of_karapace_keeps_its_ids() {
    let mut registry = Registry::default();
    for (key, value) in [
        (
            r#"{"keytype":"SCHEMA","subject":"ships","version":1,"magic":1}"#,
            r#"{"subject":"ships","version":1,"id":4,"schema":"{\"fields\":[{\"name\":\"name\",\"type\":\"string\"}],\"name\":\"Ship\",\"type\":\"record\"}","deleted":false}"#,
        ),
        (
            r#"{"keytype":"SCHEMA","subject":"ports","version":1,"magic":1}"#,
            r#"{"subject":"ports","version":1,"id":7,"schema":"syntax = \"proto3\";\n\n// a port\nmessage Port {\n  string name = 1;\n}\n","deleted":false,"schemaType":"PROTOBUF"}"#,
        ),
        (r#"{"keytype":"CONFIG","subject":null,"magic":0}"#, r#"{"compatibilityLevel":"FULL"}"#),
    ] {
        let value = serde_json::from_str(value).expect("a value is JSON");
        let record = Record { key: Key::read(key.as_bytes()).expect("a good key"), value: Some(value) };
        registry.state.replay(record).expect("a good record");
    }

    assert_eq!(registry.register("ships", &ship(&json!([name()]))).1["id"], 4);
    let port =
        json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; message Port { string name = 1; }"});
    assert_eq!(registry.ask("POST /subjects/ports/versions", &port).1["id"], 7);
    assert!(registry.written.is_empty());
    assert_eq!(registry.get("/config")["compatibilityLevel"], "FULL");
    assert_eq!(registry.register("next", &json!("int")).1["id"], 8);
}

#[test]
fn stored_schema_that_cannot_be_read_is_named() {
    let mut registry = Registry::default();
    let key = Key::read(br#"{"keytype":"SCHEMA","subject":"s","version":3,"magic":1}"#).expect("a good key");
    registry.state.replay(Record { key, value: Some(json!({"id": 1, "schema": "{"})) }).expect("it is kept");
    let (status, answer) = registry.register("s", &json!("int"));
    assert_eq!((status, &answer["error_code"]), (422, &json!(42201)));
    let message = answer["message"].as_str().unwrap_or_default();
    assert!(message.starts_with("the stored version 3 of 's' cannot be read: "), "{message}");
    registry.ask("PUT /config/s", &json!({"compatibility": "NONE"}));
    assert_eq!(registry.register("s", &json!("int")).1["version"], 4);
}
