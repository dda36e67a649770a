//! Runs queries. A [`task::Task`] processes one partition of a query, without a clock or a connection to Kafka.
//! [`Runners`] are the threads that read, write and commit for the tasks that the consumer group assigns to them.

mod budget;
mod commit_timer;
mod journal;
mod open_transactions;
mod pace;
mod partitions;
mod positions;
mod promotion;
mod pull;
#[cfg(test)]
mod pull_tests;
mod purge;
mod push;
pub(crate) mod push_memory;
mod push_problems;
mod query_regions;
mod query_topics;
mod quiet;
mod recovery;
#[cfg(test)]
mod replay_tests;
mod restarts;
mod restore;
mod revoked;
mod runner;
mod runner_tasks;
mod scan;
mod schemas;
mod search;
#[cfg(test)]
mod search_tests;
#[cfg(test)]
mod size_tests;
mod sorted_rows;
pub(crate) mod source_watch;
#[cfg(test)]
mod standing_tests;
mod status;
mod summary;
mod tail;
mod task;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(test)]
mod tests;
mod time_limits;
mod topic_pull;
mod upstream;
mod view_host;
mod view_job;
mod watermarks;

pub(crate) use self::budget::Budget;
pub(crate) use self::open_transactions::abort_open_transactions;
pub(crate) use self::pace::Pace;
pub(crate) use self::partitions::repartition_sizes;
pub(crate) use self::promotion::Promotion;
pub(crate) use self::pull::{PullError, Pulled, pull};
pub(crate) use self::push::{Push, PushItem};
pub(crate) use self::query_topics::{COMPACTION_LAG, PARTITIONED_LIKE, create_positions_topic};
pub(crate) use self::recovery::KEPT_MS;
pub(crate) use self::runner::{
    Job, RunError, Runners, VIEW_RECORD_BYTES_MAX, address_of, has_members, leave_group, member_name,
    process_of,
};
pub(crate) use self::scan::Scan;
pub(crate) use self::schemas::{SchemaError, SchemaStore, is_denial};
pub(crate) use self::status::{Health, Status, Stores};
pub(crate) use self::summary::Summary;
pub(crate) use self::topic_pull::TopicPull;
pub(crate) use self::upstream::Upstream;
pub(crate) use self::view_host::{Placement, Server, ViewBuild, ViewHost};
pub(crate) use self::view_job::{STUCK, Turn, ViewJob, Visibility, compiled};
