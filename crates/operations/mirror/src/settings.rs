//! What a mirror copies, and from where.

use std::collections::{BTreeMap, BTreeSet};

use ottla_java::regex::JavaRegex;

const CLIENT_PREFIX: &str = "client/";
const CLUSTER_ID: &str = "cluster";
const TOPICS: &str = "topics";
const EXCLUDE: &str = "exclude";
const GROUPS: &str = "groups";
const WITHOUT: &str = "without";
pub(crate) const BACKUP: &str = "backup";

const NAME_LEN_MAX: usize = 100;

/// Beginnings of the names of topics in which the brokers of some product keep their own state.
const INTERNAL_PREFIXES: [&str; 9] = [
    "__consumer_offsets",
    "__transaction_state",
    "__share_group_state",
    "__remote_log_metadata",
    "__cluster_metadata",
    "__amazon_msk_",
    "__redpanda",
    "_redpanda.",
    "_confluent-tier-state",
];

/// What a mirror can leave out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// ACLs.
    Acls,
    /// Committed offsets of groups.
    Offsets,
    /// Configurations of topics.
    Configs,
}

impl Part {
    const NAMES: [(Self, &str); 3] =
        [(Self::Acls, "acls"), (Self::Offsets, "offsets"), (Self::Configs, "configs")];

    /// The part with this name on the command line.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(_, known)| *known == name).map(|(part, _)| *part)
    }
}

/// What a mirror copies, and from where.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The configuration of the client for the source, with its secrets.
    pub client: BTreeMap<String, String>,
    /// The id of the source, so that the mirror notices if its address leads to another cluster.
    pub cluster_id: String,
    /// The pattern of the topics to copy; `None` for all.
    pub topics: Option<String>,
    /// The pattern of the topics to leave out.
    pub exclude: Option<String>,
    /// The pattern of the groups whose offsets are copied; `None` for all.
    pub groups: Option<String>,
    /// What is left out.
    pub without: BTreeSet<Part>,
    /// The URL of a backup, if the mirror is a restore. It then has no source, and gets its batches from a command.
    pub backup: Option<String>,
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Settings").field("source", &self.source()).finish_non_exhaustive()
    }
}

impl Settings {
    /// The key of the source's address in [`Settings::client`].
    pub const SERVERS: &str = "bootstrap.servers";

    /// The bootstrap servers of the source, or the URL of the backup.
    pub fn source(&self) -> &str {
        self.client.get(Self::SERVERS).or(self.backup.as_ref()).map_or("", String::as_str)
    }

    /// Whether the mirror copies this part.
    pub fn copies(&self, part: Part) -> bool {
        !self.without.contains(&part)
    }

    /// The filter of topics.
    ///
    /// # Errors
    ///
    /// If a pattern is not valid.
    pub fn topic_filter(&self) -> Result<Filter, String> {
        Ok(Filter { skips_internal: true, ..self.acl_filter()? })
    }

    /// The filter of the topics whose own ACLs are copied. Internal topics have ACLs, too.
    ///
    /// # Errors
    ///
    /// If a pattern is not valid.
    pub fn acl_filter(&self) -> Result<Filter, String> {
        Filter::new(self.topics.as_deref(), self.exclude.as_deref())
    }

    /// The filter of groups.
    ///
    /// # Errors
    ///
    /// If the pattern is not valid.
    pub fn group_filter(&self) -> Result<Filter, String> {
        Filter::new(self.groups.as_deref(), None)
    }

    /// Checks the settings before a node uses them.
    ///
    /// # Errors
    ///
    /// With the cause and the remedy.
    pub fn check(&self) -> Result<(), String> {
        if self.source().trim().is_empty() {
            return Err("the address of the source is missing".to_owned());
        }
        // A provider would send the node's own files and environment to the source.
        if let Some(key) = self.client.keys().find(|key| key.starts_with("config.providers")) {
            return Err(format!(
                "mirror settings do not support variables; replace them with their values, and remove \
                 {key}"
            ));
        }
        self.topic_filter().and_then(|_| self.group_filter()).map(drop)
    }

    /// The settings as keys and values.
    pub(crate) fn entries(&self) -> BTreeMap<String, String> {
        let without = Part::NAMES.iter().filter(|(part, _)| !self.copies(*part)).map(|(_, name)| *name);
        let plain = [
            (CLUSTER_ID, Some(self.cluster_id.clone())),
            (TOPICS, self.topics.clone()),
            (EXCLUDE, self.exclude.clone()),
            (GROUPS, self.groups.clone()),
            (BACKUP, self.backup.clone()),
            (WITHOUT, Some(without.collect::<Vec<_>>().join(","))),
        ];
        let plain = plain.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?)));
        let client = self.client.iter().map(|(key, value)| (format!("{CLIENT_PREFIX}{key}"), value.clone()));
        plain.chain(client).collect()
    }

    /// Reads [`Settings::entries`]. Other keys are ignored.
    pub(crate) fn of<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut settings = Self::default();
        for (key, value) in entries {
            match (key, key.strip_prefix(CLIENT_PREFIX)) {
                (_, Some(key)) => drop(settings.client.insert(key.to_owned(), value.to_owned())),
                (CLUSTER_ID, _) => value.clone_into(&mut settings.cluster_id),
                (TOPICS, _) => settings.topics = Some(value.to_owned()),
                (EXCLUDE, _) => settings.exclude = Some(value.to_owned()),
                (GROUPS, _) => settings.groups = Some(value.to_owned()),
                (BACKUP, _) => settings.backup = Some(value.to_owned()),
                (WITHOUT, _) => settings.without = value.split(',').filter_map(Part::from_name).collect(),
                _ => {}
            }
        }
        settings
    }
}

/// Selects topics or groups by patterns, which must match the whole name.
#[derive(Debug, Clone)]
pub struct Filter {
    include: Option<JavaRegex>,
    exclude: Option<JavaRegex>,
    skips_internal: bool,
}

impl Filter {
    /// A filter for the names that match `include`, or all, but not `exclude`.
    ///
    /// # Errors
    ///
    /// If a pattern is not valid.
    pub fn new(include: Option<&str>, exclude: Option<&str>) -> Result<Self, String> {
        let compile = |pattern: &str| {
            // The pattern is compiled alone first, since `a)|(b` is valid within parentheses.
            let whole = JavaRegex::new(pattern).and_then(|_| JavaRegex::new(&format!(r"\A(?:{pattern})\z")));
            whole.map_err(|error| {
                format!("{pattern} is not a valid regular expression, such as orders.*|payments: {error}")
            })
        };
        let (include, exclude) = (include.map(compile).transpose()?, exclude.map(compile).transpose()?);
        Ok(Self { include, exclude, skips_internal: false })
    }

    /// Whether a name is selected. If a match takes too long, it is not.
    pub fn selects(&self, name: &str) -> bool {
        let is_internal =
            self.skips_internal && INTERNAL_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        !is_internal
            && self.include.as_ref().is_none_or(|pattern| pattern.is_match(name).unwrap_or(false))
            && self.exclude.as_ref().is_none_or(|pattern| !pattern.is_match(name).unwrap_or(true))
    }
}

/// Checks the name of a mirror.
///
/// # Errors
///
/// With what would be right.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    if (1..=NAME_LEN_MAX).contains(&name.len()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(format!(
        "the name of a mirror must consist of 1 to {NAME_LEN_MAX} letters, digits, '.', '_' or '-', such \
     as old"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings() -> Settings {
        Settings {
            client: [(Settings::SERVERS.to_owned(), "old:9092".to_owned())].into(),
            cluster_id: "id".to_owned(),
            topics: Some("orders.*|_.*".to_owned()),
            exclude: Some("orders-test".to_owned()),
            groups: None,
            backup: None,
            without: [Part::Acls, Part::Configs].into(),
        }
    }

    #[test]
    fn entries_give_the_same_settings() {
        let entries = settings().entries();
        assert_eq!(
            Settings::of(entries.iter().map(|(key, value)| (key.as_str(), value.as_str()))),
            settings()
        );
    }

    #[test]
    fn patterns_match_whole_names() {
        let filter = settings().topic_filter().unwrap();
        let names = ["orders", "orders-test", "orders-test2", "my-orders", "_schemas", "__consumer_offsets"];
        assert_eq!(names.map(|name| filter.selects(name)), [true, false, true, false, true, false]);
    }

    #[test]
    fn wrong_settings_are_refused() {
        for pattern in ["*orders", "a)|(b"] {
            let wrong = Settings { groups: Some(pattern.to_owned()), ..settings() };
            assert!(
                wrong
                    .check()
                    .unwrap_err()
                    .starts_with(&format!("{pattern} is not a valid regular expression"))
            );
        }
        let mut with_provider = settings();
        with_provider.client.insert("config.providers".to_owned(), "file".to_owned());
        assert!(with_provider.check().unwrap_err().contains("remove config.providers"));
        assert_eq!(settings().check(), Ok(()));
    }
}
