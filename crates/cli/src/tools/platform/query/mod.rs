//! `query`: asks a query over any topic, in this process.

mod ask;

pub(crate) use self::ask::{session, table_cell};
use ottla_cli_frame::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Operand, OptionSpec, Run, Syntax, TIMEOUT, Tool};

use crate::tools::daily::table_output::{FORMAT, OUTPUT};

pub(crate) const TOOL: Tool = Tool {
    name: "query",
    script: None,
    summary: "Query topics and create views with PostgreSQL-compatible SQL.",
    description: "Runs a PostgreSQL-compatible SQL query over topics. If QUERY is omitted, it is read from --file or \
        standard input. The query runs in this process, so it works with any Kafka cluster.\
        \n\nEach topic is a table. Its columns are the record fields, plus _key, _time, _value, _partition, _offset and \
        _headers. latest('topic') returns the latest record for each key, and latest('topic', time) returns the latest \
        record for each key as of that time. CREATE MATERIALIZED VIEW makes the nodes keep a result up to date, and \
        SUBSCRIBE prints the changes to a view.",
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
                "Find the ten customers with the highest order totals.",
            ),
            (
                "ottla query \"select * from latest('stock', '2026-12-22 10:00')\" --output stock.csv",
                "Export the stock at a point in time to a CSV file.",
            ),
            (
                "ottla query 'create materialized view sales as select customer, sum(total) from orders group by 1'",
                "Create a materialized view that stays up to date.",
            ),
            ("ottla query 'subscribe sales'", "Print the rows of the view sales, followed by each change."),
            ("ottla query 'show tables'", "List the topics, streams and tables."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(ask::run(arguments, console))),
};

const FILE: OptionSpec = OptionSpec::value("file", "FILE", "Read the query from this file.").short('f');
pub(crate) const TIME_ZONE: OptionSpec = OptionSpec::value(
    "time-zone",
    "ZONE",
    "The time zone for parsing and printing timestamps and for day boundaries, such as Europe/Berlin.",
)
.with_default("UTC");
const MEMORY: OptionSpec = OptionSpec::value(
    "memory",
    "BYTES",
    "The memory limit for grouping, sorting and joins. Larger operations spill to files in TMPDIR.",
)
.with_default("1GiB");
const REGISTRY: OptionSpec = OptionSpec::value(
    "registry",
    "URL",
    "The URL of the schema registry. Defaults to schema.registry.url in the --command-config file, then to the cluster's \
     own registry.",
);
const SQL_SERVER: OptionSpec = OptionSpec::value(
    "sql-server",
    "URL",
    "The URL of the SQL server that manages streams and tables. Defaults to ottla.sql.url in the --command-config file, \
     then to the cluster's own SQL server.",
);
