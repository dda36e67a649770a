//! Finds the schemas for the contracts of topics. Only the default context counts, since the id in a record names none.

use ottla_contract::{Registered, Wanted};

use super::{DEFAULT_CONTEXT, Guid, State, Subject};

impl State {
    /// The schema that a record names.
    pub(crate) fn registered(&self, wanted: &Wanted) -> Option<Registered> {
        let context = self.contexts.get(DEFAULT_CONTEXT)?;
        let id = match wanted {
            Wanted::Id(id) => *id,
            Wanted::Guid(guid) => *context.guids.get(&Guid(*guid))?,
            Wanted::Latest(subject) => self.live(&Subject::parse(subject, DEFAULT_CONTEXT)).next_back()?.1.id,
        };
        let identified = context.ids.get(&id)?;
        let live = identified.versions.iter().filter(|(subject, number)| {
            self.subjects
                .get(subject)
                .and_then(|versions| versions.get(number))
                .is_some_and(|version| !version.is_deleted)
        });
        let (subjects, content) =
            (live.map(|(subject, _)| subject.name.clone()).collect(), &identified.content);
        let references = self.referenced(&content.references, DEFAULT_CONTEXT).map_err(|error| error.message);
        Some(Registered::new(id, subjects, content.schema_type, content.text.clone(), references))
    }
}
