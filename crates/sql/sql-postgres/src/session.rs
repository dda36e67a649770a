//! The questions of one caller, whether this process answers them or the node's process for queries.

use std::sync::Arc;
use std::time::Duration;

use pgwire::api::Type;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::answer::{Answer, Description, Output, Work, timed_out, wait};
use crate::dialect::Parameter;
use crate::engine::Engine;
use crate::error::{QueryError, Result};
use crate::functions::nested_text::REMEDY;
use crate::notices::Notices;
use crate::process::QueryProcess;
use crate::settings::{Settings, TypeRules};
use crate::statement::Question;
use crate::times::Zone;
use crate::topics::Cluster;
use crate::views::lookup::Lookups;

/// The questions of one caller, with its settings.
pub struct Session {
    pub(crate) place: Place,
    pub(crate) settings: Settings,
    pub(crate) lookups: Lookups,
    /// How long one question may take, whatever the settings say.
    pub(crate) timeout: Duration,
}

/// Where the questions run.
pub(crate) enum Place {
    Here(Engine, Arc<Cluster>),
    /// With the logins of the caller.
    Child(Arc<QueryProcess>, Arc<Value>),
}

/// What is wanted of a question.
pub(crate) enum Task {
    Rows(Vec<Parameter>),
    /// Its columns, and the types of its parameters. These are the ones that the client has named.
    Description(Vec<Option<Type>>),
}

/// Without the logins, which have secrets.
impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Session").field(&self.settings.user).finish()
    }
}

impl Session {
    /// The zone in which times are read and printed.
    pub const fn zone(&self) -> &Zone {
        &self.settings.zone
    }

    /// Sets one of PostgreSQL's settings, such as `TimeZone`.
    ///
    /// # Errors
    ///
    /// The value is not valid, or not supported.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), QueryError> {
        self.settings.set(name, value)
    }

    /// Starts a question, and waits until its first rows are known.
    ///
    /// # Errors
    ///
    /// The question is not valid, or its topics cannot be read.
    pub async fn ask(&self, question: &Question) -> Result<Answer, QueryError> {
        self.start(question, Task::Rows(Vec::new())).await
    }

    /// The notice for a program that gets the nested values of a topic as `jsonb` without having asked for that type.
    pub fn nested_values_notice(&self, question: &Question, answer: &Answer) -> Option<String> {
        let column = answer.columns.iter().find(|column| column.postgres_type == Type::JSONB)?;
        let has_nested_field = answer.fields.iter().any(|(_, kind)| kind == "Json");
        let is_affected = has_nested_field
            && self.settings.type_rules() == TypeRules::Current
            && !question.mentions("jsonb");

        is_affected
            .then(|| format!("{} is jsonb, not text; write ::jsonb to confirm that. {REMEDY}", column.name))
    }

    fn deadline(&self, question: &Question) -> Instant {
        let limit = if question.waits() { Duration::MAX } else { self.timeout };
        let limit = self.settings.timeout.map_or(limit, |own| own.min(limit));
        Instant::now() + limit.min(Duration::from_secs(u32::MAX.into()))
    }

    /// Answers a query by its cached plan, if it has one that is still valid.
    pub(crate) fn look_up<'p>(
        &self,
        question: &Question,
        parameters: &'p [Parameter],
    ) -> impl Future<Output = Result<Option<Answer>>> + use<'p> {
        let lookup = self.lookups.get(question, self.settings.type_rules());
        let deadline = self.deadline(question);
        async move {
            let Some(lookup) = lookup else { return Ok(None) };
            tokio::time::timeout_at(deadline, lookup.run(parameters)).await.map_err(|_| timed_out())
        }
    }

    pub(crate) fn start(
        &self,
        question: &Question,
        task: Task,
    ) -> impl Future<Output = Result<Answer>> + use<> {
        let deadline = self.deadline(question);
        let ((described, description), (sender, rows), notices) =
            (oneshot::channel(), mpsc::channel(2), Notices::default());
        let asked = watch::Sender::default();
        let output = Output {
            described: Some(described),
            rows: sender,
            asked: asked.subscribe(),
            notices: notices.clone(),
        };
        let mut work: Work = match &self.place {
            Place::Here(engine, cluster) => {
                engine.start(cluster, &self.settings, question, task, output, deadline)
            }
            Place::Child(process, logins) => {
                process.start(logins, &self.settings, question, &task, output, deadline)
            }
        };
        async move {
            match wait(&work.runtime, deadline, description).await? {
                Ok(Description { parameters, columns, fields, lookup }) => {
                    Ok(Answer { parameters, columns, fields, lookup, rows, asked, work: Some(work), notices })
                }
                Err(_) => Err(work.finish().await.err().unwrap_or_else(timed_out)),
            }
        }
    }
}
