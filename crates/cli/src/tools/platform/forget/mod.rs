//! `forget`: finds the records of a person, and lets all replicas erase them.

mod readers;
mod search;
mod status;

use std::time::Duration;

use anyhow::{anyhow, bail};
use ottla_cli_frame::random::random_uuid;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Stop, Syntax, TIMEOUT,
    Tool, YES, confirm,
};
use ottla_client::{Admin, CallOptions, Target};
use ottla_console::RecordFilter;
use ottla_forget::Order;
use ottla_forget::messages::{CARRIER_VERSION, ErasureRequest, ErasureResponse};
use ottla_mirror::count;
use ottla_record::Timestamp;
use ottla_wire::{ErrorCode, Versions};
use tokio::time::Instant;

const TOPICS: OptionSpec =
    OptionSpec::value("topics", "REGEX", "Search the topics whose whole name matches.");
const KEY: OptionSpec = OptionSpec::value("key", "KEY", "Find the records with this key.");
const WHERE: OptionSpec = OptionSpec::value(
    "where",
    "PATH=VALUE",
    "Find the records whose value meets this condition, such as customer.id=42.",
);
const TEXT: OptionSpec = OptionSpec::value(
    "text",
    "TEXT",
    "Find the records that have this text in their key, value or headers, in upper or lower case.",
);
const DRY_RUN: OptionSpec = OptionSpec::flag("dry-run", "Show what would be erased, and change nothing.");

/// How long the controller may take to store an order.
const STORE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const TOOL: Tool = Tool {
    name: "forget",
    script: None,
    summary: "Erase the records of a person from all replicas.",
    description: "Searches topics, shows what it has found, and asks. Then all replicas rewrite their logs without these records, also those that return later. All other records keep their offsets. In a compacted topic all records of a found key go. The exit status is 1 if some records could not be decoded, and so may still match. status says which replicas are done, and ends with a receipt; its exit status is 1 until all are.",
    syntax: Syntax::Operands {
        operands: &[
            Operand { choices: &["status"], ..Operand::optional("COMMAND") },
            Operand::optional("ID"),
        ],
        options: &[
            TOPICS,
            KEY,
            WHERE,
            TEXT,
            DRY_RUN,
            YES,
            search::REGISTRY,
            status::WAIT,
            readers::SQL_SERVER,
            readers::WORKER,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            (
                "ottla forget --topics 'orders|payments' --where customer.id=42",
                "Shows the records of a customer, and asks.",
            ),
            (
                "ottla forget --topics '.*' --text ann@example.com --dry-run",
                "Only shows where an address occurs.",
            ),
            ("ottla forget status --wait", "Waits until all replicas are done, and prints the receipts."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let refuse =
        |options: &[&OptionSpec], place: &str| match options.iter().find(|option| arguments.has(option)) {
            Some(option) => Err(Stop::Usage(format!("--{} is {place}.", option.name))),
            None => Ok(()),
        };
    match arguments.words() {
        [] => {
            refuse(&[&status::WAIT, &readers::SQL_SERVER, &readers::WORKER], "for ottla forget status")?;
            forget(arguments, console).await
        }
        [_, id @ ..] => {
            refuse(&[&TOPICS, &KEY, &WHERE, &TEXT, &DRY_RUN, &YES, &search::REGISTRY], "not for status")?;
            let parse =
                |id: &String| id.parse().map_err(|_| Stop::Usage(format!("{id} is not the id of an order.")));
            status::show(arguments, id.first().map(parse).transpose()?, console).await
        }
    }
}

async fn forget(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let filter = match (arguments.value(&KEY)?, arguments.value(&WHERE)?, arguments.value(&TEXT)?) {
        (Some(key), None, None) => Ok(RecordFilter::of_key(key)),
        (None, Some(condition), None) => RecordFilter::of_condition(condition),
        (None, None, Some(text)) => RecordFilter::of_text(text),
        _ => Err("Exactly one of --key, --where and --text must say which records are erased.".to_owned()),
    };
    let filter = filter.map_err(Stop::Usage)?;
    let missing = || Stop::Usage("--topics is missing, such as --topics 'orders|payments'.".to_owned());
    let pattern = arguments.value(&TOPICS)?.ok_or_else(missing)?;
    let admin = arguments.admin().await?;
    // A search may take hours, so a cluster that knows no orders is refused before.
    ask(&admin, &Target::Any, &ErasureRequest::status(Some(random_uuid())), STORE_TIMEOUT).await?;

    let found = search::search(arguments, &admin, pattern, &filter, console).await?;
    found.show(console)?;
    let order = Order {
        id: random_uuid(),
        principal: String::new(),
        time: Timestamp::NONE,
        partitions: found.offsets(),
    };
    if order.partitions.is_empty() {
        return Ok(());
    }
    order.check().map_err(anyhow::Error::msg)?;
    let request = |action| ErasureRequest { action, order: (&order).into() };
    ask(&admin, &Target::Any, &request(ErasureRequest::CHECK), STORE_TIMEOUT).await?;
    if arguments.has(&DRY_RUN) {
        return Ok(writeln!(console.out(), "Nothing has changed, because of --dry-run.")?);
    }
    let records = count(order.count(), "record");
    confirm(arguments, console, &format!("Erase {records}? This cannot be undone."))?;
    let id = order.id;
    let stored = ask(&admin, &Target::Any, &request(ErasureRequest::STORE), STORE_TIMEOUT).await;
    stored
        .map_err(|error| anyhow!("{error:#}; ottla forget status {id} says whether the order was stored"))?;
    writeln!(console.out(), "The order {id} is stored, and the replicas erase {records}.")?;
    Ok(writeln!(console.out(), "For the receipt: ottla forget status {id} --wait")?)
}

async fn ask(
    admin: &Admin,
    target: &Target,
    request: &ErasureRequest,
    limit: Duration,
) -> anyhow::Result<ErasureResponse> {
    let carrier = request.wrap()?;
    let options = CallOptions {
        versions: Versions::new(CARRIER_VERSION, CARRIER_VERSION),
        deadline: Some(Instant::now() + limit),
        request_timeout: Some(limit),
    };
    let code = |carrier: &_| {
        ErasureResponse::within(carrier).map_or(ErrorCode::None, |response| response.error_code.into())
    };
    let response = admin.client().call(target, options, |_| carrier.clone(), code).await?;
    let Some(response) = ErasureResponse::within(&response) else {
        bail!(
            "a broker does not know ottla forget, and keeps the records; all must run a release of Ottla that has it"
        )
    };
    if response.error_code != 0 {
        bail!("{}", response.error_message);
    }
    Ok(response)
}
