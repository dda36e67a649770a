//! `mirror`: lets this cluster follow another one with the same offsets, and take its place.

pub(crate) mod cluster;
mod cut;
mod offsets;
mod promote;
pub(super) mod records;
mod start;
mod status;
mod users;

use ottla_cli_frame::config_units::bytes_per_second;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Stop, Syntax, TIMEOUT,
    Tool, YES, confirm,
};
use ottla_mirror::messages::{Action, MirrorRequest, SourceTopic};
use ottla_mirror::{Phase, check_name};

use cluster::Mirror;

const TOPICS: OptionSpec = OptionSpec::value(
    "topics",
    "REGEX",
    "With start and promote: include only topics whose full name matches this regular expression.",
);

/// The options that only some commands take.
const OPTIONS_OF_COMMANDS: [(&OptionSpec, &[&str]); 12] = [
    (&start::FROM, &["start"]),
    (&start::FROM_CONFIG, &["start"]),
    (&TOPICS, &["start", "promote"]),
    (&start::EXCLUDE, &["start"]),
    (&start::GROUPS, &["start"]),
    (&start::WITHOUT, &["start"]),
    (&start::THROTTLE, &["start"]),
    (&users::USERS, &["start"]),
    (&status::JSON, &["status"]),
    (&promote::NOW, &["promote"]),
    (&promote::WAIT, &["promote"]),
    (&cut::SAVE_TO, &["accept-cut"]),
];

pub(crate) const TOOL: Tool = Tool {
    name: "mirror",
    script: None,
    summary: "Mirror another cluster with identical offsets, and fail over.",
    description: "Mirrors any Kafka cluster (the source) into this cluster, for migration or disaster recovery. Topics \
        are copied with identical offsets, together with their configurations, ACLs and committed group offsets. \
        Mirrored topics are read-only until they are promoted.\
        \n\nThe start command shows what will be copied and starts the mirror, or replaces the settings of an existing \
        mirror. The status command shows the lag and any problems that need a decision. The promote command waits until \
        the source receives no more writes and all records are copied, and then makes the topics writable. The pause, \
        resume and throttle commands control the copying.\
        \n\nIf the source has lost records that were already mirrored, accept-cut saves these records to files and \
        removes them from this cluster. The recopy command (alias: copy-anew) deletes a topic from this cluster and \
        mirrors it again from the beginning.",
    syntax: Syntax::Operands {
        operands: &[
            Operand {
                choices: &[
                    "start",
                    "status",
                    "promote",
                    "pause",
                    "resume",
                    "throttle",
                    "accept-cut",
                    "recopy",
                    "copy-anew",
                ],
                ..Operand::required("COMMAND")
            },
            Operand::optional("NAME"),
            Operand::optional("TOPIC_OR_BYTES"),
        ],
        options: &[
            start::FROM,
            start::FROM_CONFIG,
            TOPICS,
            start::EXCLUDE,
            start::GROUPS,
            start::WITHOUT,
            start::THROTTLE,
            users::USERS,
            status::JSON,
            promote::NOW,
            promote::WAIT,
            cut::SAVE_TO,
            YES,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            (
                "ottla mirror start old --from old:9092",
                "Start a mirror named old that copies all topics from old:9092.",
            ),
            ("ottla mirror status", "Show the lag of each mirrored topic."),
            ("ottla mirror throttle old 50MiB", "Limit each broker to copying 50 MiB per second."),
            (
                "ottla mirror promote old",
                "Make the mirrored topics writable, after the producers have stopped or moved.",
            ),
            (
                "ottla mirror promote old --now",
                "Make the mirrored topics writable immediately, for example if the source is lost.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let words: Vec<&str> = arguments.words().iter().map(String::as_str).collect();
    let Some((&command, operands)) = words.split_first() else {
        return Err(Stop::Usage("A command is missing.".to_owned()));
    };
    // An option without effect could promote or copy more than the user meant.
    if let Some((option, commands)) =
        OPTIONS_OF_COMMANDS.iter().find(|(option, of)| arguments.has(option) && !of.contains(&command))
    {
        return Err(Stop::Usage(format!(
            "--{} is for {}, not for {command}.",
            option.name,
            commands.join(" and ")
        )));
    }
    let (name, third) = match (command, operands) {
        ("status", []) => return status::show(arguments, None, console).await,
        (_, []) => {
            return Err(Stop::Usage(format!(
                "{command} needs the name of the mirror as its first argument; ottla mirror status lists the existing mirrors."
            )));
        }
        (_, [name]) => (*name, None),
        (_, [name, third, ..]) => (*name, Some(*third)),
    };
    check_name(name).map_err(Stop::Usage)?;
    match (command, third) {
        ("start", None) => start::start(arguments, name, console).await,
        ("status", None) => status::show(arguments, Some(name), console).await,
        ("promote", None) => promote::promote(arguments, name, console).await,
        ("pause", None) => pause(arguments, name, console).await,
        ("resume", None) => resume(arguments, name, console).await,
        ("throttle", Some(bytes)) => throttle(arguments, name, bytes_per_second(bytes)?, console).await,
        ("throttle", None) => Err(Stop::Usage(
            "throttle needs the bytes per second, such as 50MiB, or 0 for no limit.".to_owned(),
        )),
        ("accept-cut", topic) => cut::accept(arguments, name, topic, console).await,
        ("recopy" | "copy-anew", Some(topic)) => copy_anew(arguments, name, topic, console).await,
        ("recopy" | "copy-anew", None) => Err(Stop::Usage(format!("{command} needs a topic."))),
        _ => Err(Stop::Usage(format!("{command} accepts only the name of the mirror."))),
    }
}

async fn pause(arguments: &Arguments, name: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    Mirror::open(arguments, name).await?.command(Action::Pause, Vec::new()).await?;
    Ok(writeln!(console.out(), "The mirror {name} is paused. Its topics stay read-only.")?)
}

/// Also lets topics follow again whose promotion has not come to the transactions.
async fn resume(arguments: &Arguments, name: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let mirror = Mirror::open(arguments, name).await?;
    mirror.command(Action::Resume, mirror.overview().await?.topics_in(Phase::Stopped)).await?;
    Ok(writeln!(console.out(), "The mirror {name} has resumed.")?)
}

async fn throttle(
    arguments: &Arguments,
    name: &str,
    bytes_per_second: i64,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let request = MirrorRequest { bytes_per_second, ..MirrorRequest::new(Action::Throttle, name) };
    Mirror::open(arguments, name).await?.send(&request).await?;
    Ok(writeln!(console.out(), "The mirror {name} copies {}.", status::speed(bytes_per_second))?)
}

async fn copy_anew(
    arguments: &Arguments,
    name: &str,
    topic: &str,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mirror = Mirror::open(arguments, name).await?;
    let source = mirror.overview().await?.source;
    confirm(
        arguments,
        console,
        &format!("Delete {topic} here with its records, and copy it again from {source}?"),
    )?;
    mirror
        .command(Action::CopyAnew, vec![SourceTopic { name: topic.into(), ..SourceTopic::default() }])
        .await?;
    Ok(writeln!(
        console.out(),
        "{topic} will be copied again, if the source has it and the mirror selects it."
    )?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttle_takes_units() {
        let parsed = ["50MiB", "1000", "0", "50MB", "-1", "fast"].map(|text| bytes_per_second(text).ok());
        assert_eq!(parsed, [Some(50 << 20), Some(1000), Some(0), None, None, None]);
    }
}
