//! How a restore finds the one that it continues. The cluster has all that this needs, so any machine can continue it.
//!
//! The name of its mirror has two checksums: of what it restores, and of the moment as it was typed. The mirror's source is the rest of
//! the command that continues it, and ends in the exact moment: "2h" and the last run mean something else by then.

use ottla_backup::restore::{Moment, Plan};
use ottla_cli_frame::{Arguments, Stop};
use ottla_record::crc32c;

use super::{IGNORE_SCHEMAS, IGNORE_SPACE, LOCAL_BYTES, MISSING, NO_RETENTION, RENAME, RUN, UNTIL, WITHOUT};
use crate::tools::platform::backup::{EXCLUDE, TOPICS, shown_time};

/// The name of a restore's mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Name {
    pub(super) content: u32,
    pub(super) typed_moment: u32,
}

impl Name {
    pub(super) fn new(arguments: &Arguments, plan: &Plan) -> Result<Self, Stop> {
        let typed = arguments.value(&UNTIL)?.or(arguments.value(&RUN)?).unwrap_or_default();
        Ok(Self {
            content: plan.fingerprint() ^ u32::from(arguments.has(&NO_RETENTION)),
            typed_moment: crc32c(typed.as_bytes()),
        })
    }

    pub(super) fn parse(mirror: &str) -> Option<Self> {
        let (content, typed_moment) = mirror.strip_prefix("restore-")?.split_once('-')?;
        Some(Self { content: checksum(content)?, typed_moment: checksum(typed_moment)? })
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "restore-{:08x}-{:08x}", self.content, self.typed_moment)
    }
}

fn checksum(text: &str) -> Option<u32> {
    u32::from_str_radix(text, 16).ok().filter(|_| text.len() == 8)
}

/// Earlier releases have one random number in the name. Their topics are replaced.
pub(super) fn is_restore(mirror: &str) -> bool {
    Name::parse(mirror).is_some() || mirror.strip_prefix("restore-").and_then(checksum).is_some()
}

/// What follows `ottla restore` in a command for the same plan. A URL has no secrets.
pub(super) fn source(arguments: &Arguments, url: &str, plan: &Plan) -> String {
    let mut words = vec![shell_word(url)];
    for (name, value) in arguments.in_order(&[
        &TOPICS,
        &EXCLUDE,
        &MISSING,
        &RENAME,
        &WITHOUT,
        &NO_RETENTION,
        &LOCAL_BYTES,
        &IGNORE_SPACE,
        &IGNORE_SCHEMAS,
    ]) {
        words.push(format!("--{name}"));
        words.extend(value.map(shell_word));
    }
    words.push(exact_moment(plan));
    words.join(" ")
}

/// The option that always means the moment of this plan.
pub(super) fn exact_moment(plan: &Plan) -> String {
    match (plan.run, plan.time_ms) == (plan.base.run, plan.base.time_ms) {
        true => format!("--run {}", plan.run),
        false => format!("--until {}", shown_time(plan.time_ms)),
    }
}

pub(super) fn moment_in(source: &str) -> Option<Moment> {
    let mut words = source.rsplit(' ');
    match (words.next()?, words.next()?) {
        (run, "--run") => run.parse().ok().map(Moment::Run),
        (time, "--until") => Some(Moment::Until(time.parse::<jiff::Timestamp>().ok()?.as_millisecond())),
        _ => None,
    }
}

fn shell_word(text: &str) -> String {
    let is_plain = !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./:=,".contains(&byte));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
