//! `restore`: brings the topics and groups of a backup into a cluster, with the same offsets.
//!
//! The topics are created as those of a mirror without a source, so they take no writes until all are whole. A restore that has
//! ended early leaves such topics. The same command continues them, and another one replaces them.

mod access;
mod command;
mod rules;
mod space;
mod target;

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::anyhow;
use jiff::{Timestamp, ZonedDateTime};
use ottla_backup::restore::{Ends, Moment, Plan, PlannedTopic, Sender, has_definitions};
use ottla_backup::{Backup, BackupError, orders_of};
use ottla_cli_frame::times::{EXAMPLES, parse_time};
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, OptionSpec, Run, Stop, Syntax, TIMEOUT,
    Tool, YES, confirm,
};
use ottla_forget::Order;
use ottla_mirror::{Filter, Overview, count, listed};
use ottla_security::AUDIT_TOPIC;

use super::backup::{EXCLUDE, PATIENCE, TOPICS, admin, open, shown_time, store_settings, topic_filter};
use super::mirror::cluster::Mirror;
use crate::tools::node::disk::size;
use command::Name;
use target::Target;

const UNTIL: OptionSpec = OptionSpec::value(
    "until",
    "TIME",
    "Restore to this point in time, given as an age (2h) or a date (\"2026-11-21 10:00\"). Dates are in local time \
     unless they end in Z or a UTC offset.",
);
const RUN: OptionSpec =
    OptionSpec::value("run", "NUMBER", "Restore the state as of this backup run (see ottla backup list).")
        .long();
const RENAME: OptionSpec = OptionSpec::value(
    "rename",
    "OLD=NEW",
    "Restore a topic under a new name. Group offsets are not restored for a renamed topic. Can be repeated.",
)
.repeated();
const WITHOUT: OptionSpec = OptionSpec::value(
    "without",
    "PARTS",
    "What not to restore, as a comma-separated list of offsets, acls, quotas and rules. Rules are group configurations \
     and the placement and limits of topic prefixes.",
);
const NO_RETENTION: OptionSpec = OptionSpec::flag(
    "no-retention",
    "Set retention.ms=-1 on the restored topics, so that old records are not deleted immediately.",
);
const MISSING: OptionSpec =
    OptionSpec::flag("missing", "Restore only topics that are missing from the cluster or completely empty.");
const LOCAL_BYTES: OptionSpec = OptionSpec::value(
    "local-bytes",
    "BYTES",
    "Set local.retention.bytes on restored tiered topics, for example if the new disks are smaller.",
)
.long();
const IGNORE_SPACE: OptionSpec = OptionSpec::flag(
    "ignore-space",
    "Restore even if the disks appear too small, for example because they compress data or grow automatically.",
);
const IGNORE_SCHEMAS: OptionSpec = OptionSpec::flag(
    "ignore-schemas",
    "Restore even if this cluster's schema registry has different schemas under the schema IDs in the records.",
);

pub(crate) const TOOL: Tool = Tool {
    name: "restore",
    script: None,
    summary: "Restore topics and groups from a backup, with the same offsets.",
    description: "Restores the latest run of the backup at URL, or the point in time given by --until or --run. All \
        nodes of the target cluster must run Ottla. The command shows its plan and asks for confirmation. If it fails \
        or is killed, run the same command again to resume.\
        \n\nRecords keep their offsets and timestamps, and each transaction is restored in all of its partitions or in \
        none. Consumer groups, schemas, SQL queries and connectors continue from the restored point. Data contracts, \
        placement rules and erasures made with ottla forget still apply. Unless you use --topics or --missing, ACLs, \
        quotas and the placement rules of topic prefixes are restored too.\
        \n\nA topic that contains records is never overwritten. The restored topics reject writes until all of them are \
        complete. Tiered topics remain tiered if the cluster has tiered storage.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("URL")],
        options: &[
            TOPICS,
            EXCLUDE,
            MISSING,
            UNTIL,
            RUN,
            RENAME,
            WITHOUT,
            NO_RETENTION,
            LOCAL_BYTES,
            IGNORE_SPACE,
            IGNORE_SCHEMAS,
            PATIENCE,
            YES,
            BOOTSTRAP_SERVER,
            TIMEOUT,
            super::backup::KEY_FILE,
            COMMAND_CONFIG,
        ],
        examples: &[
            ("ottla restore /mnt/backups/kafka", "Restore everything from the latest backup run."),
            (
                "ottla restore /mnt/backups/kafka --until \"2026-11-21 10:00\"",
                "Restore everything to a point in time.",
            ),
            (
                "ottla restore /mnt/backups/kafka --topics orders --until 2h --rename orders=orders-before",
                "Restore one topic as it was two hours ago, under a new name next to the current topic.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

const EARLIER: &str = "For a topic that was deleted before that run, add --until or --run.";

/// What is restored beside the topics.
struct Parts {
    offsets: bool,
    acls: bool,
    quotas: bool,
    rules: bool,
    /// Whether the command is for the whole cluster, and not for some topics.
    is_whole: bool,
}

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let url = arguments.words().first().map_or("", String::as_str);
    let (moment, parts, settings) = (moment(arguments)?, parts(arguments)?, store_settings(url, console)?);
    let backup = open(arguments, &settings)?;
    let mut asked = plan(arguments, &backup, moment).await?;
    let mirror = Mirror {
        admin: admin(arguments).await?,
        name: "",
        filter: Filter::new(None, None).map_err(Stop::Usage)?,
    };
    let overviews = target::overviews(&mirror).await?;
    let orders = orders_of(&mirror.admin).await;
    let orders = orders.map_err(|cause| {
        anyhow!("nothing is restored: cannot read the erasure orders of ottla forget: {cause}")
    })?;
    asked.add_orders(orders.clone());
    let (name, mut plan) = Box::pin(unfinished_or(asked, arguments, &backup, &overviews, &orders)).await?;
    let name = name.to_string();
    if arguments.has(&MISSING) {
        // The user looks for what is lost, also in the topics that stay. Damage that only these have must not stop the others.
        match plan.measure(&backup, Timestamp::now().as_millisecond()).await {
            Ok(()) | Err(BackupError::Damaged(_)) => {}
            Err(error) => return Err(unreadable(error).into()),
        }
    }
    let mut target =
        Box::pin(Target::survey(arguments, Mirror { name: &name, ..mirror }, overviews, &mut plan)).await?;
    if plan.topics.is_empty() {
        plan.warnings.iter().try_for_each(|warning| writeln!(console.err()?, "Warning: {warning}"))?;
        return Ok(writeln!(
            console.out(),
            "Nothing is restored: run {} has nothing for a topic that is missing or empty here. {EARLIER}",
            plan.run
        )?);
    }
    Box::pin(space::fit(arguments, &backup, &target, &mut plan)).await?;
    let changes = Box::pin(rules::survey(&target, &mut plan, &parts)).await?;
    if !arguments.has(&IGNORE_SCHEMAS) {
        Box::pin(rules::compare_schemas(&backup, &target, &mut plan)).await?;
    }
    plan.warnings.extend(plan.erasure_warning());
    plan.warnings.extend(plan.state_warning());
    let outdated_views = plan.outdated_views();
    plan.warnings.extend(outdated_views.as_ref().map(super::forget::restored_views::warning));
    if !parts.offsets {
        plan.groups.clear();
    }
    describe(&backup.to_string(), &plan, &parts, &changes, &target, console)?;
    confirm(arguments, console, "Restore?")?;

    let began = Instant::now();
    let mut sender = Sender::new(&backup, &plan, target.taken_producer_ids().await?);
    let folder = settings.folder_path().and_then(|folder| std::path::absolute(folder).ok());
    let source =
        command::source(arguments, folder.as_ref().and_then(|folder| folder.to_str()).unwrap_or(url), &plan);
    Box::pin(target.start(&source, &plan, &sender, console)).await?;
    let notes = match Box::pin(restore(&mut target, &plan, &parts, &changes, &mut sender, console)).await {
        Err(Stop::Failed(error)) => {
            target.end_if_empty().await;
            let state = "The restore has not ended. The topics that it has created reject writes. To continue, run the same \
                 command again, or";
            return Err(anyhow!("{error:#}\n{state}: ottla restore {source}").into());
        }
        other => other?,
    };
    notes.iter().try_for_each(|note| writeln!(console.out(), "Note: {note}"))?;
    if let Some(views) = outdated_views {
        Box::pin(super::forget::restored_views::rebuild(arguments, &target.mirror.admin, &views, console))
            .await?;
    }
    describe_ends(&plan, moment, console)?;
    let (topics, bytes, seconds) =
        (count(plan.topics.len(), "topic"), size(sender.bytes), began.elapsed().as_secs_f64());
    Ok(writeln!(
        console.out(),
        "Restored {topics} with {bytes} in {seconds:.1} s, as of {}.",
        shown_time(plan.time_ms)
    )?)
}

fn unreadable(error: BackupError) -> anyhow::Error {
    anyhow!("nothing is restored: {error}{}", target::remedy(&error))
}

async fn plan(arguments: &Arguments, backup: &Backup, moment: Moment) -> Result<Plan, Stop> {
    let filter = topic_filter(arguments)?;
    let mut plan = Box::pin(Plan::new(backup, moment, &filter)).await.map_err(unreadable)?;
    if plan.topics.is_empty() {
        let known = listed(plan.base.user_topics().map(|topic| &topic.name));
        return Err(anyhow!(
            "nothing is restored: no topic is selected. Backup run {} contains these topics: {known}. {EARLIER}",
            plan.base.run
        )
        .into());
    }
    // Of a regular expression, only the plain names are known to mean a topic.
    let is_name =
        |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let pattern = arguments.value(&TOPICS)?.filter(|pattern| !pattern.contains('(')).unwrap_or_default();
    for name in pattern.split('|').filter(is_name).filter(|name| !name.is_empty() && filter.selects(name)) {
        if !plan.topics.iter().any(|topic| topic.name == name) {
            plan.warnings.push(format!("run {} has no topic {name}. {EARLIER}", plan.base.run));
        }
    }
    rename(&mut plan, &arguments.values(&RENAME))?;
    if let Some(index) = plan.topics.iter().position(|topic| topic.new_name == AUDIT_TOPIC) {
        let name = plan.topics.remove(index).name;
        plan.warnings.push(format!(
            "{name} is left out, since each cluster writes its own audit log; --topics {name} --rename {name}=NAME restores it as a plain topic"
        ));
    }
    Ok(plan)
}

/// The name and the plan of the restore that this command has begun before, or else those of a new one.
async fn unfinished_or(
    asked: Plan,
    arguments: &Arguments,
    backup: &Backup,
    mirrors: &[Overview],
    orders: &[Order],
) -> Result<(Name, Plan), Stop> {
    let new = Name::new(arguments, &asked)?;
    let restores = || mirrors.iter().filter_map(|mirror| Some((Name::parse(&mirror.name)?, mirror)));
    if let Some((name, _)) = restores().find(|(name, _)| name.content == new.content) {
        return Ok((name, asked));
    }
    for (name, mirror) in
        restores().filter(|(name, mirror)| name.typed_moment == new.typed_moment && !mirror.topics.is_empty())
    {
        let Some(moment) = command::moment_in(&mirror.source) else { continue };
        // It may be a restore of another backup, or of a run that is deleted by now.
        let Ok(mut begun) = plan(arguments, backup, moment).await else { continue };
        begun.add_orders(orders.to_vec());
        // A full run is the remedy for damage, which may have stopped that restore.
        let is_superseded = asked.base.full_runs.last().is_some_and(|full| full.run > begun.run);
        if Name::new(arguments, &begun)? == name && !is_superseded {
            begun.warnings.push(format!("the restore continues with its original point in time; use {} to start again with the point in time \
                 that the command would select now", command::exact_moment(&asked)));
            return Ok((name, begun));
        }
    }
    Ok((new, asked))
}

/// Says from where on producers must send their records again. A renamed topic stands beside one that may have them.
fn describe_ends(plan: &Plan, moment: Moment, console: &mut Console<'_>) -> Result<(), Stop> {
    let mut topics = plan.topics.iter().filter(|topic| topic.name == topic.new_name).peekable();
    if topics.peek().is_some() {
        let unless = if moment == Moment::Latest { "" } else { " unless you restore a later point in time" };
        writeln!(console.out(), "Later records, if there were any, are lost{unless}:")?;
    }
    for PlannedTopic { name, partitions, .. } in topics {
        let ends = partitions
            .iter()
            .enumerate()
            .map(|(index, span)| format!("{name}-{index} from offset {}", span.cut_offset));
        writeln!(console.out(), "  {}", ends.collect::<Vec<_>>().join(", "))?;
    }
    Ok(())
}

/// Returns what the user should know.
async fn restore(
    target: &mut Target<'_>,
    plan: &Plan,
    parts: &Parts,
    changes: &rules::Changes,
    sender: &mut Sender<'_>,
    console: &mut Console<'_>,
) -> Result<Vec<String>, Stop> {
    let mut notes = Vec::new();
    rules::restore(&target.mirror.admin, changes).await?;
    // Clients can read a topic while it is filled, and after a failure.
    if parts.acls {
        notes.extend(access::restore_acls(&target.mirror.admin, &plan.base).await?);
    }
    if parts.is_whole {
        notes.extend(access::missing_users(&target.mirror.admin, &plan.base).await);
    }
    // Services that run here start a query or a connector as soon as they read it. Its state and its offsets must be there by then.
    let (definitions, others): (Vec<&PlannedTopic>, Vec<_>) =
        plan.topics.iter().partition(|topic| has_definitions(&topic.new_name));
    let mut ends: Ends = target.fill(&others, sender, console).await?;
    notes.extend(
        access::restore_groups(&target.mirror.admin, &plan.groups, &ends, |name| exists(target, plan, name))
            .await?,
    );
    if parts.quotas {
        access::restore_quotas(&target.mirror.admin, &plan.base).await?;
    }
    let last_ends = target.fill(&definitions, sender, console).await?;
    notes.extend(
        access::restore_groups(&target.mirror.admin, &plan.groups, &last_ends, |name| {
            exists(target, plan, name)
        })
        .await?,
    );
    ends.extend(last_ends);
    notes.extend(Box::pin(rules::restore_orders(&target.mirror.admin, plan)).await);
    target.open(&ends, console).await?;
    notes.append(&mut target.notes);
    if !sender.moved_ids.is_empty() {
        let producers = count(sender.moved_ids.len(), "producer");
        notes.push(format!(
            "the batches of {producers} have another producer id now, because this cluster already uses the original ids"
        ));
    }
    Ok(notes)
}

/// Whether the cluster has a topic after the restore.
fn exists(target: &Target<'_>, plan: &Plan, name: &str) -> bool {
    target.has_topic(name) || plan.topics.iter().any(|topic| topic.new_name == name)
}

fn moment(arguments: &Arguments) -> Result<Moment, Stop> {
    match (arguments.value(&UNTIL)?, arguments.long(&RUN)?) {
        (None, None) => Ok(Moment::Latest),
        (None, Some(run)) => Ok(Moment::Run(run)),
        (Some(text), None) => match parse_time(text, &ZonedDateTime::now()) {
            Some(time) => Ok(Moment::Until(time.as_millisecond())),
            None => Err(Stop::Usage(format!(
                "--until {text} is not a valid time; use a value such as {EXAMPLES}."
            ))),
        },
        (Some(_), Some(_)) => Err(Stop::Usage("Specify either --until or --run, not both.".to_owned())),
    }
}

fn parts(arguments: &Arguments) -> Result<Parts, Stop> {
    let is_whole = !arguments.has(&TOPICS) && !arguments.has(&MISSING);
    let mut parts = Parts { offsets: true, acls: is_whole, quotas: is_whole, rules: true, is_whole };
    for name in arguments.value(&WITHOUT)?.unwrap_or_default().split(',').map(str::trim) {
        match name {
            "offsets" => parts.offsets = false,
            "acls" => parts.acls = false,
            "quotas" => parts.quotas = false,
            "rules" => parts.rules = false,
            "" => {}
            _ => {
                return Err(Stop::Usage(format!(
                    "--without {name}: expected offsets, acls, quotas or rules."
                )));
            }
        }
    }
    Ok(parts)
}

fn rename(plan: &mut Plan, pairs: &[&str]) -> Result<(), Stop> {
    for pair in pairs {
        let names = pair.split_once('=').filter(|(_, new)| !new.is_empty());
        let (old, new) = names.ok_or_else(|| Stop::Usage(format!("--rename {pair}: expected OLD=NEW.")))?;
        let topic = plan.topics.iter_mut().find(|topic| topic.name == old);
        topic.ok_or_else(|| anyhow!("--rename {pair}: {old} is not among the topics to restore"))?.new_name =
            new.into();
        if old != new {
            plan.groups.iter_mut().for_each(|group| group.offsets.retain(|committed| committed.topic != old));
        }
    }
    plan.groups.retain(|group| !group.offsets.is_empty());
    let mut names = BTreeSet::new();
    match plan.topics.iter().find(|topic| !names.insert(&topic.new_name)) {
        Some(topic) => Err(anyhow!("--rename gives two topics the name {}", topic.new_name).into()),
        None => Ok(()),
    }
}

fn describe(
    url: &str,
    plan: &Plan,
    parts: &Parts,
    changes: &rules::Changes,
    target: &Target<'_>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let out = console.out();
    writeln!(out, "From {url}, as of {} (up to run {}):", shown_time(plan.time_ms), plan.run)?;
    let named = |topic: &PlannedTopic| match topic.name == topic.new_name {
        true => topic.name.to_string(),
        false => format!("{} as {}", topic.name, topic.new_name),
    };
    let partitions =
        count(plan.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>(), "partition");
    writeln!(
        out,
        "  {} with {partitions}: {}",
        count(plan.topics.len(), "topic"),
        listed(plan.topics.iter().map(named))
    )?;
    if !plan.groups.is_empty() {
        writeln!(
            out,
            "  the offsets of {}: {}",
            count(plan.groups.len(), "group"),
            listed(plan.groups.iter().map(|group| &group.name))
        )?;
    }
    for (is_restored, number, noun) in
        [(parts.acls, plan.base.acls.len(), "ACL"), (parts.quotas, plan.base.quotas.len(), "quota")]
    {
        if is_restored && number > 0 {
            writeln!(out, "  {}", count(number, noun))?;
        }
    }
    if !changes.is_empty() {
        writeln!(out, "  {}", listed(changes.keys().map(rules::described)))?;
    }
    let tiered =
        listed(plan.topics.iter().filter(|topic| !topic.tiering.is_empty()).map(|topic| &topic.new_name));
    if !tiered.is_empty() {
        writeln!(out, "  into tiered storage: {tiered}")?;
    }
    let (begun, replaced): (Vec<_>, Vec<_>) = target.replaced.keys().partition(|name| target.has_begun(name));
    if !begun.is_empty() {
        writeln!(out, "It continues a restore that has not ended: {}", listed(begun))?;
    }
    if !replaced.is_empty() {
        writeln!(
            out,
            "It replaces these topics, which are empty or from a restore that has not ended: {}",
            listed(replaced)
        )?;
    }
    if !target.is_origin {
        // No request shows a producer that has an id and has not written yet.
        writeln!(
            console.err()?,
            "Warning: if producers run against this cluster already, restart them after the restore and before they write to its topics, with a new transactional.id if they have one. They may have the id of a producer in the backup, and lose their first records."
        )?;
    }
    let age_ms = Timestamp::now().as_millisecond() - plan.time_ms;
    let expiring = plan
        .topics
        .iter()
        .filter(|topic| topic.retention_ms.is_some_and(|retention_ms| age_ms > retention_ms / 10));
    let expiring: Vec<_> = expiring.map(|topic| &topic.new_name).collect();
    if !expiring.is_empty() && !target.keeps_all_records {
        let remedy = "--no-retention keeps them";
        writeln!(
            console.err()?,
            "Warning: records that are older than retention.ms by now are deleted within minutes; {remedy}: {}",
            listed(expiring)
        )?;
    }
    Ok(plan.warnings.iter().try_for_each(|warning| writeln!(console.err()?, "Warning: {warning}"))?)
}
