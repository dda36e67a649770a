//! Creates, alters and replaces the index behind the alias of a table.

use ottla_connect_core::{TaskError, Work};
use serde_json::{Value, json};

use super::requests::mappings;
use super::target::OpenSearch;
use crate::tables::documents::Definition;
use crate::tables::{CREATED, DISOWNED, FRESH, Partition, Replacing, Table};

/// A table has up to 1,500 columns, and each text takes two fields.
const FIELDS_MAX: u32 = 4000;

pub(super) struct Index {
    name: String,
    pub(super) definition: Definition,
    /// With those that users have added.
    aliases: Value,
}

impl OpenSearch {
    pub(super) async fn load(&mut self, table: &str) -> Result<Option<Index>, TaskError> {
        self.owners.note(table, None);
        let Some(found) = self.call("GET", table, "").await? else { return Ok(None) };

        let only =
            found.as_object().filter(|indices| indices.len() == 1).and_then(|indices| indices.iter().next());
        let read = |(name, index): (&String, &Value)| {
            let definition = Definition::read(table, &index["mappings"]["_meta"]["ottla"])?;
            Some(Index { name: name.clone(), definition, aliases: index["aliases"].clone() })
        };
        let index = only.and_then(read).ok_or_else(|| {
            TaskError::retriable(format!(
                "the index {table} was not created by the sink: delete it, or use a different pipeline name"
            ))
        })?;
        self.owners.note(table, Some(&index.definition.comment));
        Ok(Some(index))
    }

    async fn existing(&mut self, table: &str) -> Result<Index, TaskError> {
        self.load(table).await?.ok_or_else(|| TaskError::retriable(format!("the index {table} is missing")))
    }

    /// An alias has one index to write to, so only one of two tasks succeeds.
    pub(super) async fn create_index(&mut self, table: &Table, comment: String) -> Result<(), TaskError> {
        let body = json!({
            "aliases": {&table.name: {"is_write_index": true}},
            "mappings": mappings(&Definition { table: table.clone(), comment }),
            "settings": {"index.mapping.total_fields.limit": FIELDS_MAX},
        });
        let name = format!("{}-{}", table.name.trim_end_matches(FRESH), ottla_io::now_ms());
        self.call("PUT", &name, &body.to_string()).await?;

        // The aliases of a template would show rows twice until the swap.
        if table.name.ends_with(FRESH) {
            let aliases = self.existing(&table.name).await?.aliases;
            for (alias, _) in
                aliases.as_object().into_iter().flatten().filter(|(alias, _)| **alias != table.name)
            {
                self.call(
                    "POST",
                    "_aliases",
                    &json!({"actions": [{"remove": {"index": name, "alias": alias}}]}).to_string(),
                )
                .await?;
            }
        }
        Ok(())
    }

    pub(super) async fn redefine(
        &mut self,
        table: &str,
        change: impl FnOnce(&mut Definition) + Send,
    ) -> Result<(), TaskError> {
        let Index { name, mut definition, .. } = self.existing(table).await?;
        change(&mut definition);
        self.owners.note(table, Some(&definition.comment));
        self.call("PUT", &format!("{name}/_mapping"), &mappings(&definition).to_string()).await.map(drop)
    }

    /// Deleted documents would leave versions behind, which keep out the rows of a repeated batch.
    pub(super) async fn truncate(&mut self, table: &str) -> Result<(), TaskError> {
        let Definition { table: old, comment } = self.existing(table).await?.definition;
        let empty = Table { name: format!("{table}{FRESH}"), ..old };
        self.discard(&empty.name).await?;
        self.create_index(&empty, comment).await?;
        self.move_aliases(table, &empty.name).await
    }

    async fn move_aliases(&mut self, table: &str, fresh: &str) -> Result<(), TaskError> {
        let new = self.existing(fresh).await?.name;
        self.call("POST", &format!("{new}/_refresh"), "").await?;

        let mut actions = vec![json!({"remove": {"index": new, "alias": fresh}})];
        let mut aliases = json!({});
        if let Some(old) = self.load(table).await? {
            actions.push(json!({"remove_index": {"index": old.name}}));
            aliases = old.aliases;
        }
        aliases[table]["is_write_index"] = true.into();
        for (alias, options) in aliases.as_object_mut().into_iter().flatten() {
            options["index"] = json!(new);
            options["alias"] = json!(alias);
            actions.push(json!({"add": options}));
        }
        self.call("POST", "_aliases", &json!({"actions": actions}).to_string()).await.map(drop)
    }
}

impl Replacing for OpenSearch {
    fn owner(&self, table: &str) -> Option<String> {
        self.owners.topic(table)
    }

    fn create_own<'a>(&'a mut self, table: &'a Table, topic: &'a str) -> Work<'a, ()> {
        Box::pin(self.create_index(table, format!("{CREATED}{topic}")))
    }

    fn take_stale(&mut self) -> Vec<Partition> {
        std::mem::take(&mut self.stale)
    }

    fn disown<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        Box::pin(self.redefine(table, |definition| DISOWNED.clone_into(&mut definition.comment)))
    }

    fn swap<'a>(&'a mut self, table: &'a str, fresh: &'a str) -> Work<'a, bool> {
        Box::pin(async move {
            self.load(table).await?;
            self.load(fresh).await?;
            if self.owners.check_swap(table, fresh)?.is_none() {
                return Ok(false);
            }
            self.move_aliases(table, fresh).await.map(|()| true)
        })
    }

    fn discard<'a>(&'a mut self, fresh: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            match self.load(fresh).await? {
                Some(index) => self.call("DELETE", &index.name, "").await.map(drop),
                None => Ok(()),
            }
        })
    }
}
