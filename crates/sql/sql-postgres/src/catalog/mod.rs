//! `pg_catalog` and `information_schema`, by which tools find tables and columns.

mod tables;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{
    CatalogProviderList, MemTable, MemoryCatalogProviderList, SchemaProvider, TableProvider,
};
use datafusion_pg_catalog::pg_catalog::context::EmptyContextProvider;
use datafusion_pg_catalog::pg_catalog::{PG_CATALOG_TABLES, PgCatalogSchemaProvider, PgCatalogStaticTables};
use futures_util::{StreamExt, stream};
use pgwire::api::Type;

use crate::error::{QueryError, Result, code};
use crate::functions::{Context, Mark};
use crate::topics::{Extras, Moment, View};
use crate::views::client::ListedView;
use crate::views::json::fields_of;

pub(crate) const NAMESPACES: [(&str, i32); 3] =
    [("pg_catalog", 11), ("public", 2200), ("information_schema", 13_000)];

/// PostgreSQL keeps the oids below this one for itself.
const FIRST_OID: i32 = 16_384;

/// Topics whose columns are looked for at the same time.
const SAMPLED_AT_ONCE: usize = 8;

/// The library's tables that describe PostgreSQL's own tables, which do not exist here. They have no rows.
const EMPTIED: [&str; 8] = [
    "pg_attrdef",
    "pg_constraint",
    "pg_depend",
    "pg_description",
    "pg_index",
    "pg_rewrite",
    "pg_shdescription",
    "pg_statistic",
];

/// PostgreSQL's types, functions, operators and the like.
static LIBRARY: LazyLock<Result<Box<dyn SchemaProvider>>> = LazyLock::new(|| {
    let none: Arc<dyn CatalogProviderList> = Arc::new(MemoryCatalogProviderList::new());
    Ok(Box::new(PgCatalogSchemaProvider::try_new(
        none,
        Arc::new(PgCatalogStaticTables::try_new()?),
        EmptyContextProvider,
    )?))
});

/// A topic as the catalogs describe it.
struct Listed {
    name: String,
    oid: i32,
    /// Empty unless the question is about columns.
    schema: SchemaRef,
    view: Option<ListedView>,
    /// Set for a source, a plain view, and a stream or table of ksqlDB.
    declared: Option<ListedView>,
}

/// Whether `pg_catalog` has a table with this name.
pub(crate) fn has_table(name: &str) -> bool {
    name.starts_with("pg_") && (PG_CATALOG_TABLES.contains(&name) || tables::columns(name).is_some())
}

/// It follows from the name, so that it is the same in each session: a tool may use several.
pub(crate) fn oid_of(name: &str) -> i32 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    FIRST_OID + (hasher.finish() % (1 << 30)) as i32
}

/// The oid of each table. No two are equal.
pub(crate) fn oids(names: BTreeSet<String>) -> BTreeMap<String, i32> {
    let mut taken = HashSet::new();
    let with_oid = |name: String| {
        let oid = (oid_of(&name)..i32::MAX).find(|oid| taken.insert(*oid)).unwrap_or_default();
        (name, oid)
    };
    names.into_iter().map(with_oid).collect()
}

/// Drivers read the columns of `pg_catalog` by their exact types.
pub(crate) fn mark(field: &Field) -> Mark {
    match (field.metadata().get(arrow_pg::datatypes::PG_OID_ALIAS_KEY), field.data_type()) {
        (Some(_), DataType::Int32) => Mark::Catalog(Type::OID),
        (Some(alias), _) if alias == "char" => Mark::Catalog(Type::CHAR),
        (Some(_), _) => Mark::Catalog(Type::REGPROC),
        (None, _) if let Some(space) = field.metadata().get(crate::topics::arrays::VECTOR_SPACE) => {
            Mark::Vector(space.as_str().into())
        }
        (None, _) => crate::topics::arrays::Items::of(field).map_or(Mark::None, Mark::Array),
    }
}

/// `only` names the one topic whose columns the question can be about.
pub(crate) async fn table(
    schema: &str,
    name: &str,
    only: Option<String>,
    moment: &Moment,
    context: &Context,
) -> Result<Arc<dyn TableProvider>> {
    let missing = || QueryError::new(code::NO_TABLE, format!("relation \"{schema}.{name}\" does not exist"));
    if name.starts_with("pg_") != (schema == "pg_catalog") {
        return Err(missing());
    }
    let Some(columns) = tables::columns(name) else {
        let table = LIBRARY.as_ref().map_err(QueryError::clone)?.table(name).await?.ok_or_else(missing)?;
        return if EMPTIED.contains(&name) { emptied(&table.schema()) } else { Ok(table) };
    };
    let needs_columns = ["pg_attribute", "columns"].contains(&name);
    let listed = |name: String| async {
        let is_wanted = needs_columns && only.as_ref().is_none_or(|only| *only == name);
        if is_wanted && let Ok(Some(relation)) = moment.relation(&name).await {
            let fields = fields_of(&relation.shape, context)
                .unwrap_or_default()
                .into_iter()
                .map(|(name, data_type)| Field::new(name, data_type, true));
            return (name, Arc::new(Schema::new(Vec::from_iter(fields))));
        }

        // A topic that the user may see but not read has no columns.
        let table = if is_wanted {
            moment.table_or_view(&name, View::Named, Extras::ALL, context).await.ok()
        } else {
            None
        };
        (name, table.map_or_else(|| Arc::new(Schema::empty()), |(table, _)| table.schema()))
    };
    let oids = oids(moment.table_names().await?);
    let schemas: Vec<_> =
        stream::iter(oids.clone().into_keys()).map(listed).buffered(SAMPLED_AT_ONCE).collect().await;
    let views = moment.views(name == "pg_stat_views").await?;
    let declared = moment.declared().await?;
    let find = |all: &[ListedView], name: &String| all.iter().find(|view| view.0["name"] == **name).cloned();
    let listed = |(name, schema)| Listed {
        oid: oids[&name],
        view: find(&views, &name),
        declared: find(&declared, &name),
        name,
        schema,
    };
    let topics: Vec<_> = schemas.into_iter().map(listed).collect();
    tables::build(columns, &tables::rows(name, &topics, &views, &context.settings))
}

/// The library has arrays as texts.
fn emptied(schema: &Schema) -> Result<Arc<dyn TableProvider>> {
    let is_array =
        |name: &str| ["conkey", "confkey", "indkey", "indoption", "indclass", "indcollation"].contains(&name);
    let fields = schema.fields().iter().map(|field| match is_array(field.name()) {
        true => Field::new(field.name(), DataType::new_list(DataType::Int32, true), true),
        false => (**field).clone(),
    });
    Ok(Arc::new(MemTable::try_new(Arc::new(Schema::new(fields.collect::<Vec<_>>())), vec![Vec::new()])?))
}
