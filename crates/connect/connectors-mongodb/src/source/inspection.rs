//! Warnings about captured collections.

use std::collections::BTreeMap;

use ottla_connect_core::{NOTES, TaskContext, Warnings};
use ottla_connect_data::{SourceOffset, Value};
use ottla_debezium::Requests;
use ottla_debezium::anew::Need;

use super::READ_AGAIN;
use super::event::images_remedy;
use super::server::Listed;
use super::settings::{After, Settings};

/// The keys that choose the collections.
const LISTS: [&str; 7] = [
    "database.include.list",
    "database.exclude.list",
    "collection.include.list",
    "collection.exclude.list",
    "filters.match.mode",
    "capture.scope",
    "capture.target",
];

/// What keeps collections from having right events.
pub(super) fn report(settings: &Settings, collections: &[Listed], warnings: &Warnings) {
    if collections.is_empty() {
        let text = "no collection is captured yet; check the include and exclude lists, which specify collections as DATABASE.COLLECTION";
        warnings.condition(NO_COLLECTION, text);
    }
    let needs_images = settings.has_before || settings.after == After::PostImage;
    let mut topics = BTreeMap::new();
    for Listed { namespace: (database, collection), is_view, has_images } in collections {
        let name = format!("{database}.{collection}");
        if *is_view {
            let text = format!(
                "{name} is left out, since MongoDB does not support change streams on views and time series collections; add it to \
                 collection.exclude.list"
            );
            warnings.condition(format!("view:{name}"), text);
            continue;
        }
        if needs_images && !has_images {
            let remedy = images_remedy(database, collection);
            let text = format!(
                "{name} does not store document pre-images and post-images, which capture.mode requires; {remedy}"
            );
            warnings.condition(format!("images:{name}"), text);
        }
        let topic = settings.events.topic(database, collection);
        if let Some(other) = topics.insert(topic.clone(), name.clone()) {
            let text = format!(
                "{other} and {name} share the topic {topic}, where their keys can collide; read one of them with a separate connector that \
                 has another topic.prefix"
            );
            warnings.condition(format!("shared:{name}"), text);
        }
    }
}

/// The key of a warning that ends with the first event.
pub(super) const NO_COLLECTION: &str = "no-collection";

/// Advice for a user who validates the settings. The default is right for copies, so a running task does not repeat it.
pub(super) fn advise(settings: &Settings, warnings: &Warnings) {
    if settings.after == After::Lookup {
        let text = "an update event contains the document version at the time the change is read, which may be a later one; to get the \
         exact result of each update, enable changeStreamPreAndPostImages in the collections and set \
         capture.mode.full.update.type=post_image";
        warnings.condition("lookup", text);
    }
}

/// The partition and the offset that keep the lists for the next run.
pub(super) fn notes(context: &TaskContext, settings: &Settings) -> (SourceOffset, SourceOffset) {
    let list = |key: &str| Some((key.into(), context.settings.get(key)?.as_str().into()));
    let lists = LISTS.into_iter().filter_map(list).chain([("lists".into(), Value::Boolean(true))]);
    (SourceOffset::from([(NOTES, settings.events.prefix.clone())]), SourceOffset(lists.collect()))
}

/// Names the collections that the last run left out, for a task that goes on without a snapshot.
pub(super) fn report_gained(
    context: &TaskContext,
    settings: &Settings,
    collections: &[Listed],
    requests: &mut Requests,
) {
    let (partition, _) = notes(context, settings);
    let Some((_, lists)) = context.offsets.iter().find(|(known, _)| *known == partition) else { return };
    let mut values = context.settings.clone();
    values.retain(|key, _| !LISTS.contains(&key.as_str()));
    values
        .extend(lists.0.iter().filter_map(|(key, list)| Some((key.to_string(), list.as_str()?.to_owned()))));
    let Ok(earlier) = Settings::read(&values) else { return };
    for Listed { namespace: (database, collection), is_view, .. } in collections {
        if !is_view && !earlier.wants(database, collection) {
            let name = format!("{database}.{collection}");
            if settings.events.anew.is_on() {
                requests.need(&name, Need::first_read(format!("{name} is captured only from now on")));
                continue;
            }
            let text = format!(
                "{name} is captured since the include or exclude lists changed, and its earlier documents are missing from its topic; {READ_AGAIN}"
            );
            context.warnings.incident(format!("gained:{name}"), text);
        }
    }
}
