//! `webhook`: creates, shows and tests webhooks. Other services write their events to topics by them, and get the records of topics.

pub(crate) mod create;
pub(crate) mod options;
mod outgoing;
pub(crate) mod secret;
pub(crate) mod send;
pub(crate) mod settings_topic;
mod show;
mod test;
pub(super) mod worker;

use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, JSON, Operand, Run, Stop, Syntax, TIMEOUT, Tool,
    write_json,
};
use ottla_gateway::webhook::{TOPIC, check_name};

use settings_topic::SettingsTopic;
use worker::Worker;

pub(crate) const TOOL: Tool = Tool {
    name: "webhook",
    script: None,
    summary: "Receive webhook events into topics, or send records as webhooks.",
    description: "Manages incoming and outgoing webhooks. COMMAND is create, send, list, show, test, secret or delete.\
        \n\nThe create command adds an incoming webhook. A service such as Stripe or GitHub posts events to its URL, \
        and a node with ottla.webhook.listener verifies their signatures and writes them to a topic. The command \
        prompts for the signing secret or reads it from standard input. The secret command rotates the secret; the old \
        secret remains valid for 24 hours. The test command sends a signed test event.\
        \n\nThe send command adds an outgoing webhook, which posts the records of a topic to a URL with Standard \
        Webhooks signatures. It runs on a Connect worker, such as a node with ottla.connect.listener.",
    syntax: Syntax::Operands {
        operands: &[
            Operand {
                choices: &["create", "send", "list", "show", "test", "secret", "delete"],
                ..Operand::required("COMMAND")
            },
            Operand::optional("NAME"),
        ],
        options: &[
            options::TOPIC,
            options::PRESET,
            options::REPLACE,
            options::SECRET_FILE,
            options::SECRET_ENV,
            options::PUBLIC_URL,
            options::VERIFY_TOKEN,
            options::KEY,
            options::ID,
            options::MAX_BYTES,
            options::RATE,
            options::SIGNATURE,
            options::PREFIX,
            options::SIGNED,
            options::HASH,
            options::ENCODING,
            options::TIME,
            options::TOLERANCE,
            options::BEARER,
            options::BASIC,
            options::UNSIGNED,
            test::TO,
            send::GIVE_UP,
            send::FROM_BEGINNING,
            send::NO_KEY,
            send::FORMAT,
            send::REGISTRY,
            JSON,
            worker::WORKER,
            ottla_cli_frame::TEAM,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            ("ottla webhook create stripe --topic payments", "Write Stripe's events to the topic payments."),
            (
                "ottla webhook create shop --preset shopify --topic orders",
                "Receive Shopify's events through a webhook named shop.",
            ),
            ("ottla webhook test stripe", "Send a signed test event and show the resulting record."),
            ("ottla webhook show stripe", "Show the latest events and the reasons for rejected requests."),
            (
                "ottla webhook send shop --topic orders --to https://shop.example/hook",
                "Post new records from the topic orders to a URL. Failed deliveries are retried for a day.",
            ),
            (
                "ottla webhook create billing --topic bills --signature header:X-Sign --signed '{header:X-Time}.{body}' --time header:X-Time",
                "Receive signed events from a sender that has no preset.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let words: Vec<&str> = arguments.words().iter().map(String::as_str).collect();
    match words[..] {
        ["list"] => list(arguments, console).await,
        ["list", _] => Err(Stop::Usage("list does not accept a name; use show for one webhook.".to_owned())),
        [command, name] => {
            check_name(name).map_err(|error| Stop::Usage(error.to_string()))?;
            match command {
                "create" => create::create(arguments, name, console).await,
                "send" => send::send(arguments, name, console).await,
                _ => of_existing(arguments, command, name, console).await,
            }
        }
        [command, ..] => Err(Stop::Usage(format!("{command} needs the name of a webhook."))),
        [] => Err(Stop::Usage("A command is missing.".to_owned())),
    }
}

/// Lists the webhooks that receive, then those that send.
async fn list(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let topics = SettingsTopic::open(arguments).await?;
    let state = topics.read_if_allowed().await?;
    if state.is_none() {
        writeln!(
            console.err()?,
            "Incoming webhooks are not listed: that requires the READ permission on the topic {TOPIC}."
        )?;
    }
    let worker = Worker::find(arguments, &topics.admin).await?;
    let sending = match &worker {
        Some(worker) => worker.webhooks().await?,
        None => Vec::new(),
    };
    if state.is_none() && sending.is_empty() {
        return Err(Stop::Status(1));
    }
    let state = state.unwrap_or_default();
    if arguments.has(&JSON) {
        let mut all = show::list_json(&state);
        if let Some(worker) = &worker {
            all.extend(outgoing::list_json(&topics, worker, &sending).await?);
        }
        return Ok(write_json(console, &all.into())?);
    }

    if state.webhooks.is_empty() && sending.is_empty() {
        let hint = "There are no webhooks. To create one: ottla webhook create stripe --topic payments";
        return Ok(writeln!(console.err()?, "{hint}")?);
    }
    if !state.webhooks.is_empty() {
        show::list(&state, console)?;
    }
    if !state.webhooks.is_empty() && !sending.is_empty() {
        writeln!(console.out())?;
    }
    if let Some(worker) = worker.filter(|_| !sending.is_empty()) {
        outgoing::list(&topics, &worker, &sending, console).await?;
    }
    Ok(())
}

/// Runs a command for a webhook of either direction.
async fn of_existing(
    arguments: &Arguments,
    command: &str,
    name: &str,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let topics = SettingsTopic::open(arguments).await?;
    let state = topics.read_if_allowed().await?;
    if state.as_ref().is_none_or(|state| !state.webhooks.contains_key(name))
        && let Some(worker) = Worker::find(arguments, &topics.admin).await?
        && let Some(webhook) = worker.webhooks().await?.into_iter().find(|webhook| webhook.name == name)
    {
        return match command {
            "secret" => send::change_secret(arguments, &worker, webhook, console).await,
            "delete" => outgoing::delete(&worker, &webhook, console).await,
            "test" => outgoing::test(arguments, &webhook, console).await,
            _ => outgoing::show(&topics, &worker, &webhook, console).await,
        };
    }
    if state.is_none() {
        return Err(Stop::Message(format!(
            "You have no outgoing webhook {name}, and incoming webhooks require the READ permission on the topic {TOPIC}."
        )));
    }
    match command {
        "secret" => create::change_secret(arguments, name, console).await,
        "delete" => create::delete(arguments, name, console).await,
        "test" => test::test(arguments, name, console).await,
        _ => show::show(arguments, name, console).await,
    }
}
