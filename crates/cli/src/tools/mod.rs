//! All tools, one file or folder each. To add a tool, add it to the table here.
//!
//! A tool is a constant with its names and help texts, a [`Syntax`](ottla_cli_frame::Syntax) with its options, and a
//! function in [`Run::Plain`](ottla_cli_frame::Run) or `Run::Async`. The function prints to the console that it gets,
//! flushes before it waits, and returns a [`Stop`](ottla_cli_frame::Stop) if it fails.

mod daily;
mod node;
mod platform;

use ottla_cli_frame::Tool;
use ottla_cli_kafka as kafka;

/// All tools, in the order of the help.
pub(crate) static TOOLS: &[&Tool] = &[
    &node::start::TOOL,
    &node::demo::TOOL,
    &daily::produce::TOOL,
    &daily::consume::TOOL,
    &platform::query::TOOL,
    &daily::lag::TOOL,
    &node::disk::TOOL,
    &daily::top::TOOL,
    &node::balance::BALANCE,
    &node::balance::DRAIN,
    &node::balance::RESIDENCY,
    &node::test_server::TOOL,
    &node::server::TOOL,
    &node::join::TOOL,
    &node::recover::TOOL,
    &node::server_stop::TOOL,
    &node::container::TOOL,
    &node::scripts::TOOL,
    &node::storage::TOOL,
    &node::tls::TOOL,
    &platform::registry::TOOL,
    &platform::schema::TOOL,
    &platform::sql::SHELL,
    &platform::sql::SERVE,
    &platform::model::TOOL,
    &platform::console::TOOL,
    &platform::mcp::TOOL,
    &platform::connect::TOOL,
    &platform::connector::TOOL,
    &platform::webhook::TOOL,
    &platform::mirror::TOOL,
    &platform::backup::TOOL,
    &platform::restore::TOOL,
    &platform::forget::TOOL,
    &platform::connect::STANDALONE,
    &platform::connect::DISTRIBUTED,
    &platform::connect::MIRROR_MAKER,
    &platform::connect::PLUGIN_PATH,
    &kafka::topics::TOOL,
    &kafka::configs::TOOL,
    &kafka::acls::TOOL,
    &kafka::delegation_tokens::TOOL,
    &kafka::console_producer::TOOL,
    &kafka::producer_perf_test::TOOL,
    &kafka::get_offsets::TOOL,
    &kafka::delete_records::TOOL,
    &kafka::log_dirs::TOOL,
    &kafka::broker_api_versions::TOOL,
    &kafka::cluster::TOOL,
    &kafka::groups::TOOL,
    &kafka::features::TOOL,
    &kafka::transactions::TOOL,
    &kafka::metadata_quorum::TOOL,
    &kafka::leader_election::TOOL,
    &kafka::reassign_partitions::TOOL,
    &kafka::console_consumer::TOOL,
    &kafka::consumer_groups::TOOL,
    &kafka::share_groups::TOOL,
    &kafka::streams_groups::TOOL,
    &kafka::console_share_consumer::TOOL,
    &kafka::consumer_perf_test::TOOL,
    &kafka::dump_log::TOOL,
    &daily::completion::TOOL,
    &daily::man::TOOL,
];

/// The tool that runs if the command line names none.
pub(crate) const BARE: Tool = node::start::TOOL;
