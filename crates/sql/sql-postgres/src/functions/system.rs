//! The functions with which tools ask about the session and read the catalogs.

use datafusion::arrow::datatypes::DataType;
use pgwire::api::Type;

use super::call::strict;
use super::texts::quote_ident;
use super::types::{long_name, short_name};
use super::{Context, Definition, Mark, Typed, text};
use crate::catalog::{NAMESPACES, oid_of};
use crate::cells::Cell;
use crate::error::{QueryError, Result, code};
use crate::settings::SERVER_VERSION;

/// No type of PostgreSQL has a higher oid.
const TYPE_OID_MAX: u32 = 6200;

pub(super) const FUNCTIONS: &[Definition] = &[
    ("version() text", |_, _| {
        text(format!("PostgreSQL {SERVER_VERSION} (Ottla {})", env!("CARGO_PKG_VERSION")))
    }),
    ("current_user|current_role|user() text", |_, context| text(context.settings.current_user().to_owned())),
    ("session_user() text", |_, context| text(context.settings.user.clone())),
    ("pg_get_userbyid(int) text", |_, context| text(context.settings.user.clone())),
    ("current_database|current_catalog() text", |_, context| text(context.settings.database.clone())),
    ("current_schema() text", |_, _| text("public")),
    ("current_schemas(bool) _text", |a, _| {
        let names = &["pg_catalog", "public"][usize::from(a[0] == Cell::Bool(false))..];
        Ok(Cell::List(names.iter().map(|name| Cell::Text((*name).into())).collect()))
    }),
    ("current_setting(text, bool?) text", |a, context| match context.settings.get(a[0].str()) {
        Err(_) if a.get(1) == Some(&Cell::Bool(true)) => Ok(Cell::Null),
        value => text(value?.to_owned()),
    }),
    ("set_config(text, text, bool) text", |a, _| match a[0].str() {
        // Drivers set these two, which change no answer.
        "jit" | "application_name" => Ok(a[1].clone()),
        name => Err(QueryError::new(
            code::UNSUPPORTED,
            format!("set_config is not supported; write SET {name} = …"),
        )),
    }),
    ("pg_backend_pid() int4", |_, _| Ok(Cell::Integer(1))),
    ("pg_is_in_recovery|pg_is_other_temp_schema|pg_relation_is_publishable(any...) bool", |_, _| {
        Ok(Cell::Bool(false))
    }),
    (
        "pg_table_is_visible|pg_type_is_visible|pg_function_is_visible|pg_collation_is_visible(int) bool",
        |_, _| Ok(Cell::Bool(true)),
    ),
    (
        "has_table_privilege|has_column_privilege|has_any_column_privilege|has_schema_privilege|has_database_privilege|pg_has_role\
         (any, any, any...) bool",
        |a, _| {
            let wanted = a[a.len() - 1].str().to_lowercase();
            Ok(Cell::Bool(
                wanted
                    .split(',')
                    .any(|right| ["select", "usage", "connect", "member"].contains(&right.trim())),
            ))
        },
    ),
    // A session has no locks, so there are none to release.
    ("pg_advisory_unlock_all() text", |_, _| text("")),
    ("pg_my_temp_schema|pg_stat_get_numscans(any...) int4", |_, _| Ok(Cell::Integer(0))),
    ("pg_encoding_to_char(int) text", |_, _| text("UTF8")),
    ("pg_tablespace_location(int) text", |_, _| text("")),
    // Topics have no comments, defaults, keys or indexes, and the catalogs do not know their sizes.
    (
        "obj_description|col_description|shobj_description|pg_get_expr|pg_get_viewdef|pg_get_indexdef|pg_get_constraintdef|\
         pg_get_partkeydef|pg_get_triggerdef|pg_get_ruledef|pg_get_serial_sequence|pg_get_function_result|pg_get_function_arguments|\
         pg_get_function_identity_arguments|pg_get_statisticsobjdef_columns(any...) text",
        |_, _| Ok(Cell::Null),
    ),
    (
        "pg_relation_size|pg_table_size|pg_total_relation_size|pg_indexes_size|pg_database_size(any...) int8",
        |_, _| Ok(Cell::Null),
    ),
    ("pg_partition_ancestors(any) setof int4", |_, _| Ok(Cell::Null)),
    ("pg_get_keywords() setof {word text, catcode text, catdesc text}", |_, _| {
        let row = |word: &'static str| {
            [("word", word), ("catcode", "R"), ("catdesc", "reserved")]
                .map(|(name, value)| (name, Cell::Text(value.into())))
        };
        Ok(Cell::List(super::texts::RESERVED.split(' ').map(|word| Cell::Record(row(word).into())).collect()))
    }),
    ("pg_size_pretty(int) text", |a, _| {
        let sizes = ["bytes", "kB", "MB", "GB", "TB", "PB"].into_iter().zip(0..);
        let sizes = sizes.map(|(unit, power)| (unit, (a[0].float() / 1024f64.powi(power)).round()));
        let (unit, size) = sizes
            .clone()
            .find(|(_, size)| size.abs() < 10_240.0)
            .or_else(|| sizes.last())
            .unwrap_or_default();
        text(format!("{size} {unit}"))
    }),
    ("format_type(int, int) !text", |a, _| {
        let Some(known) = Type::from_oid(a[0].int() as u32) else {
            return if a[0].is_null() { Ok(Cell::Null) } else { text("???") };
        };
        let modifier = if a[1].is_null() { -1 } else { a[1].int() - 4 };
        text(match known == Type::NUMERIC && modifier >= 0 {
            true => format!("numeric({},{})", modifier >> 16, modifier & 0xffff),
            false => long_name(known.name()),
        })
    }),
];

/// The oid that a name has as a value of `regclass`, `regtype` or `regnamespace`. An unknown name is an error, or null.
pub(crate) fn by_name(context: &Context, value: Typed, of: Type, must_exist: bool) -> Result<Typed> {
    let (tables, kind) = (std::sync::Arc::clone(&context.tables), of.clone());
    let find = move |written: &str| {
        let last = written
            .trim()
            .trim_start_matches("public.")
            .trim_start_matches("\"public\".")
            .trim_start_matches("pg_catalog.");
        let name =
            if last.starts_with('"') { last.trim_matches('"').to_owned() } else { last.to_lowercase() };
        written.parse().ok().or_else(|| match kind.name() {
            "regclass" => {
                tables.get()?.get(&name).copied().or_else(|| name.starts_with("pg_").then(|| oid_of(&name)))
            }
            "regnamespace" => NAMESPACES.iter().find(|(known, _)| *known == name).map(|(_, oid)| *oid),
            _ => {
                let short = name
                    .strip_suffix("[]")
                    .map_or_else(|| short_name(&name).to_owned(), |item| format!("_{}", short_name(item)));
                (0..TYPE_OID_MAX)
                    .filter_map(Type::from_oid)
                    .find(|known| known.name() == short)
                    .map(|known| known.oid() as i32)
            }
        })
    };
    let name = format!("{}{}", if must_exist { "" } else { "to_" }, of.name());
    let oid = match value.data_type.is_integer() {
        true => context.cast(value, &DataType::Int32)?,
        false => strict(name, vec![value], DataType::Int32, move |a| match find(a[0].str()) {
            Some(oid) => Ok(Cell::Integer(oid.into())),
            None if must_exist => {
                Err(QueryError::new(code::NO_TABLE, format!("\"{}\" does not exist", a[0].str())))
            }
            None => Ok(Cell::Null),
        }),
    };
    Ok(Typed { mark: Mark::Catalog(of), ..oid })
}

/// The name for a value of `regclass`, `regtype` or `regnamespace`. Other values stay.
pub(crate) fn named(context: &Context, value: Typed) -> Typed {
    let of = match &value.mark {
        Mark::Catalog(of) if [Type::REGCLASS, Type::REGTYPE, Type::REGNAMESPACE].contains(of) => of.clone(),
        _ => return value,
    };
    let tables = std::sync::Arc::clone(&context.tables);
    strict(format!("{}_name", of.name()), vec![value], DataType::Utf8, move |a| {
        let oid = a[0].int() as i32;
        let name = match of.name() {
            "regclass" => tables
                .get()
                .into_iter()
                .flatten()
                .find(|(_, known)| **known == oid)
                .map(|(name, _)| quote_ident(name)),
            "regnamespace" => {
                NAMESPACES.iter().find(|(_, known)| *known == oid).map(|(name, _)| (*name).to_owned())
            }
            _ => Type::from_oid(oid as u32).map(|known| long_name(known.name())),
        };
        text(name.unwrap_or_else(|| if oid == 0 { "-".to_owned() } else { oid.to_string() }))
    })
}
