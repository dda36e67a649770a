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

/// The tools under the headings of the help.
pub(crate) static GROUPS: &[(&str, &[&Tool])] = &[
    (
        "Common tools",
        &[
            &node::start::TOOL,
            &node::demo::TOOL,
            &kafka::topics::TOOL,
            &daily::produce::TOOL,
            &daily::consume::TOOL,
            &platform::query::TOOL,
            &platform::sql::SHELL,
            &platform::connector::TOOL,
            &platform::connector::pipeline::TOOL,
            &daily::lag::TOOL,
            &daily::top::TOOL,
        ],
    ),
    (
        "Deployments",
        &[
            &platform::deploy::EXPORT,
            &platform::deploy::DIFF,
            &platform::deploy::APPLY,
            &daily::profile::TOOL,
        ],
    ),
    (
        "Data and schemas",
        &[
            &platform::schema::TOOL,
            &platform::webhook::TOOL,
            &platform::model::TOOL,
            &platform::mcp::TOOL,
            &platform::forget::TOOL,
            &platform::team::TOOL,
            &platform::access::TOOL,
            &platform::secrets::TOOL,
            &node::balance::RESIDENCY,
        ],
    ),
    (
        "Nodes",
        &[
            &node::server::TOOL,
            &node::server_stop::TOOL,
            &node::test_server::TOOL,
            &node::container::TOOL,
            &node::join::TOOL,
            &node::storage::TOOL,
            &node::tls::TOOL,
        ],
    ),
    (
        "Clusters",
        &[
            &node::disk::TOOL,
            &node::scrub::TOOL,
            &daily::cost::TOOL,
            &node::balance::BALANCE,
            &node::balance::DRAIN,
            &platform::mirror::TOOL,
            &platform::backup::TOOL,
            &platform::restore::TOOL,
            &node::recover::TOOL,
        ],
    ),
    (
        "Services for any Kafka cluster",
        &[
            &platform::console::TOOL,
            &platform::registry::TOOL,
            &platform::sql::SERVE,
            &platform::connect::TOOL,
            &platform::connect::STANDALONE,
            &platform::connect::DISTRIBUTED,
            &platform::connect::MIRROR_MAKER,
            &platform::connect::PLUGIN_PATH,
        ],
    ),
    (
        "Kafka tools for records",
        &[
            &kafka::console_producer::TOOL,
            &kafka::console_consumer::TOOL,
            &kafka::console_share_consumer::TOOL,
            &kafka::get_offsets::TOOL,
            &kafka::delete_records::TOOL,
            &kafka::transactions::TOOL,
            &kafka::dump_log::TOOL,
            &kafka::producer_perf_test::TOOL,
            &kafka::consumer_perf_test::TOOL,
        ],
    ),
    (
        "Kafka tools for groups",
        &[
            &kafka::groups::TOOL,
            &kafka::consumer_groups::TOOL,
            &kafka::share_groups::TOOL,
            &kafka::streams_groups::TOOL,
        ],
    ),
    (
        "Kafka tools for clusters",
        &[
            &kafka::configs::TOOL,
            &kafka::acls::TOOL,
            &kafka::delegation_tokens::TOOL,
            &kafka::cluster::TOOL,
            &kafka::features::TOOL,
            &kafka::metadata_quorum::TOOL,
            &kafka::leader_election::TOOL,
            &kafka::reassign_partitions::TOOL,
            &kafka::log_dirs::TOOL,
            &kafka::broker_api_versions::TOOL,
        ],
    ),
    ("Shell integration", &[&daily::completion::TOOL, &daily::man::TOOL, &node::scripts::TOOL]),
];

/// All tools, in the order of the help.
pub(crate) fn all_tools() -> impl Iterator<Item = &'static Tool> + Clone {
    GROUPS.iter().flat_map(|(_, tools)| tools.iter().copied())
}

/// The tool that runs if the command line names none.
pub(crate) const BARE: Tool = node::start::TOOL;
