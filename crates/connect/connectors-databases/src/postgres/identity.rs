//! `replica.identity.autoset.values`: what the log shall say of rows before a change.

use ottla_debezium::filter::Patterns;

use super::pgoutput::{Identity, Relation};
use crate::databases::postgres::quoted;

/// Tables with the replica identities that users want for them.
#[derive(Debug, Clone, Default)]
pub(super) struct Identities(Vec<Entry>);

#[derive(Debug, Clone)]
struct Entry {
    tables: Patterns,
    identity: Identity,
    /// What follows `REPLICA IDENTITY`.
    clause: String,
}

impl Identities {
    /// Reads `SCHEMA.TABLE:FULL,SCHEMA.TABLE:INDEX name`; tables are regular expressions.
    pub(super) fn read(list: &str) -> Result<Self, String> {
        let parts = list.split(',').map(str::trim).filter(|part| !part.is_empty());
        parts.map(read_one).collect::<Result<_, _>>().map(Self)
    }

    /// The identity that a table is to have.
    pub(super) fn wanted(&self, table: &str) -> Option<Identity> {
        self.0.iter().find(|entry| entry.tables.wants(table)).map(|entry| entry.identity)
    }

    /// The statement that gives the table its identity, if it has another one.
    pub(super) fn statement(&self, relation: &Relation) -> Option<String> {
        let table = relation.full_name();
        let Entry { identity, clause, .. } = self.0.iter().find(|entry| entry.tables.wants(&table))?;
        // Which index it is, only the server knows.
        let is_set = relation.identity == *identity && *identity != Identity::Index;
        let name = format!("{}.{}", quoted(&relation.schema), quoted(&relation.name));
        (!is_set).then(|| format!("ALTER TABLE {name} REPLICA IDENTITY {clause}"))
    }
}

fn read_one(part: &str) -> Result<Entry, String> {
    let wrong = || {
        format!("'{part}' is not of the form SCHEMA.TABLE: followed by DEFAULT, FULL, NOTHING or INDEX name")
    };
    let (table, wanted) = part.rsplit_once(':').ok_or_else(wrong)?;
    let words: Vec<_> = wanted.split_whitespace().collect();
    let (identity, clause) = match (words.first().map(|word| word.to_uppercase()).as_deref(), words.get(1)) {
        (Some("DEFAULT"), None) => (Identity::Default, "DEFAULT".to_owned()),
        (Some("FULL"), None) => (Identity::Full, "FULL".to_owned()),
        (Some("NOTHING"), None) => (Identity::Nothing, "NOTHING".to_owned()),
        (Some("INDEX"), Some(index)) => (Identity::Index, format!("USING INDEX {}", quoted(index))),
        _ => return Err(wrong()),
    };
    Ok(Entry { tables: Patterns::read(table, true)?, identity, clause })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres::Oid;

    #[test]
    fn identity_is_set_where_it_differs() {
        let identities = Identities::read("public.a:FULL, public.b:index b_key").unwrap();
        let statement = |name: &'static str, identity| {
            let (id, schema) = (Oid(1), "public".into());
            identities.statement(&Relation { id, schema, name: name.into(), identity, columns: Vec::new() })
        };
        let full = "ALTER TABLE \"public\".\"a\" REPLICA IDENTITY FULL";
        assert_eq!(statement("a", Identity::Default).as_deref(), Some(full));
        assert_eq!(statement("a", Identity::Full), None);
        let index = "ALTER TABLE \"public\".\"b\" REPLICA IDENTITY USING INDEX \"b_key\"";
        assert_eq!(statement("b", Identity::Default).as_deref(), Some(index));
        assert_eq!(statement("c", Identity::Default), None);
        Identities::read("public.a:ALL").unwrap_err();
    }
}
