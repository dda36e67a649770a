//! Configuration keys: their types, and how values are checked.

use std::time::Duration;

/// The type and the limits of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// A number of 32 bits within these limits.
    Int(i64, i64),
    /// A number of 64 bits within these limits.
    Long(i64, i64),
    /// `true` or `false`.
    Boolean,
    /// Any text.
    Text,
    /// A comma-separated list.
    List,
    /// One of these values; the flag says whether case is ignored.
    OneOf(&'static [&'static str], bool),
    /// Names of Java classes, which cannot run here.
    Classes(ClassRole),
    /// Accepted because configuration files for Kafka's Java clients have it, and ignored.
    Ignored,
}

/// What the classes of a key would do. It decides whether the client may run without them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClassRole {
    /// They see every record and may change it, for example to mask or encrypt it.
    OnRecords,
    /// They only observe the client.
    Beside,
}

/// Classes of Apache Kafka itself may be ignored: they do not change serialized records, and the client needs none of their
/// reports.
const KAFKAS_CLASSES: &str = "org.apache.kafka.";

/// A configuration key of a client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) form: Form,
    /// The default in its written form; `None` is null.
    pub(crate) default: Option<&'static str>,
}

const INT_MAX: i64 = i32::MAX as i64;

impl Key {
    pub(crate) const fn int(name: &'static str, default: &'static str) -> Self {
        Self { name, form: Form::Int(i32::MIN as i64, INT_MAX), default: Some(default) }
    }

    pub(crate) const fn long(name: &'static str, default: &'static str) -> Self {
        Self { name, form: Form::Long(i64::MIN, i64::MAX), default: Some(default) }
    }

    pub(crate) const fn boolean(name: &'static str, default: &'static str) -> Self {
        Self { name, form: Form::Boolean, default: Some(default) }
    }

    pub(crate) const fn text(name: &'static str, default: Option<&'static str>) -> Self {
        Self { name, form: Form::Text, default }
    }

    pub(crate) const fn list(name: &'static str, default: &'static str) -> Self {
        Self { name, form: Form::List, default: Some(default) }
    }

    pub(crate) const fn one_of(
        name: &'static str,
        default: &'static str,
        values: &'static [&'static str],
    ) -> Self {
        Self { name, form: Form::OneOf(values, false), default: Some(default) }
    }

    pub(crate) const fn one_of_ignoring_case(
        name: &'static str,
        default: &'static str,
        values: &'static [&'static str],
    ) -> Self {
        Self { name, form: Form::OneOf(values, true), default: Some(default) }
    }

    pub(crate) const fn classes(name: &'static str, role: ClassRole) -> Self {
        Self { name, form: Form::Classes(role), default: None }
    }

    pub(crate) const fn ignored(name: &'static str) -> Self {
        Self { name, form: Form::Ignored, default: None }
    }

    pub(crate) const fn at_least(self, low: i64) -> Self {
        match self.form {
            Form::Int(_, high) => Self { form: Form::Int(low, high), ..self },
            Form::Long(_, high) => Self { form: Form::Long(low, high), ..self },
            _ => self,
        }
    }

    pub(crate) const fn between(self, low: i64, high: i64) -> Self {
        match self.form {
            Form::Int(..) => Self { form: Form::Int(low, high), ..self },
            Form::Long(..) => Self { form: Form::Long(low, high), ..self },
            _ => self,
        }
    }

    /// Checks a value. The error says what is expected.
    pub(crate) fn check(&self, value: &str) -> Result<(), String> {
        let trimmed = value.trim();
        match self.form {
            Form::Int(low, high) => check_number(trimmed, low, high, "32"),
            Form::Long(low, high) => check_number(trimmed, low, high, "64"),
            Form::Boolean if is_boolean(trimmed) => Ok(()),
            Form::Boolean => Err("expected true or false".to_owned()),
            Form::OneOf(values, ignoring_case) => {
                let fits = |allowed: &&&str| {
                    if ignoring_case { allowed.eq_ignore_ascii_case(trimmed) } else { **allowed == trimmed }
                };
                match values.iter().find(fits) {
                    Some(_) => Ok(()),
                    None => Err(format!("expected one of {}", values.join(", "))),
                }
            }
            Form::Classes(role) => self.check_classes(trimmed, role),
            Form::Text | Form::List | Form::Ignored => Ok(()),
        }
    }
}

impl Key {
    fn check_classes(&self, list: &str, role: ClassRole) -> Result<(), String> {
        let classes = list.split(',').map(str::trim);
        let foreign: Vec<&str> =
            classes.filter(|class| !class.is_empty() && !class.starts_with(KAFKAS_CLASSES)).collect();
        match role {
            _ if foreign.is_empty() => Ok(()),
            ClassRole::OnRecords => Err(format!(
                "Ottla cannot run the Java class {}; remove this setting to process records without it",
                foreign.join(", ")
            )),
            ClassRole::Beside => {
                tracing::warn!(
                    "{} has no effect: Ottla cannot run Java classes: {}",
                    self.name,
                    foreign.join(", ")
                );
                Ok(())
            }
        }
    }
}

fn is_boolean(text: &str) -> bool {
    text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false")
}

fn check_number(text: &str, low: i64, high: i64, bits: &str) -> Result<(), String> {
    let limits = match (low, high) {
        (i64::MIN, i64::MAX) => format!("expected a {bits}-bit integer"),
        (low, i64::MAX) => format!("expected a whole number of at least {low}"),
        (low, INT_MAX) => format!("expected a {bits}-bit integer of at least {low}"),
        (low, high) => format!("expected a whole number from {low} to {high}"),
    };
    match text.parse::<i64>() {
        Ok(number) if (low..=high).contains(&number) => Ok(()),
        _ => Err(limits),
    }
}

/// Converts milliseconds into a duration; negative values count as zero.
pub(crate) fn milliseconds(number: i64) -> Duration {
    Duration::from_millis(u64::try_from(number).unwrap_or(0))
}
