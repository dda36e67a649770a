//! The settings of a task of the source.

use std::collections::BTreeMap;
use std::time::Duration;

use mongodb::bson::RawDocumentBuf;
use mongodb::options::{ClientOptions, Credential, Tls, TlsOptions};
use ottla_connect_core::transforms::extended_json::{self, Bson};
use ottla_connect_core::{KeyValues, SettingError, choices};
use ottla_connect_data::topics;
use ottla_debezium::EventSettings;
use ottla_debezium::filter::Patterns;
use ottla_debezium::settings::snapshots;

use super::fields::FieldRules;
use super::json::JsonMode;
use super::keys::{CONNECTION, KEYS};
use crate::encode;

choices! {
    /// `snapshot.mode`
    SnapshotMode {
        /// If there is no offset, or its snapshot did not end.
        "initial" => Initial,
        /// At each start.
        "always" => Always,
        /// Also if the server no longer has the offset's change.
        "when_needed" => WhenNeeded,
        /// As `initial`, and no changes follow.
        "initial_only" => InitialOnly,
        /// Never.
        "no_data" => NoData,
        /// The older name of `no_data`.
        "never" => Never,
    }
}

choices! {
    /// `capture.mode`
    CaptureMode {
        /// Updates have the new document.
        "change_streams_update_full" => After,
        /// They have only the fields that changed.
        "change_streams" => Neither,
        /// They have the old document, and so have deletes.
        "change_streams_with_pre_image" => Before,
        /// They have both.
        "change_streams_update_full_with_pre_image" => Both,
    }
}

choices! {
    /// `cursor.pipeline.order`
    PipelineOrder {
        /// The connector's filter, then the user's stages.
        "internal_first" => InternalFirst,
        /// The other way round.
        "user_first" => UserFirst,
        /// The user's stages alone.
        "user_only" => UserOnly,
    }
}

/// A database, and a collection in it.
pub(super) type Namespace = (String, String);

/// Where the new document of an update comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum After {
    Absent,
    Lookup,
    PostImage,
}

/// An include or an exclude list.
#[derive(Debug, Default)]
pub(super) struct List {
    patterns: Patterns,
    /// One expression for all its names, for the server; none if the list is empty.
    pub(super) expression: Option<String>,
    pub(super) includes: bool,
}

#[derive(Debug)]
pub(super) struct Settings {
    pub(super) uri: String,
    login: Option<Credential>,
    encrypts: bool,
    connect_timeout: Duration,
    selection_timeout: Duration,
    heartbeat: Duration,
    pub(super) events: EventSettings,
    pub(super) databases: List,
    pub(super) collections: List,
    /// The only database that the change stream covers, if there is one.
    pub(super) database: Option<String>,
    /// The only collection in it.
    pub(super) collection: Option<String>,
    pub(super) fields: FieldRules,
    pub(super) snapshot: SnapshotMode,
    pub(super) snapshots: Patterns,
    /// By `DATABASE.COLLECTION`.
    pub(super) snapshot_filters: BTreeMap<String, RawDocumentBuf>,
    pub(super) has_before: bool,
    pub(super) after: After,
    pub(super) stages: Vec<RawDocumentBuf>,
    pub(super) order: PipelineOrder,
    /// Changes of larger documents are skipped.
    pub(super) document_bytes_max: Option<i32>,
    pub(super) json: JsonMode,
}

impl Settings {
    pub(super) fn read(values: &topics::Settings) -> Result<Self, Vec<SettingError>> {
        // That table also declares the keys for columns, which events of tables need.
        let events = KeyValues::read(
            ottla_connectors_databases::postgres::BUILT_IN.class.keys,
            values,
            EventSettings::read,
        )?;
        KeyValues::read(KEYS, values, |keys| Self::of(keys, events))
    }

    fn of(keys: &KeyValues<'_>, events: EventSettings) -> Self {
        let mode = keys.choice("capture.mode");
        let (database, collection) = scope(keys);
        let skips = is(keys, "cursor.oversize.handling.mode", "skip");
        let document_bytes_max = skips.then(|| keys.number("cursor.oversize.skip.threshold"));
        if document_bytes_max == Some(0) {
            keys.wrong(
                "cursor.oversize.skip.threshold",
                "it must be set if large documents are skipped".to_owned(),
            );
        }
        Self {
            uri: keys.required(CONNECTION),
            login: keys.optional_string("mongodb.user").map(|user| {
                let login = Credential::builder().username(user).source(keys.string("mongodb.authsource"));
                login.password(keys.optional_string("mongodb.password")).build()
            }),
            encrypts: keys.is_true("mongodb.ssl.enabled"),
            connect_timeout: Duration::from_millis(keys.number("mongodb.connect.timeout.ms")),
            selection_timeout: Duration::from_millis(keys.number("mongodb.server.selection.timeout.ms")),
            heartbeat: Duration::from_millis(keys.number("mongodb.heartbeat.frequency.ms")),
            events,
            databases: List::read(keys, "database"),
            collections: List::read(keys, "collection"),
            database,
            collection,
            fields: FieldRules::read(keys),
            snapshot: keys.choice("snapshot.mode"),
            snapshots: snapshots(keys),
            snapshot_filters: snapshot_filters(keys),
            has_before: matches!(mode, CaptureMode::Before | CaptureMode::Both),
            after: match mode {
                CaptureMode::Neither | CaptureMode::Before => After::Absent,
                _ if is(keys, "capture.mode.full.update.type", "post_image") => After::PostImage,
                _ => After::Lookup,
            },
            stages: keys.parse("cursor.pipeline", stages),
            order: keys.choice("cursor.pipeline.order"),
            document_bytes_max,
            json: keys.choice("json.serialization.mode"),
        }
    }

    /// Adds what the connection string leaves open.
    pub(super) fn complete(&self, options: &mut ClientOptions) {
        options.credential = options.credential.take().or_else(|| self.login.clone());
        if self.encrypts {
            options.tls.get_or_insert_with(|| Tls::Enabled(TlsOptions::default()));
        }
        options.connect_timeout.get_or_insert(self.connect_timeout);
        options.server_selection_timeout.get_or_insert(self.selection_timeout);
        options.heartbeat_freq.get_or_insert(self.heartbeat);
    }

    pub(super) const fn reads_documents(&self) -> bool {
        !matches!(self.snapshot, SnapshotMode::NoData | SnapshotMode::Never)
    }

    pub(super) fn wants_database(&self, database: &str) -> bool {
        !matches!(database, "admin" | "config" | "local")
            && self.database.as_ref().is_none_or(|only| only == database)
            && self.databases.patterns.wants(database)
    }

    pub(super) fn wants(&self, database: &str, collection: &str) -> bool {
        self.wants_database(database)
            && !collection.starts_with("system.")
            && self.collection.as_ref().is_none_or(|only| only == collection)
            && self.collections.patterns.wants(&format!("{database}.{collection}"))
    }
}

impl List {
    fn read(keys: &KeyValues<'_>, what: &str) -> Self {
        let [include, exclude] = ["include", "exclude"].map(|verb| format!("{what}.{verb}.list"));
        let includes = keys.optional(&include).is_some();
        if includes && keys.optional(&exclude).is_some() {
            keys.wrong(&exclude, format!("only one of it and {include} may be set"));
        }
        let is_literal = is(keys, "filters.match.mode", "literal");
        keys.parse(if includes { &include } else { &exclude }, |list| {
            let list = if is_literal { fancy_regex::escape(list) } else { list.into() };
            let patterns = Patterns::read(&list, includes)?;
            Ok(Self { expression: patterns.joined(), patterns, includes })
        })
    }
}

fn is(keys: &KeyValues<'_>, key: &str, value: &str) -> bool {
    keys.text(key).eq_ignore_ascii_case(value)
}

fn scope(keys: &KeyValues<'_>) -> (Option<String>, Option<String>) {
    if is(keys, "capture.scope", "database") {
        return (Some(keys.required("capture.target").trim().to_owned()), None);
    }
    if !is(keys, "capture.scope", "collection") {
        return (None, None);
    }
    keys.parse("capture.target", |target| {
        let (database, collection) = target.trim().split_once('.').ok_or("it must be DATABASE.COLLECTION")?;
        Ok((Some(database.to_owned()), Some(collection.to_owned())))
    })
}

fn stages(text: &str) -> Result<Vec<RawDocumentBuf>, String> {
    const WRONG: &str = "it must be a list of stages, such as [{\"$match\": {\"fullDocument.paid\": true}}]";
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let Bson::Array(stages) = extended_json::value(text)? else { return Err(WRONG.to_owned()) };
    let stage = |stage: &Bson<'_>| match stage {
        Bson::Document(stage) => encode::document(stage),
        _ => Err(WRONG.to_owned()),
    };
    stages.iter().map(stage).collect()
}

fn snapshot_filters(keys: &KeyValues<'_>) -> BTreeMap<String, RawDocumentBuf> {
    const KEY: &str = "snapshot.collection.filter.overrides";
    let filter = |collection: &str| {
        let key = format!("{KEY}.{collection}");
        let text = keys.all().get(&key).ok_or_else(|| "it must be set".to_owned());
        let filter = text.and_then(|text| encode::document(&extended_json::document(text)?));
        Some((collection.to_owned(), filter.map_err(|problem| keys.wrong(&key, problem)).ok()?))
    };
    keys.list(KEY).filter_map(filter).collect()
}

#[cfg(test)]
pub(super) fn test_settings(more: &[(&str, &str)]) -> Result<Settings, Vec<SettingError>> {
    let all = [("topic.prefix", "p"), (CONNECTION, "mongodb://127.0.0.1")].iter().chain(more);
    Settings::read(&all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_have_expressions_or_names() {
        let list = ("collection.include.list", "shop.a, shop.b+");
        let settings = test_settings(&[list]).unwrap();
        assert!(settings.wants("shop", "bb") && !settings.wants("shop", "ab"));
        let settings = test_settings(&[list, ("filters.match.mode", "literal")]).unwrap();
        assert!(settings.wants("shop", "b+") && !settings.wants("shop", "bb"));
        let settings = test_settings(&[]).unwrap();
        assert!(!settings.wants("config", "a") && !settings.wants("shop", "system.views"));
    }

    #[test]
    fn wrong_settings_name_their_key() {
        for (setting, key) in [
            (("capture.scope", "collection"), "capture.target"),
            (("cursor.pipeline", "{}"), "cursor.pipeline"),
            (("cursor.oversize.handling.mode", "skip"), "cursor.oversize.skip.threshold"),
            (("snapshot.collection.filter.overrides", "a.b"), "snapshot.collection.filter.overrides.a.b"),
            (("field.renames", "a.b.c"), "field.renames"),
            (("field.exclude.list", "a.b"), "field.exclude.list"),
        ] {
            assert_eq!(test_settings(&[setting]).unwrap_err()[0].key, key);
        }
    }
}
