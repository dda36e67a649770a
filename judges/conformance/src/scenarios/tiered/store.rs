//! Compares the objects of a store with the segments of the metadata topic.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context, bail};
use ottla_rival::Settings;
use ottla_rival::files::renew;

use super::clients::Clients;
use crate::process::until_within;
use crate::test_bed::TestBed;

const POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tiered/pom.xml");

/// How long nodes may take to delete what is left over.
const PATIENCE: Duration = Duration::from_secs(90);

/// The sizes of objects by their names.
pub(super) type Objects = BTreeMap<String, u64>;

/// Where remote segments are.
pub(super) trait Store {
    /// All that it has.
    fn objects(&self) -> anyhow::Result<Objects>;

    /// The objects that a whole copy of this segment has.
    fn objects_of(&self, segment: &Segment) -> Vec<Wanted>;
}

/// An object that belongs to a segment.
#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) name: String,
    /// Its size, if the metadata topic tells it.
    pub(super) size: Option<u64>,
    pub(super) is_optional: bool,
}

/// A segment of the metadata topic that is not deleted.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) topic: String,
    pub(super) topic_id: String,
    pub(super) partition: String,
    /// `OFFSET-ID`, as in the names of its objects.
    pub(super) name: String,
    pub(super) size: u64,
    state: String,
}

impl Segment {
    fn parse(text: &str) -> anyhow::Result<Self> {
        let fields: Vec<String> = text.split(',').map(str::to_owned).collect();
        let Ok([topic, topic_id, partition, name, size, state]) = <[String; 6]>::try_from(fields) else {
            bail!("{text:?} is not a segment");
        };
        Ok(Self { topic, topic_id, partition, name, size: size.parse()?, state })
    }

    fn is_copied(&self) -> bool {
        self.state == "COPY_SEGMENT_FINISHED"
    }
}

/// Waits until only these topics have segments, all of them copied, and the store has their objects and no others.
pub(super) fn must_match(store: &dyn Store, clients: &mut Clients, topics: &[&str]) -> anyhow::Result<()> {
    let mut found = Vec::new();
    let matched = until_within(PATIENCE, || {
        let (segments, objects) = (segments(clients)?, store.objects()?);
        found = [missing(store, &segments, &objects), left_over(store, &segments, objects, topics)].concat();
        Ok(found.is_empty())
    });
    matched.with_context(|| format!("{} differences: {}", found.len(), first(&found)))
}

/// The part of that which holds for Apache Kafka after a crash too: the objects of all copied segments are there.
pub(super) fn must_be_whole(store: &dyn Store, clients: &mut Clients) -> anyhow::Result<()> {
    let found = missing(store, &segments(clients)?, &store.objects()?);
    anyhow::ensure!(found.is_empty(), "{}", first(&found));
    Ok(())
}

fn first(differences: &[String]) -> String {
    differences[..differences.len().min(10)].join("\n")
}

fn segments(clients: &mut Clients) -> anyhow::Result<Vec<Segment>> {
    clients.ask("segments")?.split_whitespace().map(Segment::parse).collect()
}

fn missing(store: &dyn Store, segments: &[Segment], objects: &Objects) -> Vec<String> {
    let copied = segments.iter().filter(|segment| segment.is_copied());
    let difference = |Wanted { name, size, is_optional }| match (objects.get(&name), size) {
        (None, _) if !is_optional => Some(format!("{name} is missing")),
        (Some(has), Some(size)) if *has != size => Some(format!("{name} has {has} bytes, not {size}")),
        _ => None,
    };
    copied.flat_map(|segment| store.objects_of(segment)).filter_map(difference).collect()
}

fn left_over(store: &dyn Store, segments: &[Segment], mut objects: Objects, topics: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for segment in segments {
        if !segment.is_copied() || !topics.contains(&segment.topic.as_str()) {
            found.push(format!("{segment:?} is left in the metadata topic"));
        }
        for wanted in store.objects_of(segment) {
            objects.remove(&wanted.name);
        }
    }
    found.extend(objects.into_keys().map(|name| format!("{name} belongs to no segment")));
    found
}

/// The folder of Apache Kafka's `LocalTieredStorage`.
#[derive(Debug)]
pub(in crate::scenarios) struct Folder {
    dir: PathBuf,
    jars: PathBuf,
}

impl Folder {
    pub(in crate::scenarios) fn new(bed: &TestBed, name: &str) -> anyhow::Result<Self> {
        let jars = bed.release().own(&bed.work().join("local-tiered-storage"));
        bed.release().fetch_jars(Path::new(POM), &jars)?;
        let dir = bed.work().join("nodes").join(format!("{name}-store"));
        renew(&dir)?;
        Ok(Self { dir, jars })
    }

    pub(in crate::scenarios) fn settings(&self) -> Settings {
        let class = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
        Settings::default().with(&[
            ("remote.log.storage.system.enable", "true"),
            ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
            ("remote.log.storage.manager.class.name", class),
            ("remote.log.storage.manager.class.path", &format!("{}/*", self.jars.display())),
            ("rsm.config.dir", &self.dir.display().to_string()),
        ])
    }

    /// Adds the files below `dir`, which nodes may delete meanwhile.
    fn list(&self, dir: &Path, objects: &mut Objects) -> io::Result<()> {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            let listed = fs::metadata(&path).and_then(|file| {
                if file.is_dir() {
                    return self.list(&path, objects);
                }
                let name = path.strip_prefix(&self.dir).unwrap_or(&path);
                objects.insert(name.display().to_string(), file.len());
                Ok(())
            });
            listed
                .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
        }
        Ok(())
    }
}

impl Store for Folder {
    fn objects(&self) -> anyhow::Result<Objects> {
        let mut objects = Objects::new();
        self.list(&self.dir, &mut objects)?;
        Ok(objects)
    }

    fn objects_of(&self, segment: &Segment) -> Vec<Wanted> {
        let Segment { topic, topic_id, partition, name, size, .. } = segment;
        let wanted = |suffix| Wanted {
            name: format!("kafka-tiered-storage/{topic}-{partition}-{topic_id}/{name}.{suffix}"),
            size: (suffix == "log").then_some(*size),
            is_optional: suffix == "txnindex",
        };
        ["log", "index", "timeindex", "txnindex", "snapshot", "leader_epoch_checkpoint"].map(wanted).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn differences(segments: &[&str], change: impl FnOnce(&mut Objects)) -> Vec<String> {
        let store = Folder { dir: PathBuf::new(), jars: PathBuf::new() };
        let segments: Vec<Segment> = segments.iter().map(|text| Segment::parse(text).unwrap()).collect();
        let wanted = segments.iter().flat_map(|segment| store.objects_of(segment));
        let mut objects =
            wanted.filter(|wanted| !wanted.is_optional).map(|wanted| (wanted.name, 7)).collect();
        change(&mut objects);
        [missing(&store, &segments, &objects), left_over(&store, &segments, objects, &["a"])].concat()
    }

    #[test]
    fn each_kind_of_difference_is_found() {
        let copied = "a,ID,0,0-S,7,COPY_SEGMENT_FINISHED";
        assert_eq!(differences(&[copied], |_| ()), [""; 0]);
        for (found, ending) in [
            (differences(&[copied], |objects| drop(objects.pop_first())), "0-S.index is missing"),
            (differences(&[copied], |objects| objects.extend([("x".into(), 1)])), "x belongs to no segment"),
            (differences(&["a,ID,0,0-S,8,COPY_SEGMENT_FINISHED"], |_| ()), "has 7 bytes, not 8"),
            (differences(&["a,ID,0,0-S,7,COPY_SEGMENT_STARTED"], |_| ()), "left in the metadata topic"),
            (differences(&["gone,ID,0,0-S,7,COPY_SEGMENT_FINISHED"], |_| ()), "left in the metadata topic"),
        ] {
            assert!(matches!(&found[..], [only] if only.ends_with(ending)), "{found:?}");
        }
    }
}
