//! `field.exclude.list` and `field.renames`.

use std::borrow::Cow;

use mongodb::bson::{Bson, Document, RawDocument, RawDocumentBuf, Utf8Lossy};
use ottla_connect_core::KeyValues;
use ottla_debezium::filter::Patterns;

/// Fields that are left out or renamed, in this order.
#[derive(Debug, Clone, Default)]
pub(super) struct FieldRules(Vec<Rule>);

#[derive(Debug, Clone)]
struct Rule {
    collections: Patterns,
    /// The names from the outermost field on; at least one.
    path: Vec<String>,
    /// None if the field is left out.
    new_name: Option<String>,
}

/// What a rule's field is to a path such as `items.2.price`.
enum Relation<'a> {
    /// The part at this place names it.
    Named(usize),
    /// It lies within the path's value, behind these names.
    Within(&'a [String]),
    Unrelated,
}

impl FieldRules {
    pub(super) fn read(keys: &KeyValues<'_>) -> Self {
        let rename = |item: &str| match item.split_once(':') {
            Some((field, name)) if !name.trim().is_empty() => Rule::new(field, Some(name.trim().to_owned())),
            _ => Err(format!("'{item}' is not of the form DATABASE.COLLECTION.FIELD:NEW")),
        };
        let mut rules: Vec<_> = keys.parse("field.exclude.list", |_| {
            keys.list("field.exclude.list").map(|item| Rule::new(item, None)).collect()
        });
        rules.extend(
            keys.parse::<Vec<_>>("field.renames", |_| keys.list("field.renames").map(rename).collect()),
        );
        Self(rules)
    }

    /// Those for `DATABASE.COLLECTION`.
    pub(super) fn of(&self, collection: &str) -> Self {
        Self(self.0.iter().filter(|rule| rule.collections.wants(collection)).cloned().collect())
    }

    pub(super) fn document<'a>(&self, document: &'a RawDocument) -> Result<Cow<'a, RawDocument>, String> {
        self.change(document, |rule, document| rule.edit(document, &rule.path))
    }

    /// The same for the fields that an update has set, whose names are paths.
    pub(super) fn updated_fields<'a>(&self, fields: &'a RawDocument) -> Result<Cow<'a, RawDocument>, String> {
        self.change(fields, Rule::edit_paths)
    }

    /// The new path; none if its field is left out.
    pub(super) fn path(&self, path: &str) -> Option<String> {
        self.0.iter().try_fold(path.to_owned(), |path, rule| match rule.relation(&path) {
            Relation::Named(at) => rule.renamed(&path, at),
            _ => Some(path),
        })
    }

    fn change<'a>(
        &self,
        raw: &'a RawDocument,
        edit: impl Fn(&Rule, &mut Document) -> Result<(), String>,
    ) -> Result<Cow<'a, RawDocument>, String> {
        if self.0.is_empty() {
            return Ok(Cow::Borrowed(raw));
        }
        let Utf8Lossy(mut document) =
            Utf8Lossy::<Document>::try_from(raw).map_err(|error| error.to_string())?;
        self.0.iter().try_for_each(|rule| edit(rule, &mut document))?;
        RawDocumentBuf::try_from(&document).map(Cow::Owned).map_err(|error| error.to_string())
    }
}

impl Rule {
    fn new(field: &str, new_name: Option<String>) -> Result<Self, String> {
        let parts: Vec<_> = field.trim().split('.').collect();
        if parts.len() < 3 || parts.contains(&"") {
            return Err(format!("'{field}' is not of the form DATABASE.COLLECTION.FIELD"));
        }
        let collections = Patterns::read(&parts[..2].join("\\.").replace('*', ".*"), true)?;
        Ok(Self { collections, path: parts[2..].iter().map(|part| (*part).to_owned()).collect(), new_name })
    }

    fn edit(&self, document: &mut Document, path: &[String]) -> Result<(), String> {
        match path {
            [name] => match (document.remove(name), &self.new_name) {
                (Some(value), Some(new_name)) => add(document, new_name.clone(), value),
                _ => Ok(()),
            },
            [name, rest @ ..] => document.get_mut(name).map_or(Ok(()), |value| self.edit_value(value, rest)),
            [] => Ok(()),
        }
    }

    fn edit_value(&self, value: &mut Bson, path: &[String]) -> Result<(), String> {
        match value {
            Bson::Document(document) => self.edit(document, path),
            Bson::Array(elements) => {
                elements.iter_mut().try_for_each(|element| self.edit_value(element, path))
            }
            _ => Ok(()),
        }
    }

    fn edit_paths(&self, fields: &mut Document) -> Result<(), String> {
        let mut renamed = Vec::new();
        for (path, mut value) in std::mem::take(fields) {
            match self.relation(&path) {
                Relation::Named(at) => {
                    renamed.extend(self.renamed(&path, at).map(|path| (path, value)));
                    continue;
                }
                Relation::Within(rest) => self.edit_value(&mut value, rest)?,
                Relation::Unrelated => {}
            }
            fields.insert(path, value);
        }
        renamed.into_iter().try_for_each(|(path, value)| add(fields, path, value))
    }

    fn relation(&self, path: &str) -> Relation<'_> {
        let mut rest = &self.path[..];
        for (at, part) in path.split('.').enumerate() {
            match rest {
                [last] if last == part => return Relation::Named(at),
                [next, more @ ..] if next == part => rest = more,
                // A place in a list.
                _ if at > 0 && part.bytes().all(|byte| byte.is_ascii_digit()) => {}
                _ => return Relation::Unrelated,
            }
        }
        Relation::Within(rest)
    }

    fn renamed(&self, path: &str, at: usize) -> Option<String> {
        let mut parts: Vec<_> = path.split('.').collect();
        parts[at] = self.new_name.as_ref()?;
        Some(parts.join("."))
    }
}

fn add(document: &mut Document, name: String, value: Bson) -> Result<(), String> {
    if document.contains_key(&name) {
        return Err(format!("the document already has a field {name}; choose another name in field.renames"));
    }
    document.insert(name, value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use mongodb::bson::rawdoc;

    use super::super::settings::test_settings;
    use super::*;

    fn rules() -> FieldRules {
        let keys = [("field.exclude.list", "shop.*.cards.pin,other.a.x"), ("field.renames", "*.a.old:new")];
        test_settings(&keys).unwrap().fields.of("shop.a")
    }

    #[test]
    fn fields_change_within_lists() {
        let document = rawdoc! {"old": 1, "x": 2, "cards": [{"pin": 3, "n": 4}, [{"pin": 5}], 6]};
        let expected = rawdoc! {"x": 2, "cards": [{"n": 4}, [{}], 6], "new": 1};
        assert_eq!(rules().document(&document).unwrap().into_owned(), expected);
        assert!(rules().document(&rawdoc! {"old": 1, "new": 2}).unwrap_err().contains("field.renames"));
    }

    #[test]
    fn no_updated_path_shows_an_excluded_field() {
        let fields = rawdoc! {"cards.0": {"pin": 1}, "cards.1": {"pin": 2}, "cards.2.pin": 3, "cards.3.pin.a": 4, "old.a": 5};
        let expected = rawdoc! {"cards.0": {}, "cards.1": {}, "new.a": 5};
        assert_eq!(rules().updated_fields(&fields).unwrap().into_owned(), expected);
    }

    #[test]
    fn removal_of_a_parent_is_told() {
        let paths = ["cards", "cards.0.pin", "old"].map(|path| rules().path(path));
        assert_eq!(paths, [Some("cards".to_owned()), None, Some("new".to_owned())]);
    }
}
