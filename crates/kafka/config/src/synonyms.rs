//! Synonyms among a node's keys.

/// Synonyms, highest precedence first.
const FAMILIES: &[&[&str]] = &[
    &["log.roll.ms", "log.roll.hours"],
    &["log.roll.jitter.ms", "log.roll.jitter.hours"],
    &["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
];

/// Only a synonym in this direction: the scheduler's interval does not fall back to the other key.
const FLUSH: &[&str] = &["log.flush.interval.ms", "log.flush.scheduler.interval.ms"];

/// Keys that can have a SASL mechanism after the listener in their prefix.
const OF_A_MECHANISM: &[&str] = &[
    "sasl.jaas.config",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
    "connections.max.reauth.ms",
];

/// All names for this key's value, highest precedence first. A listener's key falls back to the key without prefix.
pub(crate) fn broker_synonyms(name: &str) -> Vec<&str> {
    match family(name) {
        Some(family) => family.to_vec(),
        None => match base_of_listener_key(name) {
            Some(base) => vec![name, base],
            None => vec![name],
        },
    }
}

/// The keys that a value for this key replaces: all its synonyms, but not the base of a listener's key.
pub(crate) fn replaced_by(name: &str) -> Vec<&str> {
    family(name).map_or_else(|| vec![name], <[&str]>::to_vec)
}

fn family(name: &str) -> Option<&'static [&'static str]> {
    if name == FLUSH[0] {
        return Some(FLUSH);
    }
    FAMILIES.iter().copied().find(|family| family.contains(&name))
}

/// The key after `listener.name.LISTENER.`.
pub(crate) fn after_listener_prefix(name: &str) -> Option<&str> {
    let (_, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
    Some(key)
}

/// The key after `listener.name.LISTENER.` and, if allowed, after `MECHANISM.`.
fn base_of_listener_key(name: &str) -> Option<&str> {
    let key = after_listener_prefix(name)?;
    let of_a_mechanism = OF_A_MECHANISM.iter().find(|base| key.ends_with(*base));
    Some(of_a_mechanism.copied().unwrap_or(key))
}

/// The key without a listener's prefix; `None` if it has none.
pub(crate) fn without_listener_prefix(name: &str) -> Option<&str> {
    base_of_listener_key(name)
}
