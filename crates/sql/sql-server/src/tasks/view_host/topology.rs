//! Which views must run on the same server.
//!
//! A view that combines another view with any further source needs them all at one cut. It forms a family with the views that it reads,
//! directly or not. A view with a single source needs none, since each transaction of that source is a consistent state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::tasks::ViewJob;

/// One query of a view.
#[derive(Debug, Clone)]
pub(crate) struct ViewBuild {
    pub(crate) id: String,
    pub(crate) job: Arc<ViewJob>,
    /// Whether it writes the view's topic.
    pub(crate) is_current: bool,
}

#[derive(Debug)]
pub(super) struct Family {
    /// Decides the server. It is the first name of a view that reads no other, so that a new reader does not move the family.
    pub(super) name: String,
    /// All topics that its views read.
    pub(super) topics: BTreeSet<String>,
}

/// The place of a build in the topology.
#[derive(Debug, Clone)]
pub(super) struct Relatives {
    pub(super) family: Arc<Family>,
    /// The views that must stop at the build's cuts.
    pub(super) ancestors: Vec<Arc<ViewJob>>,
}

/// By the id of the build.
pub(super) type Topology = BTreeMap<String, Relatives>;

type Writers<'a> = BTreeMap<&'a str, &'a Arc<ViewJob>>;

fn sources_among<'a>(job: &'a ViewJob, writers: &Writers<'a>) -> Vec<&'a str> {
    job.definition.topics().into_iter().filter(|topic| writers.contains_key(topic)).collect()
}

/// These names, and all to which `next` leads from them.
fn reachable<'a>(mut open: Vec<&'a str>, next: impl Fn(&str) -> Vec<&'a str>) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    while let Some(name) = open.pop() {
        if found.insert(name) {
            open.extend(next(name));
        }
    }
    found
}

pub(super) fn topology(builds: &[ViewBuild]) -> Topology {
    let writers: Writers<'_> = builds
        .iter()
        .filter(|build| build.is_current)
        .map(|build| (&*build.job.definition.name, &build.job))
        .collect();

    let mut ancestors = Vec::new();
    let mut neighbours = BTreeMap::<&str, Vec<&str>>::new();
    let mut topics = BTreeMap::<&str, Vec<&str>>::new();
    for ViewBuild { job, .. } in builds {
        let sources =
            if job.definition.topics().len() > 1 { sources_among(job, &writers) } else { Vec::new() };
        let found = reachable(sources, |name| sources_among(writers[name], &writers));
        for ancestor in &found {
            neighbours.entry(ancestor).or_default().push(&job.definition.name);
        }
        neighbours.entry(&job.definition.name).or_default().extend(&found);
        topics.entry(&job.definition.name).or_default().extend(job.definition.topics());
        ancestors.push(found.iter().map(|name| Arc::clone(writers[name])).collect());
    }

    let mut families = BTreeMap::new();
    for &name in neighbours.keys() {
        if families.contains_key(name) {
            continue;
        }
        let members = reachable(vec![name], |name| neighbours[name].clone());
        let root = members.iter().find(|member| topics[*member].iter().all(|topic| !members.contains(topic)));
        let read = members.iter().flat_map(|member| &topics[member]).map(ToString::to_string);
        let family = Arc::new(Family { name: root.unwrap_or(&name).to_string(), topics: read.collect() });
        families.extend(members.iter().map(|member| (*member, Arc::clone(&family))));
    }

    let place = |(build, ancestors): (&ViewBuild, _)| {
        (
            build.id.clone(),
            Relatives { family: Arc::clone(&families[&*build.job.definition.name]), ancestors },
        )
    };
    builds.iter().zip(ancestors).map(place).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_sql_state::views::{Definition, ViewSource};
    use serde_json::Value;

    use super::*;

    /// The name of a view, followed by its sources.
    pub(in super::super) fn build(text: &str) -> ViewBuild {
        let mut words = text.split(' ').map(str::to_owned);
        let id = words.next().unwrap();
        let source = |topic| ViewSource {
            written: Value::Null,
            topic,
            is_latest: true,
            layout: Value::Null,
            ..ViewSource::default()
        };
        let definition =
            Definition { name: id.clone(), sources: words.map(source).collect(), ..Definition::default() };
        ViewBuild {
            id,
            job: Arc::new(ViewJob::new(definition, Vec::new(), 1, None, None, 1)),
            is_current: true,
        }
    }

    #[test]
    fn only_a_view_with_several_sources_binds_its_ancestors() {
        let found =
            topology(&["m orders", "n m", "p lines", "a n p", "chained a", "other orders lines"].map(build));
        let families: Vec<_> = found
            .iter()
            .map(|(id, place)| format!("{id}:{}:{}", place.family.name, place.ancestors.len()))
            .collect();
        assert_eq!(families.join(" "), "a:m:3 chained:chained:0 m:m:0 n:m:0 other:other:0 p:m:0");
        assert_eq!(Vec::from_iter(&found["p"].family.topics), ["lines", "m", "n", "orders", "p"]);
    }
}
