//! The keys that only `ottla.yaml` has: the name of the project, its variables and its environments.

use serde_json::Value;

use crate::problem::{Place, Problem, suggestion};
use crate::shape::{Checker, Shape};
use crate::variables::{Secrets, Variables};
use crate::yaml::read::{Content, Member};

/// The file at the top of each folder.
pub const PROJECT_FILE: &str = "ottla.yaml";

const NAME_LENGTH_MAX: usize = 200;

const SETTINGS: Shape = Shape::Setting(Secrets::Refused);

/// What the command line chooses.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// The environment of `--env`.
    pub environment: Option<String>,
    /// The profile in use. Without `--env`, the environment with its name applies, if there is one.
    pub profile: Option<String>,
    /// The values of `--var`.
    pub values: Vec<(String, String)>,
}

#[derive(Debug, Default)]
pub(crate) struct Project {
    pub(crate) name: String,
    pub(crate) environment: Option<String>,
    pub(crate) variables: Variables,
    pub(crate) warning: Option<Problem>,
}

/// Checks the name of a project, which is the start of the name of its inventory's topic.
///
/// # Errors
///
/// What would be right.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_legal = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if is_legal && name.len() <= NAME_LENGTH_MAX && name.starts_with(char::is_alphanumeric) {
        return Ok(());
    }
    Err(format!(
        "a project name must begin with a letter or digit, and have at most {NAME_LENGTH_MAX} characters \
         from a-z, A-Z, 0-9, '.', '_' and '-'"
    ))
}

impl Project {
    /// `members` are the keys at the top of the file.
    pub(crate) fn read(members: &[Member], selection: &Selection, problems: &mut Vec<Problem>) -> Self {
        let find = |key: &str| members.iter().find(|member| member.key == key);
        let none = Variables::default();
        let mut checker = Checker::new(PROJECT_FILE, &none);
        let mut project = Self::default();

        for variable in members_of(find("variables"), &mut checker) {
            project.variables.0.insert(variable.key.clone(), text_of(variable, &mut checker));
        }

        let environments = members_of(find("environments"), &mut checker);
        let names: Vec<&str> = environments.iter().map(|environment| environment.key.as_str()).collect();
        let of_profile = selection.profile.as_ref().filter(|profile| names.contains(&profile.as_str()));
        project.environment = selection.environment.as_ref().or(of_profile).cloned();
        if let Some(name) = project.environment.as_deref().filter(|name| !names.contains(name)) {
            checker.report(0, format!("there is no environment {name}{}", suggestion(name, &names)));
        }
        if let Some(profile) =
            selection.profile.as_ref().filter(|_| project.environment.is_none() && !names.is_empty())
        {
            project.warning = Some(Problem::general(format!(
                "no environment has the name of the profile {profile}, so the variables use their \
                 defaults; use --env to select one of: {}",
                names.join(", ")
            )));
        }
        for environment in environments {
            project.read_environment(environment, &mut checker);
        }

        for (name, value) in &selection.values {
            match project.variables.0.get_mut(name) {
                Some(known) => *known = Some(value.clone()),
                None => {
                    problems.push(Problem::general(format!("--var: {}", project.variables.undeclared(name))))
                }
            }
        }
        problems.append(&mut checker.problems);

        match project.name_in(find("name")) {
            Ok(name) => project.name = name,
            Err(problem) => problems.push(problem),
        }
        project
    }

    /// All environments are checked, so that a mistake shows before the deployment that needs it.
    fn read_environment(&mut self, environment: &Member, checker: &mut Checker<'_>) {
        for variable in members_of(Some(environment), checker) {
            let value = text_of(variable, checker);
            if !self.variables.0.contains_key(&variable.key) {
                checker.report(variable.line, self.variables.undeclared(&variable.key));
            } else if self.environment.as_ref() == Some(&environment.key) {
                self.variables.0.insert(variable.key.clone(), value);
            }
        }
    }

    fn name_in(&self, member: Option<&Member>) -> Result<String, Problem> {
        let place = Place::new(PROJECT_FILE, member.map_or(0, |member| member.line));
        let Some(Content::Scalar { text, .. }) = member.map(|member| &member.value.content) else {
            return Err(place.problem("the project has no name; add a line such as: name: shop"));
        };

        let name = self.variables.expand(text, Secrets::Refused).map_err(|cause| place.problem(cause))?;
        check_name(&name).map_err(|cause| place.problem(cause))?;
        Ok(name)
    }
}

fn members_of<'m>(member: Option<&'m Member>, checker: &mut Checker<'_>) -> &'m [Member] {
    let Some(Member { key, line, value }) = member else { return &[] };
    match &value.content {
        Content::Mapping(members) => members,
        Content::Null => &[],
        _ => {
            checker.report(*line, format!("{key} must be a mapping, with lines of the form NAME: VALUE"));
            &[]
        }
    }
}

fn text_of(variable: &Member, checker: &mut Checker<'_>) -> Option<String> {
    match &variable.value.content {
        Content::Null => None,
        Content::Scalar { text, .. } if text.contains("${var.") && !text.contains("$${var.") => {
            checker.report(variable.line, "the value of a variable cannot use another variable");
            None
        }
        _ => match checker.value(&SETTINGS, &variable.value, &variable.key) {
            Value::String(text) => Some(text),
            _ => None,
        },
    }
}
