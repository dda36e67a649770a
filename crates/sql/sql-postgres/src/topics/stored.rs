//! The layout of a topic as a view stores it, so that all servers decode its records alike for as long as the view exists.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use ottla_client::consumer::ConsumerRecord;
use ottla_columns::Shape;
use ottla_service::ServiceClient;
use ottla_sql_state::views::{Truncation, ViewSource};
use serde_json::{Value, json};

use super::declared::Window;
use super::decode::Decoder;
use super::guess::Guess;
use super::layout::{Column, Extras, KeyFormat, Layout, Origin};
use super::schemas::WriterSchemas;
use super::values::Kind;
use crate::error::Result;
use crate::notices::Notices;
use crate::settings::TypeRules;
use crate::times::Zone;
use crate::views::source::Decoded;

const KINDS: [(&str, Kind); 11] = [
    ("bool", Kind::Bool),
    ("int", Kind::Int),
    ("long", Kind::Long),
    ("double", Kind::Double),
    ("numeric", Kind::Numeric),
    ("text", Kind::Text),
    ("json", Kind::Json),
    ("jsonText", Kind::JsonText),
    ("bytes", Kind::Bytes),
    ("date", Kind::Date),
    ("interval", Kind::Interval),
];

const ORIGINS: [(&str, Origin); 9] = [
    ("keyColumn", Origin::KeyColumn),
    ("windowStart", Origin::WindowStart),
    ("windowEnd", Origin::WindowEnd),
    ("key", Origin::Key),
    ("value", Origin::Value),
    ("time", Origin::Time),
    ("partition", Origin::Partition),
    ("offset", Origin::Offset),
    ("headers", Origin::Headers),
];

const KEY_FORMATS: [(&str, KeyFormat); 6] = [
    ("plain", KeyFormat::Plain),
    ("json", KeyFormat::Json),
    ("registered", KeyFormat::Registered),
    ("int", KeyFormat::Int),
    ("long", KeyFormat::Long),
    ("double", KeyFormat::Double),
];

const WINDOWS: [(&str, Window); 2] = [("time", Window::Time), ("session", Window::Session)];

const BASES: [(&str, Basis); 5] = [
    ("fixed", Basis::Fixed),
    ("stated", Basis::Stated),
    ("guessed", Basis::Guessed),
    ("open", Basis::Open),
    ("places", Basis::Places),
];

/// Where the kind of a column comes from, and so what may widen it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Basis {
    Fixed,
    /// The schemas of records.
    Stated,
    /// Their values.
    Guessed,
    /// There were only nulls.
    Open,
    /// A schema says that it has decimals, and the values how many places.
    Places,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StoredLayout {
    columns: Vec<(Column, Basis)>,
    key_format: KeyFormat,
    window: Option<Window>,
    has_value_schemas: bool,
    is_enveloped: bool,
    has_type_headers: bool,
    unwraps_changes: bool,
    primary_key: Vec<String>,
    ignores_case: bool,
    zone: Zone,
}

/// Decodes the columns that a view uses.
pub(crate) struct StoredDecoder {
    stored: StoredLayout,
    used: Vec<usize>,
    layout: Arc<Layout>,
    decoder: Decoder,
    is_latest: bool,
    lacks_reader: bool,
}

fn name_of<T: PartialEq>(table: &[(&'static str, T)], value: &T) -> Value {
    table.iter().find(|(_, own)| own == value).map(|(name, _)| *name).into()
}

fn named<T: Clone>(table: &[(&str, T)], name: &Value) -> Option<T> {
    table.iter().find(|(own, _)| name == own).map(|(_, value)| value.clone())
}

fn kind_json(kind: Kind) -> Value {
    match kind {
        Kind::Decimal { precision, scale, is_base64 } => json!(["decimal", precision, scale, is_base64]),
        Kind::Time { unit } => json!(["time", unit]),
        Kind::Timestamp { unit } => json!(["timestamp", unit]),
        Kind::Instant { unit } => json!(["instant", unit]),
        _ => name_of(&KINDS, &kind),
    }
}

fn read_kind(json: &Value) -> Option<Kind> {
    Some(match (json[0].as_str(), json[1].as_i64().filter(|number| *number > 0)) {
        (Some("decimal"), Some(precision)) => {
            Kind::decimal(precision as u32, json[2].as_u64()? as u32, json[3].as_bool()?)
        }
        (Some("time"), Some(unit)) => Kind::Time { unit },
        (Some("timestamp"), Some(unit)) => Kind::Timestamp { unit },
        (Some("instant"), Some(unit)) => Kind::Instant { unit },
        _ => named(&KINDS, json)?,
    })
}

/// A guess that has this kind, and widens as the original one would.
fn guess_of(kind: Kind, basis: Basis) -> Option<Guess> {
    let number = |whole: &str, scale: i8| {
        Shape::of(format!("{whole}.{}", "1".repeat(scale as usize)).trim_end_matches('.'))
    };
    let guess = match (basis, kind) {
        (Basis::Places, Kind::Decimal { scale, .. }) => Guess::of_decimals(&number("1", scale)),
        (Basis::Open, _) => Guess::of(&Shape::Unknown),
        (Basis::Guessed, Kind::Decimal { scale, .. }) => Guess::of(&number("10000000000000000001", scale)),
        (Basis::Guessed, Kind::Long) => Guess::of(&number("1", 0)),
        (Basis::Guessed, Kind::Double) => Guess::of(&number("1", 1)),
        (Basis::Guessed, Kind::Date) => Guess::of(&Shape::Date),
        _ => return None,
    };
    (guess.kind == kind).then_some(guess)
}

impl StoredLayout {
    /// A topic without records may get them in any form.
    pub(super) fn new(layout: &Layout, extras: Extras, is_empty: bool, zone: &Zone) -> Self {
        let basis = |column: &Column| match &column.origin {
            Origin::Field(name) if let Some(guess) = layout.guesses.get(name) => {
                match (guess.is_numeric, guess.is_open) {
                    (true, _) => Basis::Places,
                    (_, true) => Basis::Open,
                    _ => Basis::Guessed,
                }
            }
            Origin::Field(name) if layout.stated.contains_key(name) => Basis::Stated,
            _ => Basis::Fixed,
        };
        let will_have_schemas = is_empty && layout.reader.is_some();
        Self {
            columns: layout
                .columns(extras)
                .into_iter()
                .map(|column| (column.clone(), basis(&column)))
                .collect(),
            key_format: if will_have_schemas && layout.key_format == KeyFormat::Plain && !layout.ignores_case
            {
                KeyFormat::Registered
            } else {
                layout.key_format
            },
            window: layout.window,
            has_value_schemas: layout.has_value_schemas || will_have_schemas,
            is_enveloped: layout.is_enveloped || is_empty,
            has_type_headers: layout.has_type_headers || is_empty,
            unwraps_changes: layout.unwraps_changes,
            primary_key: layout.primary_key.clone(),
            ignores_case: layout.ignores_case,
            zone: zone.clone(),
        }
    }

    pub(crate) fn to_json(&self) -> Value {
        let column = |(Column { name, kind, origin }, basis): &(Column, Basis)| {
            let origin = match origin {
                Origin::Field(name) => json!(["field", name]),
                Origin::KeyField(name) => json!(["keyField", name]),
                other => name_of(&ORIGINS, other),
            };
            json!([name, kind_json(*kind), origin, name_of(&BASES, basis)])
        };
        json!({
            "columns": self.columns.iter().map(column).collect::<Value>(),
            "keyFormat": name_of(&KEY_FORMATS, &self.key_format),
            "window": self.window.map(|window| name_of(&WINDOWS, &window)),
            "valueSchemas": self.has_value_schemas,
            "enveloped": self.is_enveloped,
            "typeHeaders": self.has_type_headers,
            "changes": self.unwraps_changes,
            "primaryKey": self.primary_key,
            "ignoresCase": self.ignores_case,
        })
    }

    pub(crate) fn from_json(json: &Value, zone: &Zone) -> Option<Self> {
        let column = |json: &Value| {
            let origin = match (json[2][0].as_str(), json[2][1].as_str()) {
                (Some("field"), Some(name)) => Origin::Field(name.to_owned()),
                (Some("keyField"), Some(name)) => Origin::KeyField(name.to_owned()),
                _ => named(&ORIGINS, &json[2])?,
            };
            Some((
                Column { name: json[0].as_str()?.to_owned(), kind: read_kind(&json[1])?, origin },
                named(&BASES, &json[3])?,
            ))
        };
        Some(Self {
            columns: json["columns"].as_array()?.iter().map(column).collect::<Option<_>>()?,
            key_format: named(&KEY_FORMATS, &json["keyFormat"])?,
            window: named(&WINDOWS, &json["window"]),
            has_value_schemas: json["valueSchemas"].as_bool()?,
            is_enveloped: json["enveloped"].as_bool()?,
            has_type_headers: json["typeHeaders"].as_bool()?,
            unwraps_changes: json["changes"].as_bool()?,
            primary_key: serde_json::from_value(json["primaryKey"].clone()).unwrap_or_default(),
            ignores_case: json["ignoresCase"].as_bool()?,
            zone: zone.clone(),
        })
    }

    pub(crate) fn fields(&self) -> Vec<(String, DataType)> {
        self.columns
            .iter()
            .map(|(column, _)| (column.name.clone(), column.kind.data_type(&self.zone)))
            .collect()
    }

    fn places(&self, is_wanted: fn(&Origin) -> bool) -> Vec<usize> {
        (0..self.columns.len()).filter(|index| is_wanted(&self.columns[*index].0.origin)).collect()
    }

    /// The columns by which `latest` tells rows apart.
    fn key(&self) -> Vec<usize> {
        self.places(|origin| matches!(origin, Origin::Key | Origin::WindowStart | Origin::WindowEnd))
    }

    pub(crate) fn key_types(&self) -> impl Iterator<Item = DataType> {
        self.key().into_iter().map(|index| self.columns[index].0.kind.data_type(&self.zone))
    }

    /// The columns that a table of streaming SQL declares as its key, the primary key of a captured table, and those of [`key`](Self::key).
    pub(crate) fn keys(&self) -> Vec<Vec<usize>> {
        let has_declared =
            !self.places(|origin| matches!(origin, Origin::KeyColumn | Origin::KeyField(_))).is_empty();
        let declared = self.places(|origin| {
            matches!(
                origin,
                Origin::KeyColumn | Origin::KeyField(_) | Origin::WindowStart | Origin::WindowEnd
            )
        });
        let place = |name: &String| {
            self.columns
                .iter()
                .position(|(column, _)| matches!(&column.origin, Origin::Field(own) if own == name))
        };
        let primary =
            self.primary_key.iter().map(place).collect::<Option<Vec<_>>>().filter(|key| !key.is_empty());
        has_declared.then_some(declared).into_iter().chain(primary).chain([self.key()]).collect()
    }

    pub(crate) fn decoder(
        &self,
        used: &[usize],
        (is_latest, truncations): (bool, &[Truncation]),
        schema: &SchemaRef,
        registry: Option<ServiceClient>,
    ) -> StoredDecoder {
        let (mut stated, mut guesses) = (super::typing::Kinds::new(), HashMap::new());
        for (Column { kind, origin, .. }, basis) in &self.columns {
            if let Origin::Field(name) = origin {
                guesses.extend(guess_of(*kind, *basis).map(|guess| (name.clone(), guess)));
                stated.extend(
                    [(Basis::Stated, *kind), (Basis::Places, Kind::Numeric)]
                        .into_iter()
                        .filter(|(own, _)| own == basis)
                        .map(|(_, kind)| (name.clone(), kind)),
                );
            }
        }
        let layout = Arc::new(Layout {
            fields: Vec::new(),
            key_format: self.key_format,
            window: self.window,
            has_value_schemas: self.has_value_schemas,
            is_enveloped: self.is_enveloped,
            has_type_headers: self.has_type_headers,
            type_rules: TypeRules::Current,
            reader: None,
            unwraps_changes: self.unwraps_changes,
            primary_key: Vec::new(),
            truncations: BTreeSet::new(),
            ignores_case: self.ignores_case,
            lacks_keys: false,
            may_lack_originals: false,
            record_bytes: 0,
            problems: Vec::new(),
            misordered: Vec::new(),
            stated,
            guesses,
            learnt: Arc::default(),
            has_widened: AtomicBool::new(false),
        });
        let column = |index: &usize| self.columns[*index].0.clone();
        let mut columns: Vec<Column> = used.iter().map(column).collect();
        if is_latest {
            let own = [
                (Kind::Bool, Origin::IsDeleted),
                (Kind::Long, Origin::Progress),
                (Kind::Long, Origin::Offset),
            ];
            columns.extend(own.map(|(kind, origin)| Column { name: String::new(), kind, origin }));
            columns.extend(self.key().iter().map(column));
        }
        let decoder = Decoder::new(
            Arc::clone(&layout),
            &columns,
            Arc::clone(schema),
            WriterSchemas::new(registry, None),
        )
        .with_truncations(truncations.iter().copied().collect());
        StoredDecoder {
            stored: self.clone(),
            used: used.to_vec(),
            layout,
            decoder,
            is_latest,
            lacks_reader: self.has_value_schemas,
        }
    }
}

impl StoredDecoder {
    pub(crate) async fn read(
        &mut self,
        records: &[ConsumerRecord<'_>],
        is_wanted: impl Fn(&ConsumerRecord<'_>) -> bool,
    ) -> Result<Decoded> {
        let (topic, decoder) = (records.first().map_or("", ConsumerRecord::topic), &mut self.decoder);
        if std::mem::take(&mut self.lacks_reader) {
            decoder.schemas.reader = decoder.schemas.latest(topic).await;
        }
        for part in decoder.registered_parts() {
            let ids = decoder.schemas.missing(records.iter().copied(), part);
            decoder.schemas.fetch(ids).await?;
        }
        for record in records.iter().filter(|record| is_wanted(record)) {
            if self.is_latest { decoder.add_to_state(record) } else { decoder.add(record) }
        }
        let notices = Notices::default();
        let rows = decoder.finish(topic, &notices)?;
        Ok(Decoded {
            rows,
            misfits: notices.total() as i64,
            problems: notices.take(),
            has_overlap: false,
            is_narrow: self.wider().is_some() || self.decoder.new_truncations().is_some(),
        })
    }

    /// Puts into a source what the records so far have shown.
    pub(crate) fn update(&self, source: &mut ViewSource) {
        if let Some(wider) = self.wider() {
            source.layout = wider.to_json();
        }
        if let Some(truncations) = self.decoder.new_truncations() {
            source.truncations = truncations.iter().collect();
        }
    }

    /// The layout that the records so far need, if it differs in a column in use.
    fn wider(&self) -> Option<StoredLayout> {
        let learnt = &self.layout.learnt.lock()[usize::from(self.stored.unwraps_changes)];
        let mut wider = None;
        for &index in &self.used {
            let (Column { origin: Origin::Field(name), kind, .. }, basis) = &self.stored.columns[index]
            else {
                continue;
            };
            let needed = match (learnt.stated.get(name), learnt.seen.get(name)) {
                _ if *basis == Basis::Fixed => continue,
                (Some(Kind::Numeric), seen) => {
                    (Guess::of_decimals(seen.unwrap_or(&Shape::Unknown)).kind, Basis::Places)
                }
                (Some(stated), _) => (*stated, Basis::Stated),
                (None, Some(seen)) if *basis == Basis::Places => {
                    (Guess::of_decimals(seen).kind, Basis::Places)
                }
                (None, Some(seen)) => (Kind::from(seen), Basis::Guessed),
                (None, None) => continue,
            };
            if needed.0 != *kind || *basis == Basis::Open {
                let (column, basis) = &mut wider.get_or_insert_with(|| self.stored.clone()).columns[index];
                (column.kind, *basis) = needed;
            }
        }
        wider
    }
}
