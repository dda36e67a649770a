//! The steps of a view, each after those that it reads.

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::SchemaRef;
use ottla_service::ServiceClient;
use ottla_sql_state::Failure;
use ottla_sql_state::state::{Committed, SortKeys, VectorMemory};
use ottla_sql_state::views::{
    Circuit, CircuitTask, Definition, Inherited, ModelSignature, Person, Progress, Scan, StoredRow,
    TimedSource, ViewRecord,
};

use super::delta::Formula;
use super::frontier::Watermarks;
use super::index::{self, RowIndex};
use super::operators::expiry::Expiry;
use super::operators::inference::Inference;
use super::operators::result::{Keys, ViewRows, numbered_key, row_name};
use super::operators::{Operator, Place};
use super::source::SourcePlan;
use super::task::{Chunks, ViewTask};
use super::tree::Space;
use crate::error::{QueryError, Result};

#[derive(Debug)]
pub(crate) struct ViewCircuit {
    pub(crate) definition: Definition,
    pub(super) sources: Vec<SourcePlan>,
    /// The last one has the `rows`.
    pub(super) nodes: Vec<Node>,
    pub(super) rows: Arc<ViewRows>,
    pub(super) stores: Vec<StoredPart>,
    /// What its creator should know about the query.
    pub(super) warnings: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) work: Work,
    pub(super) inputs: Vec<usize>,
    pub(super) schema: SchemaRef,
    pub(super) expiries: Vec<Expiry>,
}

#[derive(Debug)]
pub(super) enum Work {
    /// The records of the source with this index.
    Read(usize),
    /// One row without columns.
    Unit,
    Map(Vec<Formula>),
    Filter(Formula),
    Union,
    Run(Arc<dyn Operator>),
}

/// What decides the number of some rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Growth {
    Fixed,
    /// The records within a time from now.
    Period,
    /// The rows that a later record can still change.
    Watermark,
    Keys,
    Records,
}

/// A part of the state, for `EXPLAIN`.
#[derive(Debug)]
pub(super) struct StoredPart {
    pub(super) step: String,
    pub(super) content: &'static str,
    pub(super) growth: Growth,
}

impl Node {
    pub(super) fn operator<T: Operator>(&self) -> Option<&T> {
        let Work::Run(operator) = &self.work else { return None };
        (&**operator as &dyn Any).downcast_ref()
    }
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        Self(error.message)
    }
}

impl ViewCircuit {
    fn of(circuit: &dyn Circuit) -> Result<&Self> {
        (circuit as &dyn Any)
            .downcast_ref()
            .ok_or_else(|| QueryError::unsupported("the state of another kind of view"))
    }

    pub(super) const fn result_space(&self) -> Space {
        Space(self.nodes.len() - 1, 0)
    }

    /// The answer to `EXPLAIN`.
    pub(crate) fn explained(&self) -> Result<RecordBatch> {
        let growth = |part: &StoredPart| match part.growth {
            Growth::Fixed => "limited",
            Growth::Period => "limited by now()",
            Growth::Watermark => "limited by the watermark",
            Growth::Keys => "without a limit: with each new key",
            Growth::Records => "without a limit: with each record",
        };
        let column = |text: &dyn Fn(&StoredPart) -> &str| -> ArrayRef {
            Arc::new(StringArray::from_iter_values(self.stores.iter().map(text)))
        };
        let (steps, contents) = (column(&|part| &part.step), column(&|part| part.content));
        Ok(RecordBatch::try_from_iter([
            ("step", steps),
            ("keeps", contents),
            ("grows", column(&|part| growth(part))),
        ])?)
    }
}

impl Circuit for ViewCircuit {
    fn definition(&self) -> &Definition {
        &self.definition
    }

    fn task(
        self: Arc<Self>,
        number: i32,
        count: i32,
        registry: Option<ServiceClient>,
    ) -> Box<dyn CircuitTask> {
        Box::new(ViewTask::new(self, Place { number, count }, registry))
    }

    fn keeps_rows(&self) -> bool {
        self.rows.keys != Keys::Numbers
    }

    fn follows_clock(&self) -> bool {
        self.nodes.iter().any(|node| matches!(&node.work, Work::Run(operator) if operator.follows_clock()))
    }

    fn timed_sources(&self) -> Vec<TimedSource> {
        let timed = |(source, plan): (usize, &SourcePlan)| {
            Some(TimedSource { source, topic: plan.topic, rule: plan.watermark? })
        };
        self.sources.iter().enumerate().filter_map(timed).collect()
    }

    fn announcements(&self, watermarks: &[(usize, i64)]) -> Vec<Vec<u8>> {
        let watermarks = Watermarks(watermarks.to_vec());
        let mut messages = Vec::new();
        let mut chunks = Chunks::default();
        for (index, node) in self.nodes.iter().enumerate() {
            if !node.expiries.is_empty()
                || matches!(&node.work, Work::Run(operator) if operator.follows_watermarks())
            {
                chunks.add_watermarks(index, &watermarks);
                messages.append(&mut chunks.0);
            }
        }
        messages
    }

    fn has_query(&self, query: &str) -> bool {
        super::statement::is_same_query(&self.definition.query, query)
    }

    fn period_of(&self, topic: &str, now: i64) -> Option<i64> {
        self.period(topic, now)
    }

    fn plan_inheritance(
        &self,
        old: &dyn Circuit,
        topics: &mut BTreeSet<String>,
        after_clock_step: bool,
    ) -> Result<(), Failure> {
        Ok(self.check_inheritance(Self::of(old)?, topics, after_clock_step)?)
    }

    fn inherit(
        &self,
        old: &dyn Circuit,
        entries: &Committed,
        (number, count): (i32, i32),
        without: Option<&dyn Person>,
        each: &mut dyn FnMut(i32, Vec<u8>) -> bool,
    ) -> Result<Inherited, Failure> {
        Ok(self.convert_state(Self::of(old)?, entries, Place { number, count }, without, each)?)
    }

    fn traces(&self, person: &dyn Person) -> bool {
        self.is_traced(person)
    }

    fn shows(&self, person: &dyn Person) -> bool {
        self.is_traced_throughout(person)
    }

    fn rows_of<'a>(&'a self, person: &'a dyn Person) -> Box<dyn Fn(&str) -> bool + Send + Sync + 'a> {
        Box::new(self.row_test(person))
    }

    fn inherits_source(&self, source: usize) -> bool {
        self.sources.get(source).is_some_and(|source| self.definition.sources[source.index].is_inherited)
    }

    fn numbered_key(&self, task: i32, number: i64) -> Vec<u8> {
        numbered_key(task, number)
    }

    fn number_of(&self, key: &[u8]) -> Option<i64> {
        row_name(key)?.parse().ok()
    }

    fn row(&self, entries: &Committed, progress: &Progress, key: &[u8]) -> Result<StoredRow, Failure> {
        Ok(self.rows.row(self.result_space(), entries, progress, key)?)
    }

    fn stored_answer(&self, entries: &Committed, signature: &ModelSignature, input: &str) -> Option<String> {
        self.nodes.iter().enumerate().find_map(|(index, node)| {
            let operator =
                node.operator::<Inference>().filter(|operator| *operator.call.model == *signature)?;
            operator.stored_answer(entries, index, input)
        })
    }

    fn index(&self, columns: &[String]) -> Result<Arc<dyn SortKeys>, Failure> {
        Ok(Arc::new(RowIndex::new(self, columns)?))
    }

    fn scan(
        &self,
        entries: &Committed,
        scan: &Scan,
        memory: &Arc<VectorMemory>,
        each: &mut dyn FnMut(&[u8], Vec<u8>) -> bool,
    ) -> Result<bool, Failure> {
        Ok(index::scan(self, entries, scan, memory, each)?)
    }

    fn each_row(
        &self,
        entries: &Committed,
        task: i32,
        each: &mut dyn FnMut(ViewRecord) -> bool,
    ) -> Result<(), Failure> {
        Ok(self.rows.each_row(self.result_space(), entries, task, each)?)
    }
}
