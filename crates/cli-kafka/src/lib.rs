//! Kafka's own command line tools, one file or folder each, with Kafka's options, output and exit codes.
//!
//! Each has a static `TOOL`, which the table in `ottla_cli` lists. As a constant, its code would be compiled in that crate.

#![allow(missing_docs, reason = "its items are public only for `ottla_cli`")]

pub mod acls;
pub mod broker_api_versions;
pub mod cluster;
pub mod configs;
pub mod console_consumer;
pub mod console_producer;
pub mod console_share_consumer;
pub mod consumer_groups;
pub mod consumer_perf_test;
pub mod delegation_tokens;
pub mod delete_records;
pub mod dump_log;
pub mod feature_versions;
pub mod features;
pub mod get_offsets;
pub(crate) mod group_deletion;
pub(crate) mod group_type;
pub mod groups;
pub mod leader_election;
pub mod log_dirs;
pub mod metadata_quorum;
pub mod producer_perf_test;
pub mod reassign_partitions;
pub mod share_groups;
pub mod streams_groups;
pub(crate) mod topic_filter;
pub mod topics;
pub mod transactions;
