//! Who may do what: a subject follows its own ACLs, and else those of its topic.

use ottla_service::{AclOperation, AuditKind, Caller, Cluster, Denied, ResourceType, SubjectVerdict};

use super::read::schema_of;
use super::request::{Method, Request, version};
use crate::core::{DEFAULT_CONTEXT, Mode, State, Subject};
use crate::error::ApiError;

/// Confluent's code for a missing right.
const FORBIDDEN: u32 = 40301;

const PARTS: [&str; 2] = ["key", "value"];

/// The rights of a request's caller.
#[derive(Debug, Clone, Copy)]
pub struct Rights<'a> {
    /// Knows the ACLs.
    pub cluster: &'a Cluster,
    /// Has sent the request.
    pub caller: &'a Caller,
}

impl Rights<'_> {
    /// Checks a request that names a subject, or changes something. Lists and ids need no right: their answers leave out what the
    /// caller may not read.
    ///
    /// # Errors
    ///
    /// The caller lacks a right. That does not depend on whether the subject exists.
    pub fn check(&self, state: &State, request: &Request) -> Result<(), ApiError> {
        if !self.cluster.has_acls() {
            return Ok(());
        }
        let (_, path) = request.place();
        match (request.method, &path[..]) {
            (_, ["subjects", name, rest @ ..]) => self.check_subject(state, request, name, rest),
            (_, ["compatibility", "subjects", name, ..]) => self.check_subject(state, request, name, &[]),
            (Method::Get, ["config" | "mode", name]) => {
                let subject = request.subject(name);
                let is_open = subject.name.is_empty() || self.allows(AclOperation::DescribeConfigs, &subject);
                if is_open { Ok(()) } else { self.require(AclOperation::Read, &subject) }
            }
            (_, ["config" | "mode", name]) => {
                self.require(AclOperation::AlterConfigs, &request.subject(name))
            }
            (Method::Get | Method::Post, _) => Ok(()),
            (Method::Put | Method::Delete, _) => Ok(self.cluster.require_administrator(self.caller)?),
        }
    }

    /// `rest` is the path after the subject's name.
    fn check_subject(
        &self,
        state: &State,
        request: &Request,
        name: &str,
        rest: &[&str],
    ) -> Result<(), ApiError> {
        let named = request.subject(name);
        let subject = state.aliased(named.clone());
        let operation = match (request.method, rest) {
            (Method::Get, ["versions", number] | ["versions", number, "schema"])
                if self.sees_referenced(state, &subject, number, request.flag("deleted")) =>
            {
                return Ok(());
            }
            (Method::Get, _) | (Method::Post, []) => AclOperation::Read,
            (Method::Post | Method::Put, _) => AclOperation::Write,
            (Method::Delete, _) => AclOperation::Delete,
        };
        // Serializers register each imported file. Only `check_change` knows whether that changes one.
        let is_import = request.method == Method::Post
            && matches!(rest, [] | ["versions"])
            && named == subject
            && self.is_shared_file(&subject);
        if !is_import {
            // An alias gives no right on its target.
            self.require(operation, &named)?;
            self.require(operation, &subject)?;
        }
        if request.method != Method::Post {
            return Ok(());
        }
        // The route reports a malformed body.
        let Ok(schema) = schema_of(request) else { return Ok(()) };
        for reference in &schema.content.references {
            let used = Subject::parse(&reference.subject, &subject.context);
            if (reference.version == -1 || !self.sees(state, &used, reference.version))
                && !self.is_shared_file(&used)
            {
                self.require(AclOperation::Read, &used)?;
            }
        }
        // All subjects of a context share its ids: one import could use them all up.
        if rest == ["versions"] && matches!(state.mode(&subject), Mode::Import | Mode::Forward) {
            self.cluster.require_administrator(self.caller)?;
        }
        Ok(())
    }

    /// Checks a request that really adds a version, or changes its tags.
    pub(super) fn check_change(&self, state: &State, request: &Request) -> Result<(), ApiError> {
        let (_, path) = request.place();
        let (Method::Post, ["subjects", name, ..], true) =
            (request.method, &path[..], self.cluster.has_acls())
        else {
            return Ok(());
        };
        let subject = state.aliased(request.subject(name));
        let is_first = !state.has_name(&subject.name);
        if !is_first {
            self.require(AclOperation::Write, &subject)?;
        }
        for name in state.names_of(&subject) {
            let topic = self.topic_of(name);
            let is_enforced = |part: &&str| {
                self.topic_setting(topic, &format!("ottla.{part}.contract"))
                    .is_some_and(|mode| mode.trim() == "enforce")
            };
            // The first schema of a topic makes its contract. Under another strategy each new name would widen it.
            let is_guarded = match &name[topic.len()..] {
                "" => false,
                part @ ("-key" | "-value") => !is_first && is_enforced(&&part[1..]),
                _ => PARTS.iter().any(is_enforced),
            };
            if is_guarded && self.on_subject(AclOperation::Alter, name) != SubjectVerdict::Allowed {
                let denied = |denied| {
                    ApiError::new(
                        FORBIDDEN,
                        format!("{name} is the enforced contract of {topic}, but {denied}"),
                    )
                };
                self.cluster
                    .require(self.caller, AclOperation::Alter, ResourceType::Topic, topic)
                    .map_err(denied)?;
            }
        }
        Ok(())
    }

    /// Whether it is a file that Protobuf schemas import, no ACL names it, and the caller is a producer. Teams share such files.
    fn is_shared_file(&self, subject: &Subject) -> bool {
        subject.name.ends_with(".proto")
            && !subject.name.contains(':')
            && !self.caller.is_anonymous()
            && self.on_subject(AclOperation::Read, &subject.name) == SubjectVerdict::Unruled
            && self.cluster.node().and_then(|node| node.authorizer()).is_some_and(|acls| {
                let Caller { principal, address, .. } = self.caller;
                !acls.names_topic(&subject.name)
                    && acls.allows_any(principal, *address, AclOperation::Write, ResourceType::Topic)
            })
    }

    fn on_subject(&self, operation: AclOperation, name: &str) -> SubjectVerdict {
        let authorizer = self.cluster.node().and_then(|node| node.authorizer());
        let Caller { principal, address, .. } = self.caller;
        authorizer.map_or(SubjectVerdict::Unruled, |acls| {
            match acls.on_subject(principal, *address, operation, name) {
                // A denial on the topic goes first.
                SubjectVerdict::Allowed
                    if acls.denies_topic(principal, *address, operation, self.topic_of(name)) =>
                {
                    SubjectVerdict::Ruled
                }
                verdict => verdict,
            }
        })
    }

    fn topic_setting(&self, topic: &str, key: &str) -> Option<String> {
        self.cluster.node()?.topic_setting(topic, key)
    }

    /// The topic whose ACLs a subject follows.
    fn topic_of<'n>(&self, name: &'n str) -> &'n str {
        let names_records = |topic: &str| {
            let strategy =
                |part| self.topic_setting(topic, &format!("confluent.{part}.subject.name.strategy"));
            PARTS
                .into_iter()
                .filter_map(strategy)
                .any(|class| class.trim().ends_with("TopicRecordNameStrategy"))
        };
        match name.rsplit_once('-') {
            Some((topic, rest)) if !topic.is_empty() && (PARTS.contains(&rest) || names_records(topic)) => {
                topic
            }
            _ => name,
        }
    }

    /// Deserializers fetch the references of a schema by subject and number.
    fn sees_referenced(&self, state: &State, subject: &Subject, number: &str, with_deleted: bool) -> bool {
        let number = version(number).ok().filter(|number| *number > 0 && !self.may_read(subject));
        let found = number.and_then(|number| state.version_anywhere(subject, number, with_deleted).ok());
        found.is_some_and(|(subject, number, _)| self.sees(state, &subject, number))
    }

    /// Whether the caller may read all versions of a subject. Producers need their schemas, too. Both rights include DESCRIBE
    /// unless an ACL denies it, and then a list must not tell the topic's name.
    pub(super) fn may_read(&self, subject: &Subject) -> bool {
        (self.allows(AclOperation::Read, subject) || self.allows(AclOperation::Write, subject))
            && self.allows(AclOperation::Describe, subject)
    }

    /// Whether the caller may read this version: by its subject, or by one that references it.
    pub(super) fn sees(&self, state: &State, subject: &Subject, number: i32) -> bool {
        state.is_reachable(subject, number, &|subject| self.may_read(subject))
    }

    /// Whether a list of contexts shows this one.
    pub(super) fn sees_context(&self, state: &State, context: &str) -> bool {
        context == DEFAULT_CONTEXT
            || self.cluster.is_administrator(self.caller)
            || state.subjects_in(context).any(|subject| self.may_read(subject))
    }

    /// The subject under which the caller sees an id: `wanted`, if it has the id, or another one of its context.
    pub(super) fn holder(&self, state: &State, id: i32, wanted: Subject) -> Result<Subject, ApiError> {
        if !self.cluster.has_acls() {
            return Ok(wanted);
        }
        let mut holders = state.holders(id, &wanted.whole_context(), true)?;
        holders.sort_by_key(|(holder, _)| **holder != wanted);
        let seen = holders.into_iter().find(|(holder, number)| self.sees(state, holder, *number));
        seen.map(|(holder, _)| holder.clone()).ok_or_else(|| self.hidden(&id.to_string()))
    }

    /// The error for an id or guid. It does not name the subjects.
    pub(super) fn hidden(&self, id: &str) -> ApiError {
        let principal = &self.caller.principal;
        let problem = format!(
            "{principal} lacks the READ permission on the topic of a subject that has or references the schema {id}"
        );
        ApiError::new(FORBIDDEN, problem)
    }

    fn allows(&self, operation: AclOperation, subject: &Subject) -> bool {
        match self.on_subject(operation, &subject.name) {
            SubjectVerdict::Allowed => true,
            SubjectVerdict::Denied => false,
            _ => {
                self.cluster.allows(self.caller, operation, ResourceType::Topic, self.topic_of(&subject.name))
            }
        }
    }

    fn require(&self, operation: AclOperation, subject: &Subject) -> Result<(), ApiError> {
        if operation == AclOperation::Read && self.may_read(subject) {
            return Ok(());
        }
        // A record has only the text of a subject. With colons in a name or context, that text is read back as another subject.
        let stored = Subject::parse(&subject.to_string(), DEFAULT_CONTEXT);
        for name in [&subject.name, &stored.name] {
            match self.on_subject(operation, name) {
                _ if name.is_empty() => self.cluster.require_administrator(self.caller)?,
                SubjectVerdict::Allowed => {}
                SubjectVerdict::Denied => {
                    self.cluster.audit(
                        self.cluster
                            .event(AuditKind::Denial, self.caller, operation.name())
                            .on("SUBJECT", name),
                    );
                    return Err(ApiError::new(
                        FORBIDDEN,
                        format!("an ACL denies {} {operation} on the subject {name}", self.caller.principal),
                    ));
                }
                _ => {
                    self.cluster.require(self.caller, operation, ResourceType::Topic, self.topic_of(name))?
                }
            }
        }
        Ok(())
    }
}

impl From<Denied> for ApiError {
    fn from(denied: Denied) -> Self {
        Self::new(FORBIDDEN, denied.to_string())
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::testing::FakeNode;
    use serde_json::{Value, json};

    use crate::api::tests::Registry;

    fn record(name: &str, uses: Option<&str>) -> Value {
        let schema =
            json!({"type": "record", "name": name, "fields": [{"name": "f", "type": uses.unwrap_or("int")}]});
        let reference = |name: &str| json!({"name": name, "subject": name.to_lowercase(), "version": 1});
        json!({"schema": schema.to_string(), "references": Vec::from_iter(uses.map(reference))})
    }

    /// Ids: 1 `money`, 2 `price` uses it, 3 `orders-value` uses that, 4 `hr-value` and `orders-key`, 5 `hr-key` uses `money`.
    fn registry(acls: &[&str]) -> Registry {
        let mut registry = Registry::default();
        for (subject, schema) in [
            ("money", record("Money", None)),
            ("price", record("Price", Some("Money"))),
            ("orders-value", record("Order", Some("Price"))),
            ("hr-value", record("Shared", None)),
            ("orders-key", record("Shared", None)),
            ("hr-key", record("Salary", Some("Money"))),
            (":.team:hr-value", record("Salary", None)),
        ] {
            assert_eq!(registry.ask(&format!("POST /subjects/{subject}/versions"), &schema).0, 200);
        }
        registry.cluster = Some(FakeNode::with_acls(acls).cluster());
        registry
    }

    fn is_denied(registry: &mut Registry, line: &str, body: &Value) -> bool {
        let (status, reply) = registry.ask(line, body);
        assert_eq!(status == 403, reply["error_code"] == 40301, "{line}");
        status == 403
    }

    #[test]
    fn each_route_needs_its_operation() {
        let body = json!({"schema": "\"int\"", "compatibility": "NONE", "mode": "READWRITE"});
        for (line, operations) in [
            ("GET /subjects/orders-key/versions", "READ WRITE"),
            ("GET /subjects/orders-key/versions?deleted=true", "READ WRITE"),
            ("GET /subjects/orders-key/versions/latest", "READ WRITE"),
            ("GET /subjects/orders-key/versions/1/schema", "READ WRITE"),
            ("GET /subjects/orders-key/versions/1/referencedby", "READ WRITE"),
            ("GET /subjects/orders-key/metadata", "READ WRITE"),
            ("GET /contexts/.none/subjects/orders/versions", "READ WRITE"),
            ("GET /schemas/ids/3", "READ WRITE"),
            ("GET /schemas/ids/3/schema", "READ WRITE"),
            ("GET /schemas/ids/3/subjects", "READ WRITE"),
            ("GET /schemas/ids/3/versions", "READ WRITE"),
            ("POST /subjects/orders-key", "READ WRITE"),
            ("POST /compatibility/subjects/orders-key/versions/1", "READ WRITE"),
            ("POST /subjects/:.team:orders-key/versions", "WRITE"),
            ("POST /subjects/orders-key/versions/1/tags", "WRITE"),
            ("DELETE /subjects/orders-key", "DELETE"),
            ("DELETE /subjects/orders-key/versions/1", "DELETE"),
            ("GET /config/orders-key", "READ WRITE ALTER_CONFIGS"),
            ("GET /mode/orders-key", "READ WRITE ALTER_CONFIGS"),
            ("PUT /config/orders-key", "ALTER_CONFIGS"),
            ("DELETE /mode/orders-key", "ALTER_CONFIGS"),
        ] {
            for operation in ["DESCRIBE", "READ", "WRITE", "DELETE", "ALTER_CONFIGS"] {
                let mut registry = registry(&[&format!("ann {operation} TOPIC orders")]);
                assert_eq!(
                    !is_denied(&mut registry, line, &body),
                    operations.contains(operation),
                    "{line} {operation}"
                );
            }
        }
    }

    #[test]
    fn denied_description_hides_the_subject() {
        let mut registry = registry(&["ann READ TOPIC orders", "ann !DESCRIBE TOPIC orders"]);
        for target in ["/subjects", "/schemas", "/schemas/ids/3", "/schemas/ids/3/subjects"] {
            let reply = registry.get(target).to_string();
            assert!(!reply.contains("orders"), "{target}: {reply}");
        }
    }

    #[test]
    fn global_changes_need_an_administrator() {
        let body = json!({"compatibility": "NONE", "mode": "READWRITE"});
        for line in [
            "PUT /config",
            "DELETE /config",
            "PUT /mode",
            "DELETE /mode?recursive=true",
            "PUT /config/:.team:",
            "PUT /config/:.::.__GLOBAL:",
            "PUT /contexts/.team/mode",
            "DELETE /contexts/.team",
        ] {
            assert!(is_denied(&mut registry(&["ann ALL TOPIC *"]), line, &body), "{line}");
            let acls = ["ann ALL TOPIC *", "ann ALTER CLUSTER kafka-cluster"];
            assert!(!is_denied(&mut registry(&acls), line, &body), "{line}");
        }
        assert_eq!(registry(&[]).get("/config"), json!({"compatibilityLevel": "BACKWARD"}));
    }

    #[test]
    fn lists_are_filtered_before_paging() {
        let mut registry = registry(&["ann READ TOPIC orders"]);
        assert_eq!(registry.get("/subjects?deleted=true"), json!(["orders-key", "orders-value"]));
        assert_eq!(registry.get("/subjects?offset=1&limit=1"), json!(["orders-value"]));
        assert_eq!(registry.get("/schemas?limit=1")[0]["subject"], "orders-key");
        assert_eq!(registry.get("/contexts"), json!(["."]));
        assert_eq!(registry.get("/schemas/ids/4/subjects"), json!(["orders-key"]));
        assert_eq!(registry.get("/schemas/ids/4/versions"), json!([{"subject": "orders-key", "version": 1}]));
        assert_eq!(registry.get("/schemas/ids/4?subject=hr-value")["subject"], "orders-key");
    }

    #[test]
    fn references_of_a_readable_schema_are_readable() {
        let mut registry = registry(&["ann READ TOPIC orders"]);
        for (target, is_shown) in [
            ("/schemas/ids/1", true),
            ("/subjects/money/versions/1", true),
            ("/subjects/money/versions/2", false),
            ("/subjects/money/versions/latest", false),
            ("/subjects/money/versions/1/referencedby", false),
            ("/schemas/ids/5", false),
            ("/schemas/ids/1?subject=:.team:", false),
        ] {
            assert_eq!(
                !is_denied(&mut registry, &format!("GET {target}"), &Value::Null),
                is_shown,
                "{target}"
            );
        }
    }

    #[test]
    fn guid_follows_its_ids() {
        let mut all = registry(&["ann READ TOPIC *"]);
        let mut registry = registry(&["ann READ TOPIC orders"]);
        for (id, is_shown) in [(4, true), (5, false)] {
            let guid = all.get(&format!("/schemas/ids/{id}"))["guid"].as_str().unwrap().to_owned();
            for rest in ["", "/ids"] {
                let (status, reply) = registry.ask(&format!("GET /schemas/guids/{guid}{rest}"), &Value::Null);
                assert_eq!(status, if is_shown { 200 } else { 403 });
                assert!(!reply.to_string().contains("hr-"), "{reply}");
            }
        }
    }

    #[test]
    fn hidden_schema_cannot_be_referenced() {
        let mut registry = registry(&["ann WRITE TOPIC orders"]);
        let with = |subject: &str, version: i32| json!({"schema": "\"int\"", "references": [{"name": "x", "subject": subject, "version": version}]});
        for line in [
            "POST /subjects/orders/versions",
            "POST /subjects/orders",
            "POST /compatibility/subjects/orders/versions",
        ] {
            for hidden in [with("hr-key", 1), with("missing", 1), with("money", -1)] {
                assert!(is_denied(&mut registry, line, &hidden), "{line} {hidden}");
            }
            assert!(!is_denied(&mut registry, line, &with("money", 1)), "{line}");
        }
    }

    #[test]
    fn alias_and_import_give_no_more_rights() {
        let mut registry = registry(&["ann ALL TOPIC orders"]);
        assert_eq!(registry.ask("PUT /config/orders", &json!({"alias": "hr-key"})).0, 200);
        assert!(is_denied(&mut registry, "GET /subjects/orders/versions/1", &Value::Null));
        assert!(is_denied(&mut registry, "DELETE /subjects/orders", &Value::Null));
        assert_eq!(registry.get("/schemas?aliases=true&subjectPrefix=orders").as_array().unwrap().len(), 2);
        assert_eq!(registry.ask("PUT /mode/orders-key?force=true", &json!({"mode": "IMPORT"})).0, 200);
        let import = json!({"schema": "\"int\"", "id": i32::MAX});
        assert!(is_denied(&mut registry, "POST /subjects/orders-key/versions", &import));
    }

    #[test]
    fn hidden_users_of_a_version_stay_unnamed() {
        let mut registry = registry(&["ann ALL TOPIC money"]);
        assert_eq!(registry.get("/subjects/money/versions/1/referencedby"), json!([]));
        let (_, reply) = registry.ask("DELETE /subjects/money", &Value::Null);
        assert_eq!(
            reply["message"],
            "version 1 of subject 'money' is used by a subject that you may not read"
        );
    }

    #[test]
    fn writer_cannot_change_an_enforced_contract() {
        for (acl, is_allowed) in [
            ("ann READ TOPIC hr", false),
            ("ann ALTER TOPIC hr", true),
            ("ann ALTER TOPIC subject:hr-value", true),
        ] {
            let (mut registry, mut node) = (registry(&[]), FakeNode::with_acls(&["ann WRITE TOPIC hr", acl]));
            node.settings.push(("hr", "ottla.value.contract", "enforce"));
            registry.cluster = Some(node.cluster());
            assert!(!is_denied(&mut registry, "POST /subjects/hr-value/versions", &record("Shared", None)));
            let empty = json!({"schema": r#"{"type":"record","name":"Shared","fields":[]}"#});
            assert_eq!(
                !is_denied(&mut registry, "POST /subjects/hr-value/versions", &empty),
                is_allowed,
                "{acl}"
            );
        }
    }

    #[test]
    fn subject_has_acls_of_its_own() {
        let is_shown =
            |acls: &[&str]| !is_denied(&mut registry(acls), "GET /subjects/hr-value/versions", &Value::Null);
        assert!(is_shown(&["ann READ TOPIC subject:hr*"]));
        assert!(!is_shown(&["ann READ TOPIC hr", "ann !READ TOPIC subject:hr-value"]));
        assert!(!is_shown(&["ann READ TOPIC s*"]));
        assert!(!is_shown(&["ann READ TOPIC *", "ann !READ TOPIC hr"]));
    }

    #[test]
    fn imported_file_is_shared_but_not_changed() {
        let file = |fields: &str| json!({"schemaType": "PROTOBUF", "schema": format!("syntax = \"proto3\"; message M {{ {fields} }}")});
        let (mut open, line) = (registry(&["ann WRITE TOPIC orders"]), "POST /subjects/money.proto/versions");
        assert!(!is_denied(&mut open, line, &file("")) && !is_denied(&mut open, line, &file("")));
        assert!(is_denied(&mut open, line, &file("int32 a = 1;")));
        assert!(is_denied(&mut registry(&[]), line, &file("")));
        for other in ["bob ALL TOPIC subject:money.proto", "bob ALL TOPIC money.proto"] {
            assert!(is_denied(&mut registry(&["ann WRITE TOPIC orders", other]), line, &file("")), "{other}");
        }
    }
}
