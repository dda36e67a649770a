//! Who may do what: a caller may do what a Kafka client of the same user may do, and no more.
//!
//! All rules are here, and none needs IO. The brokers and the registry decide again, since the clients of a statement act for its
//! caller. But they never see the catalogue, the stores or the models, and a query has grants that its owner must not use otherwise.

use ottla_service::AclOperation::{Create, Describe, Read, Write};
use ottla_service::{
    AclOperation, AuditEvent, AuditKind, Caller, ChangeKind, Cluster, Denied, Principal, ResourceType, Team,
};
use ottla_sql::models::Definition;
use ottla_sql::parser::ast::{Asserted, CreateModel, Explained, IfTaken, Name, Query, Statement};
use ottla_sql::plan::{Catalogue, Origin, PersistentQuery, Plan, Source, With};
use ottla_sql::predictions::bind;

/// READ on the group with this prefix and the name of a model is the right to use that model. No client joins such a group. The
/// brokers reserve the prefix, so an ACL for all groups does not let its user spend money.
const MODEL_GROUP_PREFIX: &str = "_confluent-ksql-default_model_";

/// Why a caller may not do something.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Forbidden {
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The text must not name the topic.
    #[error("{principal} lacks the DESCRIBE permission on the topic of {name}")]
    Hidden { principal: Principal, name: String },
    #[error("only its owner or an administrator may change {what}: {denied}")]
    NotOwner { what: String, denied: Denied },
    #[error("the model {name} may not be used: {denied}")]
    Model { name: String, denied: Denied },
    #[error(
        "{0} has fields that ottla.console.masks hides, so streaming SQL on it needs the console \
         role administer; query its other fields on the PostgreSQL port (ottla.query.listener)"
    )]
    Masked(String),
    #[error("{0}")]
    Token(String),
    #[error("the new owner must be you or one of your teams; only an administrator can choose {0}")]
    NewOwner(Principal),
    #[error(
        "the current owner is the team {0}; only an administrator can transfer ownership from a team to a \
         single user"
    )]
    OfTeam(Principal),
    #[error(
        "{0} cannot become the owner: check the name, and that this principal has permission to read the \
         sources, write the result and use the models"
    )]
    UnfitOwner(Principal),
}

/// What a query uses of its user's rights, for as long as it runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    /// The topics that it reads.
    pub(crate) reads: Vec<String>,
    /// The topics that it writes, without the internal ones.
    pub(crate) writes: Vec<String>,
    pub(crate) models: Vec<String>,
}

impl Needs {
    /// The needs of a query that writes to no topic.
    pub(crate) fn of(plan: &Plan, catalogue: &Catalogue) -> Self {
        let models = plan.models.iter().map(|call| call.model.as_deref().unwrap_or_default());
        let reads = plan.inputs.iter().map(|input| input.source.topic.clone()).collect();
        let mut needs = Self { reads, ..Self::of_models(models, catalogue) };
        needs.models.extend(plan.predictors.iter().map(|predictor| predictor.name.clone()));
        needs
    }

    /// The needs of a query that only asks models, by the names that its functions have for them.
    pub(crate) fn of_models<'a>(names: impl Iterator<Item = &'a str>, catalogue: &Catalogue) -> Self {
        let model = |name: &str| {
            catalogue.model(name).map_or_else(|| name.to_uppercase(), |model| model.name.clone())
        };
        Self { models: names.map(model).collect(), ..Self::default() }
    }
}

/// The rights of one caller, by the ACLs of each moment.
#[derive(Debug, Clone)]
pub(crate) struct Rights {
    cluster: Cluster,
    /// Has no grants.
    caller: Caller,
}

impl Rights {
    pub(crate) fn new(cluster: &Cluster, caller: &Caller) -> Self {
        Self { cluster: cluster.clone(), caller: caller.with_grants([]) }
    }

    pub(crate) const fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Checks a statement against the catalogue. Names that it does not have are left to the planner. A query that is to run must
    /// also pass [`require_needs`](Self::require_needs).
    pub(crate) fn check(&self, catalogue: &Catalogue, statement: &Statement) -> Result<(), Forbidden> {
        match statement {
            Statement::CreateSource(create) => {
                self.check_replacement(catalogue, &create.name, create.if_taken)?;
                let Some(topic) = With::new(&create.properties).ok().and_then(|with| with.topic) else {
                    return Ok(());
                };
                self.check_prefix(&create.name.text, Some(&topic))?;
                let only_writes = !create.is_source && self.may_write(&topic);
                self.require_topic(if only_writes { Write } else { Read }, &topic)
            }
            Statement::CreateAs(create) => {
                self.check_prefix(&create.name.text, None)?;
                self.check_replacement(catalogue, &create.name, create.if_taken)?;
                self.cluster.check_lasting(&self.caller).map_err(Forbidden::Token)?;
                self.check_query(catalogue, &create.query, Read)
            }
            Statement::InsertSelect { target, query, .. } => {
                self.require_source(catalogue, target, Write)?;
                self.cluster.check_lasting(&self.caller).map_err(Forbidden::Token)?;
                self.check_query(catalogue, query, Read)
            }
            Statement::InsertValues(insert) => self.require_source(catalogue, &insert.target, Write),
            Statement::Query(query) => self.check_query(catalogue, query, Read),
            Statement::Print(print) => self.require_rows(&print.topic),
            Statement::Drop { name, delete_topic, .. } => {
                self.require_source_owner(catalogue, name)?;
                let operation = if *delete_topic { AclOperation::Delete } else { Describe };
                self.require_source(catalogue, name, operation)
            }
            Statement::Alter(alter) => self.require_source_owner(catalogue, &alter.name),
            Statement::Terminate(id) | Statement::Pause(id) | Statement::Resume(id) => match id {
                Some(id) => catalogue.queries.get(id).map_or(Ok(()), |query| {
                    self.require_owner(Some(&query.origin), &format!("the query {id}"))
                }),
                None => catalogue
                    .all_queries()
                    .try_for_each(|query| self.require_owner(Some(&query.origin), "one of the queries")),
            },
            Statement::CreateModel(create) if self.may_create_model(create) => Ok(()),
            Statement::CreateType { .. }
            | Statement::DropType { .. }
            | Statement::CreateModel(_)
            | Statement::DropModel { .. } => self.require_administrator(),
            Statement::DescribeModel(name) => self.require_model(&name.text),
            Statement::Describe { name } => self.require_source(catalogue, name, Describe),
            Statement::Explain(Explained::Statement(statement)) => self.check_explained(catalogue, statement),
            Statement::Assert(assert) => match &assert.what {
                Asserted::Topic { name, .. } => self.require_topic(Describe, name),
                Asserted::Source(source) => self.require_source(catalogue, &source.name, Describe),
                // The registry decides.
                Asserted::Schema { .. } => Ok(()),
            },
            // These leave out what the caller may not see.
            Statement::Show(_) | Statement::DescribeAll(_) | Statement::Explain(Explained::QueryId(_)) => {
                Ok(())
            }
            // Connect decides.
            Statement::Connector(_) => Ok(()),
            Statement::DescribeFunction(_)
            | Statement::Define { .. }
            | Statement::Undefine(_)
            | Statement::Set { .. }
            | Statement::Unset(_) => Ok(()),
        }
    }

    /// Checks the rights for a new materialized view of these topics. It must also pass [`require_needs`](Self::require_needs).
    pub(crate) fn check_view(&self, sources: &[&str]) -> Result<(), Forbidden> {
        self.cluster.check_lasting(&self.caller).map_err(Forbidden::Token)?;
        sources.iter().try_for_each(|topic| self.require_rows(topic))
    }

    /// Checks that the caller may read all fields of a topic.
    pub(crate) fn require_rows(&self, topic: &str) -> Result<(), Forbidden> {
        self.require_topic(Read, topic).and_then(|()| self.require_unmasked(topic))
    }

    /// The same without a line in the node's log.
    pub(crate) fn may_read_rows(&self, topic: &str) -> bool {
        self.may_read(topic) && self.require_unmasked(topic).is_ok()
    }

    /// Checks that the caller may drop a materialized view, whose topic goes with it.
    pub(crate) fn require_view_removal(&self, origin: &Origin, name: &str) -> Result<(), Forbidden> {
        self.require_owner(Some(origin), name).and_then(|()| self.require_topic(AclOperation::Delete, name))
    }

    fn check_explained(&self, catalogue: &Catalogue, statement: &Statement) -> Result<(), Forbidden> {
        match statement {
            Statement::Query(query) => self.check_query(catalogue, query, Describe),
            Statement::CreateAs(create) => self.check_query(catalogue, &create.query, Describe),
            Statement::InsertSelect { target, query, .. } => {
                self.require_source(catalogue, target, Describe)?;
                self.check_query(catalogue, query, Describe)
            }
            other => self.check(catalogue, other),
        }
    }

    fn check_query(
        &self,
        catalogue: &Catalogue,
        query: &Query,
        operation: AclOperation,
    ) -> Result<(), Forbidden> {
        query.sources().into_iter().try_for_each(|name| self.require_source(catalogue, name, operation))?;
        // The planner's errors would show the features of a model.
        if catalogue.predictors.is_empty() {
            return Ok(());
        }
        bind(&catalogue.predictors, query)
            .1
            .iter()
            .try_for_each(|predictor| self.require_model(&predictor.name))
    }

    fn check_replacement(
        &self,
        catalogue: &Catalogue,
        name: &Name,
        if_taken: IfTaken,
    ) -> Result<(), Forbidden> {
        if if_taken == IfTaken::Replace { self.require_source_owner(catalogue, name) } else { Ok(()) }
    }

    /// Checks an operation on the topic of a stream or table, if there is one with this name.
    pub(crate) fn require_source(
        &self,
        catalogue: &Catalogue,
        name: &Name,
        operation: AclOperation,
    ) -> Result<(), Forbidden> {
        let hidden =
            || Forbidden::Hidden { principal: self.caller.principal.clone(), name: name.text.clone() };
        match catalogue.sources.get(&name.text) {
            Some(source) if self.sees(source) => {
                self.require_topic(operation, &source.topic)?;
                if operation == Read { self.require_unmasked(&source.topic) } else { Ok(()) }
            }
            Some(_) => Err(hidden()),
            // The planner would suggest the other spelling.
            None if catalogue.similar_source(name).is_some_and(|source| !self.sees(source)) => Err(hidden()),
            None => Ok(()),
        }
    }

    fn require_source_owner(&self, catalogue: &Catalogue, name: &Name) -> Result<(), Forbidden> {
        self.require_source(catalogue, name, Describe)?;
        if !catalogue.sources.contains_key(&name.text) {
            return Ok(());
        }
        self.require_owner(catalogue.origins.get(&name.text), &name.text)
    }

    pub(crate) fn require_owner(&self, origin: Option<&Origin>, what: &str) -> Result<(), Forbidden> {
        if origin.is_some_and(|origin| self.cluster.is_owner(&self.caller, &origin.owner.principal)) {
            return Ok(());
        }
        let required = self.cluster.require_administrator_for(&self.caller, &format!("to change {what}"));
        required.map_err(|denied| Forbidden::NotOwner { what: what.to_owned(), denied })
    }

    /// Checks `OWNER TO`. The new owner has not asked for anything, so the audit log gets no denial in its name.
    pub(crate) fn check_handover(
        &self,
        old: &Principal,
        new: &Caller,
        needs: &Needs,
    ) -> Result<(), Forbidden> {
        if old.is_group() && !new.principal.is_group() && !self.cluster.is_administrator(&self.caller) {
            return Err(Forbidden::OfTeam(old.clone()));
        }

        Self::new(&self.cluster, new)
            .meets(needs)
            .then_some(())
            .ok_or_else(|| Forbidden::UnfitOwner(new.principal.clone()))
    }

    /// The audit event of a statement that changes the catalogue or a query.
    pub(crate) fn change_event(&self, kind: ChangeKind, what: &str, detail: &str) -> AuditEvent {
        self.cluster.event(AuditKind::Change(kind), &self.caller, "statement").on("SQL", what).with(detail)
    }

    /// The owner of a new view. It runs without the groups of the caller's token, so if it needs those, it belongs to the team
    /// whose ACL lets the caller write its topic.
    pub(crate) fn view_owner(&self, name: &str, needs: &Needs) -> Result<Caller, Forbidden> {
        let Caller { principal, address, .. } = &self.caller;
        let can_run =
            |owner: &Principal| Self::new(&self.cluster, &Caller::new(owner.clone(), *address)).meets(needs);
        let Some(authorizer) =
            self.cluster.authorizer().filter(|_| !can_run(&principal.clone().with_groups([""; 0])))
        else {
            return Ok(self.caller.clone());
        };

        let acl = authorizer.explain(principal, *address, Write, ResourceType::Topic, name).acl;
        let team = acl.and_then(|acl| Principal::group_name(&acl.principal).map(Principal::group));
        match team.filter(|team| self.cluster.is_owner(&self.caller, team) && can_run(team)) {
            Some(team) => {
                Ok(Caller { member: Some(principal.as_str().into()), ..Caller::new(team, *address) })
            }
            None => Err(Forbidden::Token(format!(
                "the view depends on groups in the token of {principal}, and would outlive that token; make a team its owner with SET ROLE or --team"
            ))),
        }
    }

    /// The owner that `OWNER TO` names: a team, or else a user. Only administrators give away what they could not act as.
    pub(crate) fn new_owner(&self, name: &str) -> Result<Caller, Forbidden> {
        let team = Principal::group(name);
        let rules = self.cluster.authorizer().and_then(|authorizer| authorizer.rules().cloned());
        let owner = match name.split_once(':') {
            _ if ["current_user", "current_role"].contains(&name) => {
                self.caller.principal.clone().with_groups([""; 0])
            }
            Some((kind @ (Principal::USER | Principal::GROUP), name)) => Principal::new(kind, name),
            _ if rules.is_some_and(|rules| rules.principals().any(|known| known == team.as_str())) => team,
            _ => Principal::user(name),
        };

        if !self.manages(&owner) {
            return Err(Forbidden::NewOwner(owner));
        }
        if !owner.is_group() {
            self.cluster.check_lasting(&self.caller).map_err(Forbidden::Token)?;
        }
        Ok(Caller::new(owner, self.caller.address))
    }

    /// The topics among these of which any user has fields hidden.
    pub(crate) fn masked_topics<'a>(&self, topics: &'a [String]) -> impl Iterator<Item = &'a String> {
        let masks = self.cluster.masks(&Caller::new(Principal::user(""), self.caller.address));
        topics.iter().filter(move |topic| !masks.of(topic).is_empty())
    }

    /// Queries find a stream by its name in any case, so one in the prefix of another team would stand in for that team's topic.
    fn check_prefix(&self, name: &str, topic: Option<&str>) -> Result<(), Forbidden> {
        let Some(rules) = self.cluster.authorizer().and_then(|authorizer| authorizer.rules().cloned()) else {
            return Ok(());
        };

        for prefix in Team::all(rules.iter()).into_values().flat_map(|team| team.prefixes) {
            if let Some((_, rest)) =
                name.split_at_checked(prefix.len()).filter(|(start, _)| start.eq_ignore_ascii_case(&prefix))
            {
                let shadowed = format!("{prefix}{}", rest.to_lowercase());
                if topic.is_none_or(|topic| !topic.eq_ignore_ascii_case(&shadowed)) {
                    self.require_topic(Write, &shadowed)?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn require_administrator(&self) -> Result<(), Forbidden> {
        Ok(self.cluster.require_administrator(&self.caller)?)
    }

    /// Checks all that a query needs. Its clients have grants besides, which must not count here.
    pub(crate) fn require_needs(&self, needs: &Needs) -> Result<(), Forbidden> {
        if !self.cluster.has_acls() {
            return Ok(());
        }
        needs.reads.iter().try_for_each(|topic| self.require_topic(Read, topic))?;
        needs.writes.iter().try_for_each(|topic| self.require_topic(Write, topic))?;
        needs.models.iter().try_for_each(|model| self.require_model(model))
    }

    /// The same without a line in the node's log, for a query that waits for its rights.
    pub(crate) fn meets(&self, needs: &Needs) -> bool {
        needs.reads.iter().all(|topic| self.allows(Read, topic))
            && needs.writes.iter().all(|topic| self.may_write(topic))
            && needs.models.iter().all(|model| self.may_use_model(model))
    }

    /// Checks that the caller may create this topic.
    pub(crate) fn require_creation(&self, topic: &str) -> Result<(), Forbidden> {
        if self.cluster.allows(&self.caller, Create, ResourceType::Cluster, ResourceType::CLUSTER_NAME) {
            return Ok(());
        }
        self.require_topic(Create, topic)
    }

    fn require_model(&self, name: &str) -> Result<(), Forbidden> {
        if self.may_use_model(name) {
            return Ok(());
        }
        let group = format!("{MODEL_GROUP_PREFIX}{name}");
        let required = self.cluster.require(&self.caller, Read, ResourceType::Group, &group);
        required.map_err(|denied| Forbidden::Model { name: name.to_owned(), denied })
    }

    /// Only new statements are checked. A persistent query would copy hidden fields to a topic that has no mask.
    fn require_unmasked(&self, topic: &str) -> Result<(), Forbidden> {
        if self.cluster.masks(&self.caller).of(topic).is_empty() {
            Ok(())
        } else {
            Err(Forbidden::Masked(topic.to_owned()))
        }
    }

    fn require_topic(&self, operation: AclOperation, topic: &str) -> Result<(), Forbidden> {
        Ok(self.cluster.require(&self.caller, operation, ResourceType::Topic, topic)?)
    }

    fn allows(&self, operation: AclOperation, topic: &str) -> bool {
        self.cluster.allows(&self.caller, operation, ResourceType::Topic, topic)
    }

    pub(crate) fn may_describe(&self, topic: &str) -> bool {
        self.allows(Describe, topic)
    }

    pub(crate) fn may_read(&self, topic: &str) -> bool {
        self.allows(Read, topic)
    }

    /// Whether the caller may search a topic, and erase records in it.
    pub(crate) fn may_erase(&self, topic: &str) -> bool {
        self.may_read(topic) && self.allows(AclOperation::Delete, topic)
    }

    pub(crate) fn may_configure(&self, topic: &str) -> bool {
        self.allows(AclOperation::AlterConfigs, topic)
    }

    pub(crate) fn may_write(&self, topic: &str) -> bool {
        self.allows(Write, topic)
    }

    /// Whether an ACL for the model's name lets the caller create it. Only a local model from the hub qualifies: others can name the
    /// files and keys of the nodes, and a replacement changes the queries of other users.
    fn may_create_model(&self, create: &CreateModel) -> bool {
        let group = format!("{MODEL_GROUP_PREFIX}{}", create.name.text);

        create.if_taken != IfTaken::Replace
            && Definition::read(&create.name, &create.properties).is_ok_and(|model| model.is_from_hub())
            && self.cluster.allows(&self.caller, AclOperation::AlterConfigs, ResourceType::Group, &group)
    }

    /// Whether the caller may send rows to a model, and see its definition.
    pub(crate) fn may_use_model(&self, name: &str) -> bool {
        let group = format!("{MODEL_GROUP_PREFIX}{name}");
        self.cluster.allows(&self.caller, Read, ResourceType::Group, &group)
            || self.cluster.is_administrator(&self.caller)
    }

    /// Whether the caller is this user, or an administrator.
    pub(crate) fn manages(&self, owner: &Principal) -> bool {
        self.cluster.is_owner(&self.caller, owner) || self.cluster.is_administrator(&self.caller)
    }

    /// Whether the caller may see a stream or table with its columns.
    pub(crate) fn sees(&self, source: &Source) -> bool {
        self.allows(Describe, &source.topic)
    }

    /// Whether the caller may see the statement that has created a stream or table. That of a query names what it reads.
    pub(crate) fn sees_statement(&self, origin: &Origin) -> bool {
        self.manages(&origin.owner.principal)
            || origin.inputs.iter().all(|topic| self.allows(Describe, topic))
    }

    /// Whether the caller may see a query with its statement, plan and state.
    pub(crate) fn sees_query(&self, query: &PersistentQuery) -> bool {
        self.manages(&query.origin.owner.principal)
            || self.allows(Describe, &query.sink_topic) && self.sees_statement(&query.origin)
    }

    /// Whether the caller may see the whole report of this user's erasure. It names what that user may see.
    pub(crate) fn sees_erasure(&self, principal: &str) -> bool {
        self.caller.principal.to_string() == principal || self.cluster.is_administrator(&self.caller)
    }

    /// Whether the caller may see why a query has skipped a row. The text may have values of that row.
    pub(crate) fn sees_problems(&self, query: &PersistentQuery) -> bool {
        query.origin.inputs.iter().all(|topic| self.may_read_rows(topic))
    }

    /// Whether the caller may see why a query does not run. The owner must see it even after it has lost READ.
    pub(crate) fn sees_error(&self, query: &PersistentQuery) -> bool {
        self.manages(&query.origin.owner.principal) || self.sees_problems(query)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use ottla_service::ServiceResource;
    use ottla_service::testing::{FakeNode, caller};
    use ottla_sql::parser::parse;
    use ottla_sql::plan::plan_transient;

    use super::*;

    pub(crate) fn rights(user: &str, acls: &[&str]) -> Rights {
        Rights::new(&FakeNode::with_acls(acls).cluster(), &caller(user))
    }

    /// Ann has declared ORDERS and STAFF, and her query CTAS_SUMS_3 reads ORDERS.
    pub(crate) fn shop() -> Catalogue {
        let sums =
            "CREATE TABLE sums WITH (KAFKA_TOPIC='t-sums') AS SELECT id, SUM(n) n FROM orders GROUP BY id;";
        let mut catalogue = ottla_sql::testing::catalogue(&[
            "CREATE STREAM orders (id INT KEY, n INT) WITH (KAFKA_TOPIC='t-orders', FORMAT='JSON');",
            "CREATE TABLE staff (id INT PRIMARY KEY, pay INT) WITH (KAFKA_TOPIC='t-staff', FORMAT='JSON');",
            sums,
        ]);
        let declared = Origin { owner: caller("ann"), inputs: Vec::new() };
        let origin = Origin { owner: caller("ann"), inputs: vec!["t-orders".to_owned()] };
        let origins = [("ORDERS", declared.clone()), ("STAFF", declared), ("SUMS", origin.clone())];
        catalogue.origins = origins.map(|(name, origin)| (name.to_owned(), origin)).into();
        let query = PersistentQuery {
            id: "CTAS_SUMS_3".to_owned(),
            statement: sums.to_owned(),
            reads: vec!["ORDERS".to_owned()],
            sink: "SUMS".to_owned(),
            sink_topic: "t-sums".to_owned(),
            creates_sink: true,
            rules: ottla_sql::plan::Rules::LATEST,
            is_paused: false,
            origin,
        };
        catalogue.queries.insert(query.id.clone(), query);
        catalogue
    }

    fn check(user: &str, acls: &[&str], text: &str) -> Result<(), String> {
        let statement = parse(text).unwrap().pop().unwrap();
        rights(user, acls).check(&shop(), &statement).map_err(|error| error.to_string())
    }

    #[test]
    fn each_statement_needs_all_of_its_acls() {
        const ALTER: &str = "ann ALTER CLUSTER kafka-cluster";
        const SEE: &str = "ann DESCRIBE TOPIC t-orders";
        const READ: &str = "ann READ TOPIC t-orders";
        const WRITE: &str = "ann WRITE TOPIC t-orders";
        let join = "SELECT * FROM orders o JOIN staff s ON o.id = s.id EMIT CHANGES;";
        let cases: &[(&str, &[&str])] = &[
            ("PRINT 't-orders';", &[READ]),
            ("SELECT * FROM orders EMIT CHANGES;", &[READ]),
            ("SELECT * FROM sums WHERE id = 1;", &["ann READ TOPIC t-sums"]),
            (join, &[READ, "ann READ TOPIC t-staff"]),
            (&format!("EXPLAIN {join}"), &[SEE, "ann DESCRIBE TOPIC t-staff"]),
            ("EXPLAIN CREATE STREAM x AS SELECT * FROM orders;", &[SEE]),
            ("INSERT INTO orders VALUES (1, 2);", &[WRITE]),
            ("INSERT INTO orders SELECT * FROM staff;", &[WRITE, "ann READ TOPIC t-staff"]),
            ("CREATE STREAM x AS SELECT * FROM orders;", &[READ]),
            ("CREATE STREAM x (a INT) WITH (KAFKA_TOPIC='t-orders', FORMAT='JSON');", &[READ]),
            ("CREATE STREAM x (a INT) WITH (KAFKA_TOPIC='t-orders', FORMAT='JSON');", &[WRITE]),
            (
                "CREATE OR REPLACE STREAM orders (a INT) WITH (KAFKA_TOPIC='own', FORMAT='JSON');",
                &[SEE, "ann READ TOPIC own"],
            ),
            ("DROP STREAM orders;", &[SEE]),
            ("DROP STREAM orders DELETE TOPIC;", &["ann DELETE TOPIC t-orders"]),
            ("ALTER STREAM orders ADD COLUMN b INT;", &[SEE]),
            ("DESCRIBE orders;", &[SEE]),
            ("ASSERT TOPIC 't-orders';", &[SEE]),
            ("ASSERT NOT EXISTS STREAM orders;", &[SEE]),
            ("CREATE TYPE t AS INT;", &[ALTER]),
            ("DROP TYPE t;", &[ALTER]),
            ("CREATE MODEL m WITH (PROVIDER='openai', MODEL='a');", &[ALTER]),
            ("DROP MODEL m;", &[ALTER]),
            ("DESCRIBE MODEL m;", &["ann READ GROUP _confluent-ksql-default_model_M"]),
        ];
        for (text, acls) in cases {
            assert_eq!(check("ann", acls, text), Ok(()), "{text}");
            for lost in *acls {
                // In place of a right that implies DESCRIBE, the user keeps that.
                let weaker = format!("ann DESCRIBE {}", lost.splitn(3, ' ').last().unwrap());
                let others = acls.iter().copied().chain([weaker.as_str()]);
                let others: Vec<&str> = others.filter(|acl| acl != lost).collect();
                assert!(check("ann", &others, text).is_err(), "{text} without {lost}");
            }
        }
    }

    #[test]
    fn only_owner_and_administrators_change() {
        let acls =
            ["ann ALL TOPIC *", "bob ALL TOPIC *", "eve ALL TOPIC *", "eve ALTER CLUSTER kafka-cluster"];
        for text in [
            "DROP TABLE sums;",
            "DROP STREAM orders;",
            "ALTER STREAM orders ADD COLUMN b INT;",
            "CREATE OR REPLACE STREAM orders (a INT) WITH (KAFKA_TOPIC='t-orders', FORMAT='JSON');",
            "CREATE OR REPLACE TABLE sums AS SELECT id, SUM(n) n FROM orders GROUP BY id;",
            "PAUSE CTAS_SUMS_3;",
            "RESUME CTAS_SUMS_3;",
            "TERMINATE CTAS_SUMS_3;",
            "TERMINATE ALL;",
        ] {
            assert_eq!(
                ["ann", "bob", "eve"].map(|user| check(user, &acls, text).is_ok()),
                [true, false, true],
                "{text}"
            );
        }
        assert_eq!(check("ann", &[], "TERMINATE CTAS_SUMS_3;"), Ok(()));
    }

    #[test]
    fn refusal_does_not_name_a_hidden_topic() {
        let refusal = |acls: &[&str], text| check("bob", acls, text).unwrap_err();
        assert_eq!(
            refusal(&[], "SELECT * FROM orders;"),
            "User:bob lacks the DESCRIBE permission on the topic of ORDERS"
        );
        assert_eq!(
            refusal(&[], "DESCRIBE `Orders`;"),
            "User:bob lacks the DESCRIBE permission on the topic of Orders"
        );
        assert_eq!(
            refusal(&["bob DESCRIBE TOPIC *"], "SELECT * FROM orders;"),
            "User:bob lacks the READ permission on the topic t-orders"
        );
    }

    #[test]
    fn what_others_see_of_a_query() {
        let catalogue = shop();
        let query = &catalogue.queries["CTAS_SUMS_3"];
        let sees = |user, acls: &[&str]| {
            let rights = rights(user, acls);
            [rights.sees_query(query), rights.sees_error(query), rights.sees_problems(query)]
        };
        assert_eq!(sees("ann", &[]), [true, true, false]);
        assert_eq!(sees("bob", &["bob READ TOPIC t-sums"]), [false, false, false]);
        assert_eq!(sees("bob", &["bob DESCRIBE TOPIC t-*"]), [true, false, false]);
        assert_eq!(sees("bob", &["bob READ TOPIC t-*"]), [true, true, true]);
        let mut masked = FakeNode::with_acls(&["bob READ TOPIC t-*"]);
        masked.masks = "t-orders:card".parse().unwrap();
        assert!(!Rights::new(&masked.cluster(), &caller("bob")).sees_problems(query));
        assert_eq!(sees("bob", &["bob ALTER CLUSTER kafka-cluster"]), [true, true, false]);
    }

    #[test]
    fn query_needs_its_topics_and_models() {
        let catalogue = shop();
        let text = "SELECT AI_COMPLETE('sums', 'a') FROM orders EMIT CHANGES;";
        let Some(Statement::Query(query)) = parse(text).unwrap().pop() else { panic!("{text}") };
        let plan = plan_transient(&catalogue, &query).unwrap().plan;
        let needs = Needs { writes: vec!["out".to_owned()], ..Needs::of(&plan, &catalogue) };
        let acls = [
            "ann READ TOPIC t-orders",
            "ann WRITE TOPIC out",
            "ann READ GROUP _confluent-ksql-default_model_SUMS",
        ];
        for lost in acls.iter().chain(&["none"]) {
            let kept: Vec<&str> = acls.iter().copied().filter(|acl| acl != lost).collect();
            let rights = rights("ann", &kept);
            assert_eq!(
                [rights.require_needs(&needs).is_ok(), rights.meets(&needs)],
                [*lost == "none"; 2],
                "{lost}"
            );
        }
    }

    #[test]
    fn grants_are_no_rights() {
        let granted = caller("ann").with_grants([ServiceResource::literal(ResourceType::Topic, "log")]);
        let rights = Rights::new(&FakeNode::with_acls(&[]).cluster(), &granted);
        assert!(rights.require_needs(&Needs { writes: vec!["log".to_owned()], ..Needs::default() }).is_err());
    }

    #[test]
    fn creation_by_topic_or_cluster() {
        let may = |acl| rights("ann", &[acl]).require_creation("new").is_ok();
        let acls = ["ann CREATE TOPIC new", "ann CREATE CLUSTER kafka-cluster", "ann WRITE TOPIC new"];
        assert_eq!(acls.map(may), [true, true, false]);
    }

    const TEAM: [&str; 5] = [
        "Group:pay ALL TOPIC pay.*",
        "Group:pay ALL GROUP pay.*",
        "Group:pay ALL TRANSACTIONAL_ID pay.*",
        "Group:pay ALL TOPIC subject:pay.*",
        "ann READ USER Group:pay",
    ];

    #[test]
    fn view_that_needs_the_groups_of_a_token_belongs_to_their_team() {
        let cluster = FakeNode::with_acls(&[&TEAM[..], &["bob READ TOPIC own"]].concat()).cluster();
        let owner = |user, source: &str| {
            let caller = Caller { principal: Principal::user(user).with_groups(["pay"]), ..caller(user) };
            let needs = Needs {
                reads: vec![source.to_owned()],
                writes: vec!["pay.sum".to_owned()],
                ..Needs::default()
            };
            Rights::new(&cluster, &caller)
                .view_owner("pay.sum", &needs)
                .ok()
                .map(|owner| owner.principal.to_string())
        };

        assert_eq!(owner("ann", "pay.in").as_deref(), Some("User:ann"));
        assert_eq!(owner("bob", "pay.in").as_deref(), Some("Group:pay"));
        assert_eq!(owner("bob", "own"), None);
    }

    #[test]
    fn only_administrators_choose_any_owner() {
        let cases = [
            ("ann", "pay"),
            ("ann", "current_user"),
            ("admin", "bob"),
            ("bob", "pay"),
            ("ann", "User:admin"),
        ];

        let owners = cases.map(|(user, name)| {
            rights(user, &TEAM).new_owner(name).map(|owner| owner.principal.to_string()).unwrap_or_default()
        });

        assert_eq!(owners, ["Group:pay", "User:ann", "User:bob", "", ""]);
    }

    #[test]
    fn stream_cannot_take_a_name_of_another_team() {
        let acls = [&TEAM[..], &["* READ TOPIC *"]].concat();
        let may = |user, topic| {
            check(user, &acls, &format!("CREATE STREAM `PAY.in` (a INT) WITH (KAFKA_TOPIC='{topic}');"))
                .is_ok()
        };

        assert_eq!([may("ann", "other"), may("bob", "pay.in"), may("bob", "other")], [true, true, false]);
    }

    #[test]
    fn acl_for_a_model_name_allows_only_new_models_from_the_hub() {
        let acls = [
            "ann ALL GROUP _confluent-ksql-default_model_PAY_*",
            "ann READ GROUP _confluent-ksql-default_model_M",
        ];
        let may = |text: &str| check("ann", &acls, text).is_ok();

        assert!(may("CREATE MODEL pay_m WITH (PROVIDER='local', MODEL='a/b');"));
        for refused in [
            "CREATE MODEL m WITH (PROVIDER='local', MODEL='a/b');",
            "CREATE MODEL pay_m WITH (PROVIDER='local', MODEL='/srv/b');",
            "CREATE MODEL pay_m WITH (PROVIDER='openai', MODEL='b');",
            "CREATE OR REPLACE MODEL pay_m WITH (PROVIDER='local', MODEL='a/b');",
        ] {
            assert!(!may(refused), "{refused}");
        }
    }

    #[test]
    fn member_cannot_take_a_view_from_its_team() {
        let may = |user| {
            rights(user, &TEAM)
                .check_handover(&Principal::group("pay"), &caller("ann"), &Needs::default())
                .is_ok()
        };

        assert_eq!(["ann", "admin"].map(may), [false, true]);
    }
}
