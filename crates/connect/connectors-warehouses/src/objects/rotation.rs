//! Which file a record belongs to, and when files end.
//!
//! All files of a topic's partition that are open at the same time end together. Then the offset behind their last record
//! is safe, and it is the first of the next files. Between two such offsets the records alone decide, so that the same
//! records make the same files again after a crash.

use std::collections::HashMap;
use std::sync::Arc;

use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};
use ottla_connect_data::Schema;

use super::compatibility::Compatibility;
use super::partitioner::Place;

/// Open files hold at most so many bytes that are too few to be uploaded. Only many small files reach it.
const HELD_BYTES_MAX: usize = 64 << 20;

/// When files end.
#[derive(Debug, Clone)]
pub(super) struct Rules {
    /// `flush.size`: after so many records.
    pub(super) records_max: u64,
    /// `rotate.interval.ms`: before a record that is so much newer than the first; 0 for never.
    pub(super) interval_ms: i64,
    /// `rotate.schedule.interval.ms`: at each such time of the day, by the clock.
    pub(super) schedule: Option<Schedule>,
    /// Whether directories stand for times, and end with them.
    pub(super) has_time_directories: bool,
    /// Which schemas share a file.
    pub(super) compatibility: Compatibility,
}

/// Times of the day, counted from midnight.
#[derive(Debug, Clone)]
pub(super) struct Schedule {
    pub(super) interval_ms: i64,
    pub(super) zone: TimeZone,
}

impl Schedule {
    /// The first time after `now`, at the latest the next midnight.
    fn next(&self, now: i64) -> i64 {
        let Ok(time) = Timestamp::from_millisecond(now) else { return i64::MAX };
        let midnight = time.to_zoned_datetime(self.zone.clone()).start_of_day();
        let tomorrow = midnight.as_ref().ok().and_then(|day| day.checked_add(Span::new().days(1)).ok());
        let (Ok(midnight), Some(tomorrow)) = (midnight, tomorrow) else { return i64::MAX };
        let start = midnight.timestamp().as_millisecond();
        let next = start + ((now - start) / self.interval_ms + 1).saturating_mul(self.interval_ms);
        next.min(tomorrow.timestamp().as_millisecond())
    }
}

/// The schema of a file, and the file's number.
type SchemaFile = (Option<Arc<Schema>>, usize);

/// The open files of one partition of a topic.
#[derive(Debug, Default)]
pub(super) struct OpenFiles {
    records: u64,
    /// The time of the first record that has one.
    base_time: Option<i64>,
    /// When they end by the clock.
    ends_at: Option<i64>,
    /// The files of each directory.
    directories: HashMap<String, Vec<SchemaFile>>,
    files: usize,
}

/// The file of a record.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FileOf {
    /// One that is open, and the schema of its records if the record has another.
    Open(usize, Option<Arc<Schema>>),
    /// A new one, which gets this number.
    New(usize),
}

impl OpenFiles {
    /// Whether the open files end before a record of this place.
    pub(super) fn end_before(&self, rules: &Rules, place: &Place) -> bool {
        let (Some(base), Some(time)) = (self.base_time, place.time) else { return false };
        if self.records == 0 || rules.interval_ms <= 0 {
            return false;
        }
        // Late records get a file in their old directory, and end none.
        let begins_directory =
            rules.has_time_directories && time > base && !self.directories.contains_key(&place.directory);
        time.saturating_sub(base) >= rules.interval_ms || begins_directory
    }

    /// Whether the open files end now, by the clock.
    pub(super) fn end_at(&self, now: i64) -> bool {
        self.records > 0 && self.ends_at.is_some_and(|end| end <= now)
    }

    /// The file of a record with this schema.
    pub(super) fn file_of(&self, rules: &Rules, directory: &str, schema: Option<&Arc<Schema>>) -> FileOf {
        let files = self.directories.get(directory).map_or(&[][..], Vec::as_slice);
        let is_same = |(known, _): &&SchemaFile| known.as_ref() == schema;
        if let Some((_, file)) = files.iter().find(is_same) {
            return FileOf::Open(*file, None);
        }
        let takes = |known: &Option<Arc<Schema>>| match (known, schema) {
            (Some(known), Some(schema)) => rules.compatibility.takes(known, schema),
            _ => false,
        };
        match files.iter().find(|(known, _)| takes(known)) {
            Some((known, file)) => FileOf::Open(*file, known.clone()),
            None => FileOf::New(self.files),
        }
    }

    /// A file has got a record.
    pub(super) fn handle_written(
        &mut self,
        rules: &Rules,
        place: Place,
        schema: Option<&Arc<Schema>>,
        file: &FileOf,
        now: i64,
    ) {
        if self.records == 0 {
            self.ends_at = rules.schedule.as_ref().map(|schedule| schedule.next(now));
        }
        self.records += 1;
        self.base_time = self.base_time.or(place.time);
        if let FileOf::New(number) = file {
            self.directories.entry(place.directory).or_default().push((schema.cloned(), *number));
            self.files = number + 1;
        }
    }

    /// Whether the open files end after the last record. They hold so many bytes.
    pub(super) fn end_after(&self, rules: &Rules, held_bytes: usize) -> bool {
        self.records >= rules.records_max || held_bytes > HELD_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::Kind;

    use super::*;

    const HOUR: i64 = 3_600_000;

    fn rules() -> Rules {
        Rules {
            records_max: 3,
            interval_ms: 0,
            schedule: None,
            has_time_directories: false,
            compatibility: Compatibility::None,
        }
    }

    fn at(directory: &str, time: i64) -> Place {
        Place { directory: directory.to_owned(), time: Some(time) }
    }

    /// Passes records, and returns the number of the file of each; a bar stands where files end.
    fn files(rules: &Rules, records: &[(&str, i64, Option<&Arc<Schema>>)]) -> String {
        let (mut open, mut text) = (OpenFiles::default(), String::new());
        for (directory, time, schema) in records {
            let place = at(directory, *time);
            if open.end_before(rules, &place) {
                open = OpenFiles::default();
                text.push('|');
            }
            let file = open.file_of(rules, directory, *schema);
            let (FileOf::Open(number, _) | FileOf::New(number)) = file;
            text.push_str(&number.to_string());
            open.handle_written(rules, place, *schema, &file, 0);
            if open.end_after(rules, 0) {
                open = OpenFiles::default();
                text.push('|');
            }
        }
        text
    }

    #[test]
    fn files_of_all_directories_end_after_the_last_record() {
        assert_eq!(
            files(&rules(), &[("a", 0, None), ("b", 0, None), ("a", 0, None), ("b", 0, None)]),
            "010|0"
        );
    }

    #[test]
    fn alternating_schemas_have_a_file_each() {
        let (one, two) = (Schema::new(Kind::Int32).shared(), Schema::new(Kind::String).shared());
        let rules = Rules { records_max: 6, ..rules() };
        let records = [&one, &two, &one, &two, &one].map(|schema| ("a", 0, Some(schema)));
        assert_eq!(files(&rules, &records), "01010");
        assert_eq!(files(&rules, &[("a", 0, Some(&one)), ("a", 0, None)]), "01");
    }

    #[test]
    fn files_end_by_the_time_of_records() {
        let rules = Rules { records_max: 100, interval_ms: HOUR, ..rules() };
        let times = [5, HOUR + 4, HOUR + 5, 2 * HOUR + 4, 0, 3 * HOUR];
        assert_eq!(files(&rules, &times.map(|time| ("a", time, None))), "00|000|0");
    }

    #[test]
    fn late_records_end_no_files() {
        let rules = Rules { records_max: 100, interval_ms: HOUR, has_time_directories: true, ..rules() };
        let records =
            [("10", HOUR - 2, None), ("11", HOUR, None), ("10", HOUR - 1, None), ("11", HOUR + 1, None)];
        assert_eq!(files(&rules, &records), "0|010");
    }

    #[test]
    fn many_small_files_end_before_they_fill_the_memory() {
        let open = OpenFiles::default();
        assert!(!open.end_after(&rules(), HELD_BYTES_MAX));
        assert!(open.end_after(&rules(), HELD_BYTES_MAX + 1));
    }

    #[test]
    fn scheduled_times_begin_at_midnight() {
        let schedule =
            |zone: &str, hours| Schedule { interval_ms: hours * HOUR, zone: TimeZone::get(zone).unwrap() };
        let next = |schedule: Schedule, now: &str| {
            let now: Timestamp = now.parse().unwrap();
            Timestamp::from_millisecond(schedule.next(now.as_millisecond())).unwrap().to_string()
        };
        assert_eq!(next(schedule("UTC", 1), "2026-01-01T10:00:00Z"), "2026-01-01T11:00:00Z");
        assert_eq!(next(schedule("UTC", 5), "2026-01-01T21:00:00Z"), "2026-01-02T00:00:00Z");
        assert_eq!(next(schedule("Europe/Berlin", 6), "2026-01-01T10:00:00Z"), "2026-01-01T11:00:00Z");
    }

    #[test]
    fn files_end_by_the_clock_only_with_a_schedule() {
        let rules = Rules { schedule: Some(Schedule { interval_ms: HOUR, zone: TimeZone::UTC }), ..rules() };
        let mut open = OpenFiles::default();
        assert!(!open.end_at(i64::MAX), "nothing is open");
        open.handle_written(&rules, at("a", 0), None, &FileOf::New(0), 5);
        assert!(!open.end_at(HOUR - 1));
        assert!(open.end_at(HOUR));
    }
}
