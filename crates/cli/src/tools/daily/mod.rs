//! Short commands for daily work, which Kafka's scripts lack.

pub(crate) mod completion;
pub(crate) mod consume;
pub(crate) mod cost;
pub(crate) mod lag;
pub(crate) mod man;
pub(crate) mod produce;
pub(crate) mod profile;
mod queue_lag;
pub(crate) mod record_json;
pub(crate) mod table_output;
pub(crate) mod top;
pub(crate) mod topic_names;
