//! Which Kafka topic holds the messages of an MQTT topic.

use std::str::FromStr;
use std::sync::Arc;

use super::filter::Filter;
use super::name::check_name;

/// Rules such as `devices/%u/telemetry/#:telemetry;commands/%u/#:commands;#:mqtt`: an MQTT filter and a Kafka topic each.
/// The first filter that matches names the Kafka topic.
///
/// `%u` stands for the caller's user, and `%c` for its client id. A name that fits such a rule for another caller is closed to this
/// one, whatever later rules say, so that `devices/%u/#` keeps devices apart. Clients choose their id, so `%c` does so only for clients
/// that others trust.
///
/// Wildcards at the beginning also select topics with `$`, unlike those of subscriptions.
///
/// Whether the topics have names that Kafka allows is the caller's to check: see [`TopicMap::kafka_topics`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMap {
    rules: Vec<Arc<Rule>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Rule {
    /// The filter with its placeholders.
    pattern: String,
    /// The filter with `+` for each level that has a placeholder.
    general: Filter,
    kafka_topic: String,
}

/// A rule that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the rule {rule:?} {complaint}; write rules as `MQTT-FILTER:KAFKA-TOPIC`, with `;` between them")]
pub struct MapError {
    rule: String,
    complaint: String,
}

/// All messages go to the Kafka topic `mqtt`.
impl Default for TopicMap {
    fn default() -> Self {
        Self { rules: Rule::parse("#:mqtt").map(Arc::new).into_iter().collect() }
    }
}

impl FromStr for TopicMap {
    type Err = MapError;

    fn from_str(text: &str) -> Result<Self, MapError> {
        let rules = text.split(';').map(str::trim).filter(|rule| !rule.is_empty());
        let rules: Vec<Arc<Rule>> =
            rules.map(|rule| Rule::parse(rule).map(Arc::new)).collect::<Result<_, _>>()?;
        if rules.is_empty() {
            return Err(MapError { rule: text.to_owned(), complaint: "is empty".to_owned() });
        }
        Ok(Self { rules })
    }
}

impl Rule {
    fn parse(rule: &str) -> Result<Self, MapError> {
        let error = |complaint: String| MapError { rule: rule.to_owned(), complaint };
        // Kafka's topics have no colon, but MQTT's may.
        let (pattern, kafka_topic) =
            rule.rsplit_once(':').ok_or_else(|| error("has no Kafka topic".to_owned()))?;
        if kafka_topic.is_empty() {
            return Err(error("has no Kafka topic".to_owned()));
        }
        let filter = Filter::parse(pattern).map_err(|invalid| error(format!("is wrong: {invalid}")))?;
        if filter.share().is_some() {
            return Err(error("has a shared subscription filter".to_owned()));
        }
        // Two names in one level could be split in several ways, and one caller could pass for another.
        if pattern.split('/').any(|level| level.matches("%u").count() + level.matches("%c").count() > 1) {
            return Err(error("has more than one of `%u` and `%c` in a level".to_owned()));
        }
        let levels =
            pattern.split('/').map(|level| if around_placeholder(level).is_some() { "+" } else { level });
        let general = Filter::parse(&levels.collect::<Vec<_>>().join("/"));
        let general = general.map_err(|invalid| error(format!("is wrong: {invalid}")))?;
        Ok(Self { pattern: pattern.to_owned(), general, kafka_topic: kafka_topic.to_owned() })
    }

    fn has_placeholder(&self) -> bool {
        self.pattern != self.general.as_str()
    }

    /// Whether the levels of a name or filter have the text that stands around the placeholders, as in `id-%c`.
    fn fits_around_placeholders(&self, text: &str) -> bool {
        self.pattern.split('/').zip(text.split('/')).all(|(pattern, level)| {
            around_placeholder(pattern).is_none_or(|(before, after)| {
                level.strip_prefix(before).is_some_and(|rest| rest.ends_with(after))
            })
        })
    }

    /// Whether the rule holds for a name, for any caller.
    fn matches(&self, name: &str) -> bool {
        self.general.matches(name) && self.fits_around_placeholders(name)
    }

    /// Whether the rule holds for all names of a filter, each for any caller.
    fn covers(&self, filter: &Filter) -> bool {
        self.general.covers(filter) && self.fits_around_placeholders(filter.topics())
    }

    /// The filter for one caller. None if it matches nothing, since the caller has no name that can be a level.
    fn for_caller(&self, user: &str, client_id: &str) -> Option<Filter> {
        let mut levels = Vec::new();
        for level in self.pattern.split('/') {
            let (placeholder, name) = if level.contains("%u") { ("%u", user) } else { ("%c", client_id) };
            if level.contains(placeholder) && (name.is_empty() || name.contains(['/', '+', '#'])) {
                return None;
            }
            levels.push(level.replace(placeholder, name));
        }
        Filter::parse(&levels.join("/")).ok().filter(|filter| filter.share().is_none())
    }
}

impl TopicMap {
    /// The Kafka topics of all rules.
    pub fn kafka_topics(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().map(|rule| &*rule.kafka_topic)
    }

    /// The rules as they hold for a caller. A user without a name has an empty one. A rule with `%u` or `%c` gives
    /// nothing to a caller whose name is empty or contains `/`, `+` or `#`.
    #[must_use]
    pub fn for_caller(&self, user: &str, client_id: &str) -> CallerTopics {
        let rule = |rule: &Arc<Rule>| (Arc::clone(rule), rule.for_caller(user, client_id));
        CallerTopics { rules: self.rules.iter().map(rule).collect() }
    }
}

/// The rules of a [`TopicMap`] for one caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallerTopics {
    /// Each rule with its filter for the caller.
    rules: Vec<(Arc<Rule>, Option<Filter>)>,
}

/// Where a rule puts messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route<'a> {
    /// The Kafka topic.
    pub kafka_topic: &'a str,
    /// The rule's filter with the caller's name in it. None if the rule is the same for all callers.
    pub personal: Option<&'a Filter>,
}

impl<'a> Route<'a> {
    fn new(rule: &'a Rule, own: &'a Filter) -> Self {
        Self { kafka_topic: &rule.kafka_topic, personal: rule.has_placeholder().then_some(own) }
    }
}

impl CallerTopics {
    /// Where messages to this MQTT topic go. None if no rule matches, or the name is another caller's.
    #[must_use]
    pub fn route(&self, name: &str) -> Option<Route<'_>> {
        let names = || std::iter::once(name).chain(without_dollar(name));
        let (rule, own) = self.rules.iter().find(|(rule, _)| names().any(|name| rule.matches(name)))?;
        let own = own.as_ref().filter(|own| names().any(|name| own.matches(name)))?;
        Some(Route::new(rule, own))
    }

    /// The Kafka topic of [`Self::route`].
    #[must_use]
    pub fn kafka_topic(&self, name: &str) -> Option<&str> {
        self.route(name).map(|route| route.kafka_topic)
    }

    /// The MQTT topic of a record with this key in this Kafka topic. None if the record is no message for the caller.
    /// It does not matter who wrote the record.
    #[must_use]
    pub fn mqtt_topic<'a>(&self, kafka_topic: &str, key: &'a [u8]) -> Option<&'a str> {
        let name = std::str::from_utf8(key).ok().filter(|name| check_name(name).is_ok())?;
        (self.kafka_topic(name)? == kafka_topic).then_some(name)
    }

    /// The routes that may have messages for a subscription.
    #[must_use]
    pub fn routes(&self, subscription: &Filter) -> Vec<Route<'_>> {
        let plain = without_dollar(subscription.topics()).and_then(|filter| Filter::parse(filter).ok());
        let filters = || std::iter::once(subscription).chain(&plain);
        let mut routes = Vec::new();
        for (rule, own) in &self.rules {
            let own = own.as_ref().filter(|own| filters().any(|filter| own.overlaps(filter)));
            routes.extend(own.map(|own| Route::new(rule, own)));
            if filters().any(|filter| rule.covers(filter)) {
                break;
            }
        }
        routes
    }

    /// Filters that together match all of the caller's messages for a subscription in a Kafka topic. Under the rule `commands/%c`, the
    /// subscription `commands/#` gives only the caller's own name.
    #[must_use]
    pub fn narrowed(&self, subscription: &Filter, kafka_topic: &str) -> Vec<String> {
        let routes = self.routes(subscription).into_iter().filter(|route| route.kafka_topic == kafka_topic);
        let wide = subscription.topics();
        // Rules match names with `$` in another way than subscriptions do.
        let narrow = |route: Route<'_>| {
            route.personal.filter(|_| !wide.starts_with('$')).map(|own| intersection(wide, own.topics()))
        };
        routes.map(narrow).collect::<Option<_>>().unwrap_or_else(|| vec![wide.to_owned()])
    }

    /// The Kafka topics of [`Self::routes`], each once.
    #[must_use]
    pub fn kafka_topics(&self, subscription: &Filter) -> Vec<&str> {
        let mut topics = Vec::new();
        for route in self.routes(subscription) {
            if !topics.contains(&route.kafka_topic) {
                topics.push(route.kafka_topic);
            }
        }
        topics
    }
}

/// The filter for the names that two overlapping filters both match.
fn intersection(one: &str, other: &str) -> String {
    let mut ours = one.split('/');
    let mut theirs = other.split('/');
    let mut levels = Vec::new();
    while let (Some(our), Some(their)) = (ours.next(), theirs.next()) {
        match (our, their) {
            ("#", _) => levels.extend([their].into_iter().chain(&mut theirs)),
            (_, "#") => levels.extend([our].into_iter().chain(&mut ours)),
            ("+", level) | (level, _) => levels.push(level),
        }
    }
    levels.join("/")
}

/// The text before and behind the placeholder of a level, if it has one.
fn around_placeholder(level: &str) -> Option<(&str, &str)> {
    level.split_once("%u").or_else(|| level.split_once("%c"))
}

/// A name or filter that begins with `$`, as rules with a wildcard at the beginning see it.
fn without_dollar(text: &str) -> Option<&str> {
    text.strip_prefix('$')
}

#[cfg(test)]
mod tests {
    use super::{CallerTopics, TopicMap};
    use crate::topic::Filter;

    const RULES: &str = "devices/%u/telemetry/#:telemetry;commands/%u/#:commands;#:mqtt";

    fn topics(rules: &str, user: &str, client_id: &str) -> CallerTopics {
        rules.parse::<TopicMap>().expect("the rules are valid").for_caller(user, client_id)
    }

    #[test]
    fn first_rule_that_matches_names_the_kafka_topic() {
        let pump = topics(RULES, "pump7", "x");
        let cases = [
            ("devices/pump7/telemetry", Some("telemetry")),
            ("devices/pump7/telemetry/heat", Some("telemetry")),
            ("devices/pump8/telemetry/heat", None),
            ("devices/pump7/state", Some("mqtt")),
            ("$SYS/x", Some("mqtt")),
        ];
        for (name, expected) in cases {
            assert_eq!(pump.kafka_topic(name), expected, "{name}");
        }
    }

    #[test]
    fn records_reach_only_the_caller_whose_name_is_in_the_key() {
        let key = b"commands/pump7/stop";
        assert_eq!(topics(RULES, "pump7", "x").mqtt_topic("commands", key), Some("commands/pump7/stop"));
        assert_eq!(topics(RULES, "pump8", "x").mqtt_topic("commands", key), None);
        assert_eq!(topics(RULES, "pump7", "x").mqtt_topic("mqtt", key), None);
        assert_eq!(topics(RULES, "pump7", "x").mqtt_topic("mqtt", b"a/#"), None, "no topic name");
        assert_eq!(topics(RULES, "pump7", "x").mqtt_topic("mqtt", b"\xff"), None, "not UTF-8");
    }

    #[test]
    fn kafka_topics_of_a_subscription() {
        let pump = topics(RULES, "pump7", "x");
        let cases: [(&str, &[&str]); 6] = [
            ("#", &["telemetry", "commands", "mqtt"]),
            ("commands/pump7/#", &["commands"]),
            ("commands/+/stop", &["commands"]),
            ("commands/pump8/#", &[]),
            ("$share/workers/devices/pump7/telemetry/heat", &["telemetry"]),
            ("$SYS/#", &["mqtt"]),
        ];
        for (filter, expected) in cases {
            assert_eq!(pump.kafka_topics(&Filter::parse(filter).expect(filter)), expected, "{filter}");
        }
    }

    #[test]
    fn names_of_other_callers_do_not_fall_through() {
        let rules = "commands/%u/#:commands;clients/id-%c.x:own;#:mqtt";
        for user in ["ann", "", "a/b"] {
            let caller = topics(rules, user, "7");
            for foreign in ["commands/bob/config", "commands/bob", "$commands/bob/x", "clients/id-8.x"] {
                assert_eq!(caller.kafka_topic(foreign), None, "{user} {foreign}");
                assert_eq!(caller.mqtt_topic("mqtt", foreign.as_bytes()), None, "{user} {foreign}");
            }
            for common in ["commands", "clients/8.x", "clients/id-8"] {
                assert_eq!(caller.kafka_topic(common), Some("mqtt"), "{user} {common}");
            }
            assert_eq!(caller.kafka_topics(&Filter::parse("clients/+").unwrap()), ["own", "mqtt"]);
        }
    }

    #[test]
    fn routes_name_the_callers_own_filters() {
        let pump = topics(RULES, "pump7", "x");
        let routes = pump.routes(&Filter::parse("$share/g/+/pump7/stop").unwrap());
        let personal: Vec<_> = routes.iter().map(|route| route.personal.map(Filter::as_str)).collect();
        assert_eq!(personal, [Some("commands/pump7/#"), None]);
        assert_eq!(pump.route("commands/pump7/stop"), Some(routes[0]));
    }

    /// Names are text, not wildcards, and never reach into the levels of others.
    #[test]
    fn hostile_names_match_nothing() {
        for name in ["+", "#", "a/b", ""] {
            let caller = topics("devices/%u/#:mine;clients/id-%c/#:own", name, name);
            for topic in ["devices/a", "devices/a/b/c", "devices//c", "clients/id-a", "clients/id-"] {
                assert_eq!(caller.kafka_topic(topic), None, "{name} {topic}");
            }
        }
        let caller = topics("devices/%u/#:mine;clients/id-%c/#:own", "%c", "%u");
        assert_eq!(caller.kafka_topic("devices/%c/x"), Some("mine"));
        assert_eq!(caller.kafka_topic("clients/id-%u"), Some("own"));
    }

    #[test]
    fn rules_as_people_write_them() {
        let caller = topics(" urn:dev/+:devices ;\n #:mqtt; ", "u", "c");
        assert_eq!(caller.kafka_topic("urn:dev/1"), Some("devices"));
        assert_eq!(TopicMap::default(), "#:mqtt".parse().expect("it is valid"));
        for wrong in ["", ";", "a", "a:", ":b", "a/#/b:c", "$share/g/a:b", "%u%c:b"] {
            assert!(wrong.parse::<TopicMap>().is_err(), "{wrong}");
        }
        let error = "a/#/b:c".parse::<TopicMap>().expect_err("levels behind the wildcard");
        assert_eq!(
            error.to_string(),
            "the rule \"a/#/b:c\" is wrong: the topic filter \"a/#/b\" has levels after `#`; \
             write rules as `MQTT-FILTER:KAFKA-TOPIC`, with `;` between them"
        );
    }

    #[test]
    fn subscription_is_narrowed_to_the_names_of_the_caller() {
        let topics = "commands/%c/#:commands;#:mqtt".parse::<TopicMap>().unwrap().for_caller("", "7");
        let narrowed = |filter, topic| topics.narrowed(&Filter::parse(filter).unwrap(), topic);
        assert_eq!(narrowed("#", "commands"), ["commands/7/#"]);
        assert_eq!(narrowed("+/+/stop/#", "commands"), ["commands/7/stop/#"]);
        assert_eq!(narrowed("commands/+", "commands"), ["commands/7"]);
        assert_eq!(narrowed("commands/#", "mqtt"), ["commands/#"]);
        assert!(narrowed("commands/8", "commands").is_empty());
    }
}
