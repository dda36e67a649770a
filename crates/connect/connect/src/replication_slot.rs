//! The replication slot and the publication that a connector leaves in PostgreSQL when it is deleted.

use serde_json::Value;

use crate::java::catalog::by_class;

/// Debezium's default for `slot.name`.
const DEFAULT_SLOT: &str = "debezium";

/// Debezium's default for `publication.name`.
const DEFAULT_PUBLICATION: &str = "dbz_publication";

/// A replication slot of PostgreSQL. While no client reads it, the database keeps its log until the disk is full.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicationSlot {
    name: String,
    database: String,
    /// The publication, and its companion if the connector may have created one.
    publications: Vec<String>,
}

impl ReplicationSlot {
    /// The slot that remains when a connector with these settings is deleted. None if the connector is not for PostgreSQL, has no slot, or
    /// drops it when it stops.
    pub fn of(settings: &Value) -> Option<Self> {
        let setting = |key: &str| settings[key].as_str().map(str::trim).filter(|value| !value.is_empty());
        let is_postgres = by_class(setting("connector.class")?)?.name == "debezium-postgres";
        let is_dropped = setting("slot.drop.on.stop").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let has_none = setting("snapshot.mode").is_some_and(|mode| mode.eq_ignore_ascii_case("initial_only"));
        let publication = setting("publication.name").unwrap_or(DEFAULT_PUBLICATION);
        let mut publications = vec![publication.to_owned()];
        if setting("ottla.events") == Some("consistent")
            && setting("publication.autocreate.mode") == Some("filtered")
        {
            publications.push(format!("{publication:.59}_ins"));
        }
        (is_postgres && !is_dropped && !has_none).then(|| Self {
            publications,
            name: setting("slot.name").unwrap_or(DEFAULT_SLOT).to_owned(),
            database: setting("database.dbname").unwrap_or("postgres").to_owned(),
        })
    }

    /// The hint after the connector was deleted.
    pub fn after_deletion(&self) -> String {
        let Self { name, database, publications } = self;
        let publications: Vec<_> =
            publications.iter().map(|name| format!("\"{}\"", name.replace('"', "\"\""))).collect();
        let publications = publications.join(", ");
        let quoted = name.replace('\'', "''");
        format!(
            "PostgreSQL keeps its log for the connector's replication slot {name} until the disk is full, and the publication \
             stays, too. Unless another connector uses them, drop them in the database {database}:\n  \
             select pg_drop_replication_slot('{quoted}');\n  drop publication if exists {publications};\n\
             With --drop, ottla connector delete drops a connector's slot and own publication itself."
        )
    }

    /// The hint after the connector was stopped or paused.
    pub fn while_stopped(&self) -> String {
        format!(
            "Until it is resumed, PostgreSQL keeps its log for the replication slot {}: mind the free space of its disk.",
            self.name
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hint_says_how_to_drop_the_slot() {
        let class = "io.debezium.connector.postgresql.PostgresConnector";
        let slot = |settings: Value| ReplicationSlot::of(&settings).map(|slot| slot.after_deletion());
        let said =
            slot(json!({"connector.class": class, "slot.name": "shop", "database.dbname": "db"})).unwrap();
        assert!(said.contains("in the database db:\n  select pg_drop_replication_slot('shop');"), "{said}");
        let said = slot(json!({"connector.class": "PostgresConnector"})).unwrap();
        assert!(said.contains("pg_drop_replication_slot('debezium')"), "{said}");
        assert!(
            said.contains("drop publication if exists \"dbz_publication\";") && said.contains("--drop"),
            "{said}"
        );
        assert_eq!(slot(json!({"connector.class": class, "slot.drop.on.stop": "true"})), None);
        assert_eq!(slot(json!({"connector.class": "io.debezium.connector.mysql.MySqlConnector"})), None);
    }
}
