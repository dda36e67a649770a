//! The queries that the searched topics reach, directly or through the results of other queries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_forget::MODEL_CALLS;
use ottla_forget_client::{PathStep, Search};
use ottla_service::Caller;
use ottla_sql::erasure::{PlanTrace, Trace};
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::plan::{Plan, Source};

use super::Request;
use crate::rights::Rights;
use crate::server::engine::Engine;
use crate::server::views::View;
use ottla_sql_state::views::QUERY_PREFIX;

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
    /// The notes about keys that may be the person, but are not followed.
    key_notes: Vec<String>,
}

/// What an erasure concerns.
#[derive(Debug, Default)]
pub(super) struct Lineage {
    pub(super) queries: Vec<Query>,
    /// Each after those that it reads.
    pub(super) views: Vec<View>,
    /// The rows that all queries write to each topic.
    pub(super) results: BTreeMap<String, Trace>,
    /// The named topics in which the tool would erase the sums of other people.
    pub(super) claimed: BTreeSet<String>,
    /// The topics that are named or that the queries read or write, if the caller may erase in them.
    erasable_topics: BTreeSet<String>,
    named: BTreeSet<String>,
    /// The running queries that the topics do not reach, or that have a note of their own.
    other_queries: BTreeSet<String>,
    /// Whether the caller may erase in the audit topic of models.
    may_erase_calls: bool,
    pub(super) notes: Vec<String>,
}

/// Whether an erasure searches a model call.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CallAccess {
    Allowed,
    /// The caller may erase its source record, but must not learn from the matches what another team's prompts contain.
    ByOffset,
    /// It may come from the searched topics, but the caller lacks a permission.
    Denied,
    Unrelated,
}

/// The result of a terminated query.
struct EndedResult {
    topic: String,
    /// The topics that it was made from.
    inputs: Vec<String>,
    /// The searched field, unless the result has a column with exactly that name. The tool then finds nothing in the topic.
    missing_column: Option<String>,
}

fn missing_column(source: &Source, search: &Search) -> Option<String> {
    let Search::Field(steps, _) = search else { return None };
    let (PathStep::Name(name) | PathStep::Anywhere(name)) = steps.first()? else { return None };
    source.value.columns.iter().all(|column| column.name != *name).then(|| name.clone())
}

/// Stands in a note for the name of a view that the caller may not describe.
pub(super) const HIDDEN_VIEW: &str = "that you may not see";

/// The name of the view that has a build with this id.
pub(super) fn view_of(id: &str) -> Option<&str> {
    id.strip_prefix(QUERY_PREFIX)?.rsplit_once('_').map(|(name, _)| name)
}

impl Lineage {
    pub(super) fn of(engine: &Engine, rights: &Rights, request: &Request) -> Self {
        let (running, catalogue) = (engine.running.lock(), engine.catalogue.lock());
        let mut queries = Vec::new();
        for (id, query) in running.iter().filter(|(id, _)| !id.starts_with(QUERY_PREFIX)) {
            let lacking = query.needs.reads.iter().find(|topic| !rights.may_read(topic));
            let lacking =
                lacking.or_else(|| query.needs.writes.iter().find(|topic| !rights.may_erase(topic)));
            let is_seen = catalogue.queries.get(id).is_some_and(|query| rights.sees_query(query));
            let refusal = lacking.map(|topic| match is_seen {
                true => format!("the query {id} and its downstream queries (requires READ on its sources, and READ \
                    and DELETE on its result; you lack a permission on {topic})"),
                false => "a query that you may not see, and its downstream queries (an administrator must run the command)".to_owned(),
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
                key_notes: Vec::new(),
            });
        }
        let is_filled = |source: &Source| running.values().any(|query| query.sink.topic == source.topic);
        let ended = catalogue.sources.values().filter(|source| rights.sees(source) && !is_filled(source));
        let ended = ended.filter_map(|source| {
            Some(EndedResult {
                topic: source.topic.clone(),
                inputs: catalogue.origins.get(&source.name)?.inputs.clone(),
                missing_column: missing_column(source, &request.search),
            })
        });
        let ended: Vec<_> = ended.collect();
        drop((running, catalogue));
        let mut lineage = Self::new(queries, request, |topic| rights.may_erase(topic));
        lineage.note_ended(&ended, &request.topics);
        lineage.add_views(engine, rights, request);
        lineage
    }

    fn add_views(&mut self, engine: &Engine, rights: &Rights, request: &Request) {
        let named = &request.topics;
        let is_reached = |topic: &str| {
            named.contains(topic) && rights.may_erase(topic)
                || self.results.get(topic).is_some_and(|trace| trace.is_reached)
        };
        let reached = engine.views.with_readers(&|view| {
            view.topics().any(is_reached) || request.is_restore && named.contains(view.name())
        });
        let running = engine.running.lock();
        for view in engine.views.all() {
            let of_builds = view.builds().filter_map(|build| running.get(&build.id));
            self.claimed.extend(
                of_builds
                    .flat_map(|query| &query.internal_topics)
                    .filter(|topic| named.contains(*topic))
                    .cloned(),
            );
            if named.contains(view.name()) && reached.iter().all(|other| other.name() != view.name()) {
                self.notes.push(format!(
                    "the state of the view {} (specify the topics that it reads)",
                    view.name()
                ));
            }
        }
        for view in reached {
            let name = view.name();
            if !rights.may_erase(name) || !view.topics().all(|topic| rights.may_read(topic)) {
                let name = if rights.may_describe(name) { name } else { HIDDEN_VIEW };
                self.notes.push(format!(
                    "the view {name} (requires READ on its sources, and READ and DELETE on its topic)"
                ));
                continue;
            }
            let reads_it = |(id, query): (&String, &crate::server::engine::Running)| {
                !id.starts_with(QUERY_PREFIX) && query.needs.reads.iter().any(|topic| topic == name)
            };
            if !named.contains(name) && running.iter().any(reads_it) {
                self.notes.push(format!("the queries that read the view {name} (add it to --topics)"));
            }
            self.erasable_topics.insert(name.to_owned());
            self.views.push(view);
        }

        // The other views must not wait for a model.
        let has_model = |name: &str| {
            engine.views.get(name).is_some_and(|view| view.current.definition().has_language_model())
        };
        let readers = engine.views.readers(&has_model);
        self.views.sort_by_cached_key(|view| {
            has_model(view.name()) || readers.iter().any(|reader| reader.name() == view.name())
        });
    }

    /// Whether it concerns the query with this id. A view has had another id for each build.
    pub(super) fn has_query(&self, id: &str) -> bool {
        self.queries.iter().any(|query| query.id == id)
            || self.views.iter().any(|own| Some(own.name()) == view_of(id))
    }

    /// Names the results of terminated queries, which have no plan to follow.
    fn note_ended(&mut self, ended: &[EndedResult], named: &BTreeSet<String>) {
        let reached = self.results.iter().filter(|(_, trace)| trace.is_reached).map(|(topic, _)| topic);
        let mut reached: BTreeSet<&String> = reached.chain(named).collect();
        let mut others: Vec<&EndedResult> = ended.iter().collect();

        while let Some(index) =
            others.iter().position(|result| result.inputs.iter().any(|input| reached.contains(input)))
        {
            let EndedResult { topic, missing_column, .. } = others.remove(index);
            let is_new = reached.insert(topic);
            match missing_column {
                Some(name) if is_new || named.contains(topic) => self.notes.push(format!(
                    "the topic {topic} (its query was terminated, and it has no column {name}; search it separately by \
                     the exact name of one of its columns, or with --text)"
                )),
                None if is_new => {
                    self.notes.push(format!("the topic {topic} (its query was terminated; add it to --topics)"));
                }
                Some(_) | None => {}
            }
        }
    }

    fn new(mut queries: Vec<Query>, request: &Request, may_erase: impl Fn(&str) -> bool) -> Self {
        let erasable: BTreeSet<_> = request.topics.iter().filter(|topic| may_erase(topic)).cloned().collect();
        let mut results: BTreeMap<String, (Arc<Source>, Trace)> = BTreeMap::new();
        // Each round passes at least one more query of a chain. `INSERT INTO` can make circles.
        for _ in 0..=queries.len() {
            let before = results.clone();
            for query in &mut queries {
                query.follow(&mut results, &erasable, request);
            }
            if results == before {
                break;
            }
        }
        let results = results.into_iter().map(|(topic, (_, trace))| (topic, trace)).collect();
        let other_queries = queries.iter().map(|query| query.id.clone()).collect();
        let mut lineage =
            Self { results, other_queries, may_erase_calls: may_erase(MODEL_CALLS), ..Self::default() };
        for query in queries {
            lineage.add(query, &request.topics);
        }

        let inputs = lineage.queries.iter().flat_map(|query| query.plan.input_topics());
        let topics = inputs.chain(lineage.queries.iter().map(|query| query.sink.topic.as_str()));
        lineage.erasable_topics = topics.filter(|topic| may_erase(topic)).map(str::to_owned).collect();
        lineage.erasable_topics.extend(erasable);
        lineage.named.clone_from(&request.topics);

        lineage.notes.sort();
        lineage.notes.dedup();
        lineage
    }

    fn add(&mut self, query: Query, named: &BTreeSet<String>) {
        let own_topics = query.own_topics().filter(|topic| named.contains(*topic));
        let own_topics: Vec<String> = own_topics.cloned().collect();
        self.notes.extend(query.key_notes.iter().cloned());
        let (id, result) = (&query.id, &query.traced.result);
        match &query.refusal {
            Some(refusal) if result.is_reached || !own_topics.is_empty() => self.notes.push(refusal.clone()),
            None if result.is_reached => {
                if !result.has_mark() && result.is_shared {
                    self.notes.push(format!("the groups of {id} (they do not contain the searched value, but their aggregates still include the person's data; if a group has another identifier of the person, search for it with --text)"));
                } else if !result.has_mark() {
                    self.notes.push(format!("the rows of {id} (none of its columns has the searched value, so the person's rows cannot be identified)"));
                }
                self.other_queries.remove(id);
                self.queries.push(query);
            }
            None if !own_topics.is_empty() => {
                self.notes.push(format!("the state of {id} (specify the topics that it reads)"))
            }
            Some(_) | None => {}
        }
        self.claimed.extend(own_topics);
    }

    /// Whether the tool or this server looks for the person's records in a topic.
    pub(super) fn searches(&self, topic: &str) -> bool {
        self.named.contains(topic) || self.results.get(topic).is_some_and(|trace| trace.is_reached)
    }

    /// Whether the erasure may search a call of a model, which a query has made for a record of a topic. Other teams may read the same
    /// topic, so READ on it gives no right to their calls.
    pub(super) fn call_access(&self, query: Option<&str>, topic: Option<&str>) -> CallAccess {
        if self.queries.iter().any(|own| Some(&*own.id) == query) {
            return CallAccess::Allowed;
        }

        match topic {
            Some(topic) if !self.erasable_topics.contains(topic) => CallAccess::Unrelated,
            Some(_) if self.may_erase_calls => CallAccess::Allowed,
            Some(_) => CallAccess::ByOffset,
            None if query.is_some_and(|query| self.other_queries.contains(query)) => CallAccess::Unrelated,
            // Nothing says where the data of a pull query, of a dropped join or of a deleted topic came from.
            None if self.may_erase_calls => CallAccess::Allowed,
            None => CallAccess::Denied,
        }
    }

    pub(super) fn ids(&self) -> Vec<String> {
        let builds = self.views.iter().flat_map(View::builds).map(|build| &build.id);
        self.queries.iter().map(|query| &query.id).chain(builds).cloned().collect()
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
        request: &Request,
    ) {
        self.key_notes.clear();
        let is_named = self.own_topics().any(|topic| erasable.contains(topic));
        // A text needs no path, so it can be searched in the state even if no source is named.
        let is_all_searched = is_named && matches!(request.search, Search::Text(_));
        let mut of_source = |source: &Source| {
            let written = results.get(&source.topic).map(|(writer, trace)| trace.read_as(writer, source));
            let trace = written.unwrap_or_else(|| Trace::blank(source));
            if is_all_searched || erasable.contains(&source.topic) {
                with_searched(&trace, source, request, &mut self.key_notes)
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
            self.traced.result = with_searched(&self.traced.result, &self.sink, request, &mut self.key_notes);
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

/// Adds the marks of a named source to the known ones.
///
/// `--where` tests only values. A key column with the name of the path counts only if the tool has found records in that topic, whose
/// values then repeat their keys. Otherwise the source would keep a record, and the queries would lose it.
fn with_searched(known: &Trace, source: &Source, request: &Request, notes: &mut Vec<String>) -> Trace {
    let (mut searched, topic) = (Trace::searched(source, &request.search), &source.topic);
    if matches!(request.search, Search::Field(..)) && !request.found.keys().any(|(found, _)| found == topic) {
        let has_mark = |key| Trace { key, ..Trace::default() }.has_mark();
        if has_mark(std::mem::take(&mut searched.key)) && !has_mark(known.key.clone()) {
            notes.push(format!("the keys of {topic} and the data that queries derive from them (--where matches only values; if the key identifies the person, use --key)"));
        }
    }
    known.or(&searched)
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_forget::Offsets;
    use ottla_forget_client::{PathStep, Wanted};
    use ottla_sql::parser::ast::Statement;
    use ottla_sql::plan::{Settings, plan_create_as};

    use super::*;

    const STATEMENTS: [&str; 7] = [
        "CREATE STREAM orders (id INT, city VARCHAR) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');",
        "CREATE STREAM clicks (id INT KEY, page VARCHAR) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='JSON');",
        "CREATE STREAM big AS SELECT id AS who, city FROM orders;",
        "CREATE TABLE visits AS SELECT who, COUNT(*) FROM big GROUP BY who;",
        "CREATE STREAM places AS SELECT city FROM orders;",
        "CREATE STREAM other AS SELECT id, page FROM clicks;",
        "CREATE TABLE total AS SELECT COUNT(*) FROM clicks;",
    ];

    pub(in crate::server::erasure) fn lineage(named: &[&str], refused: &str) -> Lineage {
        lineage_with_found(named, refused, "orders")
    }

    /// The queries come in the reverse order of their chain. The caller may erase in the named topics.
    fn lineage_with_found(named: &[&str], refused: &str, found: &str) -> Lineage {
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
                key_notes: Vec::new(),
                id,
            }
        };
        let topics = named.iter().map(|topic| (*topic).to_owned()).collect();
        let search = Search::Field(vec![PathStep::Name("id".to_owned())], Wanted::new("42"));
        let request = Request {
            search,
            topics,
            found: [((found.to_owned(), 0), Offsets::default())].into(),
            is_restore: false,
        };
        Lineage::new((2..STATEMENTS.len()).rev().map(query).collect(), &request, |topic| {
            named.contains(&topic)
        })
    }

    #[test]
    fn call_of_another_query_needs_the_right_to_erase_in_its_topic() {
        let lineage = lineage(&["orders"], "");
        let calls = [("VISITS", "BIG"), ("FOREIGN", "orders"), ("FOREIGN", "BIG")];
        assert_eq!(
            calls.map(|(query, topic)| lineage.call_access(Some(query), Some(topic))),
            [CallAccess::Allowed, CallAccess::ByOffset, CallAccess::Unrelated]
        );
    }

    #[test]
    fn condition_follows_a_key_only_if_the_source_loses_records() {
        for (found, is_followed) in [("clicks", true), ("orders", false)] {
            let lineage = lineage_with_found(&["clicks"], "", found);
            let is_noted = lineage.notes.iter().any(|note| note.starts_with("the keys of clicks"));
            assert_eq!((lineage.results["OTHER"].has_mark(), is_noted), (is_followed, !is_followed));
        }
    }

    #[test]
    fn key_that_a_query_takes_from_a_value_is_followed() {
        let lineage = lineage(&["orders", "BIG", "VISITS"], "");
        assert!(lineage.results["VISITS"].has_mark());
        assert!(!lineage.notes.iter().any(|note| note.starts_with("the keys")));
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

    #[test]
    fn groups_without_the_value_are_noted() {
        let lineage = lineage_with_found(&["clicks"], "", "clicks");
        assert!(
            lineage.notes.iter().any(|note| note.starts_with("the groups of TOTAL")),
            "{:?}",
            lineage.notes
        );
    }

    #[test]
    fn results_of_terminated_queries_are_noted() {
        let mut lineage = lineage(&["orders"], "");
        lineage.notes.clear();
        let ended = [("B", "A"), ("A", "BIG"), ("C", "OTHER"), ("NAMED", "orders")];
        let ended = ended.map(|(topic, input)| EndedResult {
            topic: topic.to_owned(),
            inputs: vec![input.to_owned()],
            missing_column: None,
        });
        lineage.note_ended(&ended, &["orders", "NAMED"].map(str::to_owned).into());
        assert_eq!(
            Vec::from_iter(lineage.notes.iter().map(|note| &note[..11])),
            ["the topic A", "the topic B"]
        );
    }
}
