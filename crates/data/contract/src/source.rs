//! Where a broker gets the schemas of its contracts. The registry stands above the broker, so it is behind a trait.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use ottla_schema::{Referenced, SchemaType};

use crate::{Contract, UnusableSchema};

/// How a record names its schema.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wanted {
    /// By the id in its first bytes.
    Id(i32),
    /// By the GUID in a header.
    Guid([u8; 16]),
    /// Not at all: the latest version of this subject counts.
    Latest(Arc<str>),
}

/// Ends once the source has all schemas that were registered before, or with the reason why it has not.
pub type CatchUp = Pin<Box<dyn Future<Output = Result<(), String>> + Send>>;

/// A copy of the schema registry.
pub trait SchemaSource: Send + Sync {
    /// The schemas that the copy has for a name, never an empty list. Each context of the registry has its own ids; the default one comes
    /// first. It never waits, and has none before it has read the registry once.
    fn find(&self, wanted: &Wanted) -> Option<Arc<[Registered]>>;

    /// Reads the registry to its end.
    fn catch_up(&self) -> CatchUp;
}

/// A schema of the registry.
#[derive(Debug)]
pub struct Registered {
    /// Its id.
    pub id: i32,
    /// The subjects that lead to it, by the names that serializers give them: without a context, and also aliases.
    pub subjects: BTreeSet<String>,
    /// Its language.
    pub schema_type: SchemaType,
    text: String,
    references: Result<Vec<Referenced>, String>,
    contract: OnceLock<Result<Contract, UnusableSchema>>,
}

/// Whether the checker is compiled does not count.
impl PartialEq for Registered {
    fn eq(&self, other: &Self) -> bool {
        let Self { id, subjects, schema_type, text, references, contract: _ } = self;
        (id, subjects, schema_type, text, references)
            == (&other.id, &other.subjects, &other.schema_type, &other.text, &other.references)
    }
}

impl Registered {
    /// `references` has all schemas that it references, or why some are missing.
    pub const fn new(
        id: i32,
        subjects: BTreeSet<String>,
        schema_type: SchemaType,
        text: String,
        references: Result<Vec<Referenced>, String>,
    ) -> Self {
        Self { id, subjects, schema_type, text, references, contract: OnceLock::new() }
    }

    /// Its checker. It is compiled when it is first needed, since many topics check only ids.
    ///
    /// # Errors
    ///
    /// As [`Contract::compile`].
    pub fn contract(&self) -> Result<&Contract, &UnusableSchema> {
        let compile = || {
            let references = self.references.as_ref().map_err(|why| UnusableSchema(why.clone()))?;
            Contract::compile(self.schema_type, &self.text, references)
        };
        self.contract.get_or_init(compile).as_ref()
    }
}
