//! The queries that the searched topics reach, directly or through the results of other queries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_forget_client::Search;
use ottla_service::Caller;
use ottla_sql::erasure::{PlanTrace, Trace};
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::plan::{Plan, Source};

use super::Request;
use crate::rights::Rights;
use crate::server::engine::Engine;

/// A persistent query, and where it has the person.
#[derive(Debug)]
pub(super) struct Query {
    pub(super) id: String,
    pub(super) group: String,
    pub(super) plan: Arc<Plan>,
    pub(super) sink: Arc<Source>,
    pub(super) owner: Caller,
    /// The topic for rows without an answer, if it asks models.
    pub(super) dead_letters: Option<String>,
    internal_topics: Vec<String>,
    /// What the receipt says if the caller may not erase in it.
    refusal: Option<String>,
    pub(super) traced: PlanTrace,
}

/// What an erasure concerns.
#[derive(Debug, Default)]
pub(super) struct Lineage {
    pub(super) queries: Vec<Query>,
    /// The rows that all queries write to each topic.
    pub(super) results: BTreeMap<String, Trace>,
    /// The named topics in which the tool would erase the sums of other people.
    pub(super) claimed: BTreeSet<String>,
    pub(super) notes: Vec<String>,
}

impl Lineage {
    pub(super) fn of(engine: &Engine, rights: &Rights, request: &Request) -> Self {
        let (running, catalogue) = (engine.running.lock(), engine.catalogue.lock());
        let mut queries = Vec::new();
        for (id, query) in running.iter() {
            let lacking = query.needs.reads.iter().find(|topic| !rights.may_read(topic));
            let lacking =
                lacking.or_else(|| query.needs.writes.iter().find(|topic| !rights.may_erase(topic)));
            let is_seen = catalogue.queries.get(id).is_some_and(|query| rights.sees_query(query));
            let refusal = lacking.map(|topic| match is_seen {
                true => format!("the query {id} and those after it (needs READ on its sources, and READ and DELETE on its result; you lack a right on {topic})"),
                false => "a query that you may not see, and those after it (an administrator must run the command)".to_owned(),
            });
            queries.push(Query {
                id: id.clone(),
                group: query.group.clone(),
                plan: Arc::clone(&query.plan),
                sink: Arc::clone(&query.sink),
                owner: query.owner.caller().clone(),
                dead_letters: (!query.plan.models.is_empty())
                    .then(|| query.runners.job().0.dead_letters.clone()),
                internal_topics: query.internal_topics.clone(),
                refusal,
                traced: PlanTrace::default(),
            });
        }
        drop((running, catalogue));
        let erasable = request.topics.iter().filter(|topic| rights.may_erase(topic)).cloned().collect();
        Self::new(queries, &request.topics, &erasable, &request.search)
    }

    /// `erasable` are those of the `named` topics that the caller may search and erase.
    fn new(
        mut queries: Vec<Query>,
        named: &BTreeSet<String>,
        erasable: &BTreeSet<String>,
        search: &Search,
    ) -> Self {
        let mut results: BTreeMap<String, (Arc<Source>, Trace)> = BTreeMap::new();
        // Each round passes at least one more query of a chain. `INSERT INTO` can make circles.
        for _ in 0..=queries.len() {
            let before = results.clone();
            for query in &mut queries {
                query.follow(&mut results, erasable, search);
            }
            if results == before {
                break;
            }
        }
        let results = results.into_iter().map(|(topic, (_, trace))| (topic, trace)).collect();
        let mut lineage = Self { results, ..Self::default() };
        for query in queries {
            lineage.add(query, named);
        }
        lineage.notes.sort();
        lineage.notes.dedup();
        lineage
    }

    fn add(&mut self, query: Query, named: &BTreeSet<String>) {
        let own_topics = query.own_topics().filter(|topic| named.contains(*topic));
        let own_topics: Vec<String> = own_topics.cloned().collect();
        let (id, result) = (&query.id, &query.traced.result);
        match &query.refusal {
            Some(refusal) if result.is_reached || !own_topics.is_empty() => self.notes.push(refusal.clone()),
            None if result.is_reached => {
                // The rows of an aggregation without the value are sums, which stay.
                if !result.has_mark() && !result.is_shared {
                    self.notes.push(format!("the rows of {id} (none of its columns has the searched value, so they cannot be told apart)"));
                }
                self.queries.push(query);
            }
            None if !own_topics.is_empty() => {
                self.notes.push(format!("the state of {id} (name the topics that it reads)"))
            }
            Some(_) | None => {}
        }
        self.claimed.extend(own_topics);
    }

    pub(super) fn ids(&self) -> Vec<String> {
        self.queries.iter().map(|query| query.id.clone()).collect()
    }
}

impl Query {
    /// Its internal topics, and its result if that is a table of sums.
    fn own_topics(&self) -> impl Iterator<Item = &String> {
        let has_sums =
            self.sink.kind == SourceKind::Table && self.traced.result.is_shared && !self.sink.is_source;
        self.internal_topics.iter().chain(has_sums.then_some(&self.sink.topic))
    }

    /// Traces the query anew, and adds its result.
    fn follow(
        &mut self,
        results: &mut BTreeMap<String, (Arc<Source>, Trace)>,
        erasable: &BTreeSet<String>,
        search: &Search,
    ) {
        let is_named = self.own_topics().any(|topic| erasable.contains(topic));
        // A text needs no path, so it can be searched in the state even if no source is named.
        let is_all_searched = is_named && matches!(search, Search::Text(_));
        let of_source = |source: &Source| {
            let written = results.get(&source.topic).map(|(writer, trace)| trace.read_as(writer, source));
            let trace = written.unwrap_or_else(|| Trace::blank(source));
            if is_all_searched || erasable.contains(&source.topic) {
                trace.or(&Trace::searched(source, search))
            } else {
                trace
            }
        };
        self.traced = PlanTrace::new(
            &self.plan,
            self.plan.inputs.iter().map(|input| of_source(&input.source)).collect(),
        );
        if self.sink.is_source {
            return;
        }
        if erasable.contains(&self.sink.topic) && self.own_topics().any(|topic| *topic == self.sink.topic) {
            self.traced.result = self.traced.result.or(&Trace::searched(&self.sink, search));
        }
        let written = match self.refusal {
            Some(_) => Trace { is_shared: self.traced.result.is_shared, ..Trace::blank(&self.sink) },
            None => self.traced.result.clone(),
        };
        let (writer, all) = results
            .entry(self.sink.topic.clone())
            .or_insert_with(|| (Arc::clone(&self.sink), Trace::blank(&self.sink)));
        *all = all.or(&written.read_as(&self.sink, writer));
    }
}

#[cfg(test)]
mod tests {
    use ottla_forget_client::{PathStep, Wanted};
    use ottla_sql::parser::ast::Statement;
    use ottla_sql::plan::{Settings, plan_create_as};

    use super::*;

    const STATEMENTS: [&str; 6] = [
        "CREATE STREAM orders (id INT, city VARCHAR) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');",
        "CREATE STREAM clicks (id INT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
        "CREATE STREAM big AS SELECT id AS who, city FROM orders;",
        "CREATE TABLE visits AS SELECT who, COUNT(*) FROM big GROUP BY who;",
        "CREATE STREAM places AS SELECT city FROM orders;",
        "CREATE STREAM other AS SELECT id FROM clicks;",
    ];

    /// The queries come in the reverse order of their chain.
    fn lineage(named: &[&str], refused: &str) -> Lineage {
        let query = |index: usize| {
            let text = STATEMENTS[index];
            let Some(Statement::CreateAs(create)) = ottla_sql::parser::parse(text).unwrap().pop() else {
                panic!()
            };
            let catalogue = ottla_sql::testing::catalogue(&STATEMENTS[..index]);
            let (planned, sink) = plan_create_as(&catalogue, &create, text, Settings::DEFAULT).unwrap();
            let id = create.name.text;
            Query {
                group: String::new(),
                plan: Arc::new(planned.plan),
                sink: Arc::new(sink.source),
                owner: Caller::local_anonymous(),
                dead_letters: None,
                internal_topics: vec![format!("{id}-changelog")],
                refusal: (id == refused).then(|| "refused".to_owned()),
                traced: PlanTrace::default(),
                id,
            }
        };
        let named = named.iter().map(|topic| (*topic).to_owned()).collect();
        let search = Search::Field(vec![PathStep::Name("id".to_owned())], Wanted::new("42"));
        Lineage::new((2..STATEMENTS.len()).rev().map(query).collect(), &named, &named, &search)
    }

    #[test]
    fn renamed_column_is_followed_and_a_lost_one_is_noted() {
        let lineage = lineage(&["orders"], "");
        assert_eq!(lineage.ids(), ["PLACES", "VISITS", "BIG"]);
        assert!(lineage.results["VISITS"].has_mark());
        assert!(matches!(&lineage.notes[..], [note] if note.starts_with("the rows of PLACES")));
    }

    #[test]
    fn tool_leaves_sums_and_state_to_the_server() {
        let lineage = lineage(&["orders", "BIG", "VISITS", "VISITS-changelog"], "");
        assert_eq!(Vec::from_iter(lineage.claimed), ["VISITS", "VISITS-changelog"]);
    }

    #[test]
    fn query_without_the_rights_ends_the_chain() {
        let lineage = lineage(&["orders"], "BIG");
        assert!(lineage.ids() == ["PLACES"] && lineage.notes.contains(&"refused".to_owned()));
    }
}
