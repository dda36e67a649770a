//! The topics and views that a view reads.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::{
    ArrayRef, AsArray, BinaryArray, BooleanArray, Int64Array, RecordBatch, TimestampMicrosecondArray,
};
use datafusion::arrow::datatypes::{DataType, Field, Int64Type, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, TableType};
use datafusion::physical_plan::ExecutionPlan;
use ottla_client::consumer::ConsumerRecord;
use ottla_service::ServiceClient;
use ottla_sql_state::views::{Definition, Event, RowCodec, Truncation, ViewSource, WatermarkRule};
use serde_json::{Value, json};

use super::compile::formula;
use super::delta::{Delta, Failures, Formula, RecordId, batch, schema_of};
use super::json::{Fields, fields_of, read_objects};
use super::refusal;
use crate::cells::Cells;
use crate::dialect::{self, EVENT_TIME, Records, TableFacts, TableName};
use crate::error::{QueryError, Result, code};
use crate::functions::Context;
use crate::relations::source::SourceSpec;
use crate::topics::markers::Markers;
use crate::topics::{StoredDecoder, StoredLayout, View, arrays, is_overlap, is_repeated};

/// Of the columns that a source of latest rows has after those in use: whether the record deletes its key, its time, and its offset. The
/// columns of the key follow.
pub(super) const TIME: usize = 1;
pub(super) const KEY: usize = 3;

/// The number of columns after the key: the record's partition, the count of a row without a key, and its values that have not fitted.
pub(super) const DETAILS: usize = 3;

/// Stands for a source in the plan.
#[derive(Debug)]
pub(crate) struct SourceTable {
    /// Its place in the definition.
    pub(super) index: usize,
    schema: SchemaRef,
    format: Format,
    /// Each is some columns that tell its rows apart.
    pub(super) keys: Vec<Vec<usize>>,
    /// For a source with a watermark: the value of its last column, from the others.
    pub(super) event_time: Option<(Expr, WatermarkRule)>,
}

#[derive(Debug, Clone)]
enum Format {
    Topic(Box<StoredLayout>),
    View(Fields, Arc<RowCodec>),
}

/// How the records of a source become rows.
#[derive(Debug)]
pub(super) struct SourcePlan {
    pub(super) index: usize,
    /// The number of its topic.
    pub(super) topic: usize,
    pub(super) is_latest: bool,
    /// Whether the rows of repeated snapshots are left out, as they are in a query.
    skips_repeated: bool,
    truncations: Vec<Truncation>,
    /// The columns of the table that are in use.
    pub(super) used: Vec<usize>,
    pub(super) names: Vec<String>,
    /// The value of its last column, if that is the event time.
    pub(super) event_time: Option<Formula>,
    /// Set if the view separates the late rows. It then gets either those or the others.
    pub(super) watermark: Option<WatermarkRule>,
    pub(super) wants_late: bool,
    pub(super) has_versions: bool,
    pub(super) schema: SchemaRef,
    format: Format,
}

pub(super) struct SourceReader {
    schema: SchemaRef,
    decoder: Decoder,
    event_time: Option<Formula>,
    has_versions: bool,
    is_latest: bool,
    skips_repeated: bool,
}

enum Decoder {
    Topic(Box<StoredDecoder>),
    View(Fields, Arc<RowCodec>),
}

/// The rows of some records.
pub(crate) struct Decoded {
    pub(crate) rows: RecordBatch,
    pub(crate) misfits: i64,
    pub(crate) problems: Vec<String>,
    /// Whether the view may have had some of the rows before.
    pub(crate) has_overlap: bool,
    pub(crate) markers: Markers,
    /// See [`Delta::records`](super::delta::Delta::records).
    pub(crate) records: Vec<RecordId>,
    /// Whether they need other columns than the view has.
    pub(crate) is_narrow: bool,
    /// One for each row, if the source has a watermark.
    pub(crate) events: Vec<Event>,
    pub(crate) is_late: Vec<bool>,
}

/// A name in a query, as a definition stores it.
pub(crate) fn written(name: &TableName) -> Result<Value> {
    match name {
        TableName::Topic(name, View::Named) => Ok(json!(["name", name])),
        TableName::Topic(name, View::History) => Ok(json!(["history", name])),
        TableName::Topic(name, View::Latest) => Ok(json!(["latest", name])),
        TableName::OfDatabase(name) => Ok(json!(["database", name])),
        TableName::Source(name, Records::Of(View::Latest)) => Ok(json!(["sourceRows", name])),
        TableName::Source(name, Records::Of(View::Named | View::History)) => Ok(json!(["source", name])),
        TableName::Source(name, Records::Late) => Ok(json!(["late", name])),
        TableName::Source(_, Records::Of(View::LatestAt(_))) | TableName::Topic(_, View::LatestAt(_)) => {
            Err(refusal("latest() with a timestamp", "use history() with a condition on _time instead"))
        }
        TableName::Catalog(_, name) => Err(refusal(name, "it can read only topics and other views")),
    }
}

impl SourceTable {
    pub(crate) fn new(index: usize, definition: &Definition, context: &Context) -> Result<Self> {
        let source = &definition.sources[index];
        let (mut fields, format, keys): (Vec<Field>, _, _) = if let Some(shape) = &source.view {
            let fields = fields_of(shape, context)?;
            let place = |name: &String| fields.iter().position(|(own, _)| own == name);
            let key = shape.key.as_ref().and_then(|key| key.iter().map(place).collect());
            (
                fields
                    .iter()
                    .map(|(name, data_type)| {
                        Field::new(name, data_type.clone(), true).with_metadata(arrays::metadata(shape, name))
                    })
                    .collect(),
                Format::View(fields, RowCodec::new(&shape.schemas).into()),
                key.into_iter().collect(),
            )
        } else {
            let unknown = || {
                QueryError::new(
                    code::UNSUPPORTED,
                    format!("this release cannot read {} as the view's definition specifies", source.topic),
                )
            };
            let layout = StoredLayout::from_json(&source.layout, context.zone(), context.now / 1000)
                .ok_or_else(unknown)?;
            let keys = if source.is_latest { layout.keys() } else { Vec::new() };
            (layout.fields(), Format::Topic(layout.into()), keys)
        };

        let mut event_time = None;
        if let Some("source" | "late") = source.written[0].as_str()
            && let Some(relation) =
                definition.relations.iter().find(|relation| source.written[1] == *relation.name)
            && let spec = SourceSpec::parse(&relation.text)?
            && let Some((_, rule)) = spec.watermark
        {
            let time = dialect::event_time(&spec, &fields, context)?;
            fields.push(Field::new(EVENT_TIME, time.data_type, true));
            event_time = Some((time.expr, rule));
        }
        Ok(Self { index, schema: Arc::new(Schema::new(fields)), format, keys, event_time })
    }

    pub(super) fn facts(&self) -> TableFacts {
        let name = |index: &usize| self.schema.field(*index).name().clone();
        let nested =
            if let Format::Topic(layout) = &self.format { layout.nested.clone() } else { Default::default() };
        TableFacts { keys: self.keys.iter().map(|key| key.iter().map(name).collect()).collect(), nested }
    }

    /// The formula for the event time if that is in use, whose columns then are in use, too.
    fn event_time_for(&self, used: &mut BTreeSet<usize>) -> Result<Option<Formula>> {
        let Some((time, _)) =
            self.event_time.as_ref().filter(|_| used.contains(&(self.schema.fields().len() - 1)))
        else {
            return Ok(None);
        };
        used.extend(time.column_refs().iter().filter_map(|column| self.schema.index_of(&column.name).ok()));
        formula(time, &DFSchema::try_from(self.schema.project(&Vec::from_iter(used.iter().copied()))?)?)
            .map(Some)
    }

    pub(super) fn plan(
        &self,
        source: &ViewSource,
        topic: usize,
        mut used: BTreeSet<usize>,
    ) -> Result<SourcePlan> {
        let wants_late = source.written[0] == "late";
        used.extend(wants_late.then(|| self.schema.fields().len() - 1));
        let event_time = self.event_time_for(&mut used)?;

        let mut types: Vec<DataType> =
            used.iter().map(|index| self.schema.field(*index).data_type().clone()).collect();
        if source.is_latest {
            types.extend([DataType::Boolean, DataType::Int64, DataType::Int64]);
            match &self.format {
                Format::Topic(layout) => types.extend(layout.key_types()),
                Format::View(..) => types.push(DataType::Binary),
            }
            types.extend([const { DataType::Int64 }; DETAILS]);
        }
        let (index, is_latest, format) = (self.index, source.is_latest, self.format.clone());
        Ok(SourcePlan {
            index,
            topic,
            is_latest,
            skips_repeated: !is_latest && source.written[0] != "history",
            truncations: source.truncations.clone(),
            watermark: self.event_time.as_ref().map(|(_, rule)| *rule),
            event_time,
            wants_late,
            has_versions: self.event_time.as_ref().is_some_and(|(_, rule)| rule.has_versions),
            names: used.iter().map(|index| self.schema.field(*index).name().clone()).collect(),
            used: used.into_iter().collect(),
            schema: schema_of(&types),
            format,
        })
    }
}

#[async_trait]
impl TableProvider for SourceTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    async fn scan(
        &self,
        _: &dyn Session,
        _: Option<&Vec<usize>>,
        _: &[Expr],
        _: Option<usize>,
    ) -> datafusion::error::Result<Arc<dyn ExecutionPlan>> {
        Err(not_constant().into())
    }
}

pub(super) fn not_constant() -> QueryError {
    refusal("a limit, a frame or a window that depends on a table or on the current time", "write a constant")
}

impl SourcePlan {
    pub(super) const fn is_view(&self) -> bool {
        matches!(self.format, Format::View(..))
    }

    pub(super) fn reader(&self, registry: Option<ServiceClient>) -> SourceReader {
        let computed = usize::from(self.event_time.is_some());
        let fields = self.schema.fields();
        let decoded = Arc::new(Schema::new(&fields[..fields.len() - computed]));
        let decoder = match &self.format {
            Format::Topic(layout) => Decoder::Topic(
                layout
                    .decoder(
                        &self.used[..self.used.len() - computed],
                        (self.is_latest, &self.truncations),
                        &decoded,
                        registry,
                    )
                    .into(),
            ),
            Format::View(fields, codec) => Decoder::View(
                self.used.iter().map(|index| fields[*index].clone()).collect(),
                Arc::clone(codec),
            ),
        };
        SourceReader {
            schema: Arc::clone(&self.schema),
            decoder,
            is_latest: self.is_latest,
            event_time: self.event_time.clone(),
            has_versions: self.has_versions,
            skips_repeated: self.skips_repeated,
        }
    }

    /// Gives the rows no earlier time than the records before them had, which another task may have decoded.
    pub(super) fn after(&self, rows: RecordBatch, highest: &mut i64) -> Result<RecordBatch> {
        if !self.is_latest {
            return Ok(rows);
        }
        let (mut columns, index) = (rows.columns().to_vec(), self.used.len() + TIME);
        let times: Int64Array = columns[index].as_primitive::<Int64Type>().unary(|time| time.max(*highest));
        *highest = times.values().last().copied().unwrap_or(*highest);
        columns[index] = Arc::new(times);
        batch(&self.schema, columns, rows.num_rows())
    }
}

impl Decoded {
    fn add_event_time<'a>(
        &mut self,
        time: &Formula,
        has_versions: bool,
        schema: &SchemaRef,
        records: impl Iterator<Item = &'a ConsumerRecord<'a>>,
    ) -> Result<()> {
        let count = self.rows.num_rows();
        let mut failures = Failures::default();
        let mut column = Delta::new(self.rows.clone(), vec![1; count])
            .evaluate(std::slice::from_ref(time), &mut failures)?;
        self.misfits += failures.weight;
        self.problems.extend(failures.first);

        let times = Cells::new(&column[0])?;
        for (record, time) in records.zip(times.iter()) {
            self.events.push(Event {
                timestamp: record.timestamp().0.saturating_mul(1000),
                time: (!time.is_null()).then(|| time.int()),
            });
        }
        if let (true, DataType::Timestamp(_, zone)) = (has_versions, &time.data_type) {
            let times = self.events.iter().map(|event| event.time.unwrap_or(event.timestamp));
            column[0] =
                Arc::new(TimestampMicrosecondArray::from_iter_values(times).with_timezone_opt(zone.clone()));
        }
        self.rows = batch(schema, [self.rows.columns(), &column].concat(), count)?;
        Ok(())
    }
}

impl SourceReader {
    pub(super) async fn read(&mut self, records: &[ConsumerRecord<'_>]) -> Result<Decoded> {
        let (fields, codec) = match &mut self.decoder {
            Decoder::Topic(decoder) => {
                let is_wanted = |record: &ConsumerRecord<'_>| !(self.skips_repeated && is_repeated(record));
                let mut decoded = decoder.read(records, is_wanted).await?;
                if let Some(time) = &self.event_time {
                    decoded.add_event_time(
                        time,
                        self.has_versions,
                        &self.schema,
                        records.iter().filter(|record| is_wanted(record)),
                    )?;
                }
                if let Some(of_rows) = decoded.rows.columns().last().filter(|_| self.is_latest) {
                    // The operator counts these for as long as their rows exist.
                    let counted: i64 = of_rows.as_primitive::<Int64Type>().values().iter().sum();
                    return Ok(Decoded { misfits: decoded.misfits - counted, ..decoded });
                }
                return Ok(Decoded {
                    records: records.iter().filter(|record| is_wanted(record)).map(RecordId::of).collect(),
                    has_overlap: self.skips_repeated && records.iter().any(is_overlap),
                    ..decoded
                });
            }
            Decoder::View(fields, codec) => (fields, codec),
        };
        let rows = Vec::from_iter(
            records.iter().map(|record| record.value().map(|value| codec.decode(value).unwrap_or_default())),
        );
        let values = rows.iter().map(Option::as_deref);
        let (mut columns, misfits) = read_objects(values.clone(), fields)?;
        let of_row = |value| {
            if misfits == 0 {
                Ok(0)
            } else {
                read_objects([value].into_iter(), fields).map(|(_, count)| count)
            }
        };
        let zeros = Arc::new(Int64Array::from_value(0, records.len()));
        let own: [ArrayRef; KEY + 1 + DETAILS] = [
            Arc::new(records.iter().map(|record| Some(record.value().is_none())).collect::<BooleanArray>()),
            Arc::clone(&zeros) as _,
            Arc::new(Int64Array::from_iter_values(records.iter().map(|record| record.offset().0))),
            Arc::new(records.iter().map(ConsumerRecord::key).collect::<BinaryArray>()),
            Arc::clone(&zeros) as _,
            zeros,
            Arc::new(Int64Array::from(values.map(of_row).collect::<Result<Vec<_>>>()?)),
        ];
        columns.extend(own);
        let problem = |record: &ConsumerRecord<'_>| {
            format!("values of the view {} do not fit its column types", record.topic())
        };
        let problems = records.first().filter(|_| misfits > 0).map(problem).into_iter().collect();
        Ok(Decoded {
            rows: batch(&self.schema, columns, records.len())?,
            misfits: 0,
            markers: Markers::default(),
            records: Vec::new(),
            problems,
            is_narrow: false,
            events: Vec::new(),
            is_late: Vec::new(),
            has_overlap: false,
        })
    }

    pub(super) fn update(&self, source: &mut ViewSource) {
        if let Decoder::Topic(decoder) = &self.decoder {
            decoder.update(source);
        }
    }
}
