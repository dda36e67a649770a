//! `backup`: adds what is new in a cluster to a backup, lists its runs, or checks it.

use std::fs::DirBuilder;
use std::io::Write as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::pin::pin;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use futures_util::StreamExt as _;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use ottla_backup::{Backup, BackupError, FinishedRun, RunOptions, back_up, verify};
use ottla_cli_frame::times::parse_age;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Column, Console, JSON, Operand, OptionSpec, Run, Stop,
    Syntax, TIMEOUT, Tool, admin_client_with, write_columns, write_json,
};
use ottla_client::Admin;
use ottla_mirror::{Filter, Settings, count};
use ottla_object_stores::{Patience, StoreErrorKind, StoreSettings, missing_mount};

use crate::tools::node::disk::size;

pub(super) const TOPICS: OptionSpec = OptionSpec::value(
    "topics",
    "REGEX",
    "Include only topics whose full name matches this regular expression.",
);
pub(super) const EXCLUDE: OptionSpec =
    OptionSpec::value("exclude", "REGEX", "Exclude topics whose full name matches this regular expression.");
const FOLLOW: OptionSpec =
    OptionSpec::flag("follow", "Back up repeatedly, every --interval, until the command is stopped.");
const INTERVAL: OptionSpec =
    OptionSpec::value("interval", "DURATION", "With --follow: the time between backup runs.")
        .with_default("1m");
const FULL: OptionSpec =
    OptionSpec::flag("full", "Make a full backup, which does not depend on earlier runs.");
const KEEP: OptionSpec = OptionSpec::value(
    "keep",
    "DURATION",
    "The retention period, such as 30d. Keeps the runs needed to restore any point in this period and deletes older \
     runs. One run in each period is a full backup.",
);
const RACK: OptionSpec = OptionSpec::value(
    "rack",
    "RACK",
    "The rack in which the backup location is considered to be. A topic with ottla.placement is backed up only if its \
     placement allows this rack.",
);
const EXISTING: OptionSpec = OptionSpec::flag(
    "existing",
    "Fail if URL does not already contain a backup, for example because a network share is not mounted.",
);
pub(super) const PATIENCE: OptionSpec = OptionSpec::value(
    "patience",
    "DURATION",
    "How long each request waits for a busy or unreachable object store, and how long a restore waits for free disk space.",
)
.with_default("10m");

pub(super) const KEY_FILE: OptionSpec = OptionSpec::value(
    "key-file",
    "FILE",
    "The file with the encryption keys for the backup (see ottla secrets).",
);

/// How often a long copy says how far it has come.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) const TOOL: Tool = Tool {
    name: "backup",
    script: None,
    summary: "Back up any Kafka cluster to an object store or a directory.",
    description: "Backs up the topics of a running cluster to URL, together with topic configurations, consumer group \
        offsets, ACLs and quotas. Schemas, SQL queries and connectors are included because they are stored in topics. \
        URL is s3://bucket/prefix, gs://…, az://… or a directory. Use ottla restore to restore a backup.\
        \n\nBackups are incremental: each run copies only new data, and can be restored only once it is complete. If a \
        run fails or is killed, the next run resumes it. The exit status is 1 if records were deleted or lost before \
        they could be copied, even if the run completed.\
        \n\nottla backup list URL lists the runs. ottla backup verify URL reads the whole backup and reports any damage.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("URL_OR_COMMAND"), Operand::optional("URL")],
        options: &[
            TOPICS,
            EXCLUDE,
            FOLLOW,
            INTERVAL,
            FULL,
            KEEP,
            RACK,
            EXISTING,
            KEY_FILE,
            PATIENCE,
            JSON,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            COMMAND_CONFIG,
        ],
        examples: &[
            ("ottla backup /mnt/backups/kafka", "Add an incremental run to the backup in this directory."),
            (
                "ottla backup 's3://backups/kafka?region=eu-west-1' --follow --keep 30d",
                "Back up every minute, and keep enough data to restore any point in the last 30 days.",
            ),
            ("ottla backup list /mnt/backups/kafka", "List the backup runs and their times."),
            ("ottla backup verify /mnt/backups/kafka", "Read the whole backup and verify its checksums."),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let words: Vec<&str> = arguments.words().iter().map(String::as_str).collect();
    let (command, url) = match words[..] {
        [command @ ("list" | "verify"), url] => (command, url),
        [command @ ("list" | "verify")] => {
            return Err(Stop::Usage(format!("{command} needs the URL of the backup.")));
        }
        [url] => return make_runs(arguments, url, console).await,
        _ => return Err(Stop::Usage("Specify a URL, either alone or after list or verify.".to_owned())),
    };
    if let Some(option) = [TOPICS, EXCLUDE, FOLLOW, INTERVAL, FULL, KEEP, RACK, EXISTING]
        .iter()
        .find(|option| arguments.has(option))
    {
        return Err(Stop::Usage(format!(
            "--{} applies only to making a backup, not to {command}.",
            option.name
        )));
    }
    let backup = open(arguments, &store_settings(url, console)?)?;
    if command == "list" {
        list(&backup, arguments.has(&JSON), console).await
    } else {
        check(&backup, console).await
    }
}

pub(super) fn store_settings(url: &str, console: &Console<'_>) -> Result<StoreSettings, Stop> {
    StoreSettings::from_url(url, &|name| console.variable(name)).map_err(|error| anyhow!(error).into())
}

pub(super) fn open(arguments: &Arguments, settings: &StoreSettings) -> Result<Backup, Stop> {
    let keys = arguments
        .value(&KEY_FILE)?
        .map(ottla_secrets::Keys::open)
        .transpose()
        .map_err(|error| anyhow!(error))?;
    Ok(Backup::open(settings, Patience::new(patience(arguments)?, report_wait))
        .map_err(failed)?
        .with_keys(keys))
}

pub(super) fn patience(arguments: &Arguments) -> Result<Duration, Stop> {
    Ok(length_of_time(arguments, &PATIENCE)?.unwrap_or_default())
}

/// Requests wait in tasks of their own, which cannot borrow the console.
pub(super) fn report_wait(cause: &str) {
    // The copy matters more than this line.
    let _ = writeln!(std::io::stderr(), "Waiting: {cause}");
}

fn failed(error: BackupError) -> Stop {
    anyhow!(error).into()
}

/// A client for many batches. The system chooses buffers that suit a distant cluster better than Kafka's defaults do.
pub(super) async fn admin(arguments: &Arguments) -> Result<Admin, Stop> {
    let mut properties = arguments.client_properties()?;
    for key in ["receive.buffer.bytes", "send.buffer.bytes"] {
        properties.entry(key.to_owned()).or_insert_with(|| "-1".to_owned());
    }
    let admin = admin_client_with(properties, None)?;
    arguments.find_node(admin.client().config()).await?;
    Ok(admin)
}

/// The selected topics, without those of the brokers themselves.
pub(super) fn topic_filter(arguments: &Arguments) -> Result<Filter, Stop> {
    let pattern = |option| Ok::<_, Stop>(arguments.value(option)?.map(str::to_owned));
    Settings { topics: pattern(&TOPICS)?, exclude: pattern(&EXCLUDE)?, ..Settings::default() }
        .topic_filter()
        .map_err(Stop::Usage)
}

/// As `--until` reads it.
pub(super) fn shown_time(time_ms: i64) -> String {
    let time = Timestamp::from_millisecond(time_ms).unwrap_or_default();
    time.to_zoned_datetime(TimeZone::UTC).strftime("%Y-%m-%dT%H:%M:%S%.3fZ").to_string()
}

/// Says now and then how many bytes are copied.
pub(super) fn progress<'a>(console: &'a mut Console<'_>) -> impl FnMut(i64) + 'a {
    let (out, mut said_at) = (console.err_alone(), Instant::now());
    move |bytes| {
        if said_at.elapsed() >= PROGRESS_INTERVAL {
            said_at = Instant::now();
            // The copy matters more than this line.
            let _ = writeln!(out, "Copied {} so far.", size(bytes));
        }
    }
}

fn length_of_time(arguments: &Arguments, option: &OptionSpec) -> Result<Option<Duration>, Stop> {
    let Some(text) = arguments.value(option)? else { return Ok(None) };
    let length = parse_age(text)
        .and_then(|span| Duration::try_from(span.to_duration(&ZonedDateTime::now()).ok()?).ok());
    let wrong = || {
        Stop::Usage(format!(
            "--{} {text} is not a valid duration; use a value such as 30s, 10m, 12h or 30d.",
            option.name
        ))
    };
    length.filter(|length| !length.is_zero()).map(Some).ok_or_else(wrong)
}

async fn make_runs(arguments: &Arguments, url: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    if arguments.has(&INTERVAL) && !arguments.has(&FOLLOW) {
        return Err(Stop::Usage("--interval needs --follow.".to_owned()));
    }
    let interval = length_of_time(arguments, &INTERVAL)?.unwrap_or_default();
    let mut options = RunOptions {
        topics: topic_filter(arguments)?,
        is_full: arguments.has(&FULL),
        keep: length_of_time(arguments, &KEEP)?,
        rack: arguments.value(&RACK)?.map(str::to_owned),
        known_run: arguments.has(&EXISTING).into(),
    };
    let settings = store_settings(url, console)?;
    let (backup, admin) = (open(arguments, &settings)?, admin(arguments).await?);
    if let Some(folder) = settings.folder_path().filter(|_| !arguments.has(&EXISTING)) {
        if let Some(point) = missing_mount(folder)
            && backup.runs().await.is_err()
        {
            return Err(anyhow!(
                "cannot start a backup in {backup}: /etc/fstab lists {}, but nothing is mounted there; mount it",
                point.display()
            )
            .into());
        }
        // A backup has the passwords of connectors.
        let created = DirBuilder::new().recursive(true).mode(0o700).create(folder);
        created.with_context(|| format!("cannot create the folder {}", folder.display()))?;
    }
    loop {
        let began = Instant::now();
        match make_run(&admin, &backup, &options, console).await? {
            Ok(FinishedRun { manifest, .. }) => {
                let tidied = match Box::pin(backup.tidy(&manifest)).await {
                    Err(BackupError::Store(error)) if error.kind == StoreErrorKind::Locked => {
                        writeln!(
                            console.out(),
                            "Note: old runs are still locked, and a later run deletes them: {error}"
                        )?;
                        Ok(())
                    }
                    other => other,
                };
                if let Err(error) = &tidied {
                    writeln!(
                        console.err()?,
                        "Warning: the run is complete, but obsolete backup data could not be deleted: {error}"
                    )?;
                }
                if !arguments.has(&FOLLOW) {
                    let is_well = manifest.losses.is_empty() && tidied.is_ok();
                    return if is_well { Ok(()) } else { Err(Stop::Status(1)) };
                }
                (options.is_full, options.known_run) = (false, manifest.run);
            }
            Err(error @ (BackupError::Store(_) | BackupError::Unavailable(_))) if arguments.has(&FOLLOW) => {
                writeln!(
                    console.err()?,
                    "Warning: this run has failed, and the next one tries again: {error}"
                )?;
            }
            Err(error) => return Err(failed(error)),
        }
        console.flush()?;
        tokio::time::sleep(interval.saturating_sub(began.elapsed())).await;
    }
}

async fn make_run(
    admin: &Admin,
    backup: &Backup,
    options: &RunOptions,
    console: &mut Console<'_>,
) -> Result<Result<FinishedRun, BackupError>, Stop> {
    let began = Instant::now();
    let made = Box::pin(back_up(admin, backup, options, &mut progress(console))).await;
    let Ok(FinishedRun { manifest, continued_bytes }) = &made else { return Ok(made) };
    let partitions: usize = manifest.user_topics().map(|topic| topic.partitions.len()).sum();
    writeln!(
        console.out(),
        "Run {}{} of {backup} has added {} in {:.1} s. It has {} with {} and {}, as of {}.",
        manifest.run,
        if manifest.is_full() { " (full)" } else { "" },
        size(manifest.bytes()),
        began.elapsed().as_secs_f64(),
        count(manifest.user_topics().count(), "topic"),
        count(partitions, "partition"),
        count(manifest.groups.len(), "group"),
        shown_time(manifest.time_ms)
    )?;
    if *continued_bytes > 0 {
        writeln!(
            console.out(),
            "It resumed an earlier attempt, which had copied {}.",
            size(*continued_bytes)
        )?;
    }
    if partitions == 0 {
        writeln!(
            console.err()?,
            "Warning: no topic is selected, or this user has no permission to describe any."
        )?;
    }
    manifest.notes.iter().try_for_each(|note| writeln!(console.out(), "Note: {note}"))?;
    manifest.losses.iter().try_for_each(|loss| writeln!(console.err()?, "Warning: {loss}"))?;
    Ok(made)
}

async fn list(backup: &Backup, as_json: bool, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut runs = Vec::new();
    let (mut rows, mut remarks, mut is_damaged) = (Vec::new(), Vec::new(), false);
    let mut manifests = pin!(backup.manifests(backup.runs().await.map_err(failed)?));
    while let Some(manifest) = manifests.next().await {
        match manifest {
            Ok(manifest) => {
                runs.push(serde_json::json!({
                    "run": manifest.run, "timeMs": manifest.time_ms, "full": manifest.is_full(), "topics": manifest.user_topics().count(),
                    "groups": manifest.groups.len(), "addedBytes": manifest.bytes(),
                }));
                rows.push([
                    manifest.run.to_string(),
                    shown_time(manifest.time_ms),
                    if manifest.is_full() { "full" } else { "incremental" }.to_owned(),
                    manifest.user_topics().count().to_string(),
                    manifest.groups.len().to_string(),
                    size(manifest.bytes()),
                ]);
                remarks.extend(
                    manifest
                        .losses
                        .iter()
                        .map(|loss| format!("Warning: before run {}, {loss}", manifest.run)),
                );
            }
            Err(BackupError::Damaged(cause)) => {
                remarks.push(format!("Damaged: {cause}"));
                is_damaged = true;
            }
            Err(error) => return Err(failed(error)),
        }
    }
    let columns = [
        Column::Right("RUN"),
        Column::Left("TIME"),
        Column::Left("KIND"),
        Column::Right("TOPICS"),
        Column::Right("GROUPS"),
        Column::Right("ADDED"),
    ];
    if as_json {
        write_json(console, &runs.into())?;
    } else {
        write_columns(console.out(), columns, &rows)?;
    }
    remarks.iter().try_for_each(|remark| writeln!(console.err()?, "{remark}"))?;
    if is_damaged { Err(Stop::Status(1)) } else { Ok(()) }
}

async fn check(backup: &Backup, console: &mut Console<'_>) -> Result<(), Stop> {
    let out = console.out();
    // The exit status tells of the damage in any case.
    let verified =
        verify(backup, &mut |damage| drop(writeln!(out, "Damaged: {damage}"))).await.map_err(failed)?;
    verified.losses.iter().try_for_each(|loss| writeln!(console.err()?, "Warning: {loss}"))?;
    if verified.damages == 0 {
        let (runs, records) = (count(verified.runs, "run"), count(verified.records, "record"));
        return Ok(writeln!(
            console.out(),
            "{backup} is whole: {runs}, {records}, {}.",
            size(verified.bytes)
        )?);
    }
    let usable = match verified.last_whole_run {
        Some(run) => format!("The newest run that can be restored whole is {run}"),
        None => "No run can be restored whole".to_owned(),
    };
    let places = count(verified.damages, "place");
    let last = *backup.runs().await.map_err(failed)?.end();
    let remedy = if verified.last_whole_run == Some(last) {
        "That is the latest run: the damage precedes the last full run. ottla backup --keep deletes the damaged runs \
         once that full run is older than the retention period."
    } else {
        "Use ottla backup --full to make a backup that does not depend on earlier runs."
    };
    Err(anyhow!("{backup} is damaged in {places}. {usable}. {remedy}").into())
}
