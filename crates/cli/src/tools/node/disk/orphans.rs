//! `disk --orphans`: compares the objects in a store with the segments that the cluster knows. It changes nothing.

use std::collections::HashSet;
use std::io;
use std::sync::Arc;

use anyhow::anyhow;
use ottla_cli_frame::{Column, Console, Stop, write_columns};
use ottla_client::Admin;
use ottla_object_stores::{Store, StoreSettings};
use ottla_tiered::{Catalog, Format, Layout, RemoteSegment, SegmentState};

use super::remote::printable;
use super::segments::SegmentReader;
use super::size;

/// The key and the bytes of an object.
type Object = (String, u64);

#[derive(Debug, Default)]
struct Comparison {
    objects: usize,
    /// Objects of no segment.
    orphans: Vec<Object>,
    /// Segments that must have all their objects.
    finished: usize,
    /// Those of them that do not, with the keys that are missing.
    incomplete: Vec<(Arc<RemoteSegment>, Vec<String>)>,
}

pub(super) async fn run(admin: &Admin, url: &str, console: &mut Console<'_>) -> Result<(), Stop> {
    let settings =
        StoreSettings::from_url(url, &|name| console.variable(name)).map_err(|error| anyhow!(error))?;
    let store = Store::open(&settings).map_err(anyhow::Error::from)?;
    let list = || async { store.list(&settings.prefix).await.map_err(anyhow::Error::from) };
    // Brokers copy and delete meanwhile. A segment has its record before its first object, so the records after the listing cover all
    // running copies. And only a segment that was finished both before and after it must have all its objects there.
    let mut reader = SegmentReader::default();
    reader.read_to_end(admin).await?;
    let before = reader.catalog.clone();
    let objects = Box::pin(list()).await?;
    reader.read_to_end(admin).await?;
    let mut comparison = Comparison::of(&before, &objects, &reader.catalog);
    if !comparison.orphans.is_empty() {
        // A segment that was deleted after the listing has no record any more, and no objects either.
        let left: HashSet<String> = Box::pin(list()).await?.into_iter().map(|(key, _)| key).collect();
        comparison.orphans.retain(|(key, _)| left.contains(key));
    }
    Ok(comparison.write(console, &settings.to_string())?)
}

impl Comparison {
    fn of(before: &Catalog, objects: &[Object], after: &Catalog) -> Self {
        let is_of_tests = objects.iter().any(|(key, _)| key.starts_with("kafka-tiered-storage/"));
        let format = if is_of_tests { Format::KafkaTests } else { Format::Aiven };
        let layout = Layout { format, ..Layout::plain(String::new()) };
        let listed: HashSet<&str> = objects.iter().map(|(key, _)| name(key)).collect();
        let mut known = HashSet::new();
        let mut comparison = Self { objects: objects.len(), ..Self::default() };
        let is_finished = |segment: &Arc<RemoteSegment>| segment.state == SegmentState::CopyFinished;
        for (partition, segments) in after.partitions() {
            let earlier = before.segments(partition);
            for segment in segments.iter() {
                let mut keys = layout.keys(segment);
                known.extend(keys.iter().map(|key| name(key).to_owned()));
                if !is_finished(segment) || !earlier.get(segment.id).is_some_and(is_finished) {
                    continue;
                }
                comparison.finished += 1;
                // A segment without aborted transactions has no such index.
                keys.retain(|key| !listed.contains(name(key)) && !key.ends_with(".txnindex"));
                if !keys.is_empty() {
                    comparison.incomplete.push((Arc::clone(segment), keys));
                }
            }
        }
        comparison.orphans = objects.iter().filter(|(key, _)| !known.contains(name(key))).cloned().collect();
        comparison
    }

    fn write(&self, console: &mut Console<'_>, store: &str) -> io::Result<()> {
        let Self { objects, orphans, finished, incomplete } = self;
        let out = console.out();
        writeln!(out, "Objects in {store}: {objects}. Finished segments of the cluster: {finished}.\n")?;
        if *objects == 0 {
            writeln!(out, "There are no objects.")?;
        } else if orphans.is_empty() {
            writeln!(out, "Each object belongs to a segment of this cluster.")?;
        } else {
            let rows: Vec<_> =
                orphans.iter().map(|(key, bytes)| [size(bytes.cast_signed()), printable(key)]).collect();
            write_columns(out, [Column::Right("SIZE"), Column::Left("OBJECT WITHOUT A RECORD")], &rows)?;
            let bytes = size(orphans.iter().map(|(_, bytes)| bytes.cast_signed()).sum());
            writeln!(
                out,
                "\nObjects without a record: {}, with {bytes}. Nothing was deleted.",
                orphans.len()
            )?;
            writeln!(
                out,
                "Another cluster or a backup may share the bucket or folder: check that before you delete any."
            )?;
        }
        if incomplete.is_empty() {
            return writeln!(out, "Each finished segment has its objects.");
        }
        if *objects == orphans.len() {
            writeln!(
                out,
                "\nNo segment of the cluster has an object here. Check that this is the object store and prefix that the \
                 brokers use."
            )?;
        } else {
            let mut rows = Vec::new();
            for (segment, keys) in incomplete {
                let partition = format!("{}-{}", printable(&segment.topic), segment.partition.index);
                let offsets = format!("{} to {}", segment.start_offset, segment.end_offset);
                rows.extend(keys.iter().map(|key| [partition.clone(), offsets.clone(), printable(key)]));
            }
            writeln!(out)?;
            write_columns(
                out,
                [Column::Left("PARTITION"), Column::Left("OFFSETS"), Column::Left("MISSING OBJECT")],
                &rows,
            )?;
            writeln!(
                out,
                "\nSegments with missing objects: {}. Consumers cannot read them from the store.",
                incomplete.len()
            )?;
            writeln!(
                out,
                "Restore the objects, or delete the records up to the end of these segments with ottla delete-records."
            )?;
        }
        console.note_failure();
        Ok(())
    }
}

/// The last part of a key: offset, id and suffix. The id is random for each copy, so this tells an object under any prefix.
fn name(key: &str) -> &str {
    key.rsplit_once('/').map_or(key, |(_, name)| name)
}

#[cfg(test)]
mod tests {
    use SegmentState::{CopyFinished, CopyStarted, DeleteStarted};

    use super::super::remote::tests::catalog;
    use super::*;

    fn orders(states: &[SegmentState]) -> Catalog {
        catalog(&states.iter().map(|state| ("orders", 1, *state)).collect::<Vec<_>>())
    }

    fn objects(catalog: &Catalog) -> Vec<Object> {
        let segments = catalog.partitions().flat_map(|(_, segments)| segments.iter());
        segments
            .flat_map(|segment| Layout::plain("prod".to_owned()).keys(segment))
            .map(|key| (key, 1))
            .collect()
    }

    #[test]
    fn object_without_a_record_and_record_without_an_object() {
        let (catalog, mut objects) = (orders(&[CopyFinished; 2]), objects(&orders(&[CopyFinished; 3])));
        let (lost, _) = objects.remove(2);
        let comparison = Comparison::of(&catalog, &objects, &catalog);
        assert_eq!(comparison.orphans, objects[5..]);
        let [(segment, keys)] = &comparison.incomplete[..] else { panic!("{comparison:?}") };
        assert_eq!((segment.start_offset.0, format!("prod{}", keys.join(" "))), (0, lost));
    }

    #[test]
    fn copies_and_deletions_during_the_listing_are_no_findings() {
        let before = orders(&[CopyFinished, CopyStarted]);
        let after = orders(&[DeleteStarted, CopyFinished, CopyStarted]);
        let one_of_each: Vec<Object> = objects(&after).into_iter().step_by(3).collect();
        let comparison = Comparison::of(&before, &one_of_each, &after);
        assert!(comparison.orphans.is_empty() && comparison.incomplete.is_empty(), "{comparison:?}");
    }
}
