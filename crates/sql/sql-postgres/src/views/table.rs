//! A view as a table of a query. The stores of its tasks serve a query that needs few rows; all rows are the latest records of its topic.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, StringArray, StructArray};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{MemTable, Session, TableProvider};
use datafusion::common::TableReference;
use datafusion::datasource::provider_as_source;
use datafusion::error::Result as FusionResult;
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, LogicalPlanBuilder, TableProviderFilterPushDown, TableType, ident,
};
use datafusion::physical_plan::ExecutionPlan;
use ottla_sql_state::state::Order;
use ottla_sql_state::views::Scan;

use super::access::{self, Access, Demand};
use super::client::{ViewClient, ViewDescription};
use super::json::{Fields, fields_named, fields_of, read_objects};
use super::nearest::distance_of;
use crate::dialect::plans;
use crate::error::Result;
use crate::functions::call::of_arrays;
use crate::functions::types::record_of;
use crate::functions::{Context, Typed};
use crate::notices::Notices;
use crate::topics::Cluster;
use crate::topics::arrays;

/// A query that needs more rows than these reads the topic.
const SCANNED_ROWS_MAX: usize = 20_000;

/// A scan with too few matching rows is repeated with this many times the rows.
const SCAN_GROWTH: usize = 8;

#[derive(Debug, Clone)]
pub(crate) struct ViewTable {
    cluster: Arc<Cluster>,
    pub(super) view: Arc<ViewDescription>,
    pub(super) fields: Fields,
    demand: Option<Demand>,
    /// Two scans of the stores could see different commits, while those of the topic end at the same offsets.
    pub(super) is_read_once: Arc<AtomicBool>,
    /// The latest records, with the column `_value`.
    records: Arc<dyn TableProvider>,
    /// The tasks know nothing of an earlier time.
    is_current: bool,
    notices: Notices,
}

impl ViewTable {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        view: Arc<ViewDescription>,
        (records, is_current): (Arc<dyn TableProvider>, bool),
        context: &Context,
        notices: Notices,
    ) -> Result<Self> {
        Ok(Self {
            cluster,
            fields: fields_of(&view.shape, context)?,
            view,
            demand: None,
            is_read_once: Arc::default(),
            records,
            is_current,
            notices,
        })
    }

    pub(super) fn with_demand(self, demand: Demand) -> Self {
        Self { demand: Some(demand), ..self }
    }

    /// The stores have only the current rows, and do not know of hidden fields.
    pub(super) fn may_use_stores(&self) -> bool {
        self.is_current && self.cluster.source.masks.of(&self.view.name).is_empty()
    }

    pub(super) fn key(&self) -> Option<Fields> {
        fields_named(&self.fields, self.view.shape.key.as_ref()?)
    }

    fn indexes(&self) -> Vec<Fields> {
        self.view.indexes.iter().filter_map(|(_, columns)| fields_named(&self.fields, columns)).collect()
    }

    /// At least the rows that the query needs, with the name of their source, if the stores can provide them.
    async fn stored_rows(&self, filters: &[Expr], demand: Option<&Demand>) -> Option<(String, Vec<String>)> {
        let key = self.key();
        if let Some(keys) = key.as_ref().and_then(|key| access::wanted_keys(key, filters, self.view.tasks)) {
            return Some((
                "view_lookup".to_owned(),
                ViewClient(&self.cluster).rows(&self.view, &keys).await.ok()?,
            ));
        }

        if self.view.only_appends || !self.is_read_once.load(Ordering::Relaxed) {
            return None;
        }
        for mut access in access::choose(&key.unwrap_or_default(), &self.indexes(), filters, demand) {
            if let Some(rows) = self.scanned_rows(&mut access, demand).await.ok()? {
                let source = access.scan.index.map(|columns| format!("view_index[{}]", columns.join(", ")));
                return Some((source.unwrap_or_else(|| "view_store".to_owned()), rows));
            }
        }
        Some(("view_nearest".to_owned(), self.nearest_rows(demand?).await?))
    }

    /// `None` if the rows with a distance are too few, or those that the query must test are too many.
    async fn nearest_rows(&self, demand: &Demand) -> Option<Vec<String>> {
        let (column, search) = demand.search.as_ref()?;
        let mut scan = Scan {
            index: Some(vec![column.clone()]),
            ranges: Vec::new(),
            order: Order::LowestFirst,
            count: demand.count.saturating_add(1),
            search: Some(search.clone()),
        };
        while scan.count <= SCANNED_ROWS_MAX {
            let mut rows = ViewClient(&self.cluster).scan(&self.view, &scan).await.ok()??;
            let is_all = rows.len() < scan.count;

            // The other keys order the rows that tie with the last one, and the scan may lack some of those.
            let distance = |row: &String| distance_of(row.as_bytes(), column, search);
            let last = distance(rows.last()?).filter(|_| !is_all && demand.order.len() > 1);
            while rows.pop_if(|row| distance(row) == last).is_some() {}

            let is_enough = demand.is_met(&rows, &self.fields, demand.order.len()).ok()?;
            if is_enough || is_all {
                return is_enough.then_some(rows);
            }
            scan.count *= SCAN_GROWTH / 2;
        }
        None
    }

    /// `None` if the index is not built, or the scan has too many rows.
    async fn scanned_rows(
        &self,
        access: &mut Access,
        demand: Option<&Demand>,
    ) -> Result<Option<Vec<String>>> {
        let demand = demand.zip(access.sorted_keys);
        let mut count = demand.map_or(SCANNED_ROWS_MAX, |(demand, _)| demand.count.saturating_add(1));
        loop {
            access.scan.count = count.min(SCANNED_ROWS_MAX);
            let Some(rows) = ViewClient(&self.cluster).scan(&self.view, &access.scan).await? else {
                return Ok(None);
            };
            let is_enough = rows.len() < access.scan.count
                || demand.map_or(Ok(false), |(demand, sorted_keys)| {
                    demand.is_met(&rows, &self.fields, sorted_keys)
                })?;
            if is_enough || count >= SCANNED_ROWS_MAX {
                return Ok(is_enough.then_some(rows));
            }
            count *= SCAN_GROWTH;
        }
    }

    /// `EXPLAIN` shows the name of the `source`.
    fn columns(
        &self,
        source: String,
        records: Arc<dyn TableProvider>,
        fields: Fields,
    ) -> Result<LogicalPlan> {
        let records = LogicalPlanBuilder::scan(
            TableReference::bare(&*self.view.name),
            provider_as_source(records),
            None,
        )?
        .build()?;
        if fields.is_empty() {
            return plans::project(records, Vec::new());
        }
        let row_type = record_of(fields.iter().map(|(name, data_type)| (name.as_str(), data_type.clone())));
        let row = Typed::new(ident("row#"), row_type.clone());
        let column = |(index, (name, data_type)): (usize, &(String, DataType))| {
            let take = move |rows: &[ColumnarValue], count| {
                Ok(Arc::clone(rows[0].to_array(count)?.as_struct().column(index)))
            };
            of_arrays(format!("column_{index}"), vec![row.clone()], data_type.clone(), Box::new(take))
                .expr
                .alias_with_metadata(name, Some(arrays::metadata(&self.view.shape, name).into()))
        };
        let (columns, schema) = (fields.iter().enumerate().map(column).collect(), schema(&fields));
        let (notices, name) = (self.notices.clone(), self.view.name.clone());
        let read = move |values: &[ColumnarValue], count| {
            let (columns, misfits) =
                read_objects(values[0].to_array(count)?.as_string::<i32>().iter(), &fields)?;
            if misfits > 0 {
                notices.add(format!(
                    "the topic {name} has records that its view has not written; their values are read as null"
                ));
            }
            Ok(Arc::new(StructArray::try_new(schema.fields().clone(), columns, None)?) as ArrayRef)
        };
        let rows =
            of_arrays(source, vec![Typed::new(ident("_value"), DataType::Utf8)], row_type, Box::new(read));
        plans::project(plans::project(records, vec![rows.expr.alias("row#")])?, columns)
    }
}

pub(super) fn schema(fields: &[(String, DataType)]) -> SchemaRef {
    let fields = fields.iter().map(|(name, data_type)| Field::new(name, data_type.clone(), true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

#[async_trait]
impl TableProvider for ViewTable {
    fn schema(&self) -> SchemaRef {
        let field = |(name, data_type): &(String, DataType)| {
            Field::new(name, data_type.clone(), true).with_metadata(arrays::metadata(&self.view.shape, name))
        };
        Arc::new(Schema::new(Vec::from_iter(self.fields.iter().map(field))))
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(&self, filters: &[&Expr]) -> FusionResult<Vec<TableProviderFilterPushDown>> {
        use TableProviderFilterPushDown::{Inexact, Unsupported};
        let columns = [self.key().unwrap_or_default(), self.indexes().concat()].concat();
        let narrows = |filter: &Expr| columns.iter().any(|column| access::narrows(filter, column));
        Ok(filters.iter().map(|filter| if narrows(filter) { Inexact } else { Unsupported }).collect())
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> FusionResult<Arc<dyn ExecutionPlan>> {
        let limit = limit.filter(|_| filters.is_empty()).map(|count| Demand {
            count,
            order: Vec::new(),
            condition: None,
            search: None,
        });
        let mut source = "view_row".to_owned();
        let mut records = Arc::clone(&self.records);
        if self.may_use_stores()
            && let Some((name, rows)) =
                self.stored_rows(filters, self.demand.as_ref().or(limit.as_ref())).await
        {
            let rows =
                RecordBatch::try_from_iter([("_value", Arc::new(StringArray::from(rows)) as ArrayRef)])?;
            records = Arc::new(MemTable::try_new(rows.schema(), vec![vec![rows]])?);
            source = name;
        }

        let fields = projection.map_or_else(
            || self.fields.clone(),
            |used| used.iter().map(|index| self.fields[*index].clone()).collect(),
        );
        state.create_physical_plan(&self.columns(source, records, fields)?).await
    }
}
