//! The columns of a topic, and where a record has their values.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_columns::{FIELDS_MAX, Shape};
use ottla_schema::Schema;
use ottla_sql_state::views::{RowCodec, Truncation};

use super::declared::{DeclaredColumns, Window, of_any_case};
use super::guess::Guess;
use super::nested::{Members, members_of};
use super::sample::{Fields, Learnt, Sample};
use super::truncations::Truncations;
use super::typing::Kinds;
use super::values::Kind;
use crate::settings::TypeRules;

/// The columns that a table has only for questions that name them, so that `SELECT *` leaves them out.
const EXTRAS: [(&str, Kind, Origin); 4] = [
    ("_value", Kind::Text, Origin::Value),
    ("_partition", Kind::Int, Origin::Partition),
    ("_offset", Kind::Long, Origin::Offset),
    ("_headers", Kind::Json, Origin::Headers),
];

pub(super) const KEY: &str = "_key";
pub(super) const TIME: &str = "_time";

/// Which of the [`EXTRAS`] a table has.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Extras([bool; EXTRAS.len()]);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) origin: Origin,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Origin {
    /// The member of the value with this name.
    Field(String),
    /// The member of the key with this name.
    KeyField(String),
    /// The key, as the one column that a stream or table declares for it.
    KeyColumn,
    WindowStart,
    WindowEnd,
    Key,
    Value,
    Time,
    Partition,
    Offset,
    Headers,
    /// The highest timestamp of its partition up to the record. It orders the records of a key, also across partitions.
    Progress,
    IsDeleted,
    /// The key, or for a table without one a hash of the row.
    Identity,
    /// 1 or −1 for a row that a table without a key gains or loses; otherwise 0.
    Count,
    /// How many values of the earlier columns have not fitted.
    Misfits,
}

/// How keys are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyFormat {
    /// Text, or else bytes.
    Plain,
    Json,
    Registered,
    Int,
    Long,
    Double,
}

#[derive(Debug)]
pub(super) struct Layout {
    /// The columns before those that all topics have.
    pub(super) fields: Vec<Column>,
    pub(super) key_format: KeyFormat,
    pub(super) window: Option<Window>,
    pub(super) has_value_schemas: bool,
    /// Reads the values of a view in Avro or Protobuf.
    pub(super) view_codec: Option<RowCodec>,
    pub(super) is_enveloped: bool,
    pub(super) has_type_headers: bool,
    pub(super) type_rules: TypeRules,
    /// The schema whose aliases and defaults apply to values.
    pub(super) reader: Option<Arc<Schema>>,
    /// Whether values are Debezium's change events, and the fields are those of the changed row.
    pub(super) unwraps_changes: bool,
    /// The fields in the keys of such events; none if they are not known.
    pub(super) primary_key: Vec<String>,
    pub(super) truncations: BTreeSet<Truncation>,
    /// Streaming SQL reads and writes names in upper case, whatever case their members have.
    pub(super) ignores_case: bool,
    pub(super) lacks_keys: bool,
    pub(super) may_lack_originals: bool,
    pub(super) may_be_captured: bool,
    /// Whether the records are known to have all rows, even if they are not the first of their topic.
    pub(super) is_whole: bool,
    /// By partition, the offset behind the records that the columns were taken from.
    pub(super) ends: BTreeMap<i32, i64>,
    /// See [`arrays`](super::arrays).
    pub(super) arrays: Kinds,
    /// The members of the columns that are objects.
    pub(super) nested: Members,
    /// Whether it has exactly the columns of a `CREATE SOURCE`.
    pub(super) is_declared: bool,
    pub(super) record_bytes: usize,
    /// Why columns may be missing.
    pub(super) problems: Vec<String>,
    /// The columns of texts whose order is not that of their values, each with what it holds.
    pub(super) misordered: Vec<(String, &'static str)>,
    /// The fields whose kinds come from schemas.
    pub(super) stated: Kinds,
    /// The fields whose kinds come from their values.
    pub(super) guesses: HashMap<String, Guess>,
    pub(super) learnt: Arc<Learnt>,
    /// Whether a scan has learnt that a column in use needs another kind.
    pub(super) has_widened: AtomicBool,
}

impl Extras {
    pub(crate) const ALL: Self = Self([true; EXTRAS.len()]);

    pub(crate) fn mentioned(is_mentioned: impl Fn(&str) -> bool) -> Self {
        Self(EXTRAS.map(|(name, ..)| is_mentioned(name)))
    }
}

impl Layout {
    /// `is_state` is for the last record of each key, rather than for all records.
    pub(super) fn new(sample: &Sample, declared: Option<&DeclaredColumns>, is_state: bool) -> Self {
        if let Some(source) = declared.and_then(|declared| declared.source.as_ref()) {
            return source.layout(sample);
        }

        // A guessed stream says nothing about plain JSON that the sample does not.
        let counts_guess = sample.fields.seen.is_empty() || sample.type_rules == TypeRules::Legacy;
        let declared = declared.filter(|declared| !declared.is_plain_guess || counts_guess);
        let is_of_changes = declared.is_some_and(|declared| declared.value_format == "DEBEZIUM");
        let changed = sample.changed_fields.as_ref().filter(|_| is_state || is_of_changes);
        let fields = changed.unwrap_or(&sample.fields);
        let mut layout = Self {
            fields: Vec::new(),
            key_format: if sample.has_key_schemas { KeyFormat::Registered } else { KeyFormat::Plain },
            window: None,
            has_value_schemas: sample.has_value_schemas,
            view_codec: None,
            is_enveloped: sample.is_enveloped,
            unwraps_changes: changed.is_some(),
            primary_key: changed.and_then(|_| sample.primary_key.clone()).unwrap_or_default(),
            truncations: fields.truncations.clone(),
            ignores_case: declared.is_some(),
            lacks_keys: sample.lacks_keys,
            may_lack_originals: sample.may_lack_originals,
            may_be_captured: sample.may_be_captured,
            is_whole: false,
            ends: sample.ends.clone(),
            arrays: sample.arrays.clone(),
            nested: fields
                .objects
                .iter()
                .filter_map(|(name, shape)| Some((name.clone(), members_of(shape)?.into())))
                .collect(),
            is_declared: false,
            record_bytes: sample.record_bytes,
            problems: sample.problem.iter().cloned().collect(),
            misordered: Vec::new(),
            has_type_headers: fields.has_type_headers,
            type_rules: sample.type_rules,
            reader: sample.reader.clone(),
            stated: fields.stated.clone(),
            guesses: HashMap::new(),
            learnt: Arc::clone(&sample.learnt),
            has_widened: AtomicBool::new(false),
        };
        if let Some(declared) = declared {
            layout.add_keys(declared);
        }
        for (name, kind) in &fields.stated {
            if *kind == Kind::Numeric {
                layout.add_guess(name, Guess::of_decimals(fields.seen.get(name).unwrap_or(&Shape::Unknown)));
            } else {
                layout.add(name, *kind, Origin::Field(name.clone()));
            }
        }
        if declared.is_some_and(|declared| declared.is_guessed) && sample.type_rules == TypeRules::Current {
            // The sample is newer than the guess.
            layout.add_seen(fields);
        }
        match declared {
            // These describe other fields than those of the changed row.
            Some(_) if layout.unwraps_changes && !is_of_changes => {}
            Some(declared) if ["DELIMITED", "KAFKA", "PROTOBUF_NOSR"].contains(&&*declared.value_format) => {
                layout.problems.push(format!(
                    "values in the format {} are available only in the column _value",
                    declared.value_format
                ));
            }
            Some(declared) => declared
                .values
                .iter()
                .for_each(|(name, kind)| layout.add(name, *kind, Origin::Field(name.clone()))),
            None => {}
        }
        layout.add_seen(fields);
        if layout.fields.len() > FIELDS_MAX {
            layout.fields.truncate(FIELDS_MAX);
            layout.problems.push(format!(
                "only {FIELDS_MAX} fields become columns; use _value ->> 'name' to read the other fields"
            ));
        }
        for column in layout.fields.iter().filter(|column| column.kind == Kind::Text) {
            if let Origin::Field(name) = &column.origin
                && !fields.stated.contains_key(name)
                && let Some(shape) = fields.seen.get(name).or_else(|| of_any_case(&fields.seen, name))
            {
                layout.misordered.extend(shape.misordered().map(|content| (column.name.clone(), content)));
            }
        }
        layout
    }

    /// Whether its declared columns are the fields of Kafka Connect's envelope.
    pub(super) fn declares_envelope(&self) -> bool {
        self.is_declared
            && ["schema", "payload"].iter().all(|name| self.fields.iter().any(|column| column.name == *name))
    }

    /// All columns of a table.
    pub(super) fn columns(&self, extras: Extras) -> Vec<Column> {
        let has_fields = self.fields.iter().any(|column| matches!(column.origin, Origin::Field(_)));
        let wanted = EXTRAS
            .into_iter()
            .zip(extras.0)
            .filter(|((_, _, origin), is_named)| *is_named || *origin == Origin::Value && !has_fields);
        let own = [(KEY, Kind::Text, Origin::Key), (TIME, Kind::INSTANT, Origin::Time)]
            .into_iter()
            .chain(wanted.map(|(extra, _)| extra));
        self.fields
            .iter()
            .cloned()
            .chain(own.map(|(name, kind, origin)| Column {
                name: name.to_owned(),
                kind: self.shown(kind),
                origin,
            }))
            .collect()
    }

    /// Keeps for later questions what these kinds of a record add to the stated ones.
    pub(super) fn learn_kinds(&self, kinds: &Kinds, is_in_use: impl Fn(&str) -> bool) {
        let mut news = Fields::default();
        for (name, kind) in kinds.iter().filter(|_| !self.is_declared) {
            let known = self.stated.get(name).copied();
            let wider = known.map_or(*kind, |known| kind.widened(known));
            if known != Some(wider) {
                news.stated.insert(name.clone(), wider);
            }
        }
        let is_changed = |column: &Column| match &column.origin {
            Origin::Field(name) => {
                is_in_use(name) && news.stated.get(name).is_some_and(|kind| *kind != column.kind)
            }
            _ => false,
        };
        let has_widened = self.fields.iter().any(is_changed);
        self.learn(news, has_widened);
    }

    /// Keeps for later questions what a scan has met in a guessed field.
    pub(super) fn learn_guess(&self, name: &str, guess: &mut Guess) {
        if let Some(shape) = guess.take_learnt() {
            let news = Fields { seen: [(name.to_owned(), shape)].into(), ..Fields::default() };
            self.learn(news, guess.needed() != guess.kind);
        }
    }

    pub(super) fn learn_truncations(&self, truncations: &Truncations) {
        self.learn(Fields { truncations: truncations.iter().collect(), ..Fields::default() }, true);
    }

    fn learn(&self, news: Fields, has_widened: bool) {
        self.learnt.lock()[usize::from(self.unwraps_changes)].learn(news);
        self.has_widened.fetch_or(has_widened, Ordering::SeqCst);
    }

    fn add_seen(&mut self, fields: &Fields) {
        for (name, shape) in &fields.seen {
            if self.type_rules == TypeRules::Legacy && matches!(shape, Shape::Text(_) | Shape::Mixed(_)) {
                self.add(name, Kind::Text, Origin::Field(name.clone()));
            } else {
                self.add_guess(name, Guess::of(shape));
            }
        }
    }

    fn add_guess(&mut self, name: &str, guess: Guess) {
        let count = self.fields.len();
        self.add(name, guess.kind, Origin::Field(name.to_owned()));
        if self.fields.len() > count {
            self.guesses.insert(name.to_owned(), guess);
        }
    }

    fn add_keys(&mut self, declared: &DeclaredColumns) {
        self.window = declared.window;
        self.key_format = match (&*declared.key_format, declared.keys.first()) {
            ("KAFKA", Some((_, Kind::Int))) => KeyFormat::Int,
            ("KAFKA", Some((_, Kind::Long))) => KeyFormat::Long,
            ("KAFKA", Some((_, Kind::Double))) => KeyFormat::Double,
            ("JSON" | "DEBEZIUM", _) => KeyFormat::Json,
            ("AVRO" | "PROTOBUF" | "JSON_SR", _) => KeyFormat::Registered,
            ("KAFKA", _) => KeyFormat::Plain,
            _ => self.key_format,
        };
        let has_members = matches!(self.key_format, KeyFormat::Json | KeyFormat::Registered);
        match &declared.keys[..] {
            [] => {}
            [(name, kind)]
                if declared.key_format == "KAFKA"
                    || has_members && !["PROTOBUF", "DEBEZIUM"].contains(&&*declared.key_format) =>
            {
                self.add(name, *kind, Origin::KeyColumn);
            }
            keys if has_members => {
                keys.iter().for_each(|(name, kind)| self.add(name, *kind, Origin::KeyField(name.clone())))
            }
            _ => self.problems.push(format!(
                "keys in the format {} are available only in the column _key",
                declared.key_format
            )),
        }
        if self.window.is_some() {
            self.add("windowstart", Kind::INSTANT, Origin::WindowStart);
        }
        if self.window == Some(Window::Session) {
            self.add("windowend", Kind::INSTANT, Origin::WindowEnd);
        }
    }

    fn shown(&self, kind: Kind) -> Kind {
        if self.type_rules == TypeRules::Legacy && kind == Kind::Json { Kind::Text } else { kind }
    }

    /// The first column with a name counts.
    fn add(&mut self, name: &str, kind: Kind, origin: Origin) {
        let is_folded = self.ignores_case && name == name.to_uppercase();
        let mut name = if is_folded { name.to_lowercase() } else { name.to_owned() };
        if name.is_empty() || [KEY, TIME].contains(&&*name) || EXTRAS.iter().any(|(extra, ..)| *extra == name)
        {
            name.push_str("_field");
        }
        if !self
            .fields
            .iter()
            .any(|column| column.name == name || self.ignores_case && column.name.eq_ignore_ascii_case(&name))
        {
            self.fields.push(Column { name, kind: self.shown(kind), origin });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guessed_columns_do_not_change_those_of_the_sample() {
        let mut sample = Sample::default();
        sample.fields.seen.insert("userId".to_owned(), Shape::of("1.5"));
        for is_plain_guess in [false, true] {
            let guessed = DeclaredColumns {
                source: None,
                keys: Vec::new(),
                values: vec![("USERID".to_owned(), Kind::Long)],
                key_format: "KAFKA".to_owned(),
                value_format: "JSON".to_owned(),
                is_guessed: true,
                is_plain_guess,
                window: None,
            };
            assert_eq!(
                Layout::new(&sample, Some(&guessed), false).fields,
                Layout::new(&sample, None, false).fields
            );
        }
    }

    #[test]
    fn schema_outside_the_sample_widens_its_column() {
        let mut sample = Sample::default();
        sample.fields.stated.insert("n".to_owned(), Kind::Int);
        let kinds = Kinds::from([("n".to_owned(), Kind::Long)]);
        for (kind, has_widened) in [(Kind::Int, true), (Kind::Long, false)] {
            let layout = Layout::new(&sample, None, false);
            layout.learn_kinds(&kinds, |_| true);
            assert_eq!(
                (layout.fields[0].kind, layout.has_widened.load(Ordering::SeqCst)),
                (kind, has_widened)
            );
            let learnt = sample.learnt.lock()[0].clone();
            sample.fields.learn(learnt);
        }
    }
}
