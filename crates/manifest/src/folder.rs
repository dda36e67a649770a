//! Reads all files of a folder, and collects all their problems.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::problem::{Place, Problem};
use crate::project::{PROJECT_FILE, Project, Selection};
use crate::sections::{PROJECT, Section};
use crate::shape::{Checker, Shape, unknown_key};
use crate::variables::{Secrets, Variables};
use crate::yaml::read::{Content, Member, documents};

/// What a folder declares, with the values of its variables.
#[derive(Debug, Default)]
pub struct Folder {
    /// The name of the project.
    pub name: String,
    /// The environment whose values it has.
    pub environment: Option<String>,
    /// Says that the profile selects none of its environments.
    pub warning: Option<Problem>,
    /// The SQL files, in the order of their paths.
    pub scripts: Vec<Script>,
    entries: Vec<Entry>,
}

/// An item of a [`Section`]. Its fields have the declared types.
#[derive(Debug, Clone)]
pub struct Entry {
    /// A mapping.
    pub fields: Value,
    /// Where it begins.
    pub place: Place,
    section: Section,
    lines: BTreeMap<String, usize>,
}

/// A file with SQL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Script {
    /// Its path within the folder.
    pub file: String,
    /// Its dialect, by its extension.
    pub dialect: Dialect,
    /// Its statements.
    pub text: String,
}

/// A dialect of SQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// In files that end in `.sql`.
    Postgres,
    /// In files that end in `.ksql`.
    KsqlDb,
}

impl Folder {
    /// Whether a file with this path declares objects.
    pub fn reads(file: &str) -> bool {
        ["yaml", "yml", "sql", "ksql"].contains(&extension(file).as_str())
    }

    /// `files` has the text of each file by its path. An entry with a problem is left out.
    pub fn read(files: &BTreeMap<String, String>, selection: &Selection) -> (Self, Vec<Problem>) {
        let mut problems = Vec::new();
        let Some(text) = files.get(PROJECT_FILE) else {
            let cause = "this file is missing; create it with a line such as name: shop, or run ottla export";
            return (Self::default(), vec![Place::new(PROJECT_FILE, 0).problem(cause)]);
        };

        let own_members = top_members(PROJECT_FILE, text, &mut problems);
        if !problems.is_empty() {
            return (Self::default(), problems);
        }
        let Project { name, environment, variables, warning } =
            Project::read(&own_members, selection, &mut problems);

        let mut folder = Self { name, environment, warning, ..Self::default() };
        for (file, text) in files {
            let dialect = match extension(file).as_str() {
                "sql" => Dialect::Postgres,
                "ksql" => Dialect::KsqlDb,
                _ => {
                    for member in top_members(file, text, &mut problems) {
                        folder.read_section(file, &member, &variables, &mut problems);
                    }
                    continue;
                }
            };
            match expanded_script(file, text, &variables) {
                Ok(text) => folder.scripts.push(Script { file: file.clone(), dialect, text }),
                Err(problem) => problems.push(problem),
            }
        }
        (folder, problems)
    }

    /// The entries of a section in all files.
    pub fn entries(&self, section: Section) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.section == section)
    }

    fn read_section(
        &mut self,
        file: &str,
        member: &Member,
        variables: &Variables,
        problems: &mut Vec<Problem>,
    ) {
        let place = Place::new(file, member.line);
        let Some(section) = Section::ALL.into_iter().find(|section| section.key() == member.key) else {
            problems.extend(misplaced_key(file, &member.key).map(|cause| place.problem(cause)));
            return;
        };

        let (shape, items) = match (&section.field().shape, &member.value.content) {
            (Shape::List(shape), Content::List(items)) => (shape, items),
            (_, Content::Null) => return,
            _ => {
                return problems.push(
                    place.problem(format!("{} must be a list, in which each item begins with -", member.key)),
                );
            }
        };
        for item in items {
            let mut checker = Checker::new(file, variables);
            let fields = checker.value(shape, item, "");
            if checker.problems.is_empty() {
                self.entries.push(Entry {
                    fields,
                    place: Place::new(file, item.line),
                    section,
                    lines: checker.lines,
                });
            }
            problems.append(&mut checker.problems);
        }
    }
}

/// What is wrong with a key that names no section.
fn misplaced_key(file: &str, key: &str) -> Option<String> {
    let of_project = PROJECT.iter().map(|field| field.name);
    match of_project.clone().any(|name| name == key) {
        true if file == PROJECT_FILE => None,
        true => Some(format!("the key {key} belongs in {PROJECT_FILE} at the top of the folder")),
        false => Some(unknown_key(
            key,
            &Vec::from_iter(Section::ALL.map(Section::key).into_iter().chain(of_project)),
        )),
    }
}

fn extension(file: &str) -> String {
    file.rsplit_once('.').map_or_else(String::new, |(_, extension)| extension.to_ascii_lowercase())
}

/// The keys at the top of all documents of a file.
fn top_members(file: &str, text: &str, problems: &mut Vec<Problem>) -> Vec<Member> {
    let documents = documents(text).unwrap_or_else(|(line, cause)| {
        problems.push(Place::new(file, line).problem(cause));
        Vec::new()
    });

    let mut all = Vec::new();
    for document in documents {
        match document.content {
            Content::Mapping(members) => all.extend(members),
            Content::Null => {}
            _ => problems.push(
                Place::new(file, document.line).problem("a file must begin with a key such as topics:"),
            ),
        }
    }
    all
}

fn expanded_script(file: &str, text: &str, variables: &Variables) -> Result<String, Problem> {
    let line = |(index, line): (usize, &str)| {
        variables.expand(line, Secrets::Refused).map_err(|cause| Place::new(file, index + 1).problem(cause))
    };
    text.split_inclusive('\n').enumerate().map(line).collect()
}

impl Entry {
    /// The field `name`.
    pub fn name(&self) -> &str {
        self.text("name").unwrap_or_default()
    }

    /// A field that is a text.
    pub fn text(&self, key: &str) -> Option<&str> {
        self.fields[key].as_str()
    }

    /// A field that is a list of texts.
    pub fn texts(&self, key: &str) -> Vec<&str> {
        self.fields[key].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
    }

    /// A field that is a mapping of texts.
    pub fn settings(&self, key: &str) -> BTreeMap<String, String> {
        let members = self.fields[key].as_object().into_iter().flatten();
        members.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect()
    }

    /// The line of a key such as `settings/retention.ms`, or else the first line of the entry.
    pub fn place_of(&self, path: &str) -> Place {
        let line = self.lines.get(&format!("/{path}"));
        Place { line: line.copied().unwrap_or(self.place.line), ..self.place.clone() }
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use serde_json::json;

    use super::*;

    const PROJECT: &str =
        "name: shop\nvariables:\n  days: 1d\n  host:\nenvironments:\n  production:\n    days: 30d\n";

    fn read(files: &[(&str, &str)], selection: &Selection) -> (Folder, Vec<Problem>) {
        let all = [(PROJECT_FILE, PROJECT)].into_iter().chain(files.iter().copied());
        Folder::read(&all.map(|(file, text)| (file.to_owned(), text.to_owned())).collect(), selection)
    }

    fn check(files: &[(&str, &str)], expected: &Expect) {
        let (_, problems) = read(files, &Selection::default());
        expected.assert_eq(&problems.iter().map(|problem| format!("{problem}\n")).collect::<String>());
    }

    #[test]
    fn scalars_get_the_types_of_their_keys() {
        let text = "topics:\n  - name: 007\n    partitions: '3'\n    settings:\n      a: no\n      b: 1.10\n      c: [x, y]\n";
        let (folder, problems) = read(&[("a/b.YML", text)], &Selection::default());
        assert_eq!(problems, []);

        let entry = folder.entries(Section::Topics).next().unwrap();
        assert_eq!(
            entry.fields,
            json!({"name": "007", "partitions": 3, "settings": {"a": "no", "b": "1.10", "c": "x,y"}})
        );
        assert_eq!(entry.place_of("settings/b").to_string(), "a/b.YML:6");
    }

    #[test]
    fn option_precedes_environment_precedes_default() {
        let text = |environment: Option<&str>, profile: &str, values: &[(String, String)]| {
            let selection = Selection {
                environment: environment.map(Into::into),
                profile: Some(profile.into()),
                values: values.into(),
            };
            read(&[("a.sql", "${var.days}")], &selection).0.scripts.pop().unwrap().text
        };

        assert_eq!(text(None, "laptop", &[]), "1d");
        assert_eq!(text(None, "production", &[]), "30d");
        assert_eq!(text(Some("production"), "laptop", &[]), "30d");
        assert_eq!(text(Some("production"), "laptop", &[("days".into(), "2d".into())]), "2d");
    }

    #[test]
    fn all_mistakes_are_reported_with_their_lines() {
        let topics = "topic:\n  - name: a\ntopics:\n  - nmae: a\n  - name: b\n    partitions: many\n    replicationFactor: 3\n    \
                      retention.ms: 1\n  - partitions: 1\nacls:\n  - principal: User:a\n    allow: Raed\nname: other\n";
        check(
            &[("a.yaml", topics), ("b.sql", "select 1;\nselect '${var.host}'"), ("c.yaml", "- name: a")],
            &expect![[r#"
                a.yaml:1: unknown key topic; did you mean topics?
                a.yaml:4: unknown key nmae; did you mean name?
                a.yaml:6: partitions must be a positive integer, not many
                a.yaml:7: unknown key replicationFactor; did you mean replication-factor?
                a.yaml:8: unknown key retention.ms; settings belong under the key settings
                a.yaml:9: the key name is missing
                a.yaml:12: allow cannot be Raed; did you mean Read?
                a.yaml:13: the key name belongs in ottla.yaml at the top of the folder
                b.sql:2: the variable host has no value; set it with --env or --var host=VALUE
                c.yaml:1: a file must begin with a key such as topics:
            "#]],
        );
    }

    #[test]
    fn profile_without_an_environment_is_reported() {
        let warns = |project: &str, profile: &str| {
            let selection = Selection { profile: Some(profile.to_owned()), ..Selection::default() };
            Folder::read(&[(PROJECT_FILE.to_owned(), project.to_owned())].into_iter().collect(), &selection)
                .0
                .warning
                .is_some()
        };
        let project = "name: a\nvariables:\n  days: 1\nenvironments:\n  prod:\n    days: 2\n";

        assert_eq!(
            [warns(project, "production"), warns(project, "prod"), warns("name: a", "production")],
            [true, false, false]
        );
    }

    #[test]
    fn unused_environment_is_checked_too() {
        check(
            &[(PROJECT_FILE, "variables:\n  days: 1\nenvironments:\n  test:\n    dasy: 2\n")],
            &expect![[r#"
                ottla.yaml:5: ottla.yaml declares no variable dasy; did you mean days?
                ottla.yaml: the project has no name; add a line such as: name: shop
            "#]],
        );
    }
}
