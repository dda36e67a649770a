//! `pg_catalog` and `information_schema`, by which tools find tables and columns.

mod information;

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use datafusion::arrow::array::{Int32Array, RecordBatch};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::{FieldRef, Schema, SchemaRef};
use datafusion::catalog::MemTable;
use datafusion::catalog::{
    CatalogProvider, MemoryCatalogProvider, SchemaProvider, TableFunction, TableProvider,
};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{ScalarUDF, TableType};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Statement, Value};
use datafusion_pg_catalog::pg_catalog::catalog_info::CatalogInfo;
use datafusion_pg_catalog::pg_catalog::context::EmptyContextProvider;
use datafusion_pg_catalog::pg_catalog::{PgCatalogSchemaProvider, PgCatalogStaticTables};
use datafusion_pg_catalog::sql::PostgresCompatibilityParser;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;

use crate::answer::AnswerColumn;
use crate::error::Result;
use crate::settings::Settings;
use crate::sizes::casts;
use crate::statement::Question;
use crate::topics::{Extras, Moment, View};
use crate::walk::walk_expressions;

/// Topics whose columns are looked for at the same time.
const SAMPLED_AT_ONCE: usize = 8;

/// DataFusion's functions that are left out or replaced. Some make values of any size, which the limit of memory does not see.
const WITHHELD: [&str; 8] = [
    "array_repeat",
    "array_resize",
    "arrow_cast",
    "arrow_try_cast",
    "range",
    "generate_series",
    "to_char",
    "version",
];

/// What all sessions share, and is slow to make.
#[derive(Debug)]
pub(crate) struct Library {
    pub(crate) parser: PostgresCompatibilityParser,
    pub(crate) scalar_functions: Vec<Arc<ScalarUDF>>,
    pub(crate) table_functions: HashMap<String, Arc<TableFunction>>,
    static_tables: Arc<PgCatalogStaticTables>,
}

/// The catalogs of one session, in which each table keeps its oid.
#[derive(Debug, Default)]
pub(crate) struct Catalog {
    listing: Listing,
    pg_catalog: OnceLock<Arc<dyn SchemaProvider>>,
}

/// The database and its tables, as the last question has found them.
#[derive(Debug, Clone, Default)]
struct Listing(Arc<Mutex<(String, BTreeMap<String, SchemaRef>)>>);

/// The library's tables, with the settings of the session.
#[derive(Debug)]
struct PgCatalog {
    tables: Arc<dyn SchemaProvider>,
    settings: Arc<dyn TableProvider>,
    listing: Listing,
}

#[async_trait]
impl SchemaProvider for PgCatalog {
    fn table_names(&self) -> Vec<String> {
        self.tables.table_names()
    }

    async fn table(&self, name: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        match (name, self.tables.table(name).await?) {
            ("pg_settings", _) => Ok(Some(Arc::clone(&self.settings))),
            ("pg_attribute", Some(columns)) => self.with_modifiers(columns).await.map(Some),
            (_, table) => Ok(table),
        }
    }

    fn table_exist(&self, name: &str) -> bool {
        self.tables.table_exist(name)
    }
}

impl PgCatalog {
    /// Adds precision and scale to `pg_attribute`, whose rows are in the order of the listing.
    async fn with_modifiers(
        &self,
        columns: Arc<dyn TableProvider>,
    ) -> Result<Arc<dyn TableProvider>, DataFusionError> {
        let schema = columns.schema();
        let batches = SessionContext::new().read_table(columns)?.collect().await?;
        let mut arrays = concat_batches(&schema, &batches)?.columns().to_vec();
        let modifier = |field: &FieldRef| AnswerColumn::new(field).type_modifier();
        let modifiers = self
            .listing
            .0
            .lock()
            .1
            .values()
            .flat_map(|table| table.fields().iter().map(modifier))
            .collect::<Vec<_>>();
        arrays[schema.index_of("atttypmod")?] = Arc::new(Int32Array::from(modifiers));
        Ok(Arc::new(MemTable::try_new(
            Arc::clone(&schema),
            vec![vec![RecordBatch::try_new(schema, arrays)?]],
        )?))
    }
}

impl Library {
    pub(crate) fn load() -> Result<Self> {
        let context = SessionContext::new();
        datafusion_pg_catalog::setup_pg_catalog(&context, "datafusion", EmptyContextProvider)
            .map_err(|error| *error)?;
        let state = context.state();
        // A function is listed under each of its aliases, too.
        let functions = state
            .scalar_functions()
            .iter()
            .filter(|(name, function)| *name == function.name() && !WITHHELD.contains(&name.as_str()));
        Ok(Self {
            parser: PostgresCompatibilityParser::new(),
            scalar_functions: functions.map(|(_, function)| Arc::clone(function)).chain(casts()).collect(),
            table_functions: state.table_functions().clone(),
            static_tables: Arc::new(PgCatalogStaticTables::try_new()?),
        })
    }
}

impl Catalog {
    /// Adds both schemas, with the tables of this moment.
    pub(crate) async fn register(
        &self,
        schemas: &MemoryCatalogProvider,
        library: &Library,
        moment: &Moment,
        settings: &Settings,
        question: &Question,
        statement: &Statement,
    ) -> Result<()> {
        let needs_columns = question.mentions("pg_attribute") || question.mentions("columns");
        let only = only_table(statement).filter(|_| !question.mentions("or") && !question.mentions("not"));
        let table = |name: String| async {
            let is_wanted = needs_columns && only.as_ref().is_none_or(|only| *only == name);
            // A topic that the user may see but not read has no columns.
            let table =
                if is_wanted { moment.table(&name, View::Named, Extras::ALL).await.ok() } else { None };
            (name, table.map_or_else(|| Arc::new(Schema::empty()), |table| table.schema()))
        };
        let tables: BTreeMap<_, _> = stream::iter(moment.table_names().await?)
            .map(table)
            .buffer_unordered(SAMPLED_AT_ONCE)
            .collect()
            .await;
        schemas.register_schema("information_schema", information::schema(&settings.database, &tables)?)?;
        *self.listing.0.lock() = (settings.database.clone(), tables);
        let provider = PgCatalogSchemaProvider::try_new(
            self.listing.clone(),
            Arc::clone(&library.static_tables),
            EmptyContextProvider,
        )?;
        let rows =
            settings.all().map(|(name, value)| vec![name.to_owned(), value.to_owned()]).collect::<Vec<_>>();
        let pg_catalog = PgCatalog {
            tables: Arc::clone(self.pg_catalog.get_or_init(|| Arc::new(provider))),
            listing: self.listing.clone(),
            settings: information::table(
                "name setting unit category short_desc context vartype source",
                &rows,
            )?,
        };
        schemas.register_schema("pg_catalog", Arc::new(pg_catalog))?;
        Ok(())
    }
}

/// The one table that the condition of a statement names as `table_name = 'orders'` or `relname = 'orders'`.
fn only_table(statement: &Statement) -> Option<String> {
    let Statement::Query(query) = statement else { return None };
    let mut names = Vec::new();
    let condition = query
        .body
        .as_select()?
        .selection
        .as_ref()
        .filter(|condition| !condition.to_string().contains("SELECT"))?;
    let _ = walk_expressions(&mut condition.clone(), |expr| {
        if let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = expr
            && let Expr::Value(value) = &**right
            && let Value::SingleQuotedString(name) = &value.value
            && ["table_name", "c.table_name", "c.relname"].contains(&&*left.to_string())
        {
            names.push(name.clone());
        }
        ControlFlow::<()>::Continue(())
    });
    names.pop().filter(|_| names.is_empty())
}

#[async_trait]
impl CatalogInfo for Listing {
    async fn catalog_names(&self) -> Result<Vec<String>, DataFusionError> {
        Ok(vec![self.0.lock().0.clone()])
    }

    async fn schema_names(&self, _: &str) -> Result<Option<Vec<String>>, DataFusionError> {
        Ok(Some(["information_schema", "pg_catalog", "public"].map(str::to_owned).into()))
    }

    async fn table_names(&self, _: &str, schema: &str) -> Result<Option<Vec<String>>, DataFusionError> {
        Ok(Some(self.0.lock().1.keys().filter(|_| schema == "public").cloned().collect()))
    }

    async fn table_schema(
        &self,
        _: &str,
        _: &str,
        table: &str,
    ) -> Result<Option<SchemaRef>, DataFusionError> {
        Ok(self.0.lock().1.get(table).cloned())
    }

    async fn table_type(&self, _: &str, _: &str, _: &str) -> Result<Option<TableType>, DataFusionError> {
        Ok(Some(TableType::Base))
    }
}
