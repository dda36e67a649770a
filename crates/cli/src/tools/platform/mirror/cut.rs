//! `mirror accept-cut`: saves the records that the source does not have, and lets the leaders remove them.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use ottla_cli_frame::{Arguments, Column, Console, OptionSpec, Stop, write_columns};
use ottla_client::{Admin, TopicPartition};
use ottla_mirror::messages::{Action, MirrorRequest, PartitionCut, PartitionStatus, State};
use ottla_mirror::{Overview, count};
use ottla_record::{Batches, Offset};
use ottla_wire::KafkaString;
use tokio::time::Instant;

use super::cluster::Mirror;
use super::{confirm, offsets};

pub(super) const SAVE_TO: OptionSpec = OptionSpec::value(
    "save-to",
    "FOLDER",
    "With accept-cut: the directory in which to save the removed records.",
)
.with_default("ottla-cut");

/// How long the command waits for the partitions to be compared with the source, and for the cut.
const TIMEOUT: Duration = Duration::from_secs(30);
const CUTS_PER_REQUEST: usize = 1000;

/// The size at which the next file begins. `dump-log` reads files of up to 2 GiB, as segments are.
const FILE_BYTES_MAX: usize = 1 << 30;

pub(super) async fn accept(
    arguments: &Arguments,
    name: &str,
    topic: Option<&str>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let folder = PathBuf::from(arguments.value(&SAVE_TO)?.unwrap_or_default());
    let mirror = Mirror::open(arguments, name).await?;
    mirror.overview().await?;
    // Consumers see only the records that all in-sync replicas have.
    let is_pending = |partition: &PartitionStatus| {
        partition.state() == State::Starting
            || (partition.state() == State::Diverged && !partition.is_replicated)
    };
    let pending = |overview: &Overview| {
        let (topic, partition) = of_topic(overview, topic).find(|(_, partition)| is_pending(partition))?;
        Some(format!(
            "{topic}-{} is not compared with the source, or not on all in-sync replicas yet",
            partition.index
        ))
    };
    let overview = mirror
        .wait(Instant::now() + TIMEOUT, console, pending)
        .await?
        .map_err(|obstacle| anyhow!("nothing was cut, since {obstacle}"))?;
    let diverged: Vec<_> =
        of_topic(&overview, topic).filter(|(_, partition)| partition.state() == State::Diverged).collect();
    if diverged.is_empty() {
        return Ok(writeln!(
            console.out(),
            "No partition of {} is DIVERGED.",
            topic.unwrap_or("the mirror")
        )?);
    }
    let row = |(topic, partition): &(&KafkaString, &PartitionStatus)| {
        [
            topic.to_string(),
            partition.index.to_string(),
            partition.diverging_offset.to_string(),
            partition.records_only_here().to_string(),
        ]
    };
    let columns = [
        Column::Left("TOPIC"),
        Column::Right("PARTITION"),
        Column::Right("FROM-OFFSET"),
        Column::Right("RECORDS"),
    ];
    write_columns(console.out(), columns, &diverged.iter().map(row).collect::<Vec<_>>())?;
    confirm(
        arguments,
        console,
        &format!("Save these records in {}, and remove them here?", folder.display()),
    )?;

    let mut cuts = Vec::new();
    for (topic, partition) in &diverged {
        let saved =
            save(&mirror.admin, topic, partition, &folder.join(format!("{topic}-{}", partition.index))).await;
        saved.with_context(|| {
            format!("nothing was cut, since the records of {topic}-{} cannot be saved", partition.index)
        })?;
        let PartitionStatus { index, diverging_offset, end_offset, last_epoch, .. } = **partition;
        cuts.push(PartitionCut {
            topic: (*topic).clone(),
            partition: index,
            offset: diverging_offset,
            end_offset,
            last_epoch,
        });
    }
    // Before the cut: afterwards the offsets that are copied from the source may be above it.
    let ends = cuts
        .iter()
        .map(|cut| (TopicPartition::new(cut.topic.clone(), cut.partition), Offset(cut.offset)))
        .collect();
    let lowered = offsets::lower_to(&mirror.admin, &ends).await.context("nothing was cut")?;
    let mut generation = 0;
    for cuts in cuts.chunks(CUTS_PER_REQUEST) {
        generation = mirror
            .send(&MirrorRequest { cuts: cuts.to_vec(), ..MirrorRequest::new(Action::Cut, name) })
            .await?
            .generation;
    }
    let is_behind = |overview: &Overview| {
        (overview.generation < generation).then(|| "the leaders are cutting".to_owned())
    };
    // The leaders make the cut in any case.
    let _ = mirror.wait(Instant::now() + TIMEOUT, console, is_behind).await?;
    lowered.notes().try_for_each(|note| writeln!(console.out(), "Note: {note}"))?;
    let records: i64 = diverged.iter().map(|(_, partition)| partition.records_only_here()).sum();
    let (records, folder) = (count(records, "record"), folder.display());
    Ok(writeln!(
        console.out(),
        "Saved {records} in {folder}; ottla dump-log --print-data-log --files FILE shows them. The mirror continues."
    )?)
}

fn of_topic<'a>(
    overview: &'a Overview,
    wanted: Option<&'a str>,
) -> impl Iterator<Item = (&'a KafkaString, &'a PartitionStatus)> {
    let all = overview.partitions().map(|(topic, partition)| (&topic.name, partition));
    all.filter(move |(topic, _)| wanted.is_none_or(|wanted| topic.as_str() == wanted))
}

/// Writes the batches that a cut removes to files with the names of segments, and syncs them.
async fn save(
    admin: &Admin,
    topic: &KafkaString,
    partition: &PartitionStatus,
    folder: &Path,
) -> anyhow::Result<()> {
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let mut next = Offset(partition.diverging_offset.max(partition.start_offset));
    let mut current: Option<(File, usize)> = None;
    while next.0 < partition.end_offset {
        let (records, before) =
            (admin.fetch_batches(&TopicPartition::new(topic.clone(), partition.index), next).await?, next);
        for batch in Batches::new(&records).flatten() {
            if let Some((full, _)) = current.take_if(|(_, len)| *len >= FILE_BYTES_MAX) {
                full.sync_all()?;
            }
            let (file, len) = match &mut current {
                Some(current) => current,
                None => current.insert((create(folder, batch.base_offset)?, 0)),
            };
            file.write_all(batch.as_bytes())?;
            (*len, next) = (*len + batch.size_in_bytes(), batch.next_offset());
        }
        ensure!(next > before, "the leader returns no records at offset {next}; try again");
    }
    current.map_or(Ok(()), |(file, _)| file.sync_all())?;
    Ok(File::open(folder)?.sync_all()?)
}

/// A file of an earlier cut at the same offset has other records, and is never replaced.
fn create(folder: &Path, offset: Offset) -> anyhow::Result<File> {
    let path = folder.join(format!("{:020}.log", offset.0));
    File::create_new(&path)
        .with_context(|| format!("cannot create {}; choose another folder with --save-to", path.display()))
}
