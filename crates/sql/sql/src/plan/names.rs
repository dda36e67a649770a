//! The names of a persistent query's topics and consumer group, which are the same as in ksqlDB.

/// The names of one query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryNames {
    prefix: String,
}

impl QueryNames {
    pub fn new(service_id: &str, query_id: &str) -> Self {
        Self { prefix: format!("_confluent-ksql-{service_id}query_{query_id}") }
    }

    /// The consumer group.
    pub fn group(&self) -> &str {
        &self.prefix
    }

    pub fn transactional_id(&self, process: &str, runner: usize) -> String {
        format!("{}-{process}-{runner}", self.prefix)
    }

    pub fn repartition(&self, name: &str) -> String {
        format!("{}-{name}-repartition", self.prefix)
    }

    pub fn positions(&self) -> String {
        format!("{}-positions", self.prefix)
    }

    pub fn changelog(&self, store: &str) -> String {
        format!("{}-{store}-changelog", self.prefix)
    }
}
