//! `query`: asks a query over any topic, in this process.

mod ask;

pub(crate) use self::ask::{session, table_cell};
use ottla_cli_frame::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Operand, OptionSpec, Run, Syntax, TIMEOUT, Tool};

use crate::tools::daily::table_output::{FORMAT, OUTPUT};

pub(crate) const TOOL: Tool = Tool {
    name: "query",
    script: None,
    summary: "Query any topic and create views, in PostgreSQL's SQL.",
    description: "Each topic is a table, with the fields of its records as columns, and _key, _time, _value, _partition, _offset and _headers. latest('topic') has the last record of each key, and latest('topic', time) those of that moment. The query runs in this process, so it works with any Kafka cluster. CREATE MATERIALIZED VIEW keeps a result up to date in the nodes, and SUBSCRIBE prints its changes. Without a query, it comes from --file or standard input.",
    syntax: Syntax::Operands {
        operands: &[Operand::optional("QUERY")],
        options: &[
            FILE,
            OUTPUT,
            FORMAT,
            TIME_ZONE,
            MEMORY,
            REGISTRY,
            SQL_SERVER,
            ottla_cli_frame::TEAM,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            (
                "ottla query 'select customer, sum(total) from orders group by 1 order by 2 desc limit 10'",
                "The ten best customers.",
            ),
            (
                "ottla query \"select * from latest('stock', '2026-12-22 10:00')\" --output stock.csv",
                "The stock at that time, for a spreadsheet.",
            ),
            (
                "ottla query 'create materialized view sales as select customer, sum(total) from orders group by 1'",
                "A result that stays up to date.",
            ),
            ("ottla query 'subscribe sales'", "Its rows, and then each change."),
            ("ottla query 'show tables'", "The topics, streams and tables."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(ask::run(arguments, console))),
};

const FILE: OptionSpec = OptionSpec::value("file", "FILE", "Read the query from this file.").short('f');
pub(crate) const TIME_ZONE: OptionSpec = OptionSpec::value(
    "time-zone",
    "ZONE",
    "The zone in which times are read and printed and days begin, such as Europe/Berlin.",
)
.with_default("UTC");
const MEMORY: OptionSpec = OptionSpec::value(
    "memory",
    "BYTES",
    "Memory for groups, sorts and joins. Beyond it they use files in TMPDIR.",
)
.with_default("1GiB");
const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "The URL of the schema registry; by default schema.registry.url of --command-config, or that of the cluster.",
);
const SQL_SERVER: OptionSpec = OptionSpec::value(
    "sql-server",
    "URL",
    "The server that knows streams and tables; by default ottla.sql.url of --command-config, or that of the cluster.",
);
