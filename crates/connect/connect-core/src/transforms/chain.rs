//! The transforms of a connector, in their order.

use ottla_connect_data::topics::Settings;
use ottla_connect_data::{Record, SchemaAndValue};
use ottla_java::regex::JavaRegex;

use super::failure::{Failure, Outcome, TransformError};
use super::options::Problem;
use super::unused::unused_settings;
use super::{PREDICATES, PredicateClass, TRANSFORMS, TransformClass};
use crate::plugins::{is_name_of, names};
use crate::{KeyValues, SettingError, Warnings};

/// The transforms through which all records of a connector pass.
#[derive(Debug, Default)]
pub struct Chain {
    links: Vec<Link>,
    /// Settings that no transform reads, each with its warning.
    unused: Vec<(String, String)>,
}

#[derive(Debug)]
struct Link {
    class: &'static str,
    transform: Box<dyn Transform>,
    condition: Option<Condition>,
}

/// A transform with a condition leaves other records as they are.
#[derive(Debug)]
struct Condition {
    predicate: Predicate,
    is_negated: bool,
}

/// What is true of some records.
#[derive(Debug)]
pub(super) enum Predicate {
    HasHeaderKey(String),
    RecordIsTombstone,
    TopicNameMatches(JavaRegex),
}

/// What transforms know besides the record.
#[derive(Debug, Clone, Copy)]
pub(super) struct At {
    pub(super) offset: Option<i64>,
    pub(super) now_ms: i64,
}

/// Changes records.
pub(super) trait Transform: std::fmt::Debug + Send + Sync {
    /// The changed record, or none if it is left out.
    fn apply(&self, record: Record, at: At) -> Outcome<Option<Record>>;

    /// Takes the task's warnings, if the transform has any to give.
    fn warn_in(&mut self, _warnings: &Warnings) {}
}

/// Changes the key or the value, and nothing else.
pub(super) trait Change: std::fmt::Debug + Send + Sync {
    fn change(&self, data: SchemaAndValue, now_ms: i64) -> Outcome<SchemaAndValue>;
}

/// The half of a record that a transform changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Key,
    Value,
}

/// A change of a part.
#[derive(Debug)]
pub(super) struct OnPart<C>(pub(super) Part, pub(super) C);

impl Part {
    pub(super) const fn of(self, record: &mut Record) -> &mut SchemaAndValue {
        match self {
            Self::Key => &mut record.key,
            Self::Value => &mut record.value,
        }
    }
}

impl<C: Change> Transform for OnPart<C> {
    fn apply(&self, mut record: Record, at: At) -> Outcome<Option<Record>> {
        let data = self.0.of(&mut record);
        *data = self.1.change(std::mem::take(data), at.now_ms)?;
        Ok(Some(record))
    }
}

impl Chain {
    /// Reads `transforms` and `predicates`, and the settings of each.
    ///
    /// # Errors
    ///
    /// Settings are missing or wrong: all of them, with the causes.
    pub fn read(settings: &Settings) -> Result<Self, Vec<SettingError>> {
        let (mut links, mut errors) = (Vec::new(), Vec::new());
        let names: Vec<&str> = names(settings, "transforms").collect();
        for (index, name) in names.iter().enumerate() {
            if names[..index].contains(name) {
                errors.push(error("transforms", format!("Duplicate alias provided: {name}")));
                continue;
            }
            match Link::read(settings, name) {
                Ok(link) => links.push(link),
                Err(found) => errors.extend(found),
            }
        }
        if errors.is_empty() { Ok(Self { links, unused: unused_settings(settings) }) } else { Err(errors) }
    }

    /// Names the settings without effect, and from now on the records that a transform leaves out or leaves unchanged against
    /// the user's intent.
    pub fn warn_in(&mut self, warnings: &Warnings) {
        for (key, text) in &self.unused {
            warnings.condition(format!("unused:{key}"), text);
        }
        for link in &mut self.links {
            link.transform.warn_in(warnings);
        }
    }

    /// Passes a record through all transforms. Returns none if one of them leaves it out.
    ///
    /// `offset` is that of a sink's record, `now_ms` the time in milliseconds since 1970.
    ///
    /// # Errors
    ///
    /// A transform cannot take the record.
    pub fn apply(
        &self,
        mut record: Record,
        offset: Option<i64>,
        now_ms: i64,
    ) -> Result<Option<Record>, TransformError> {
        for link in &self.links {
            if link.condition.as_ref().is_some_and(|condition| !condition.is_met(&record)) {
                continue;
            }
            match link.transform.apply(record, At { offset, now_ms }) {
                Ok(Some(changed)) => record = changed,
                Ok(None) => return Ok(None),
                Err(Failure { exception, cause }) => {
                    return Err(TransformError { class: link.class, exception, cause });
                }
            }
        }
        Ok(Some(record))
    }

    /// Whether records stay as they are.
    pub const fn is_empty(&self) -> bool {
        self.links.is_empty()
    }
}

impl Link {
    fn read(settings: &Settings, name: &str) -> Result<Self, Vec<SettingError>> {
        let prefix = format!("transforms.{name}.");
        let TransformClass { class, keys, part, build, .. } =
            find(settings, &prefix, TRANSFORMS, |transform| transform.class)?;
        let options = KeyValues::below(&prefix, keys, settings)?;
        let transform = build(&options, *part).map_err(|problem| refused(&prefix, problem))?;
        Ok(Self { class, transform, condition: Condition::read(settings, &prefix)? })
    }
}

impl Condition {
    /// Reads `predicate` and `negate` of a transform.
    fn read(settings: &Settings, prefix: &str) -> Result<Option<Self>, Vec<SettingError>> {
        let (key, negate) = (format!("{prefix}predicate"), format!("{prefix}negate"));
        let negated = settings.get(&negate).map(|value| value.trim().to_ascii_lowercase());
        let is_negated = match negated.as_deref() {
            None | Some("false") => false,
            Some("true") => true,
            Some(other) => {
                return Err(vec![error(&negate, format!("expected true or false, but found {other}"))]);
            }
        };
        let Some(name) = settings.get(&key).map(|name| name.trim()).filter(|name| !name.is_empty()) else {
            return match is_negated {
                true => {
                    Err(vec![error(&negate, format!("{key} is not set, so there is no predicate to negate"))])
                }
                false => Ok(None),
            };
        };
        if !names(settings, "predicates").any(|known| known == name) {
            return Err(vec![error(&key, format!("{name} is not listed in the setting predicates"))]);
        }
        let prefix = format!("predicates.{name}.");
        let PredicateClass { keys, build, .. } =
            find(settings, &prefix, PREDICATES, |predicate| predicate.class)?;
        let options = KeyValues::below(&prefix, keys, settings)?;
        let predicate = build(&options).map_err(|problem| refused(&prefix, problem))?;
        Ok(Some(Self { predicate, is_negated }))
    }

    fn is_met(&self, record: &Record) -> bool {
        self.predicate.is_true(record) != self.is_negated
    }
}

impl Predicate {
    fn is_true(&self, record: &Record) -> bool {
        match self {
            Self::HasHeaderKey(name) => record.headers.last(name).is_some(),
            Self::RecordIsTombstone => record.value.value.is_null(),
            Self::TopicNameMatches(pattern) => pattern.is_match(&record.topic).unwrap_or(false),
        }
    }
}

fn refused(prefix: &str, (key, problem): Problem) -> Vec<SettingError> {
    vec![error(&format!("{prefix}{key}"), problem)]
}

fn error(key: &str, problem: String) -> SettingError {
    SettingError { key: key.to_owned(), problem }
}

/// The class that the setting `type` names.
fn find<T>(
    settings: &Settings,
    prefix: &str,
    classes: &'static [T],
    class_of: fn(&T) -> &'static str,
) -> Result<&'static T, Vec<SettingError>> {
    let key = format!("{prefix}type");
    let Some(name) = settings.get(&key).map(|name| name.trim()) else {
        let problem = format!("Missing required configuration \"{key}\" which has no default value.");
        return Err(vec![error(&key, problem)]);
    };
    let found = classes.iter().find(|known| is_name_of(class_of(known), name, ""));
    found.ok_or_else(|| vec![error(&key, format!("the class {name} is not built in"))])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::settings;

    const REGEX: &str = "org.apache.kafka.connect.transforms.RegexRouter";
    const TOMBSTONES: &str = "org.apache.kafka.connect.transforms.predicates.RecordIsTombstone";

    fn record(value: Option<i64>) -> Record {
        Record { topic: "a".into(), value: SchemaAndValue::schemaless(value), ..Record::default() }
    }

    fn routed(chain: &Chain, value: Option<i64>) -> Option<String> {
        let record = chain.apply(record(value), None, 0).unwrap();
        record.map(|record| record.topic.to_string())
    }

    #[test]
    fn transforms_follow_each_other() {
        let pairs = [
            ("transforms", "one, two"),
            ("transforms.one.type", REGEX),
            ("transforms.one.regex", "a"),
            ("transforms.one.replacement", "b"),
            ("transforms.two.type", "RegexRouter"),
            ("transforms.two.regex", "b"),
            ("transforms.two.replacement", "$0$0"),
        ];
        assert_eq!(routed(&Chain::read(&settings(pairs)).unwrap(), Some(1)).as_deref(), Some("bb"));
        assert!(Chain::read(&settings([])).unwrap().is_empty());
    }

    #[test]
    fn predicates_choose_records() {
        let chain = |negate| {
            let pairs = [
                ("transforms", "drop"),
                ("transforms.drop.type", "org.apache.kafka.connect.transforms.Filter"),
                ("transforms.drop.predicate", "deleted"),
                ("transforms.drop.negate", negate),
                ("predicates", "deleted"),
                ("predicates.deleted.type", TOMBSTONES),
            ];
            Chain::read(&settings(pairs)).unwrap()
        };
        assert_eq!(
            (routed(&chain("false"), None), routed(&chain("false"), Some(1))),
            (None, Some("a".to_owned()))
        );
        assert_eq!(
            (routed(&chain("true"), None), routed(&chain("true"), Some(1))),
            (Some("a".to_owned()), None)
        );
    }

    #[test]
    fn all_wrong_settings_are_named() {
        let pairs = [
            ("transforms", "none,route,cast,other,drop,drop"),
            ("transforms.route.type", REGEX),
            ("transforms.route.regex", "("),
            ("transforms.cast.type", "org.apache.kafka.connect.transforms.Cast$Value"),
            ("transforms.cast.spec", "int32"),
            ("transforms.cast.predicate", "missing"),
            ("transforms.other.type", "x.Y"),
            ("transforms.drop.type", "org.apache.kafka.connect.transforms.Filter"),
            ("transforms.drop.negate", "true"),
        ];
        let errors = Chain::read(&settings(pairs)).unwrap_err();
        let keys: Vec<&str> = errors.iter().map(|error| &*error.key).collect();
        let expected = [
            "transforms.none.type",
            "transforms.route.regex",
            "transforms.route.replacement",
            "transforms.cast.predicate",
            "transforms.other.type",
            "transforms.drop.negate",
            "transforms",
        ];
        assert_eq!(keys, expected);
        assert!(errors[1].problem.starts_with("Invalid value ( for configuration transforms.route.regex: "));
    }

    #[test]
    fn errors_name_the_class() {
        let class = "org.apache.kafka.connect.transforms.ReplaceField$Value";
        let chain = Chain::read(&settings([("transforms", "a"), ("transforms.a.type", class)])).unwrap();
        let error = chain.apply(record(Some(1)), None, 0).unwrap_err();
        assert_eq!((error.class, error.exception), (class, "org.apache.kafka.connect.errors.DataException"));
    }

    #[test]
    fn records_of_sources_have_no_offset() {
        let pairs = [
            ("transforms", "a"),
            ("transforms.a.type", "org.apache.kafka.connect.transforms.InsertField$Value"),
            ("transforms.a.offset.field", "offset"),
        ];
        let chain = Chain::read(&settings(pairs)).unwrap();
        let record = || Record { value: SchemaAndValue::schemaless(Vec::<(_, _)>::new()), ..record(None) };
        assert!(chain.apply(record(), None, 0).is_err());
        let changed = chain.apply(record(), Some(5), 0).unwrap().unwrap();
        assert_eq!(changed.value.value, vec![("offset".into(), 5_i64.into())].into());
    }
}
