//! Replaces a table by a clone of a fresh one. Unlike `SWAP WITH`, that can be repeated, and the name keeps its permissions.

use ottla_connect_core::{TaskError, Work};

use super::target::Snowflake;
use crate::tables::names::literal;
use crate::tables::{CREATED, DISOWNED, Replacing, Table, protected};

impl Snowflake {
    pub(super) async fn read_comment(&mut self, table: &str) -> Result<(), TaskError> {
        let comment = self.property(table, "comment").await?;
        self.owners.note(table, comment.as_deref());
        Ok(())
    }

    async fn set_comment(&mut self, table: &str, comment: &str) -> Result<(), TaskError> {
        self.owners.note(table, Some(comment));
        self.client
            .run(&format!("ALTER TABLE {} SET COMMENT = {}", self.client.table(table), literal(comment)))
            .await
            .map(drop)
    }
}

impl Replacing for Snowflake {
    fn owner(&self, table: &str) -> Option<String> {
        self.owners.topic(table)
    }

    fn create_own<'a>(&'a mut self, table: &'a Table, topic: &'a str) -> Work<'a, ()> {
        let statement =
            format!("{} COMMENT = {}", self.creation(table), literal(&format!("{CREATED}{topic}")));
        Box::pin(async move { self.client.run(&statement).await.map(drop) })
    }

    fn disown<'a>(&'a mut self, table: &'a str) -> Work<'a, ()> {
        Box::pin(self.set_comment(table, DISOWNED))
    }

    fn swap<'a>(&'a mut self, table: &'a str, fresh: &'a str) -> Work<'a, bool> {
        Box::pin(async move {
            self.read_comment(table).await?;
            self.read_comment(fresh).await?;
            let Some(comment) = self.owners.check_swap(table, fresh)? else { return Ok(false) };

            let [old, new] = [table, fresh].map(|name| self.client.table(name));
            let policies = format!(
                "SELECT 1 FROM TABLE(INFORMATION_SCHEMA.POLICY_REFERENCES(REF_ENTITY_NAME => {}, REF_ENTITY_DOMAIN => 'TABLE'))",
                literal(&old)
            );
            if self.owners.topic(table).is_some() && !self.client.run(&policies).await?.rows.is_empty() {
                return Err(protected(table, fresh));
            }

            self.drop_feed(table).await?;
            self.client.run(&format!("CREATE OR REPLACE TABLE {old} CLONE {new} COPY GRANTS")).await?;
            self.set_comment(table, &comment).await?;
            self.discard(fresh).await.map(|()| true)
        })
    }

    fn discard<'a>(&'a mut self, fresh: &'a str) -> Work<'a, ()> {
        Box::pin(async move {
            self.read_comment(fresh).await?;
            self.owners.has_fresh(fresh)?;
            self.drop_feed(fresh).await?;
            self.client.run(&format!("DROP TABLE IF EXISTS {}", self.client.table(fresh))).await.map(drop)
        })
    }
}
