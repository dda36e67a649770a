//! A view as the command topic stores it: its query, and all that the query meant when the view was created.

use ottla_view_formats::{Format, RowSchema};
use serde_json::{Map, Value, json};

use super::{ModelSignature, Relation};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Definition {
    /// Also the name of its topic.
    pub name: String,
    pub query: String,
    /// The names that the statement gives to the first columns.
    pub column_names: Vec<String>,
    /// The columns of `WITH (key = …)`.
    pub declared_key: Vec<String>,
    /// `WITH (distributed = true)`: its tasks spread over all nodes, and commit independently.
    pub is_distributed: bool,
    /// `None` for JSON.
    pub value_format: Option<Format>,
    /// The user, the time zone and the like.
    pub session: Value,
    pub sources: Vec<ViewSource>,
    /// The declared sources and plain views that it reads, as they were at its creation.
    pub relations: Vec<Relation>,
    pub models: Vec<ModelSignature>,
    pub emit: Emit,
    pub rules: BuildRules,
    /// The rest follows from the fields above.
    pub shape: Shape,
    /// How often a change may pass the repartition topic.
    pub hops: usize,
    /// A checksum of the operators, which decide what the state means.
    pub fingerprint: String,
}

/// What a view writes to its topic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Emit {
    #[default]
    Changes,
    /// Each row once, when the watermark has made it final.
    OnWindowClose,
    /// An event when a row has been in another view for this many microseconds, and one when it leaves.
    Alerts { hold: i64 },
}

impl Emit {
    fn to_json(self) -> Value {
        match self {
            Self::Changes => Value::Null,
            Self::OnWindowClose => "onWindowClose".into(),
            Self::Alerts { hold } => json!({ "hold": hold }),
        }
    }

    fn from_json(json: &Value) -> Option<Self> {
        match json {
            Value::Null => Some(Self::Changes),
            _ if json == "onWindowClose" => Some(Self::OnWindowClose),
            _ => Some(Self::Alerts { hold: json["hold"].as_i64()? }),
        }
    }

    pub const fn is_alert(self) -> bool {
        matches!(self, Self::Alerts { .. })
    }
}

/// How one build of a view runs. Release 8fb4b272 stored none of these.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BuildRules {
    /// Whether it skips the rows that the view's topic has already.
    pub writes_differences: bool,
    /// Whether it may take over only after the snapshots that its sources await.
    pub needs_snapshots: bool,
    /// Whether its outer joins also store rows whose key is null, which only a later build needs.
    pub keeps_null_keys: bool,
    /// Whether it must not take over if retention has removed records meanwhile that only its predecessor has.
    pub keeps_history: bool,
}

/// A table that the query names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ViewSource {
    /// How the query names it.
    pub written: Value,
    pub topic: String,
    /// Whether only the last record of each key counts.
    pub is_latest: bool,
    /// How its records are read, unless it is a view.
    pub layout: Value,
    pub view: Option<Shape>,
    /// The last one of each partition, as far as earlier builds have read.
    pub truncations: Vec<Truncation>,
    /// Set if its rows are complete only after a snapshot that begins at this time or later, in milliseconds.
    pub awaits_snapshot: Option<i64>,
    /// Whether the build takes over the state and the offsets that its predecessor has for this source.
    pub is_inherited: bool,
}

/// The event of a `TRUNCATE`, or the start of a snapshot, in the topic of a captured table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Truncation {
    pub partition: i32,
    pub offset: i64,
    pub time_ms: i64,
}

/// The columns of a view.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Shape {
    /// Each name with its type.
    pub columns: Vec<(String, Value)>,
    /// The columns in the keys of its records; `None` if its rows are numbered.
    pub key: Option<Vec<String>>,
    /// The schemas that the values in its topic may have. The last one is current, unless it writes JSON.
    pub schemas: Vec<RowSchema>,
    /// The `jsonb` columns that are arrays of a captured table, each with the type of its items.
    pub arrays: Map<String, Value>,
    /// The columns of embeddings, each with its [space](ModelSignature::space).
    pub vectors: Map<String, Value>,
}

impl Definition {
    /// The topics that it reads, each once.
    pub fn topics(&self) -> Vec<&str> {
        let mut topics = Vec::new();
        for source in &self.sources {
            if !topics.contains(&source.topic.as_str()) {
                topics.push(source.topic.as_str());
            }
        }
        topics
    }

    pub fn has_language_model(&self) -> bool {
        self.models.iter().any(|model| model.usage.function.is_expensive())
    }

    /// Whether the build takes over any state of its predecessor.
    pub fn inherits(&self) -> bool {
        self.sources.iter().any(|source| source.is_inherited)
    }

    pub fn inherits_topic(&self, topic: &str) -> bool {
        self.sources.iter().any(|source| source.is_inherited && source.topic == topic)
    }

    pub fn to_json(&self) -> Value {
        let source = |ViewSource {
                          written,
                          topic,
                          is_latest,
                          layout,
                          view,
                          truncations,
                          awaits_snapshot,
                          is_inherited,
                      }: &ViewSource| {
            let view = view.as_ref().map(Shape::to_json);
            let truncations: Value =
                truncations.iter().map(|own| json!([own.partition, own.offset, own.time_ms])).collect();
            json!({
                "written": written, "topic": topic, "latest": is_latest, "layout": layout, "view": view, "truncations": truncations,
                "awaitsSnapshot": awaits_snapshot, "inherited": is_inherited,
            })
        };
        json!({
            "name": self.name,
            "query": self.query,
            "columnNames": self.column_names,
            "declaredKey": self.declared_key,
            "distributed": self.is_distributed,
            "valueFormat": self.value_format.map(Format::name),
            "session": self.session,
            "sources": self.sources.iter().map(source).collect::<Value>(),
            "shape": self.shape.to_json(),
            "hops": self.hops,
            "relations": self.relations.iter().map(Relation::to_json).collect::<Value>(),
            "emit": self.emit.to_json(),
            "models": self.models.iter().map(ModelSignature::to_json).collect::<Value>(),
            "writesDifferences": self.rules.writes_differences,
            "needsSnapshots": self.rules.needs_snapshots,
            "keepsNullKeys": self.rules.keeps_null_keys,
            "keepsHistory": self.rules.keeps_history,
            "fingerprint": self.fingerprint,
        })
    }

    pub fn from_json(json: &Value) -> Option<Self> {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let texts = |value: &Value| serde_json::from_value(value.clone()).ok();
        let truncation = |json: &Value| {
            let (partition, offset, time_ms) = serde_json::from_value(json.clone()).ok()?;
            Some(Truncation { partition, offset, time_ms })
        };
        let source = |source: &Value| {
            Some(ViewSource {
                written: source["written"].clone(),
                topic: text(&source["topic"])?,
                is_latest: source["latest"].as_bool()?,
                layout: source["layout"].clone(),
                awaits_snapshot: source["awaitsSnapshot"].as_i64(),
                is_inherited: source["inherited"] == true,
                view: Shape::from_json(&source["view"]),
                truncations: source["truncations"]
                    .as_array()?
                    .iter()
                    .map(truncation)
                    .collect::<Option<_>>()?,
            })
        };
        Some(Self {
            name: text(&json["name"])?,
            query: text(&json["query"])?,
            column_names: texts(&json["columnNames"])?,
            declared_key: texts(&json["declaredKey"])?,
            is_distributed: json["distributed"] == true,
            value_format: json["valueFormat"].as_str().and_then(Format::named),
            session: json["session"].clone(),
            relations: Relation::list_from_json(&json["relations"]),
            models: json["models"]
                .as_array()
                .into_iter()
                .flatten()
                .map(ModelSignature::from_json)
                .collect::<Option<_>>()?,
            emit: Emit::from_json(&json["emit"])?,
            rules: BuildRules {
                writes_differences: json["writesDifferences"] == true,
                needs_snapshots: json["needsSnapshots"] == true,
                keeps_null_keys: json["keepsNullKeys"] == true,
                keeps_history: json["keepsHistory"] == true,
            },
            sources: json["sources"].as_array()?.iter().map(source).collect::<Option<_>>()?,
            shape: Shape::from_json(&json["shape"])?,
            hops: json["hops"].as_u64()?.try_into().ok()?,
            fingerprint: text(&json["fingerprint"])?,
        })
    }
}

impl ViewSource {
    /// Whether its records are change events of a table.
    pub fn is_captured(&self) -> bool {
        self.layout["changes"] == true
    }

    /// Whether it reads the latest rows of a topic that a connector for a table may write.
    pub fn may_be_table(&self) -> bool {
        self.is_latest && (self.is_captured() || self.layout["typeHeaders"] == true)
    }

    /// Drops what refers to offsets, since its topic may have been replaced.
    pub fn forget_offsets(&mut self) {
        self.truncations.clear();
        self.layout.as_object_mut().map(|layout| layout.remove("ends"));
    }

    /// The columns that it reads under another name since a migration, each with that name.
    pub fn renamed_columns(&self) -> impl Iterator<Item = (&str, &str)> {
        self.layout["renamed"]
            .as_object()
            .into_iter()
            .flatten()
            .filter_map(|(column, name)| Some((&**column, name.as_str()?)))
    }
}

impl Shape {
    pub fn to_json(&self) -> Value {
        let mut json = json!({ "columns": self.columns, "key": self.key });
        // The text without these members is part of a fingerprint.
        if !self.arrays.is_empty() {
            json["arrays"] = self.arrays.clone().into();
        }
        if !self.vectors.is_empty() {
            json["vectors"] = self.vectors.clone().into();
        }
        if !self.schemas.is_empty() {
            json["schemas"] = self.schemas.iter().map(RowSchema::to_json).collect();
        }
        json
    }

    pub fn from_json(json: &Value) -> Option<Self> {
        let columns = serde_json::from_value(json["columns"].clone()).ok()?;
        Some(Self {
            columns,
            key: serde_json::from_value(json["key"].clone()).ok()?,
            schemas: RowSchema::of_shape(json)?,
            vectors: json["vectors"].as_object().cloned().unwrap_or_default(),
            arrays: json["arrays"].as_object().cloned().unwrap_or_default(),
        })
    }

    /// Whether a reader of the older shape reads this one rightly.
    pub fn extends(&self, older: &Self) -> bool {
        self.key == older.key
            && self.schemas == older.schemas
            && older.vectors.iter().all(|(column, space)| self.vectors.get(column) == Some(space))
            && older.columns.iter().all(|column| self.columns.contains(column))
    }

    /// The names and types of the key columns.
    pub fn key_columns(&self) -> Option<Vec<&(String, Value)>> {
        let column = |name: &String| self.columns.iter().find(|(own, _)| own == name);
        self.key.as_ref()?.iter().map(column).collect()
    }
}
