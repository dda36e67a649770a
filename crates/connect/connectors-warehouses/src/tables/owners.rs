//! Which tables a sink may replace or drop: those whose comments say that it has created them for one topic.

use std::collections::HashMap;

use ottla_connect_core::TaskError;

/// The comment of such a table, before the name of its topic.
pub(crate) const CREATED: &str = "Created by Ottla for ";

/// The comment of a table that has got the rows of a second topic.
pub(crate) const DISOWNED: &str = "Created by Ottla";

/// The comments of the tables that existed when they were last described.
#[derive(Debug, Default)]
pub(crate) struct Owners(HashMap<String, String>);

/// The error for a table whose readers would see more after a swap.
pub(crate) fn protected(table: &str, fresh: &str) -> TaskError {
    TaskError::retriable(format!(
        "{table} has masking or row access policies, which its new snapshot in {fresh} would lack: move them to a view, \
         or drop the table and apply them again"
    ))
}

impl Owners {
    /// Without a comment, the table is missing.
    pub(crate) fn note(&mut self, table: &str, comment: Option<&str>) {
        match comment {
            Some(comment) => self.0.insert(table.to_owned(), comment.to_owned()),
            None => self.0.remove(table),
        };
    }

    pub(crate) fn topic(&self, table: &str) -> Option<String> {
        self.0.get(table)?.strip_prefix(CREATED).map(str::to_owned)
    }

    /// Whether a fresh table exists. Fails if a user's table has its name.
    pub(crate) fn has_fresh(&self, fresh: &str) -> Result<bool, TaskError> {
        match (self.0.contains_key(fresh), self.topic(fresh)) {
            (true, None) => Err(TaskError::retriable(format!(
                "a re-snapshot needs the temporary table {fresh}, but a table that the sink did not create has that name: rename that table"
            ))),
            (exists, _) => Ok(exists),
        }
    }

    /// The comment for the table after a swap; none if there is no fresh table. Fails if the table must stay.
    pub(crate) fn check_swap(&self, table: &str, fresh: &str) -> Result<Option<String>, TaskError> {
        if self.has_fresh(fresh)? && self.0.contains_key(table) && self.topic(table) != self.topic(fresh) {
            return Err(TaskError::retriable(format!(
                "{table} is no longer owned by the sink according to its table comment, so the sink cannot \
                 replace it with the re-snapshot in {fresh}: drop or rename {table}"
            )));
        }
        Ok(self.0.get(fresh).cloned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_table_of_the_same_topic_is_replaced() {
        let own = Some("Created by Ottla for a");
        let swap = |table, fresh| {
            let mut owners = Owners::default();
            owners.note("t", table);
            owners.note("f", fresh);
            owners.check_swap("t", "f").ok().map(|comment| comment.is_some())
        };

        assert_eq!([swap(own, own), swap(None, own), swap(own, None)], [Some(true), Some(true), Some(false)]);
        assert_eq!(
            [swap(Some(""), own), swap(Some("Created by Ottla for b"), own), swap(own, Some(""))],
            [None; 3]
        );
    }
}
