//! The source and the sink of Google Pub/Sub.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use anyhow::{Context, ensure};
use serde_json::Value;

use super::{Site, eventually};

/// Keys and values are written and read as text.
pub(super) const AS_TEXT: &str = "key.converter=org.apache.kafka.connect.storage.StringConverter \
                                  value.converter=org.apache.kafka.connect.converters.ByteArrayConverter";

/// Each value is its number.
pub(super) fn records(numbers: Range<usize>) -> String {
    numbers.map(|number| format!("k{}:{number}\n", number % 7)).collect()
}

pub(super) fn common(site: &Site<'_>) -> String {
    let mock = &site.mock;
    let key = format!("gcp.sa.credentials.file.path={}/google.json", mock.dir.display());
    format!("cps.project=acme cps.endpoint={} {key} {} {AS_TEXT}", mock.endpoint, mock.trust())
}

pub(super) fn create(site: &Site<'_>) -> anyhow::Result<()> {
    let common = common(site);
    site.create(
        "in",
        &format!(
            "CloudPubSubSource {common} cps.subscription=in kafka.topic=in kafka.key.attribute=orderingKey"
        ),
    )?;
    site.create("out", &format!("CloudPubSubSink {common} cps.topic=out topics=out orderingKeySource=key"))
}

/// Checks that the numbers below `count` are there, each key's in their order when they come first. Returns how many are repeats.
pub(super) fn repeats(pairs: &[(Value, Value)], count: usize) -> anyhow::Result<usize> {
    let (mut seen, mut last) = (BTreeSet::new(), BTreeMap::new());
    for (key, value) in pairs {
        let number: usize = value
            .as_str()
            .and_then(|text| text.parse().ok())
            .with_context(|| format!("{value} is no number"))?;
        ensure!(*key == format!("k{}", number % 7), "{number} has the key {key}");
        if seen.insert(number) {
            let before = last.insert(number % 7, number);
            ensure!(before < Some(number), "{number} comes after {before:?}");
        }
    }
    ensure!(seen.iter().copied().eq(0..count), "{} of {count} are there", seen.len());
    Ok(pairs.len() - count)
}

pub(super) fn check_source(site: &Site<'_>) -> anyhow::Result<()> {
    eventually(|| {
        let subscription = site.mock.order("subscription")?;
        ensure!(subscription["open"] == 0, "messages are not acknowledged: {subscription}");
        let sent = subscription["sent"].as_u64().context("no count")?.try_into()?;
        let repeats = repeats(&site.consume("in")?, sent)?;
        ensure!(repeats == 0, "{repeats} of {sent} messages are there twice");
        eprintln!("      {sent} messages");
        Ok(())
    })
}

fn published(site: &Site<'_>) -> anyhow::Result<Vec<(Value, Value)>> {
    let messages: Vec<(Value, Value, Value)> = serde_json::from_value(site.mock.order("published")?)?;
    Ok(messages.into_iter().map(|(ordering_key, data, _attributes)| (ordering_key, data)).collect())
}

pub(super) fn check_sink(site: &Site<'_>, count: usize) -> anyhow::Result<()> {
    eventually(|| {
        eprintln!("      {count} records, {} repeats", repeats(&published(site)?, count)?);
        Ok(())
    })
}

pub(super) fn check_mistakes(site: &Site<'_>) -> anyhow::Result<()> {
    let common = common(site);
    let sink = format!("CloudPubSubSink {common} topics=odd");
    site.explains(
        &format!("CloudPubSubSource {common} cps.subscription=absent kafka.topic=t"),
        "create the subscription",
    )?;
    site.explains(
        &format!("{sink} cps.topic=locked"),
        "grant ottla@acme.example the role roles/pubsub.publisher",
    )?;
    site.produce("odd", &format!("a:first\n{}:long key\nc:unfit\nd:last\n", "b".repeat(1025)))?;
    let letters = "errors.tolerance=all errors.deadletterqueue.topic.name=letters errors.deadletterqueue.topic.replication.factor=1";
    site.create("odd", &format!("{sink} cps.topic=out {letters}"))?;
    eventually(|| {
        let values =
            |pairs: Vec<(Value, Value)>| pairs.into_iter().map(|(_, value)| value).collect::<Vec<_>>();
        let (letters, published) = (values(site.consume("letters")?), values(published(site)?));
        ensure!(letters == ["long key", "unfit"], "the dead letters are {letters:?}");
        ensure!(
            ["first", "last"].iter().all(|value| published.contains(&(*value).into())),
            "the other records are missing"
        );
        Ok(())
    })
}
