//! Checks the records of one batch against the contract of its topic.

use std::sync::Arc;

use ottla_client::schema_registry::{SchemaId, unframe};
use ottla_contract::{Contract, Registered, SchemaType, Wanted};
use ottla_log::validate::{Inspector, Passing, RejectedRecordsError};
use ottla_record::Record;

use super::rules::{Mode, PartRules, Strategy, TopicContract};
use super::{Contracts, Freshness};

/// The bytes of a header before the message index of Protobuf: a magic byte and the GUID.
const GUID_HEADER_BYTES: usize = 17;

/// A record that breaks the contract.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// Its number in the batch.
    pub index: u32,
    pub cause: String,
    /// Whether it makes the batch fail.
    pub is_refused: bool,
    /// Whether a schema that the node has yet to read could make it valid.
    may_be_stale: bool,
}

/// What becomes of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Append,
    /// Its refused [findings](Inspection::findings) say why.
    Refuse,
    /// It is inspected again once the schemas have caught up.
    Wait {
        may_refuse: bool,
    },
    /// The producer is to send it again.
    Retry(String),
}

/// A failed check of a key or value.
struct Failure {
    cause: String,
    /// Whether it is about the id, and not the content.
    is_of_id: bool,
    may_be_stale: bool,
}

impl Failure {
    const fn of_id(cause: String, may_be_stale: bool) -> Self {
        Self { cause, is_of_id: true, may_be_stale }
    }

    fn of_subject(Registered { id, .. }: &Registered, subject: &str) -> Self {
        Self::of_id(format!("has the schema {id}, which is not a version of the subject {subject}"), true)
    }
}

/// The checks of the keys, or of the values.
struct Part<'a> {
    rules: &'a PartRules,
    /// The schemas that the last record may mean. Most batches name only one id.
    last: Option<(Wanted, Option<Arc<[Registered]>>)>,
    /// The position of the one with the subject that is named after the topic.
    of_topic: Option<usize>,
    /// What needs no further check, unless a header names another schema.
    passing: Passing,
}

/// The inspection of one batch.
pub struct Inspection<'a> {
    contracts: &'a Contracts,
    topic: &'a str,
    freshness: &'a Freshness,
    key: Option<Part<'a>>,
    value: Option<Part<'a>>,
    /// The first findings that refuse, and the first that only warn.
    pub findings: Vec<Finding>,
    /// The number of records with a finding of each kind.
    pub refused: usize,
    pub warned: usize,
    /// Known once all records are inspected.
    pub verdict: Verdict,
}

impl<'a> Inspection<'a> {
    pub fn new(contracts: &'a Contracts, contract: &'a TopicContract, freshness: &'a Freshness) -> Self {
        let part = |rules| Part { rules, last: None, of_topic: None, passing: Passing::Nothing };
        Self {
            contracts,
            topic: &contract.topic,
            freshness,
            key: contract.key.as_ref().map(part),
            value: contract.value.as_ref().map(part),
            findings: Vec::new(),
            refused: 0,
            warned: 0,
            verdict: Verdict::Append,
        }
    }

    /// Adds the first finding of a record, or the first that refuses it.
    #[cold]
    fn add(&mut self, findings: [Option<Finding>; 2]) {
        let Some(finding) = findings.into_iter().flatten().min_by_key(|finding| !finding.is_refused) else {
            return;
        };
        let count = if finding.is_refused { &mut self.refused } else { &mut self.warned };
        *count += 1;
        if *count <= RejectedRecordsError::ERRORS_MAX {
            self.findings.push(finding);
        }
    }
}

impl Inspector for Inspection<'_> {
    fn inspect(&mut self, index: u32, record: &Record<'_>) -> [Passing; 2] {
        let (contracts, topic) = (self.contracts, self.topic);
        let finding = |part: &mut Option<Part<'_>>, bytes: Option<&[u8]>| {
            part.as_mut()?.finding(contracts, topic, index, record, bytes?)
        };
        if self.refused < RejectedRecordsError::ERRORS_MAX {
            let (key, value) = (finding(&mut self.key, record.key), finding(&mut self.value, record.value));
            if key.is_some() || value.is_some() {
                self.add([key, value]);
            }
        }
        [&self.key, &self.value].map(|part| part.as_ref().map_or(Passing::Everything, |part| part.passing))
    }

    fn admits(&mut self) -> bool {
        let is_doubtful = |is_refused| {
            self.findings.iter().any(|found| found.may_be_stale && found.is_refused == is_refused)
        };
        let may_refuse = self.refused > 0;
        let freshness = match self.freshness {
            _ if !is_doubtful(may_refuse) => Freshness::Fresh,
            Freshness::Unknown => self.contracts.paused(may_refuse).unwrap_or(Freshness::Unknown),
            known => known.clone(),
        };
        self.verdict = match &freshness {
            Freshness::Unknown => Verdict::Wait { may_refuse },
            Freshness::Unreadable(why) if may_refuse => {
                Verdict::Retry(format!("the contract cannot be checked now: {why}"))
            }
            _ if may_refuse => Verdict::Refuse,
            _ => Verdict::Append,
        };
        if let Freshness::Unreadable(why) = freshness {
            let doubtful = self.findings.iter_mut().filter(|found| found.may_be_stale);
            doubtful.for_each(|found| found.cause = format!("the record was not checked: {why}"));
        }
        self.verdict == Verdict::Append
    }
}

impl Part<'_> {
    fn finding(
        &mut self,
        contracts: &Contracts,
        topic: &str,
        index: u32,
        record: &Record<'_>,
        bytes: &[u8],
    ) -> Option<Finding> {
        let rules = self.rules;
        let header = record
            .headers
            .iter()
            .filter(|header| header.key == rules.header)
            .last()
            .and_then(|header| header.value);
        if header.is_none() && self.passing.has(Some(bytes)) {
            return None;
        }
        let Failure { cause, is_of_id, may_be_stale } = self.check(contracts, topic, bytes, header).err()?;
        let is_refused = rules.contract == Some(Mode::Enforce) || is_of_id && rules.needs_id;
        Some(Finding { index, cause: format!("the {} {cause}", rules.name), is_refused, may_be_stale })
    }

    fn check(
        &mut self,
        contracts: &Contracts,
        topic: &str,
        bytes: &[u8],
        header: Option<&[u8]>,
    ) -> Result<(), Failure> {
        let rules = self.rules;
        let Ok(framed) = unframe(bytes, header) else { return self.check_plain(contracts, bytes) };
        let (wanted, index) = match framed.schema {
            SchemaId::Id(id) => (Wanted::Id(id), &[][..]),
            SchemaId::Guid(guid) => (
                Wanted::Guid(guid),
                header.and_then(|header| header.get(GUID_HEADER_BYTES..)).unwrap_or_default(),
            ),
        };
        self.look_up(contracts, wanted);
        let Some((_, Some(schemas))) = &self.last else {
            let named = match framed.schema {
                SchemaId::Id(id) => format!("the schema id {id}"),
                SchemaId::Guid(guid) => format!("the schema GUID {:032x}", u128::from_be_bytes(guid)),
            };
            return Err(Failure::of_id(format!("has {named}, which is not in the schema registry"), true));
        };
        let schema = if rules.strategy == Strategy::Topic {
            &schemas[self.of_topic.ok_or_else(|| Failure::of_subject(&schemas[0], &rules.subject))?]
        } else {
            let indexed = if index.is_empty() { framed.payload } else { index };
            let mut named =
                schemas.iter().map(|schema| by_record_name(schema, rules.strategy, topic, indexed));
            let first = named.next().expect("a source finds no empty list");
            first.or_else(|failure| named.find_map(Result::ok).ok_or(failure))?
        };
        let id = schema.id;
        if rules.contract.is_some() {
            let checked = contract_of(schema, false)?.check_with_index(index, framed.payload);
            let cause = |violation| format!("breaks the schema {id}: {violation}");
            return checked.map_err(|violation| Failure {
                cause: cause(violation),
                is_of_id: false,
                may_be_stale: false,
            });
        }
        // The name of a Protobuf message depends on the bytes after the id.
        let id_decides = rules.strategy == Strategy::Topic || schema.schema_type != SchemaType::Protobuf;
        if id_decides && header.is_none() {
            self.passing = bytes.first_chunk().copied().map_or(Passing::Nothing, Passing::Starting);
        }
        Ok(())
    }

    /// Checks bytes without an id against the latest version of the subject, if that is a JSON Schema.
    fn check_plain(&mut self, contracts: &Contracts, bytes: &[u8]) -> Result<(), Failure> {
        let (rules, remedy) = (self.rules, "write it with a serializer of the schema registry");
        if rules.needs_id || rules.strategy != Strategy::Topic {
            return Err(Failure::of_id(format!("has no schema id: {remedy}"), false));
        }
        if !matches!(self.last, Some((Wanted::Latest(_), _))) {
            self.look_up(contracts, Wanted::Latest(Arc::clone(&rules.subject)));
        }
        let subject = &rules.subject;
        let cause = match self.last.as_ref().and_then(|(_, schemas)| schemas.as_deref()?.first()) {
            Some(schema) if schema.schema_type == SchemaType::Json => {
                let contract = contract_of(schema, false)
                    .map_err(|failure| Failure { may_be_stale: true, ..failure })?;
                let Err(violation) = contract.check(bytes) else { return Ok(()) };
                format!("breaks the latest schema of {subject}: {violation}")
            }
            Some(schema) => {
                format!("has no schema id, and {subject} is in {}: {remedy}", schema.schema_type.name())
            }
            None => format!(
                "has no schema id, and the subject {subject} has no schema: register a schema, such \
                 as the one that ottla schema infer proposes"
            ),
        };
        Err(Failure { cause, is_of_id: false, may_be_stale: true })
    }

    fn look_up(&mut self, contracts: &Contracts, wanted: Wanted) {
        if self.last.as_ref().is_none_or(|(last, _)| *last != wanted) {
            let schemas = contracts.source.get().and_then(|source| source.find(&wanted));
            let has_subject = |schema: &Registered| schema.subjects.contains(&*self.rules.subject);
            self.of_topic = schemas.as_deref().and_then(|schemas| schemas.iter().position(has_subject));
            self.last = Some((wanted, schemas));
        }
    }
}

/// The schema, if it is a version of the subject that is named after its record.
fn by_record_name<'a>(
    schema: &'a Registered,
    strategy: Strategy,
    topic: &str,
    indexed: &[u8],
) -> Result<&'a Registered, Failure> {
    let name = contract_of(schema, true)?.record_name(indexed).ok_or_else(|| {
        Failure::of_id(
            format!("has the schema {}, which has no record name from which to derive a subject", schema.id),
            false,
        )
    })?;
    let subject = if strategy == Strategy::Record { name.to_owned() } else { format!("{topic}-{name}") };
    if schema.subjects.contains(&subject) { Ok(schema) } else { Err(Failure::of_subject(schema, &subject)) }
}

fn contract_of(schema: &Registered, is_of_id: bool) -> Result<&Contract, Failure> {
    let remedy = if is_of_id { "use topic-based subject names" } else { "check only ids" };
    schema.contract().map_err(|why| Failure {
        cause: format!(
            "has the schema {}, which cannot be checked: {why}. Change the schema, or {remedy}",
            schema.id
        ),
        is_of_id,
        may_be_stale: false,
    })
}
