//! Takes new snapshots of small tables whose changes the log does not send: those that are unlogged or not published.
//!
//! The server's statistics count the rows that each table has changed, and cost almost nothing to read. They can be late or lost, so
//! a checksum backs them up. A task knows neither at its start, and reads each table once.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use ottla_debezium::anew::{Need, NeedKind};
use ottla_debezium::batch::SnapshotError;

use super::catalog::{self, oid, text};
use super::conditions::unreadable;
use super::publication::is_kept;
use super::settings::Settings;
use super::source::{Phase, PostgresSource};
use super::survey::{Listed, Survey};
use super::types::Oid;
use super::watch::{LOCK_TIMEOUT, SHORT_WAIT};
use crate::databases::postgres::ConnectionError;

/// A table whose statistics stand still gets a new checksum after this time.
const CHECKSUM_AGE_MAX: Duration = Duration::from_secs(60);

/// The log is not read during a poll. After this time, the remaining tables wait for the next one.
const POLL_TIME_MAX: Duration = Duration::from_millis(200);

const WITHHELD: &str =
    "the table was removed from the publication, or the publication has filtered out rows or columns";

/// What the polls of this task have seen, by the names of the tables.
#[derive(Debug, Default)]
pub(super) struct Polls {
    tables: BTreeMap<String, Polled>,
}

#[derive(Debug)]
struct Polled {
    probed_at: Instant,
    /// None while a lock has prevented each probe.
    last: Option<(Activity, Probe)>,
}

/// What is known of a table without a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Activity {
    table: Listed,
    /// For each table that holds its rows: the file, which `TRUNCATE` replaces, and the count of changes.
    leaves: Vec<(u32, u64)>,
}

/// What a query of the table has found.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Probe {
    Checksum(String),
    /// Why the table gets no snapshots.
    Obstacle(String),
}

/// Whether the table is of a kind that gets snapshots in place of its changes.
pub(super) fn may_poll(survey: &Survey, table: &Listed, settings: &Settings) -> bool {
    if settings.poll_bytes_max == 0
        || !settings.events.anew.recovers()
        || !is_offered(survey, table, settings)
    {
        return false;
    }

    let leaves = survey.leaves(table);
    let lacks_changes = table.published.is_none() || leaves.iter().any(|leaf| leaf.is_unlogged);
    // A foreign table has no file, and no statistics.
    let has_files = leaves.iter().all(|leaf| leaf.file != 0);

    lacks_changes && has_files && unreadable(table, settings).is_none()
}

/// An administrator's publication decides what may leave the database. Only a table that the user has asked for goes past it.
fn is_offered(survey: &Survey, table: &Listed, settings: &Settings) -> bool {
    let Some(publication) = survey.publication.as_ref().filter(|_| !survey.withholds_data) else {
        return false;
    };
    if publication.is_own(settings) || publication.has_all_tables {
        return true;
    }

    // A partition can leave the publication with its root, and a root with its partitions.
    let is_left_out = |leaf: &&Listed| leaf.parent.is_some() && leaf.published.is_none() && !leaf.is_unlogged;
    let lacks_partition = table.published.is_none() && survey.leaves(table).iter().any(is_left_out);

    !lacks_partition && settings.wanted.tables.includes(&table.full_name())
}

fn snapshot_cause(name: &str) -> String {
    format!("{name} may have changes that logical replication does not send")
}

/// A server without these counts, such as a standby, returns the hour instead. The checksum alone would miss a row that exists only
/// between two probes, and that a snapshot has copied.
fn counts_query(leaves: &[Oid]) -> String {
    format!(
        "SELECT id, CASE WHEN pg_catalog.current_setting('track_counts')::boolean AND NOT pg_catalog.pg_is_in_recovery() \
         THEN pg_catalog.pg_stat_get_tuples_inserted(id) + pg_catalog.pg_stat_get_tuples_updated(id) \
         + pg_catalog.pg_stat_get_tuples_deleted(id) ELSE pg_catalog.date_part('epoch', pg_catalog.now())::int8 / 3600 END \
         FROM pg_catalog.unnest({}) AS id",
        catalog::oids(leaves)
    )
}

/// Selects the checksum, or null for a table that is too large. `xmin` is the transaction that has written a row.
fn probe_query(table: &Listed, leaves: &[Oid], bytes_max: u64) -> String {
    format!(
        "{SHORT_WAIT}; SELECT CASE WHEN (SELECT coalesce(pg_catalog.sum(pg_catalog.pg_table_size(id)), 0) \
         FROM pg_catalog.unnest({}) AS id) <= {bytes_max} THEN (SELECT pg_catalog.concat(pg_catalog.count(*), ' ', \
         pg_catalog.sum(pg_catalog.hashtext(xmin::text))) FROM {}) END",
        catalog::oids(leaves),
        table.alone()
    )
}

fn obstacle_warning(name: &str, cause: &str) -> (String, String) {
    (name.to_owned(), format!("{name} gets no snapshot after its changes, since {cause}"))
}

fn leaf_ids(survey: &Survey, table: &Listed) -> Vec<Oid> {
    survey.leaves(table).iter().map(|leaf| leaf.id).collect()
}

impl Activity {
    fn of(survey: &Survey, table: &Listed, counts: &HashMap<Oid, u64>) -> Self {
        let count = |leaf: &Listed| counts.get(&leaf.id).copied().unwrap_or_default();
        let leaves = survey.leaves(table).into_iter().map(|leaf| (leaf.file, count(leaf))).collect();
        Self { table: table.clone(), leaves }
    }
}

impl Polls {
    /// Forgets all other tables, and returns those that need a probe. The one that has waited longest comes first.
    fn due(&mut self, activities: Vec<Activity>, now: Instant) -> Vec<Activity> {
        let mut before = std::mem::take(&mut self.tables);
        let mut due = Vec::new();

        for activity in activities {
            let name = activity.table.full_name();
            let polled = before.remove(&name);
            let is_current = polled.as_ref().is_some_and(|polled| {
                now - polled.probed_at < CHECKSUM_AGE_MAX
                    && polled.last.as_ref().is_some_and(|(known, _)| *known == activity)
            });

            if !is_current {
                due.push((polled.as_ref().map(|polled| polled.probed_at), activity));
            }
            self.tables.extend(polled.map(|polled| (name, polled)));
        }

        due.sort_by_key(|(probed_at, _)| *probed_at);
        due.into_iter().map(|(_, activity)| activity).collect()
    }

    /// Takes the result of a probe, or none if the table was locked. Returns whether the table needs a snapshot.
    fn record(&mut self, activity: Activity, probe: Option<Probe>, now: Instant) -> bool {
        let name = activity.table.full_name();
        let polled = self.tables.entry(name).or_insert(Polled { probed_at: now, last: None });
        polled.probed_at = now;
        let Some(probe) = probe else { return false };

        let is_readable = matches!(probe, Probe::Checksum(_));
        let found = Some((activity, probe));
        let has_changed = polled.last != found;
        polled.last = found;
        is_readable && has_changed
    }

    fn warnings(&self) -> Vec<(String, String)> {
        let warning = |(name, polled): (&String, &Polled)| match &polled.last {
            Some((_, Probe::Obstacle(cause))) => Some(obstacle_warning(name, cause)),
            _ => None,
        };
        self.tables.iter().filter_map(warning).collect()
    }
}

impl PostgresSource {
    /// Requests snapshots of the polled tables that have changed.
    pub(super) async fn poll_tables(&mut self) -> Result<(), ConnectionError> {
        let Some(catalog) = self.watch.catalog.clone() else { return Ok(()) };
        let (survey, _) = &*catalog;
        let (tables, mut warnings) = self.polled_tables(survey);

        let mut counts = HashMap::new();
        if !tables.is_empty() {
            let leaves = Vec::from_iter(tables.iter().flat_map(|table| leaf_ids(survey, table)));
            let rows = self.queries.query(&counts_query(&leaves)).await?;
            counts.extend(
                rows.iter().map(|row| (oid(row, 0), text(row, 1).parse::<u64>().unwrap_or_default())),
            );
        }

        let start = Instant::now();
        let activities = tables.iter().map(|table| Activity::of(survey, table, &counts)).collect();
        for activity in self.watch.polls.due(activities, start) {
            let table = &survey.tables[&activity.table.id];
            let probe = self.probe(survey, table).await?;
            if self.watch.polls.record(activity, probe, Instant::now()) {
                self.request_poll_snapshot(survey, table);
            }
            if start.elapsed() > POLL_TIME_MAX {
                break;
            }
        }

        warnings.extend(self.watch.polls.warnings());
        self.settings.warnings.set_conditions("poll:", warnings);
        Ok(())
    }

    /// Refuses a snapshot that a poll has requested, if the table has grown or become restricted while the request waited.
    pub(super) async fn check_poll_snapshot(
        &mut self,
        survey: &Survey,
        table: &Listed,
    ) -> Result<(), SnapshotError> {
        let Phase::Streaming(streaming) = &self.phase else { return Ok(()) };
        if streaming.stream.position.requests.opening_cause() != Some(&*snapshot_cause(&table.full_name())) {
            return Ok(());
        }

        // A table that has been published meanwhile needs this snapshot for the changes before that.
        let is_published = table.published.is_some();
        if !is_published
            && (!is_offered(survey, table, &self.settings) || self.watch.memory.is_withheld(table.id))
        {
            return Err(SnapshotError::Table(WITHHELD.to_owned()));
        }
        if !may_poll(survey, table, &self.settings) {
            return Ok(());
        }

        match self.probe(survey, table).await? {
            Some(Probe::Checksum(_)) => Ok(()),
            Some(Probe::Obstacle(cause)) => Err(SnapshotError::Table(cause)),
            None => Err(SnapshotError::Busy),
        }
    }

    /// The tables to poll, and warnings for those that are left out.
    fn polled_tables<'a>(&self, survey: &'a Survey) -> (Vec<&'a Listed>, Vec<(String, String)>) {
        let settings = &*self.settings;
        let keeps_publication = is_kept(survey, settings, &self.server);
        let will_be_published = |table: &Listed| {
            keeps_publication && table.is_owned && survey.leaves(table).iter().all(|leaf| !leaf.is_unlogged)
        };

        let mut tables = Vec::from_iter(survey.with_rows(settings));
        tables.retain(|table| may_poll(survey, table, settings) && !will_be_published(table));
        if tables.is_empty() {
            return (tables, Vec::new());
        }

        // A snapshot replaces all that its topic has.
        let topic = |table: &Listed| settings.events.topic(&table.schema, &table.name);
        let mut sharers = HashMap::<_, usize>::new();
        for table in survey.captured() {
            *sharers.entry(topic(table)).or_default() += 1;
        }

        let mut warnings = Vec::new();
        tables.retain(|table| {
            let cause = if self.watch.memory.is_withheld(table.id) {
                WITHHELD
            } else if sharers.get(&topic(table)) == Some(&1) {
                return true;
            } else {
                "it shares its topic with another table"
            };
            warnings.push(obstacle_warning(&table.full_name(), cause));
            false
        });
        (tables, warnings)
    }

    /// None if the table is locked.
    async fn probe(&mut self, survey: &Survey, table: &Listed) -> Result<Option<Probe>, ConnectionError> {
        let bytes_max = self.settings.poll_bytes_max;
        let query = probe_query(table, &leaf_ids(survey, table), bytes_max);

        Ok(Some(match self.queries.query(&query).await {
            Ok(rows) => match rows.first().and_then(|row| row.first()?.as_deref()) {
                Some(checksum) => Probe::Checksum(checksum.to_owned()),
                None => Probe::Obstacle(format!(
                    "it is larger than {bytes_max} bytes: increase ottla.snapshot.poll.max.bytes"
                )),
            },
            Err(ConnectionError::Server(error)) if error.code == LOCK_TIMEOUT => return Ok(None),
            Err(ConnectionError::Server(error)) => {
                Probe::Obstacle(format!("its checksum cannot be read: {error}"))
            }
            Err(error) => return Err(error),
        }))
    }

    fn request_poll_snapshot(&mut self, survey: &Survey, table: &Listed) {
        let Phase::Streaming(streaming) = &mut self.phase else { return };
        let name = table.full_name();

        let is_new = self.watch.memory.add(survey, table, &self.settings);
        let is_unsent = self.watch.memory.take_unsent(table.id);
        self.watch.is_stored &= !is_new && !is_unsent;
        self.settings.warnings.end_incidents(format!("gone:{name} was *"));
        self.settings.warnings.end_incidents(format!("unread:{name}"));

        // The memory lacks a partitioned table that is not published even if the first snapshot has read it.
        let need = Need::new(NeedKind::Rows, snapshot_cause(&name));
        let need = need.with_surplus(true).with_first_read(is_unsent || is_new && !table.is_partitioned);
        streaming.stream.position.requests.need(&name, need);
    }
}

#[cfg(test)]
mod tests {
    use super::super::publication::Publication;
    use super::super::settings::test_settings;
    use super::super::survey::samples::{column, partitioned, survey, table, unpublished};
    use super::*;

    const POLLING: &[(&str, &str)] =
        &[("ottla.snapshot.anew", "auto"), ("ottla.snapshot.poll.max.bytes", "100")];

    fn activity(table: Listed, count: u64) -> Activity {
        let counts = HashMap::from([(table.id, count)]);
        Activity::of(&survey([table.clone()]), &table, &counts)
    }

    fn checksum(text: &str) -> Probe {
        Probe::Checksum(text.to_owned())
    }

    /// Whether the table needs a snapshot; none if it needs no probe.
    fn poll(polls: &mut Polls, activity: Activity, probe: Probe, now: Instant) -> Option<bool> {
        let due = polls.due(vec![activity], now).pop()?;
        Some(polls.record(due, Some(probe), now))
    }

    #[test]
    fn only_readable_tables_without_changes_are_polled() {
        let check =
            |table: Listed, settings| may_poll(&survey([table.clone()]), &table, &test_settings(settings));

        assert!(check(unpublished(1, "t"), POLLING));
        assert!(check(Listed { is_unlogged: true, ..table(1, "t") }, POLLING));
        assert!(!check(table(1, "t"), POLLING));
        assert!(!check(unpublished(1, "t"), &POLLING[..1]));
        assert!(!check(unpublished(1, "t"), &POLLING[1..]));
        assert!(!check(Listed { may_select: false, ..unpublished(1, "t") }, POLLING));
        assert!(!check(Listed { has_policies: true, ..unpublished(1, "t") }, POLLING));
        assert!(!check(Listed { file: 0, ..unpublished(1, "t") }, POLLING));
    }

    #[test]
    fn publication_that_withholds_data_prevents_polls() {
        let survey = Survey { withholds_data: true, ..survey([unpublished(1, "t")]) };

        assert!(!may_poll(&survey, &survey.tables[&Oid(1)], &test_settings(POLLING)));
    }

    /// Whether each table is polled under a publication that an administrator has made.
    fn polled_beside_administrator<const N: usize>(tables: [Listed; N], list: &str) -> [bool; N] {
        let survey = Survey { publication: Some(Publication::default()), ..survey(tables.clone()) };
        let settings = test_settings(&[POLLING, &[("table.include.list", list)]].concat());
        tables.map(|table| may_poll(&survey, &table, &settings))
    }

    #[test]
    fn only_a_named_table_goes_past_the_publication_of_an_administrator() {
        let tables = [unpublished(1, "t"), Listed { is_unlogged: true, ..unpublished(2, "u") }];

        assert_eq!(polled_beside_administrator(tables.clone(), ""), [false, false]);
        assert_eq!(polled_beside_administrator(tables, "public.t,public.u"), [true, true]);
    }

    #[test]
    fn partitions_outside_the_publication_of_an_administrator_are_not_polled() {
        let removed = partitioned(true).map(|table| Listed { published: None, member: None, ..table });

        assert_eq!(polled_beside_administrator(removed, "public.pay.*"), [false; 3]);
        assert_eq!(polled_beside_administrator(partitioned(false), "public.pay"), [true, false, false]);
    }

    #[test]
    fn each_change_needs_one_snapshot() {
        let now = Instant::now();
        let mut polls = Polls::default();
        let mut check = |table, count| poll(&mut polls, activity(table, count), checksum("a"), now);
        let truncated = Listed { file: 9, ..unpublished(1, "t") };
        let mut altered = truncated.clone();
        altered.facts.columns.push(column(3, "added"));

        assert_eq!(check(unpublished(1, "t"), 5), Some(true));
        assert_eq!(check(unpublished(1, "t"), 5), None);
        assert_eq!(check(unpublished(1, "t"), 6), Some(true));
        assert_eq!(check(truncated, 6), Some(true));
        assert_eq!(check(altered, 6), Some(true));
        assert_eq!(check(unpublished(2, "t"), 6), Some(true));
    }

    #[test]
    fn checksum_finds_what_statistics_miss() {
        let start = Instant::now();
        let mut polls = Polls::default();
        let mut check = |sum, ages| {
            poll(&mut polls, activity(unpublished(1, "t"), 5), checksum(sum), start + CHECKSUM_AGE_MAX * ages)
        };

        assert_eq!(check("a", 0), Some(true));
        assert_eq!(check("a", 1), Some(false));
        assert_eq!(check("b", 1), None);
        assert_eq!(check("b", 2), Some(true));
    }

    #[test]
    fn table_with_an_obstacle_is_named_until_it_can_be_read() {
        let now = Instant::now();
        let mut polls = Polls::default();
        let large = Probe::Obstacle("it is large".to_owned());

        assert_eq!(poll(&mut polls, activity(unpublished(1, "t"), 5), large, now), Some(false));
        assert_eq!(polls.warnings()[0].1, "public.t gets no snapshot after its changes, since it is large");

        assert_eq!(poll(&mut polls, activity(unpublished(1, "t"), 6), checksum("a"), now), Some(true));
        assert_eq!(polls.warnings(), []);
    }

    #[test]
    fn locked_table_lets_the_others_go_first() {
        let now = Instant::now();
        let mut polls = Polls::default();
        let both = vec![activity(unpublished(1, "locked"), 0), activity(unpublished(2, "free"), 0)];

        assert!(!polls.record(both[0].clone(), None, now));

        assert_eq!(polls.due(both.clone(), now), [both[1].clone(), both[0].clone()]);
    }
}
