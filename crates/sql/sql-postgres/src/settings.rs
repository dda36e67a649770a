//! The settings of a session, as `SET` and `SHOW` know them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::error::{QueryError, Result, code};
use crate::times::Zone;

/// The release of PostgreSQL whose catalogs and protocol clients may expect.
pub(crate) const SERVER_VERSION: &str = "16.6";

/// Settings with their first values. The client is told of the first [`REPORTED`] ones without asking.
const DEFAULTS: [(&str, &str); 27] = [
    ("server_version", SERVER_VERSION),
    ("server_encoding", "UTF8"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO, MDY"),
    ("IntervalStyle", "postgres"),
    ("TimeZone", "UTC"),
    ("integer_datetimes", "on"),
    ("standard_conforming_strings", "on"),
    ("is_superuser", "off"),
    ("application_name", ""),
    ("server_version_num", "160006"),
    ("search_path", "\"$user\", public"),
    ("statement_timeout", "0"),
    ("transaction_isolation", "read committed"),
    ("default_transaction_isolation", "read committed"),
    ("transaction_read_only", "on"),
    ("default_transaction_read_only", "on"),
    ("max_identifier_length", "63"),
    ("max_index_keys", "32"),
    ("extra_float_digits", "1"),
    ("bytea_output", "hex"),
    ("client_min_messages", "notice"),
    ("default_table_access_method", "heap"),
    ("jit", "off"),
    ("lc_collate", "C"),
    ("lc_ctype", "C.UTF-8"),
    (LEGACY.0, ""),
];
const REPORTED: usize = 10;

/// Those of the transaction, and of the session.
pub(crate) const READ_ONLY: [&str; 2] = ["transaction_read_only", "default_transaction_read_only"];

pub(crate) const ROLE: &str = "role";

/// Settings that clients make up for themselves.
const OTHERS_MAX: usize = 200;

/// The node's key, as a setting, and its one value that concerns queries.
pub(crate) const LEGACY: (&str, &str) = ("ottla.legacy", "query-types");

/// How the fields of topics get their types.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum TypeRules {
    /// As in PostgreSQL.
    #[default]
    Current,
    /// As in release 4a38489d: nested and mixed values are text, and most logical types are read as they are stored.
    Legacy,
}

#[derive(Debug, Clone)]
pub(crate) struct Settings {
    /// The user of the login.
    pub(crate) user: String,
    /// Whether the user is a member of a team with its own name, which `SET ROLE` then means.
    pub(crate) has_namesake_team: bool,
    /// Any name is accepted, since there is only one database.
    pub(crate) database: String,
    pub(crate) zone: Zone,
    pub(crate) timeout: Option<Duration>,
    /// Values that were set, by their names in lower case.
    values: BTreeMap<String, String>,
}

impl Settings {
    pub(crate) fn new(user: &str) -> Self {
        let (user, database) = (user.to_owned(), "ottla".to_owned());
        Self {
            user,
            has_namesake_team: false,
            database,
            zone: Zone::default(),
            timeout: None,
            values: BTreeMap::new(),
        }
    }

    pub(crate) fn get(&self, name: &str) -> Result<&str> {
        let value = self
            .values
            .get(&name.to_ascii_lowercase())
            .map(String::as_str)
            .or_else(|| default(name))
            .or_else(|| (name == ROLE).then_some("none"));
        value.ok_or_else(|| {
            QueryError::new(code::NO_SETTING, format!("unrecognized configuration parameter \"{name}\""))
        })
    }

    /// Whether the client has asked for that. The defaults say `on` for all sessions, as in earlier releases.
    pub(crate) fn is_read_only(&self) -> bool {
        let value = READ_ONLY.iter().find_map(|name| self.values.get(*name));
        value.is_some_and(|value| !["off", "false", "no", "0"].contains(&&*value.to_ascii_lowercase()))
    }

    /// The team of `SET ROLE`. The connection checks that the user may act as it.
    pub(crate) fn team(&self) -> Option<&str> {
        self.values.get(ROLE).map(String::as_str).filter(|role| {
            !role.eq_ignore_ascii_case("none") && (*role != self.user || self.has_namesake_team)
        })
    }

    pub(crate) fn current_user(&self) -> &str {
        self.team().unwrap_or(&self.user)
    }

    pub(crate) fn type_rules(&self) -> TypeRules {
        let is_legacy = self.values.get(LEGACY.0).is_some_and(|value| value == LEGACY.1);
        if is_legacy { TypeRules::Legacy } else { TypeRules::Current }
    }

    pub(crate) fn with_current_types(&self) -> Self {
        let mut settings = self.clone();
        settings.values.remove(LEGACY.0);
        settings
    }

    /// All names and values.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&'static str, &str)> {
        DEFAULTS.iter().map(|(name, value)| (*name, self.get(name).unwrap_or(value)))
    }

    /// The names and values that were set.
    pub(crate) fn changed(&self) -> impl Iterator<Item = (&String, &String)> {
        self.values.iter()
    }

    pub(crate) fn reported(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.all().take(REPORTED)
    }

    /// A setting that would change results is followed or refused. Others are only remembered.
    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let invalid = |right: &str| {
            QueryError::new(code::INVALID_SETTING, format!("{name} cannot be \"{value}\"; {right}"))
        };
        let (name, lower) = (name.to_ascii_lowercase(), value.to_ascii_lowercase());
        let only = |is_right: bool| {
            is_right
                .then_some(())
                .ok_or_else(|| invalid(&format!("it is always {}", default(&name).unwrap_or_default())))
        };
        match &*name {
            "timezone" => {
                self.zone =
                    Zone::named(value).ok_or_else(|| invalid("expected a name such as Europe/Berlin"))?
            }
            "statement_timeout" => {
                let limit = duration(&lower).ok_or_else(|| invalid("expected a time such as 30s"))?;
                self.timeout = (!limit.is_zero()).then_some(limit);
            }
            _ if name == LEGACY.0 && !["", LEGACY.1].contains(&value) => {
                return Err(invalid("write 'query-types' or ''"));
            }
            "client_encoding" => {
                return only(["utf8", "utf-8", "unicode", "sql_ascii"].contains(&lower.trim_matches('\'')));
            }
            "datestyle" => {
                return only(!["german", "sql", "postgres"].iter().any(|style| lower.contains(style)));
            }
            "intervalstyle" | "bytea_output" | "standard_conforming_strings" => {
                return only(Some(&*lower) == default(&name));
            }
            "session_authorization" if lower != "none" && value != self.user => {
                return Err(invalid("log in as that user"));
            }
            _ if self.values.len() >= OTHERS_MAX && !self.values.contains_key(&name) => {
                return Err(invalid("the session has too many settings"));
            }
            _ => {}
        }
        self.values.insert(name, value.to_owned());
        Ok(())
    }

    /// Without a value, the setting gets the one that it has in `first`.
    pub(crate) fn change(&mut self, name: &str, value: Option<&str>, first: &Self) -> Result<()> {
        if value.is_none() {
            self.values.remove(&name.to_ascii_lowercase());
            if READ_ONLY.contains(&name) && !first.values.contains_key(name) {
                return Ok(());
            }
        }
        value.or_else(|| first.get(name).ok()).map_or(Ok(()), |value| self.set(name, value))
    }
}

fn default(name: &str) -> Option<&'static str> {
    DEFAULTS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| *value)
}

fn duration(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let units = [("", 0.001), ("ms", 0.001), ("s", 1.0), ("min", 60.0), ("h", 3600.0), ("d", 86_400.0)];
    let (_, seconds) = units.iter().find(|(name, _)| *name == unit)?;
    Duration::try_from_secs_f64(number.trim().parse::<f64>().ok()? * seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_change_results_are_followed_or_refused() {
        let mut settings = Settings::new("ann");
        for (name, value) in [
            ("DateStyle", "German"),
            ("client_encoding", "LATIN1"),
            ("session_authorization", "bob"),
            ("timezone", "x"),
        ] {
            assert_eq!(settings.set(name, value).unwrap_err().code, code::INVALID_SETTING, "{name}");
        }
        settings.set("Statement_Timeout", "1.5s").unwrap();
        assert_eq!(settings.timeout, Some(Duration::from_millis(1500)));
        settings.change("statement_timeout", None, &Settings::new("ann")).unwrap();
        assert_eq!(settings.timeout, None);
    }
}
