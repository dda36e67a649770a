//! Who may do what with connectors. It asks the node's ACLs, and does no IO.
//!
//! A connector has the rights of its owner. What it reads and writes, the brokers decide. Here are the checks that they cannot make,
//! and those that name a missing right before a task runs into it.

use ottla_connect_core::rest::{Answer, Outcome, Requester};
use ottla_connect_core::{ConnectorKind, Runtime};
use ottla_connect_data::topics::{ConfigRecord, Settings};
use ottla_service::{AclOperation, Caller, Cluster, Principal, ResourceType, ServiceResource};

use super::config::WorkerConfig;
use super::node_resources;

/// The user as whom a connector runs.
#[derive(Debug, Clone)]
pub(super) struct Owner {
    pub(super) caller: Caller,
    /// False for a connector without an owner. It runs as before there were owners, also with the files and variables of the node.
    is_stored: bool,
}

/// The user who sends a request.
#[derive(Debug, Clone, Copy)]
pub(super) struct User<'a> {
    pub(super) config: &'a WorkerConfig,
    pub(super) caller: &'a Caller,
}

/// What Kafka still has under the name of a connector that is about to be created.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Remains {
    /// The group of a sink with this name has offsets or members.
    pub(super) has_group: bool,
    /// There are offsets of a source, or states.
    pub(super) has_records: bool,
}

/// The group of a sink's tasks.
pub(super) fn group_of(connector: &str) -> String {
    format!("connect-{connector}")
}

impl Owner {
    /// The owner as a connector's record has it. A text that names no user gives no more than `User:ANONYMOUS` has.
    pub(super) fn read(stored: Option<&str>) -> Self {
        let caller = stored.and_then(|text| text.parse().ok()).unwrap_or_else(Caller::local_anonymous);
        Self { caller, is_stored: stored.is_some() }
    }

    /// The owner with the group of a sink, for its consumer and its admin client.
    pub(super) fn with_group(&self, connector: &str) -> Caller {
        self.caller.with_grants([ServiceResource::literal(ResourceType::Group, group_of(connector))])
    }

    /// The owner with what a source's producer needs to store offsets. Each topic of its records must pass
    /// [`check_topic`](Self::check_topic), or a transform could route them among the offsets of other users.
    pub(super) fn with_offsets(&self, config: &WorkerConfig, transactional_id: &str) -> Caller {
        self.caller.with_grants([
            ServiceResource::literal(ResourceType::Topic, config.offsets().name),
            ServiceResource::literal(ResourceType::TransactionalId, transactional_id),
        ])
    }

    /// Checks a right on a topic, for which no grant counts.
    pub(super) fn check_topic(
        &self,
        config: &WorkerConfig,
        operation: AclOperation,
        topic: &str,
    ) -> Result<(), String> {
        check(&config.context.cluster, &self.caller, operation, ResourceType::Topic, topic)
    }

    /// Checks that it may use what these settings take from the node.
    pub(super) fn check_node(&self, config: &WorkerConfig, settings: &Settings) -> Result<(), String> {
        if self.is_stored { check_node(config, &self.caller, settings) } else { Ok(()) }
    }

    /// Checks all rights that these settings show to be needed.
    pub(super) fn check(&self, config: &WorkerConfig, settings: &Settings) -> Result<(), String> {
        if !config.context.cluster.has_acls() {
            return Ok(());
        }
        self.check_node(config, settings)?;
        let needs = topic_needs(config, settings);
        needs.into_iter().try_for_each(|(operation, topic)| self.check_topic(config, operation, topic))
    }
}

impl Requester for User<'_> {
    fn as_owner(&self) -> Option<String> {
        (self.cluster().has_acls() || !self.caller.is_anonymous()).then(|| self.caller.to_string())
    }

    fn team_as_owner(&self, team: &str) -> Result<String, Answer> {
        let team = Principal::group(team);
        let rules = self.cluster().authorizer().and_then(|authorizer| authorizer.rules().cloned());
        if !rules.is_some_and(|rules| rules.principals().any(|known| known == team.as_str())) {
            return Err(Answer::error(
                400,
                &format!("there is no team {}: see ottla access teams", team.name()),
            ));
        }

        if self.caller.principal != team && !self.cluster().is_administrator(self.caller) {
            self.cluster()
                .check_acting(&self.caller.principal, &team)
                .map_err(|refusal| Answer::error(403, &refusal))?;
        }
        Ok(Caller::new(team, self.caller.address).to_string())
    }

    fn has_hidden_fields(&self, topics: &[&str]) -> bool {
        let masks = self.cluster().masks(self.caller);
        topics.iter().any(|topic| !masks.of(topic).is_empty())
    }

    fn refusal(&self, owner: Option<&str>) -> Option<String> {
        let is_own = self.cluster().is_owner(self.caller, &Owner::read(owner).caller.principal);
        if is_own { None } else { self.check_administrator().err() }
    }
}

impl User<'_> {
    const fn cluster(&self) -> &Cluster {
        &self.config.context.cluster
    }

    pub(super) fn check_administrator(&self) -> Result<(), String> {
        check_administrator(self.cluster(), self.caller)
    }

    pub(super) fn check_reader(&self, topic: &str) -> Result<(), String> {
        check(self.cluster(), self.caller, AclOperation::Read, ResourceType::Topic, topic)
    }

    /// The outcome of a request, or the refusal of what the user may not have done.
    pub(super) fn permitted(&self, outcome: Outcome) -> Outcome {
        match self.check(&outcome) {
            Ok(()) => outcome,
            Err(refusal) => Outcome::Answer(Answer::error(403, &refusal)),
        }
    }

    fn check(&self, outcome: &Outcome) -> Result<(), String> {
        match outcome {
            Outcome::Write(records, _) | Outcome::CheckInJava { records, .. } => {
                records.iter().try_for_each(|record| self.check_record(record))
            }
            Outcome::Java { reason, .. } => {
                for_administrators(self.cluster(), self.caller, &format!("{reason} needs Java"))
            }
            Outcome::Validate { settings, .. } => check_node(self.config, self.caller, settings),
            Outcome::DropResources(entry) => {
                Owner::read(entry.owner.as_deref()).check_node(self.config, &entry.settings)
            }
            Outcome::Answer(_)
            | Outcome::ReadOffsets(_)
            | Outcome::WriteOffsets(..)
            | Outcome::ResetOffsets(..)
            | Outcome::ReadRetainedLogs(_)
            | Outcome::RestartTask(..)
            | Outcome::Verify(..)
            | Outcome::ReadVerification(_)
            | Outcome::RetryLetters(_)
            | Outcome::DismissLetters(_)
            | Outcome::ClearWarnings(..) => Ok(()),
        }
    }

    fn check_record(&self, record: &ConfigRecord) -> Result<(), String> {
        let ConfigRecord::Connector { settings: Some(settings), owner, .. } = record else { return Ok(()) };
        // The tasks of a connector without an owner would not check this.
        check_node(self.config, self.caller, settings)?;
        let owner = Owner::read(owner.as_deref());
        if owner.caller.principal == self.caller.principal {
            self.cluster().check_lasting(self.caller)?;
        }
        owner.check(self.config, settings)
    }

    /// Checks that a new connector takes over no offsets of another user. An administrator may, with a connector that begins stopped.
    pub(super) fn check_remains(
        &self,
        connector: &str,
        last_owner: Option<&str>,
        remains: Remains,
        is_stopped: bool,
    ) -> Result<(), String> {
        let group = group_of(connector);
        let is_own = Owner::read(last_owner).caller.principal == self.caller.principal;
        // Without a last owner, the group may be that of any consumer.
        let is_own_group = match last_owner {
            Some(_) => is_own,
            None => self.cluster().allows(self.caller, AclOperation::Read, ResourceType::Group, &group),
        };
        let what = match remains {
            _ if is_stopped && self.cluster().is_administrator(self.caller) => return Ok(()),
            Remains { has_group: true, .. } if !is_own_group => {
                format!("the group {group} belongs to another user")
            }
            Remains { has_records: true, .. } if !is_own => {
                format!("another user's deleted connector {connector} still has stored offsets")
            }
            _ => return Ok(()),
        };
        Err(format!(
            "{what}: choose another name for the connector. To reuse or reset the offsets, an administrator can create it with initial_state=STOPPED"
        ))
    }
}

/// Asks silently, so that the checks of a waiting task do not fill the node's log.
fn check(
    cluster: &Cluster,
    caller: &Caller,
    operation: AclOperation,
    kind: ResourceType,
    name: &str,
) -> Result<(), String> {
    if cluster.allows(caller, operation, kind, name) {
        return Ok(());
    }
    Err(cluster.denial(caller, operation, kind, name).to_string())
}

fn check_administrator(cluster: &Cluster, caller: &Caller) -> Result<(), String> {
    check(cluster, caller, AclOperation::Alter, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
}

fn for_administrators(cluster: &Cluster, caller: &Caller, reason: &str) -> Result<(), String> {
    check_administrator(cluster, caller)
        .map_err(|denied| format!("{reason}, which requires administrator permissions: {denied}"))
}

fn check_node(config: &WorkerConfig, caller: &Caller, settings: &Settings) -> Result<(), String> {
    let setting = |key: &str| settings.get(key).map_or("", |value| value.trim());
    let reason =
        match (config.plugins.runtime(settings), config.plugins.connector(setting("connector.class"))) {
            (Runtime::Java { reason }, _) => Some(format!("{reason} needs Java")),
            // The source `java-a` would fence the source `a` in Apache's worker.
            (_, Some(class))
                if class.kind == ConnectorKind::Source && setting("name").starts_with("java-") =>
            {
                Some(
                    "a source whose name begins with java- uses a transactional ID that is reserved for Java connectors"
                        .to_owned(),
                )
            }
            (_, class) => {
                node_resources::first_use(class.map_or("", |class| class.class), settings, config.servers())
            }
        };
    reason.map_or(Ok(()), |reason| for_administrators(&config.context.cluster, caller, &reason))
}

/// The rights on topics that the settings of a built-in connector name. The topics of most sources show only with their records.
fn topic_needs<'a>(config: &WorkerConfig, settings: &'a Settings) -> Vec<(AclOperation, &'a str)> {
    use AclOperation::{Read, Write};
    let setting = |key: &str| settings.get(key).map_or("", |value| value.trim());
    let class = config.plugins.connector(setting("connector.class"));
    let class = class.filter(|_| config.plugins.runtime(settings) == Runtime::Ottla);
    let mut needs = Vec::new();
    match class.map(|class| class.kind) {
        None => {}
        Some(ConnectorKind::Sink) => {
            // A client with a login of its own has the rights of that login.
            if !config.has_own_login("consumer", settings) {
                needs.extend(setting("topics").split(',').map(|topic| (Read, topic.trim())));
            }
            if !config.has_own_login("producer", settings) {
                needs.push((Write, setting("errors.deadletterqueue.topic.name")));
            }
        }
        Some(ConnectorKind::Source) => {
            let offsets = setting("offsets.storage.topic");
            if offsets != config.offsets().name {
                needs.extend([(Read, offsets), (Write, offsets)]);
            }
            needs.push((Read, setting("signal.kafka.topic")));
        }
    }
    needs.retain(|(_, topic)| !topic.is_empty() && !topic.contains("${"));
    needs
}

#[cfg(test)]
mod tests {
    use ottla_connect_core::{BuiltIn, Checks, ConnectorClass, Connectors, Plugins, StartTask, TaskError};
    use ottla_service::testing::{FakeNode, caller};
    use ottla_service::{LoginRules, ServiceContext};

    use super::*;

    const fn built_in(class: &'static str, kind: ConnectorKind) -> BuiltIn {
        BuiltIn {
            class: ConnectorClass { class, kind, version: "1", keys: &[], needs_java: |_| None },
            start: StartTask::Sink(|_| Box::pin(async { Err(TaskError::Stop(String::new())) })),
            checks: Checks::NONE,
        }
    }

    const PLUGINS: Plugins = Plugins {
        connectors: &[built_in("x.Sink", ConnectorKind::Sink), built_in("x.Source", ConnectorKind::Source)],
        converters: &[],
        transforms: &[],
        predicates: &[],
    };

    fn config(acls: &[&str]) -> WorkerConfig {
        let settings = crate::settings::Settings::of_local_worker("a:1", 8083).into_entries();
        let mut config = WorkerConfig::new(settings, PLUGINS, "w".to_owned()).unwrap();
        config.context =
            ServiceContext::new("connect", FakeNode::with_acls(acls).cluster(), LoginRules::default());
        config
    }

    fn settings(text: &str) -> Settings {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    /// Why `user` may not store these settings for `owner`.
    fn refusal(user: &str, owner: Option<&str>, text: &str) -> Option<String> {
        let config =
            config(&["ann READ TOPIC orders", "ann WRITE TOPIC ann-*", "ANONYMOUS READ TOPIC orders"]);
        let owner = owner.map(|owner| caller(owner).to_string());
        let records = Connectors::put_owned("a", settings(text), owner, None);
        User { config: &config, caller: &caller(user) }
            .check(&Outcome::Write(records, Answer::error(0, "")))
            .err()
    }

    #[test]
    fn creating_names_the_missing_right() {
        let missing = |text| Some(refusal("ann", Some("ann"), text)?.replace("User:ann lacks the ", ""));
        for (text, right) in [
            ("connector.class=Sink topics=orders errors.deadletterqueue.topic.name=ann-1", None),
            (
                "connector.class=Sink topics=orders,connect-offsets",
                Some("READ permission on the topic connect-offsets"),
            ),
            (
                "connector.class=Sink topics=orders errors.deadletterqueue.topic.name=b",
                Some("WRITE permission on the topic b"),
            ),
            ("connector.class=Source offsets.storage.topic=connect-offsets", None),
            (
                "connector.class=Source offsets.storage.topic=connect-configs",
                Some("READ permission on the topic connect-configs"),
            ),
            ("connector.class=Source signal.kafka.topic=b", Some("READ permission on the topic b")),
            (
                "connector.class=y.Z",
                Some(
                    "connector.class=y.Z needs Java, which requires administrator permissions: ALTER permission on the cluster",
                ),
            ),
        ] {
            assert_eq!(missing(text).as_deref(), right, "{text}");
        }
        assert!(missing("connector.class=Source name=java-a").is_some());
    }

    #[test]
    fn variables_need_an_administrator_as_owner_and_as_author() {
        let text = "connector.class=Sink topics=orders password=${env:A}";
        let is_allowed = |user, owner| refusal(user, owner, text).is_none();
        assert!(is_allowed("admin", Some("admin")) && is_allowed("admin", None));
        assert!(
            !is_allowed("ann", Some("ann"))
                && !is_allowed("admin", Some("ann"))
                && !is_allowed("ANONYMOUS", None)
        );
        let config = config(&["ANONYMOUS READ TOPIC orders"]);
        assert_eq!(Owner::read(None).check(&config, &settings(text)), Ok(()), "stored by an older version");
        assert!(Owner::read(Some("no user")).check(&config, &settings(text)).is_err());
        let validate = Outcome::Validate { class: "x.Sink", settings: settings(text) };
        assert!(User { config: &config, caller: &caller("ann") }.check(&validate).is_err());
    }

    #[test]
    fn owner_and_administrators_see_a_connector() {
        let config = config(&[]);
        let sees = |user, owner| User { config: &config, caller: &caller(user) }.refusal(owner).is_none();
        let ann = Some("User:ann@10.1.1.1");
        assert!(sees("ann", ann) && sees("admin", ann) && sees("ANONYMOUS", None));
        assert!(!sees("bob", ann) && !sees("ANONYMOUS", ann) && !sees("ann", None));
    }

    #[test]
    fn grants_cover_one_connector() {
        let (config, owner) = (config(&[]), Owner::read(Some("User:ann@10.1.1.1")));
        let reads = |group| {
            config.context.cluster.allows(
                &owner.with_group("a"),
                AclOperation::Read,
                ResourceType::Group,
                group,
            )
        };
        assert!(reads("connect-a") && !reads("connect-a-b"));
        assert!(owner.check_topic(&config, AclOperation::Write, "connect-offsets").is_err());
    }

    #[test]
    fn offsets_of_another_user_are_not_inherited() {
        let config = config(&["bob READ GROUP connect-a"]);
        let takes = |user, last_owner, remains, is_stopped| {
            User { config: &config, caller: &caller(user) }
                .check_remains("a", last_owner, remains, is_stopped)
                .is_ok()
        };
        let (ann, none) = (Some("User:ann@10.1.1.1"), Remains::default());
        let (group, records) = (Remains { has_group: true, ..none }, Remains { has_records: true, ..none });
        assert!(takes("bob", ann, none, false));
        for remains in [group, records] {
            assert!(takes("ann", ann, remains, false) && takes("admin", ann, remains, true));
            assert!(!takes("bob", ann, remains, true) && !takes("admin", ann, remains, false));
            assert!(!takes("ann", None, remains, false));
        }
        assert!(takes("bob", None, group, false) && !takes("ANONYMOUS", None, group, false));
    }
}
