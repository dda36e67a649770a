//! A topic as a table of DataFusion, and its scan.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::catalog::view::ViewTable;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::stats::Precision;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Statistics, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::error::{DataFusionError, Result as FusionResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Expr, ExprFunctionExt, LogicalPlanBuilder, TableProviderFilterPushDown, TableType, cast, ident,
};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties, StatisticsArgs,
};
use futures_util::{TryStreamExt, stream};

use super::View;
use super::cluster::{Cluster, Offsets, Topic};
use super::decode::{Decoder, is_overlap, is_repeated, overlap_notice, repeated_rows_notice};
use super::layout::{Column, Extras, Layout, Origin};
use super::read::RangeReader;
use super::schemas::WriterSchemas;
use super::seek::Bounds;
use super::values::Kind;
use crate::error::{QueryError, Result, code};
use crate::notices::Notices;
use crate::times::Zone;

/// Fewer offsets than this are not worth another reader.
const OFFSETS_OF_READER_MIN: i64 = 50_000;

/// Columns that only `latest` uses. No field has such a name in practice.
const INNER_COLUMNS: [(&str, Kind, Origin); 3] = [
    ("\0progress", Kind::Long, Origin::Progress),
    ("\0offset", Kind::Long, Origin::Offset),
    ("\0deleted", Kind::Bool, Origin::IsDeleted),
];

/// The further ones for a captured table without a key.
const KEYLESS_COLUMNS: [(&str, Kind, Origin); 2] =
    [("\0row", Kind::Text, Origin::Identity), ("\0count", Kind::Long, Origin::Count)];

/// The records of a topic. For `latest`, those with a key and up to its time.
#[derive(Debug, Clone)]
pub(super) struct TopicTable {
    cluster: Arc<Cluster>,
    topic: Arc<Topic>,
    layout: Arc<Layout>,
    columns: Vec<Column>,
    schema: SchemaRef,
    view: View,
    notices: Notices,
}

#[derive(Debug, Clone)]
struct TopicScan {
    /// With only the columns in use.
    table: TopicTable,
    /// What each reader reads.
    parts: Vec<Offsets>,
    times_ms: RangeInclusive<i64>,
    /// Set if compaction may have removed what the state at a time needs.
    compaction: Option<Arc<CompactionSigns>>,
    properties: Arc<PlanProperties>,
}

/// Compaction removes a record only for a later one. So it has done no harm unless both signs are there.
#[derive(Debug, Default)]
struct CompactionSigns {
    has_gap: AtomicBool,
    has_later_record: AtomicBool,
}

struct Reader {
    scan: TopicScan,
    records: RangeReader,
    decoder: Decoder,
}

impl TopicTable {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        topic: Arc<Topic>,
        layout: Arc<Layout>,
        extras: Extras,
        view: View,
        zone: Zone,
        notices: Notices,
    ) -> Self {
        let mut columns = layout.columns(extras);
        if view.is_latest() {
            columns.extend(INNER_COLUMNS.map(|(name, kind, origin)| Column {
                name: name.to_owned(),
                kind,
                origin,
            }));
        }
        if view.is_latest() && layout.lacks_keys {
            columns.extend(KEYLESS_COLUMNS.map(|(name, kind, origin)| Column {
                name: name.to_owned(),
                kind,
                origin,
            }));
        }
        let fields: Vec<_> =
            columns.iter().map(|column| super::arrays::field_of(column, &layout.arrays, &zone)).collect();
        Self { cluster, topic, layout, columns, schema: Arc::new(Schema::new(fields)), view, notices }
    }

    /// The user needs to know of skipped rows only if their originals may be gone, or if the query looks at single records.
    fn warn_of_repeated_rows(&self, has_met_gap: bool) {
        let is_cut = has_met_gap || self.topic.offsets.values().any(|range| range.start > 0);
        let names_records =
            self.columns.iter().any(|column| matches!(column.origin, Origin::Offset | Origin::Headers));

        if is_cut || names_records {
            self.notices.add(repeated_rows_notice(&self.topic.name));
        }
    }

    /// The last record of each key, without those that delete it.
    pub(super) fn latest(self) -> Result<Arc<dyn TableProvider>> {
        let name = self.topic.name.clone();
        // Nothing orders the changes and the snapshots of such a table between partitions.
        if self.layout.lacks_keys && self.layout.unwraps_changes && self.topic.offsets.len() == 1 {
            return self.counted_rows();
        }
        if self.layout.lacks_keys {
            let remedy = format!(
                "SELECT DISTINCT ON (id) * FROM \"{name}\" ORDER BY id, _time DESC takes the last of each id"
            );
            return Err(QueryError::new(
                code::INVALID,
                format!("latest() requires keys, but the records of {name} have none; {remedy}"),
            ));
        }
        let all: Vec<Expr> = self.columns.iter().map(|column| ident(&column.name)).collect();
        let is_of_key =
            |column: &&Column| matches!(column.origin, Origin::Key | Origin::WindowStart | Origin::WindowEnd);
        let key: Vec<Expr> =
            self.columns.iter().filter(is_of_key).map(|column| ident(&column.name)).collect();
        let shown = all[..all.len() - INNER_COLUMNS.len()].to_vec();
        let [progress, offset, is_deleted] = INNER_COLUMNS.map(|(name, ..)| ident(name));
        let order =
            key.iter().cloned().chain([progress, offset]).map(|column| column.sort(false, false)).collect();
        let records =
            LogicalPlanBuilder::scan(TableReference::bare(name), provider_as_source(Arc::new(self)), None)?;
        let plan =
            records.distinct_on(key, all, Some(order))?.filter(!is_deleted)?.project(shown)?.build()?;
        Ok(Arc::new(ViewTable::new(plan, None)))
    }

    /// Each row of a table without a key, as often as it was inserted and not deleted.
    fn counted_rows(self) -> Result<Arc<dyn TableProvider>> {
        let shown: Vec<Expr> = self
            .columns
            .iter()
            .filter(|column| !column.name.starts_with('\0'))
            .map(|column| ident(&column.name))
            .collect();
        let [_, offset, _] = INNER_COLUMNS.map(|(name, ..)| ident(name));
        let [row, count] = KEYLESS_COLUMNS.map(|(name, ..)| ident(name));
        let copies = Expr::from(WindowFunction::new(sum_udaf(), vec![count.clone()]))
            .partition_by(vec![row.clone()])
            .build()?;
        let rank = row_number()
            .partition_by(vec![row])
            .order_by(vec![count.sort(false, false), offset.sort(false, false)])
            .build()?;

        let records = LogicalPlanBuilder::scan(
            TableReference::bare(&*self.topic.name),
            provider_as_source(Arc::new(self)),
            None,
        )?;
        let ranked = records.window([rank.alias("\0rank")])?.window([copies.alias("\0copies")])?;
        let plan = ranked
            .filter(cast(ident("\0rank"), DataType::Int64).lt_eq(ident("\0copies")))?
            .project(shown)?
            .build()?;
        Ok(Arc::new(ViewTable::new(plan, None)))
    }

    /// Says so if the state lacks records. Returns what the readers must watch for, if that is not known yet.
    async fn check_history(&self) -> Result<Option<Arc<CompactionSigns>>> {
        let name = &self.topic.name;
        let is_cut = !self.layout.is_whole && self.topic.offsets.values().any(|range| range.start > 0);
        if !self.view.is_latest() || self.view == View::Latest && !is_cut {
            return Ok(None);
        }
        let cleanup = self.cluster.cleanup(name).await?;
        let has_lost = is_cut && !cleanup.only_compacts;
        let loss = format!("retention has removed the first records of {name}");
        let View::LatestAt(instant) = self.view else {
            if has_lost {
                self.notices.add(format!("{loss}, so keys without a later record are missing"));
            }
            return Ok(None);
        };
        if has_lost {
            let remedy = format!(
                "SELECT DISTINCT ON (_key) * FROM history('{name}') WHERE _time <= … ORDER BY _key, _time DESC uses what is left"
            );
            return Err(QueryError::new(
                code::REMOVED,
                format!("{loss}, so its state at that time is not known; {remedy}"),
            ));
        }
        let is_protected = instant / 1000 >= ottla_io::now_ms().saturating_sub(cleanup.compaction_lag_ms);
        Ok((!is_protected)
            .then(|| Arc::new(CompactionSigns { has_gap: is_cut.into(), ..CompactionSigns::default() })))
    }

    async fn plan_scan(
        &self,
        projection: Option<&Vec<usize>>,
        bounds: Bounds,
        readers_max: usize,
    ) -> Result<TopicScan> {
        let name = &self.topic.name;
        self.layout.problems.iter().for_each(|problem| self.notices.add(format!("{name}: {problem}")));
        let mut table = self.clone();
        if let Some(projection) = projection {
            table.columns = projection.iter().map(|index| self.columns[*index].clone()).collect();
            table.schema = Arc::new(self.schema.project(projection)?);
        }
        let mut offsets = self.topic.offsets.clone();
        offsets.retain(|partition, range| {
            *range = range.start.max(*bounds.offsets.start())
                ..range.end.min(bounds.offsets.end().saturating_add(1));
            bounds.partitions.contains(&i64::from(*partition)) && !range.is_empty()
        });
        // There is no seek for the end, since older records may follow newer ones.
        if *bounds.times_ms.start() > 0 {
            self.cluster.seek(name, &mut offsets, *bounds.times_ms.start()).await?;
        }
        let parts = divide(offsets, readers_max, !self.view.is_latest());
        let properties = PlanProperties::new(
            EquivalenceProperties::new(Arc::clone(&table.schema)),
            Partitioning::UnknownPartitioning(parts.len()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        Ok(TopicScan {
            table,
            parts,
            times_ms: bounds.times_ms,
            compaction: self.check_history().await?,
            properties: Arc::new(properties),
        })
    }
}

/// Gives each reader a similar number of offsets. Without `may_cut`, each partition has one reader.
fn divide(mut offsets: Offsets, readers_max: usize, may_cut: bool) -> Vec<Offsets> {
    offsets.retain(|_, range| !range.is_empty());
    let total: i64 = offsets.values().map(|range| range.end - range.start).sum();
    let readers = (total / OFFSETS_OF_READER_MIN).clamp(1, readers_max.max(1) as i64);
    let (share, mut given) = (total / readers + 1, 0);
    let mut parts = vec![Offsets::new(); readers as usize];
    for (partition, mut range) in offsets {
        while !range.is_empty() {
            let count = if may_cut {
                (share - given % share).min(range.end - range.start)
            } else {
                range.end - range.start
            };
            parts[(given / share) as usize].insert(partition, range.start..range.start + count);
            (range.start, given) = (range.start + count, given + count);
        }
    }
    parts
}

#[async_trait]
impl TableProvider for TopicTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> FusionResult<Vec<TableProviderFilterPushDown>> {
        use TableProviderFilterPushDown::{Inexact, Unsupported};
        Ok(filters
            .iter()
            .map(|filter| if Bounds::has_bound(filter) { Inexact } else { Unsupported })
            .collect())
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> FusionResult<Arc<dyn ExecutionPlan>> {
        let is_short = limit.is_some_and(|limit| limit < OFFSETS_OF_READER_MIN as usize);
        let readers_max = if is_short { 1 } else { state.config().target_partitions() };
        Ok(Arc::new(self.plan_scan(projection, Bounds::of(filters), readers_max).await?))
    }
}

impl TopicScan {
    fn offset_count(&self, part: Option<usize>) -> usize {
        let parts = part.map_or(&self.parts[..], |part| &self.parts[part..=part]);
        parts.iter().flat_map(Offsets::values).map(|range| (range.end - range.start) as usize).sum()
    }
}

impl DisplayAs for TopicScan {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns: Vec<&str> =
            self.table.columns.iter().map(|column| column.name.trim_start_matches('\0')).collect();
        write!(
            f,
            "TopicScan: topic={}, offsets={}, columns=[{}]",
            self.table.topic.name,
            self.offset_count(None),
            columns.join(", ")
        )
    }
}

impl ExecutionPlan for TopicScan {
    fn name(&self) -> &'static str {
        "TopicScan"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> FusionResult<TreeNodeRecursion>,
    ) -> FusionResult<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> FusionResult<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    /// With these, a join keeps the smaller topic in memory.
    fn statistics_from_inputs(
        &self,
        _: &[Arc<Statistics>],
        arguments: &StatisticsArgs,
    ) -> FusionResult<Arc<Statistics>> {
        let rows = Precision::Inexact(self.offset_count(arguments.partition()));
        Ok(Arc::new(Statistics::new_unknown(&self.table.schema).with_num_rows(rows)))
    }

    fn execute(&self, part: usize, context: Arc<TaskContext>) -> FusionResult<SendableRecordBatchStream> {
        let (scan, rows_max) = (self.clone(), context.session_config().batch_size());
        let opened = async move {
            let TopicTable { cluster, topic, layout, columns, schema, view, .. } = &scan.table;
            let records =
                Box::pin(RangeReader::open(cluster, topic, scan.parts[part].clone(), rows_max)).await?;
            let schemas = WriterSchemas::new(cluster.source.registry.clone(), layout.reader.clone());
            let decoder = Decoder::new(Arc::clone(layout), columns, Arc::clone(schema), schemas)
                .with_mask(cluster.source.masks.of(&topic.name))
                .with_truncations(
                    layout.truncations.iter().copied().filter(|own| !view.ends_before(own.time_ms)).collect(),
                );
            let next = |mut reader: Box<Reader>| async move {
                Ok::<_, QueryError>(reader.next().await?.map(|batch| (batch, reader)))
            };
            Ok::<_, QueryError>(stream::try_unfold(Box::new(Reader { scan, records, decoder }), next))
        };
        let batches = stream::once(opened).try_flatten().map_err(DataFusionError::from);
        Ok(Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.table.schema), batches)))
    }
}

impl Reader {
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        let Self { scan: TopicScan { table, times_ms, compaction, .. }, records: reader, decoder } = self;
        let (name, records) = (&table.topic.name, reader.next().await?);
        let mut has_later_record = false;
        if let Some(records) = &records {
            for part in decoder.registered_parts() {
                let ids = decoder.schemas.missing(reader.within(records), part);
                decoder.schemas.fetch(ids).await?;
            }
            let mut has_repeated_row = false;
            let mut has_overlap = false;
            for record in reader.within(records).filter(|record| times_ms.contains(&record.timestamp().0)) {
                match table.view {
                    view if view.ends_before(record.timestamp().0) => has_later_record = true,
                    View::Latest | View::LatestAt(_) => decoder.add_to_state(&record),
                    View::Named if is_repeated(&record) => has_repeated_row = true,
                    View::Named => {
                        has_overlap |= is_overlap(&record);
                        decoder.add(&record);
                    }
                    View::History => decoder.add(&record),
                }
            }

            if has_overlap {
                table.notices.add(overlap_notice(name));
            }
            if has_repeated_row {
                table.warn_of_repeated_rows(reader.has_met_gap() || table.layout.may_lack_originals);
            }
        } else if let Some(truncations) = decoder.new_truncations() {
            // A question that has sent no rows yet begins again by itself.
            table.layout.learn_truncations(truncations);
            return Err(QueryError::new(
                code::REMOVED,
                format!("the source table of {name} was truncated; retry the query"),
            ));
        }
        if let Some(signs) = compaction {
            signs.has_gap.fetch_or(reader.has_met_gap(), Ordering::SeqCst);
            signs.has_later_record.fetch_or(has_later_record, Ordering::SeqCst);
            if signs.has_gap.load(Ordering::SeqCst) && signs.has_later_record.load(Ordering::SeqCst) {
                let remedy = "specify a time within its min.compaction.lag.ms, or keep the history in a topic without compaction";
                let message = format!(
                    "compaction or ottla forget has removed records of {name}, so its state at that time is not known; {remedy}"
                );
                return Err(QueryError::new(code::REMOVED, message));
            }
        }
        records.map(|_| decoder.finish(name, &table.notices)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_cover_each_offset_once() {
        let offsets = Offsets::from([(0, 5..400_005), (1, 7..7), (2, 0..100_001)]);
        for (readers, may_cut) in [(1, true), (2, true), (7, true), (3, false)] {
            let parts = divide(offsets.clone(), readers, may_cut);
            assert_eq!(parts.len(), readers);
            for (partition, range) in &offsets {
                let pieces: Vec<_> = parts.iter().filter_map(|part| part.get(partition)).collect();
                let end =
                    pieces.iter().try_fold(range.start, |at, piece| (piece.start == at).then_some(piece.end));
                assert_eq!(end, Some(range.end));
                assert!(may_cut || pieces.len() <= 1);
            }
        }
    }
}
