//! Tables whose names become the same topic, since Kafka allows few characters in the name of a topic.

use std::collections::{BTreeMap, BTreeSet};

use super::EventSettings;

/// A warning for each topic that several of these tables share, with its key. Each table is given as schema and name.
pub fn shared_topics<'a>(
    settings: &EventSettings,
    tables: impl IntoIterator<Item = [&'a str; 2]>,
) -> Vec<(String, String)> {
    let mut topics: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for [schema, name] in tables {
        topics.entry(settings.topic(schema, name)).or_default().insert([schema, name]);
    }
    let mut warnings = Vec::new();
    for (topic, tables) in topics.into_iter().filter(|(_, tables)| tables.len() > 1) {
        let names: Vec<_> = tables.iter().map(|parts| parts.join(".")).collect();
        let text = format!(
            "{} share the topic {topic}, where rows with the same key overwrite each other: rename the tables, or read each with a separate \
             connector",
            names.join(" and ")
        );
        warnings.push((format!("shared-topic:{topic}"), text));
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::super::test_events;
    use super::*;

    #[test]
    fn names_outside_ascii_share_a_topic() {
        let tables = [["public", "客户"], ["public", "订单"], ["public", "orders"], ["public", "orders"]];
        let [(key, text)] = &shared_topics(&test_events(&[]), tables)[..] else { panic!("not one warning") };
        assert_eq!(key, "shared-topic:shop.public.__");
        assert!(text.starts_with("public.客户 and public.订单 share the topic shop.public.__,"), "{text}");
    }
}
