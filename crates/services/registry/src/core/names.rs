//! Finds the subject that a request means: resolves aliases, and searches other contexts for names without a context.

use std::collections::BTreeMap;

use serde_json::Value;

use super::list::Readable;
use super::state::State;
use super::subject::{DEFAULT_CONTEXT, Subject};

impl State {
    /// The subject in the `alias` configuration of `subject`, or `subject` itself.
    pub fn aliased(&self, subject: Subject) -> Subject {
        match self.alias_of(&subject) {
            Some(alias) => Subject::parse(alias, &subject.context),
            None => subject,
        }
    }

    fn alias_of(&self, subject: &Subject) -> Option<&str> {
        let config = self.configs.get(&Some(subject.clone()))?;
        config.get("alias").and_then(Value::as_str).filter(|alias| !alias.is_empty())
    }

    /// The aliases of each subject.
    pub(super) fn aliases(&self, readable: Readable<'_>) -> BTreeMap<Subject, Vec<&Subject>> {
        let mut aliases: BTreeMap<Subject, Vec<&Subject>> = BTreeMap::new();
        for subject in self.configs.keys().flatten() {
            if let Some(alias) = self.alias_of(subject).filter(|_| readable(subject)) {
                aliases.entry(Subject::parse(alias, &subject.context)).or_default().push(subject);
            }
        }
        aliases
    }

    /// The subject itself and, if its name has no context, the subjects with this name in the other contexts. Confluent's registry uses the
    /// first one that has the requested schema.
    pub(super) fn namesakes(&self, subject: &Subject) -> impl Iterator<Item = Subject> {
        let is_plain = subject.context == DEFAULT_CONTEXT && !subject.name.is_empty();
        let contexts = self.context_names().skip(1).filter(move |_| is_plain);
        let others =
            contexts.map(|context| Subject { context: context.to_owned(), name: subject.name.clone() });
        std::iter::once(subject.clone()).chain(others)
    }

    /// The subject in whose context an id is looked up: the first namesake with the id, or `subject`.
    pub fn holder_of(&self, id: i32, subject: Subject) -> Subject {
        let holds = |candidate: &Subject| {
            let identified = self.contexts.get(&candidate.context).and_then(|context| context.ids.get(&id));
            identified.is_some_and(|identified| {
                identified.versions.iter().any(|(holder, _)| **holder == *candidate)
            })
        };
        let found = self.namesakes(&subject).find(holds);
        found.unwrap_or(subject)
    }
}
