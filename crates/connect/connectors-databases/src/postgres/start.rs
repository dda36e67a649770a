//! What to do at the start, decided from what the server says.

use super::Lsn;
use super::catalog::{is_true, text};
use super::position::Position;
use super::publication;
use super::settings::{Settings, SnapshotMode};
use crate::databases::postgres::{Row, literal, quoted};

/// What the server says of itself, our role and the slot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerFacts {
    /// `server_version_num`
    pub version: u32,
    /// `wal_level`
    pub wal_level: String,
    /// Whether the server follows another one, so that nothing can be created.
    pub is_standby: bool,
    /// The identifier of the cluster.
    pub system: String,
    /// The slot, if it exists.
    pub slot: Option<SlotFacts>,
    /// The branch of its log.
    pub timeline: u32,
    /// The earlier timelines, each with the position at which the log has left it; none if they are unknown.
    pub forks: Option<Vec<(u32, Lsn)>>,
    /// Where its log ends.
    pub end: Option<Lsn>,
    /// Whether our role may create publications.
    pub may_create: bool,
    /// How many digits its money has behind the point.
    pub currency_digits: u16,
}

/// What the server says of the slot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SlotFacts {
    /// Its decoder.
    pub plugin: String,
    /// Its database.
    pub database: String,
    /// `wal_status`, from PostgreSQL 13 on: `lost` if the log that it needs is gone.
    pub status: String,
    /// Up to where the log was confirmed.
    pub confirmed: Option<Lsn>,
}

/// What the shell is to do, in this order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// Why the stored position is given up, if it is.
    pub loss: Option<String>,
    /// A slot without its log, to be dropped first.
    pub drops_slot: bool,
    /// The command that makes the slot.
    pub slot: Option<String>,
    /// Whether tables are read as a whole.
    pub has_snapshot: bool,
    /// Whether the stored position counts.
    pub keeps_position: bool,
}

/// The statements whose rows [`ServerFacts::read`] takes, in this order.
pub fn questions(settings: &Settings) -> [String; 3] {
    [
        "IDENTIFY_SYSTEM".to_owned(),
        "SELECT current_setting('server_version_num'), current_setting('wal_level'), pg_catalog.pg_is_in_recovery(), \
         pg_catalog.has_database_privilege(pg_catalog.current_database(), 'CREATE'), pg_catalog.scale(1::money::numeric)"
            .to_owned(),
        slot_question(settings),
    ]
}

/// The statement whose row [`SlotFacts::read`] takes.
pub(super) fn slot_question(settings: &Settings) -> String {
    format!(
        "SELECT plugin, database, pg_catalog.to_jsonb(s) ->> 'wal_status', confirmed_flush_lsn \
         FROM pg_catalog.pg_replication_slots s WHERE slot_name = {}",
        literal(&settings.slot)
    )
}

/// Reads the file of `TIMELINE_HISTORY`: each line has a timeline, the position at which it ended, and the reason.
pub(super) fn forks(history: &str) -> Vec<(u32, Lsn)> {
    let fork = |line: &str| {
        let mut words = line.split_whitespace();
        Some((words.next()?.parse().ok()?, words.next()?.parse().ok()?))
    };
    history.lines().filter_map(fork).collect()
}

/// The sentence for a task that stops, since changes are gone for good.
pub(super) fn with_remedy(loss: &str) -> String {
    format!(
        "{loss}: set snapshot.mode=when_needed to read the tables again, or reset the connector's offsets"
    )
}

/// The loss of a server whose log is no longer the one that was read.
pub(super) fn went_back(how: &str) -> String {
    format!(
        "PostgreSQL's WAL was rewound to before the stored position, for example after a restore or a failover to a lagging standby, so \
         topics may contain changes that the database has lost ({how})"
    )
}

impl SlotFacts {
    pub(super) fn read(row: &Row) -> Self {
        Self {
            plugin: text(row, 0).to_string(),
            database: text(row, 1).to_string(),
            status: text(row, 2).to_string(),
            confirmed: text(row, 3).parse().ok(),
        }
    }
}

impl ServerFacts {
    /// Reads the answers to the [`questions`].
    pub fn read([system, server, slot]: &[Vec<Row>; 3]) -> Self {
        let [system, server] = [system, server].map(|rows| rows.first().cloned().unwrap_or_default());
        Self {
            version: text(&server, 0).parse().unwrap_or_default(),
            wal_level: text(&server, 1).to_string(),
            is_standby: is_true(&server, 2),
            may_create: is_true(&server, 3),
            currency_digits: text(&server, 4).parse().unwrap_or(2),
            system: text(&system, 0).to_string(),
            timeline: text(&system, 1).parse().unwrap_or_default(),
            end: text(&system, 2).parse().ok(),
            forks: None,
            slot: slot.first().map(SlotFacts::read),
        }
    }

    /// Decides how to start. `loss` is one that streaming has found.
    ///
    /// # Errors
    ///
    /// The sentence for the user: what is wrong, and what mends it.
    pub fn plan(
        &self,
        settings: &Settings,
        stored: Option<&Position>,
        loss: Option<String>,
    ) -> Result<Plan, String> {
        let is_new = stored.is_none_or(|stored| stored.snapshot.is_some());
        if !settings.streams() {
            return Ok(Plan { has_snapshot: is_new, keeps_position: !is_new, ..Plan::default() });
        }
        self.check_server(settings)?;
        let loss = loss.or_else(|| self.loss(settings, stored?));
        // A wrong address must not replace the copies.
        let recovers = settings.events.anew.survives_lost_position()
            && stored.and_then(|stored| stored.system.as_deref()).is_none_or(|system| system == self.system);
        if let Some(loss) = &loss
            && !is_new
            && !recovers
            && !matches!(settings.snapshot, SnapshotMode::WhenNeeded | SnapshotMode::Always)
        {
            return Err(with_remedy(loss));
        }
        let has_snapshot = match settings.snapshot {
            SnapshotMode::Always => true,
            SnapshotMode::NoData | SnapshotMode::Never => false,
            SnapshotMode::InitialOnly => is_new,
            SnapshotMode::Initial | SnapshotMode::WhenNeeded => is_new || loss.is_some(),
        };
        let drops_slot = self.slot.as_ref().is_some_and(|slot| slot.status == "lost");
        let needs_slot = self.slot.is_none() || drops_slot;
        Ok(Plan {
            loss,
            drops_slot,
            slot: needs_slot.then(|| self.slot_command(settings)),
            has_snapshot,
            keeps_position: !is_new && !has_snapshot,
        })
    }

    fn check_server(&self, settings: &Settings) -> Result<(), String> {
        let address = &settings.address;
        if self.wal_level != "logical" {
            return Err(format!(
                "the server {}:{} has wal_level={}: set wal_level=logical in its postgresql.conf and restart it",
                address.host, address.port, self.wal_level
            ));
        }
        let Some(slot) = &self.slot else { return Ok(()) };
        let name = &settings.slot;
        if slot.plugin != "pgoutput" {
            return Err(format!(
                "the slot {name} uses the output plugin {}, not pgoutput: choose another slot.name, or run SELECT pg_drop_replication_slot({})",
                slot.plugin,
                literal(name)
            ));
        }
        if slot.database != address.database {
            return Err(format!(
                "the slot {name} belongs to the database {}, not to {}: choose another slot.name",
                slot.database, address.database
            ));
        }
        Ok(())
    }

    /// Which changes are gone for good, if any.
    fn loss(&self, settings: &Settings, stored: &Position) -> Option<String> {
        if stored.system.as_deref().is_some_and(|system| system != self.system) {
            let address = &settings.address;
            return Some(format!(
                "{}:{} belongs to another database cluster, not to the one that was read before (check database.hostname)",
                address.host, address.port
            ));
        }
        if let Some(how) = self.divergence(stored) {
            return Some(went_back(&how));
        }
        let position = stored.commit.or(stored.lsn).unwrap_or_default();
        let what = match &self.slot {
            None => "does not exist any more".to_owned(),
            Some(slot) if slot.status == "lost" => {
                "has lost its log, since max_slot_wal_keep_size was reached and the required WAL was removed"
                    .to_owned()
            }
            Some(SlotFacts { confirmed: Some(confirmed), .. }) if *confirmed > position => {
                format!("now starts at {confirmed}")
            }
            Some(_) => return None,
        };
        Some(format!("changes since {position} are missing, because the slot {} {what}", settings.slot))
    }

    /// Whether the server is a standby that has not replayed what was read yet, as after its crash.
    pub(super) fn is_catching_up(&self, stored: &Position) -> bool {
        self.is_standby
            && stored.system.as_deref().is_none_or(|system| system == self.system)
            && self.end.is_some_and(|end| stored.reach() > end)
    }

    /// How the server shows that its log is not the one that was read. A position means something only on its timeline.
    fn divergence(&self, stored: &Position) -> Option<String> {
        let position = stored.reach();
        if let Some(timeline) = stored.timeline.filter(|timeline| *timeline != self.timeline) {
            match self.forks.iter().flatten().find(|(earlier, _)| *earlier == timeline) {
                Some((_, fork)) if position > *fork => {
                    return Some(format!(
                        "timeline {timeline} was read up to {position}, and the server has switched to a new timeline at {fork}"
                    ));
                }
                None if self.forks.is_some() || timeline > self.timeline => {
                    return Some(format!(
                        "timeline {timeline} was read, from which the server's timeline {} does not descend",
                        self.timeline
                    ));
                }
                _ => {}
            }
        }
        self.end
            .filter(|end| position > *end)
            .map(|end| format!("it was read up to {position}, and ends at {end}"))
    }

    /// The command that makes a slot for one snapshot, which ends with its connection.
    pub(super) fn temporary_slot_command(&self, run_id: &str) -> String {
        let name: String = run_id.chars().filter(char::is_ascii_alphanumeric).collect();
        let options = if self.version >= 150_000 { "(SNAPSHOT 'export')" } else { "EXPORT_SNAPSHOT" };
        format!("CREATE_REPLICATION_SLOT ottla_{name} TEMPORARY LOGICAL pgoutput {options}")
    }

    fn slot_command(&self, settings: &Settings) -> String {
        let (slot, has_options) = (quoted(&settings.slot), self.version >= 150_000);
        let failover = settings.slot_failover && self.version >= 170_000 && !self.is_standby;
        let options = match (has_options, failover) {
            (true, true) => "(SNAPSHOT 'export', FAILOVER)",
            (true, false) => "(SNAPSHOT 'export')",
            (false, _) => "EXPORT_SNAPSHOT",
        };
        format!("CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput {options}")
    }

    /// The command that begins streaming. The server sends whole transactions, from the anchor on unless its slot is further.
    pub fn stream_command(&self, settings: &Settings, position: &Position, has_inserts: bool) -> String {
        let (names, start) = (
            publication::names(settings, has_inserts),
            position.anchor.map_or(Lsn::INVALID, |anchor| anchor.lsn),
        );
        let messages = if self.version >= 140_000 { ", messages 'true'" } else { "" };
        format!(
            "START_REPLICATION SLOT {} LOGICAL {start} (proto_version '1', publication_names {names}{messages})",
            quoted(&settings.slot)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::test_settings;
    use super::*;

    fn server() -> ServerFacts {
        ServerFacts {
            version: 150_018,
            wal_level: "logical".to_owned(),
            system: "7".to_owned(),
            ..ServerFacts::default()
        }
    }

    fn slot(confirmed: u64) -> Option<SlotFacts> {
        let (plugin, database) = ("pgoutput".to_owned(), "shop".to_owned());
        Some(SlotFacts { plugin, database, status: "reserved".to_owned(), confirmed: Some(Lsn(confirmed)) })
    }

    fn stored(commit: u64) -> Position {
        Position { commit: Some(Lsn(commit)), system: Some("7".into()), ..Position::default() }
    }

    #[track_caller]
    fn stops(facts: &ServerFacts, stored: Option<&Position>, sentence: &str) {
        let error = facts.plan(&test_settings(&[]), stored, None).unwrap_err();
        assert!(error.contains(sentence), "{error}");
    }

    #[test]
    fn first_start_makes_slot_and_snapshot() {
        let plan = server().plan(&test_settings(&[]), None, None).unwrap();
        let command = "CREATE_REPLICATION_SLOT \"debezium\" LOGICAL pgoutput (SNAPSHOT 'export')";
        assert_eq!((plan.slot.as_deref(), plan.has_snapshot), (Some(command), true));
    }

    #[test]
    fn later_start_goes_on() {
        let facts = ServerFacts { slot: slot(5), ..server() };
        let plan = facts.plan(&test_settings(&[]), Some(&stored(5)), None).unwrap();
        assert_eq!(plan, Plan { keeps_position: true, ..Plan::default() });
    }

    #[test]
    fn server_without_logical_log_stops() {
        stops(&ServerFacts { wal_level: "replica".to_owned(), ..server() }, None, "set wal_level=logical");
    }

    #[test]
    fn log_that_went_back_stops() {
        let restored = ServerFacts { slot: slot(3), timeline: 1, end: Some(Lsn(4)), ..server() };
        stops(&restored, Some(&stored(5)), "it was read up to 0/5, and ends at 0/4");
        let standby = ServerFacts { is_standby: true, end: Some(Lsn(4)), ..server() };
        assert!(standby.is_catching_up(&stored(5)) && !restored.is_catching_up(&stored(5)));
        let forks = Some(forks("1\t0/5\tno recovery target specified\n\n"));
        let promoted = ServerFacts { timeline: 2, forks, end: Some(Lsn(9)), ..restored };
        let on = |timeline, commit| Position { timeline, ..stored(commit) };
        stops(&promoted, Some(&on(Some(1), 6)), "the server has switched to a new timeline at 0/5");
        stops(&promoted, Some(&on(Some(3), 4)), "does not descend");
        for fine in [on(Some(1), 5), on(Some(2), 8), on(None, 8)] {
            assert!(promoted.plan(&test_settings(&[]), Some(&fine), None).unwrap().keeps_position);
        }
    }

    #[test]
    fn initial_only_needs_no_slot() {
        let settings = test_settings(&[("snapshot.mode", "initial_only")]);
        let plan = |stored| ServerFacts::default().plan(&settings, stored, None).unwrap();
        assert_eq!(plan(None), Plan { has_snapshot: true, ..Plan::default() });
        assert_eq!(plan(Some(&stored(5))), Plan { keeps_position: true, ..Plan::default() });
    }

    #[test]
    fn missing_changes_stop() {
        let gone = "changes since 0/5 are missing, because the slot debezium does not exist any more";
        stops(&server(), Some(&stored(5)), gone);
        stops(&ServerFacts { slot: slot(6), ..server() }, Some(&stored(5)), "now starts at 0/6");
        let other = ServerFacts { slot: slot(5), system: "8".to_owned(), ..server() };
        stops(&other, Some(&stored(5)), "another database cluster");
    }

    #[test]
    fn only_a_pipeline_survives_a_lost_slot_by_default() {
        let plan = |pipeline| {
            let settings = test_settings(&[("ottla.snapshot.anew", "auto"), ("ottla.pipeline", pipeline)]);
            server().plan(&settings, Some(&stored(5)), None)
        };

        assert!(plan("").unwrap_err().contains("set snapshot.mode=when_needed"));
        assert!(plan("shop").unwrap().has_snapshot);
    }

    #[test]
    fn missing_changes_are_read_again_when_needed() {
        let settings = test_settings(&[("snapshot.mode", "when_needed")]);
        let plan = server().plan(&settings, Some(&stored(5)), None).unwrap();
        assert!(plan.has_snapshot && plan.slot.is_some() && !plan.keeps_position);
    }
}
