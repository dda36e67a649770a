//! All tools, one file or folder each. To add a tool, add it to the table here.
//!
//! A tool is a constant with its names and help texts, a [`Syntax`](crate::frame::Syntax) with its options, and a
//! function in [`Run::Plain`](crate::frame::Run) or `Run::Async`. The function prints to the console that it gets,
//! flushes before it waits, and returns a [`Stop`](crate::frame::Stop) if it fails.

mod acls;
mod broker_api_versions;
mod cluster;
mod completion;
mod configs;
mod connect;
mod connector;
mod console;
mod console_clusters;
mod console_consumer;
mod console_producer;
mod console_share_consumer;
mod consume;
mod consumer_groups;
mod consumer_perf_test;
mod container;
mod delegation_tokens;
mod delete_records;
mod disk;
mod dump_log;
mod features;
mod get_offsets;
mod group_deletion;
mod group_type;
mod groups;
mod lag;
mod leader_election;
mod log_dirs;
mod man;
mod metadata_quorum;
mod mirror;
mod produce;
mod producer_perf_test;
mod reassign_partitions;
mod record_json;
mod registry;
mod schema;
mod scripts;
mod server;
mod server_stop;
mod share_groups;
mod sql;
mod standalone;
mod start;
mod storage;
mod streams_groups;
mod test_server;
mod tls;
mod top;
pub(crate) mod topic_filter;
mod topic_names;
mod topics;
mod transactions;
mod webhook;

use crate::frame::Tool;

/// All tools, in the order of the help.
pub(crate) const TOOLS: &[Tool] = &[
    start::TOOL,
    produce::TOOL,
    consume::TOOL,
    lag::TOOL,
    disk::TOOL,
    top::TOOL,
    test_server::TOOL,
    server::TOOL,
    server_stop::TOOL,
    container::TOOL,
    scripts::TOOL,
    storage::TOOL,
    tls::TOOL,
    registry::TOOL,
    schema::TOOL,
    sql::SHELL,
    sql::SERVE,
    console::TOOL,
    connect::TOOL,
    connector::TOOL,
    webhook::TOOL,
    mirror::TOOL,
    connect::STANDALONE,
    connect::DISTRIBUTED,
    connect::MIRROR_MAKER,
    connect::PLUGIN_PATH,
    topics::TOOL,
    configs::TOOL,
    acls::TOOL,
    delegation_tokens::TOOL,
    console_producer::TOOL,
    producer_perf_test::TOOL,
    get_offsets::TOOL,
    delete_records::TOOL,
    log_dirs::TOOL,
    broker_api_versions::TOOL,
    cluster::TOOL,
    groups::TOOL,
    features::TOOL,
    transactions::TOOL,
    metadata_quorum::TOOL,
    leader_election::TOOL,
    reassign_partitions::TOOL,
    console_consumer::TOOL,
    consumer_groups::TOOL,
    share_groups::TOOL,
    streams_groups::TOOL,
    console_share_consumer::TOOL,
    consumer_perf_test::TOOL,
    dump_log::TOOL,
    completion::TOOL,
    man::TOOL,
];

/// The tool that runs if the command line names none.
pub(crate) const BARE: Tool = start::TOOL;
