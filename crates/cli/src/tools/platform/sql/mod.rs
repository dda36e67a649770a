//! `sql`: a shell for streaming SQL. `sql-server`: its server for any Kafka cluster, as a process of its own, like
//! ksqlDB's `ksql-server-start`.

pub(super) mod export;
mod prompt;
mod script;

use anyhow::Context;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Service, Stop, Syntax,
    Tool, read_text,
};
use ottla_service::ServiceClient;
use ottla_sql_server::server::SqlServer;
use ottla_sql_server::shell::{Session, ShellError};

use self::prompt::{Prompt, is_exit};
use self::script::{run_input, run_text};
use super::standalone;
use crate::tools::daily::table_output::{FORMAT, OUTPUT, TableOutput};
use crate::tools::node::server::{LOG_FORMAT, LOG_LEVEL};

pub(crate) const SHELL: Tool = Tool {
    name: "sql",
    script: None,
    summary: "Run streaming SQL statements (ksqlDB dialect).",
    description: "Runs ksqlDB statements, separated by semicolons. The statements come from STATEMENTS, -e or -f, or \
        otherwise from standard input.",
    syntax: Syntax::Operands {
        operands: &[Operand::optional("STATEMENTS")],
        options: &[
            EXECUTE,
            FILE,
            OUTPUT,
            FORMAT,
            SERVER,
            ottla_cli_frame::TEAM,
            BOOTSTRAP_SERVER,
            COMMAND_CONFIG,
        ],
        examples: &[
            ("ottla sql", "Open an interactive SQL shell."),
            ("ottla sql 'SHOW TOPICS'", "List the topics in the cluster."),
            (
                "ottla sql 'SELECT * FROM orders' -o orders.parquet",
                "Export the result of a query to a Parquet file.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

pub(crate) const SERVE: Tool = Tool {
    name: "sql-server",
    script: None,
    summary: "Run a streaming SQL server for any Kafka cluster.",
    description: "USAGE: ottla sql-server ksql-server.properties\n\nRuns a standalone streaming SQL server for any Kafka \
        cluster.",
    syntax: Syntax::Options(&[LOG_FORMAT, LOG_LEVEL]),
    run: Run::Plain(serve),
};

const SERVER: OptionSpec = OptionSpec::value(
    "server",
    "url",
    "The URL of the SQL server's REST API. Defaults to ottla.sql.url in the --command-config file, then to the cluster's \
     own SQL server.",
);
const EXECUTE: OptionSpec =
    OptionSpec::value("execute", "statement", "Run these statements and exit.").short('e');
const FILE: OptionSpec =
    OptionSpec::value("file", "file", "Run the statements in this file and exit.").short('f');

/// The width of output whose terminal does not tell its own. A file or pipe has no limit.
const WIDTH: usize = 120;

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let default = if console.terminals().out { WIDTH } else { usize::MAX };
    let width = console.variable("COLUMNS").and_then(|columns| columns.parse().ok()).unwrap_or(default);
    let mut session = Session::new(arguments.service(Service::SQL, &SERVER)?, width);
    let output = TableOutput::of(arguments, console)?;
    let (operand, executed, file) =
        (arguments.words().first(), arguments.value(&EXECUTE)?, arguments.value(&FILE)?);
    if operand.is_some() && executed.or(file).is_some() {
        return Err(Stop::Usage(
            "specify the statements only once: as one quoted argument, or with -e or -f".to_owned(),
        ));
    }
    let text = match (operand.map(String::as_str).or(executed), file) {
        (Some(_), Some(_)) => return Err(Stop::Usage("-e and -f cannot be used together".to_owned())),
        (Some(text), None) => text.to_owned(),
        (None, Some(file)) => read_text(file).map_err(anyhow::Error::msg)?,
        (None, None) if output.is_some() && console.terminals().input => {
            return Err(Stop::Usage("--output and --format need a query in -e, -f or a pipe".to_owned()));
        }
        (None, None) if output.is_some() => export::read_input(console)?,
        (None, None) if console.terminals().input => return run_interactive(&mut session, console).await,
        (None, None) => return run_input(&mut session, console).await,
    };
    match output {
        Some(output) => export::run(&text, &mut session, output, console).await,
        None => run_text(&text, &mut session, console.out()).await,
    }
}

pub(super) fn failed(server: &ServiceClient, error: ShellError) -> Stop {
    Stop::Message(match error {
        ShellError::Output(error) => return Stop::Output(error),
        ShellError::Unreachable { ref source, .. } => Service::SQL.mismatch(server, source).unwrap_or_else(|| {
            format!("{error}\nA node started with ottla start includes a SQL server; specify another with --server, or run \
                 ottla sql-server FILE.")
        }),
        ShellError::Denied { status, message } => Service::SQL.denial(server, status, &message).unwrap_or(message),
        ShellError::Refused(message) => message,
    })
}

/// Runs the shell at a terminal. A wrong statement does not end it, and Ctrl-C ends only the running query.
async fn run_interactive(session: &mut Session, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut prompt = Prompt::new(|name| console.variable(name))?;
    loop {
        prompt.set_names(session.names().await);
        // Blocks the thread, which has nothing else to do.
        let Some(text) = prompt.read()?.filter(|text| !is_exit(text)) else { break };
        let result = tokio::select! {
            result = session.run(&text, console.out()) => result,
            _ = tokio::signal::ctrl_c() => Ok(()),
        };
        if let Err(Stop::Message(message)) = result.map_err(|error| failed(session.server(), error)) {
            writeln!(console.err()?, "{message}")?;
        }
        console.flush()?;
    }
    if let Err(error) = prompt.save() {
        writeln!(console.err()?, "{error:#}")?;
    }
    Ok(())
}

fn serve(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    standalone::run(&SERVE, "SQL server", arguments, console, |file, entries, listen| {
        let server = SqlServer::standalone(entries).with_context(|| format!("{file} is not valid"))?;
        let listener = listen(&server.config().listener)?;
        let server = listener.serve(server).context("cannot start the SQL server")?;
        Ok(server)
    })
}
