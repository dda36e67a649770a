//! The steps that make a cluster match a folder, and the reasons why they cannot run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use ottla_cli_frame::Stop;
use ottla_client::ClientError;
use ottla_manifest::{Claim, Folder, Inventory, Key, Place, Problem, Section};
use ottla_wire::ErrorCode;

use super::cluster::{Cluster, cause_of};

/// The kinds that grant access. Any team can write an inventory, so none may prevent their deletion.
const GRANTS: [&str; 2] = ["ACL", "team"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Nothing is sent, so a missing secret is no error.
    Compare,
    Apply,
    /// For a single node that starts from the folder. It has one replica of each topic.
    Start,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    Update,
    Delete,
}

/// Objects are created in this order, and then deleted in the reverse one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// An ACL that denies must exist before the one that it restricts.
    Denials,
    Teams,
    Permissions,
    /// A contract needs its schema.
    Schemas,
    Topics,
    Sources,
    Sql,
    /// The settings of the topics that views create.
    Results,
    Sinks,
    Boards,
}

impl Stage {
    /// Whether its steps depend on each other. The limits of all teams are in one setting.
    pub(super) const fn is_sequential(self) -> bool {
        matches!(self, Self::Teams | Self::Schemas | Self::Sql | Self::Boards)
    }
}

/// What a step reports.
#[derive(Debug, Default)]
pub(super) struct Done {
    /// See [`Claim::Created`].
    pub(super) id: Option<String>,
    pub(super) warnings: Vec<String>,
}

/// The change of one object.
pub(super) struct Step<'a> {
    pub(super) key: Key,
    pub(super) action: Action,
    pub(super) stage: Stage,
    /// A line for each difference, without secrets.
    pub(super) details: Vec<String>,
    /// The data that it loses.
    pub(super) loss: Option<String>,
    /// Work that must follow even if a later run finds no difference. The inventory has this key until the step has ended.
    pub(super) reminder: Option<Key>,
    /// It does nothing until it is awaited.
    pub(super) work: LocalBoxFuture<'a, Result<Done, Stop>>,
}

impl<'a> Step<'a> {
    pub(super) fn new(
        key: Key,
        action: Action,
        stage: Stage,
        work: impl Future<Output = Result<Done, Stop>> + 'a,
    ) -> Self {
        Self { key, action, stage, details: Vec::new(), loss: None, reminder: None, work: work.boxed_local() }
    }

    pub(super) fn with_details(self, details: Vec<String>) -> Self {
        Self { details, ..self }
    }

    pub(super) fn with_loss(self, loss: Option<String>) -> Self {
        Self { loss, ..self }
    }

    /// Its place in the order of all steps.
    pub(super) const fn rank(&self) -> (bool, i8) {
        match self.action {
            Action::Delete => (true, -(self.stage as i8)),
            Action::Create | Action::Update => (false, self.stage as i8),
        }
    }
}

/// Which objects a project declares, and which it may delete.
#[derive(Debug, Default)]
pub(super) struct Ownership {
    pub(super) declared: BTreeMap<Key, Place>,
    /// The project has created these and no longer declares them. Without `--prune` they stay.
    pub(super) orphans: Vec<Key>,
    /// The project may or may not have created these, and no longer declares them.
    pub(super) doubtful: Vec<Key>,
    /// Claims that no longer fit the cluster, with their new state.
    pub(super) corrections: Vec<(Key, Option<Claim>)>,
    /// The objects that other projects declare, each with the name of one of them. It is read only for `--prune`.
    pub(super) of_others: BTreeMap<Key, String>,
}

/// An object as the cluster has it, with its id if its kind has one.
pub(super) type Found = Option<Option<String>>;

impl Ownership {
    /// Compares the claims of one kind with the cluster, and returns the names of the orphans.
    fn review(&mut self, inventory: &Inventory, kind: &str, find: &dyn Fn(&str) -> Found) -> Vec<String> {
        let mut orphans = Vec::new();
        for name in inventory.names(kind) {
            let key = Key::new(kind, name);
            match (&inventory.0[&key], find(name), self.declared.contains_key(&key)) {
                // Its step claims it again.
                (_, None, true) => {}
                (_, None, false) => self.corrections.push((key, None)),
                (Claim::Created(Some(own)), Some(Some(id)), _) if *own != id => {
                    self.corrections.push((key, None))
                }
                (Claim::Created(_), Some(_), true) => {}
                (Claim::Created(_), Some(_), false) => orphans.push(name.to_owned()),
                (Claim::Pending, Some(id), true) => self.corrections.push((key, Some(Claim::Created(id)))),
                (Claim::Pending, Some(_), false) => self.doubtful.push(key),
            }
        }
        orphans
    }
}

pub(super) struct Plan<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) directory: &'a Path,
    pub(super) folder: &'a Folder,
    pub(super) inventory: &'a Inventory,
    pub(super) purpose: Purpose,
    pub(super) prunes: bool,
    pub(super) steps: Vec<Step<'a>>,
    pub(super) problems: Vec<Problem>,
    /// Warnings.
    pub(super) notes: Vec<Problem>,
    pub(super) ownership: Ownership,
    /// The teams that do not exist until the steps have run, or get other permissions then. Validation cannot act as these.
    pub(super) changing_teams: BTreeSet<String>,
    /// The starts of the names of the topics that the folder's source connectors write.
    pub(super) source_topics: BTreeSet<String>,
}

impl<'a> Plan<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        directory: &'a Path,
        folder: &'a Folder,
        inventory: &'a Inventory,
        purpose: Purpose,
        prunes: bool,
    ) -> Self {
        Self {
            cluster,
            directory,
            folder,
            inventory,
            purpose,
            prunes,
            steps: Vec::new(),
            problems: Vec::new(),
            notes: Vec::new(),
            ownership: Ownership::default(),
            changing_teams: BTreeSet::new(),
            source_topics: BTreeSet::new(),
        }
    }

    /// Whether the folder declares such objects, or has created some. Otherwise their service need not run.
    pub(super) fn concerns(&self, section: Section, kind: &str) -> bool {
        self.folder.entries(section).next().is_some() || self.has_claims(kind)
    }

    pub(super) fn has_claims(&self, kind: &str) -> bool {
        self.inventory.names(kind).next().is_some()
    }

    /// Notes that the folder has this object. Returns false, with a problem, if it has had it before.
    pub(super) fn declare(&mut self, key: &Key, place: &Place) -> bool {
        if let Some(first) = self.ownership.declared.get(key) {
            self.problems.push(place.problem(format!("{key} is also declared in {first}")));
            return false;
        }

        self.ownership.declared.insert(key.clone(), place.clone());
        true
    }

    pub(super) fn is_declared(&self, kind: &str, name: &str) -> bool {
        self.ownership.declared.contains_key(&Key::new(kind, name))
    }

    /// The objects of this kind that are to be deleted. Call it after all of them are declared.
    pub(super) fn prunable(&mut self, kind: &str, find: &dyn Fn(&str) -> Found) -> Vec<String> {
        let mut orphans = self.ownership.review(self.inventory, kind, find);
        if self.prunes {
            orphans.retain(|name| {
                let Some(project) = self.ownership.of_others.get(&Key::new(kind, name)) else { return true };
                let is_deleted = GRANTS.contains(&kind);
                self.notes.push(Problem::general(match is_deleted {
                    true => format!("{kind} {name} is deleted, although the project {project} declares it; apply that project to restore it"),
                    false => format!("{kind} {name} is not deleted, since the project {project} declares it"),
                }));
                is_deleted
            });
            return orphans;
        }

        self.ownership.orphans.extend(orphans.iter().map(|name| Key::new(kind, name)));
        Vec::new()
    }

    /// The team as which a job of this team can be validated now.
    pub(super) fn validating_team<'t>(&self, team: Option<&'t str>) -> Option<&'t str> {
        team.filter(|team| !self.changing_teams.contains(*team))
    }

    /// Whether a refused validation is no problem: a user who may only look sees what an administrator would change.
    pub(super) fn ignores(&self, error: &ClientError) -> bool {
        self.purpose == Purpose::Compare
            && matches!(
                error.code(),
                ErrorCode::TopicAuthorizationFailed | ErrorCode::ClusterAuthorizationFailed
            )
    }

    /// The objects of others that a prune must respect. A missing permission is only a warning, but an outage must not pass for their absence.
    pub(super) fn unless_denied<T>(
        &mut self,
        objects: &str,
        found: Result<T, Stop>,
    ) -> Result<Option<T>, Stop> {
        let cause = match found {
            Ok(found) => return Ok(Some(found)),
            Err(stop) => cause_of(stop),
        };
        let message = format!("cannot check whether {objects} use the deleted objects: {cause}");
        if !is_denial(&cause) {
            return Err(Stop::Message(message));
        }

        self.notes.push(Problem::general(message));
        Ok(None)
    }

    /// The declared objects that this project has not created, and will not create.
    pub(super) fn shared(&self) -> BTreeSet<Key> {
        let created: BTreeSet<&Key> =
            self.steps.iter().filter(|step| step.action == Action::Create).map(|step| &step.key).collect();
        let lost: BTreeSet<&Key> = self
            .ownership
            .corrections
            .iter()
            .filter(|(_, claim)| claim.is_none())
            .map(|(key, _)| key)
            .collect();

        let is_own =
            |key: &Key| created.contains(key) || self.inventory.0.contains_key(key) && !lost.contains(key);
        self.ownership.declared.keys().filter(|key| !is_own(key)).cloned().collect()
    }

    /// The names of the objects of a kind that steps delete.
    pub(super) fn deleted(&self, kind: &str) -> BTreeSet<String> {
        let steps = self.steps.iter().filter(|step| step.action == Action::Delete && step.key.kind == kind);
        steps.map(|step| step.key.name.clone()).collect()
    }

    /// The names of the objects of a kind that steps create.
    pub(super) fn created(&self, kind: &str) -> Vec<String> {
        let steps = self.steps.iter().filter(|step| step.action == Action::Create && step.key.kind == kind);
        steps.map(|step| step.key.name.clone()).collect()
    }
}

/// A line for each key whose value differs. `shown` gives the text of a key's value.
pub(super) fn differences(
    old: &BTreeMap<String, String>,
    new: &BTreeMap<String, String>,
    shown: &dyn Fn(&str, &str) -> String,
) -> Vec<String> {
    let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let line = |key: &String| {
        let [before, after] = [old, new]
            .map(|all| all.get(key).map_or_else(|| "(not set)".to_owned(), |value| shown(key, value)));
        (old.get(key) != new.get(key)).then(|| format!("{key}: {before} -> {after}"))
    };
    keys.into_iter().filter_map(line).collect()
}

/// The lines that only one of two texts has, after the lines that both begin and end with.
pub(super) fn changed_lines(old: &str, new: &str) -> Vec<String> {
    let old: Vec<&str> = old.lines().collect();
    let new: Vec<&str> = new.lines().collect();
    let start = old.iter().zip(&new).take_while(|(one, other)| one == other).count();
    let end = old[start..]
        .iter()
        .rev()
        .zip(new[start..].iter().rev())
        .take_while(|(one, other)| one == other)
        .count();

    let marked = |sign: &str, lines: &[&str]| {
        Vec::from_iter(lines[start..lines.len() - end].iter().map(|line| format!("{sign} {line}")))
    };
    [marked("-", &old), marked("+", &new)].concat()
}

/// The clients of the services report their errors as text.
fn is_denial(cause: &str) -> bool {
    ["authoriz", "permission", "log in", "login"].iter().any(|word| cause.to_lowercase().contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reviews one topic. Returns whether it may be deleted, and the correction of its claim.
    fn review(claim: Claim, found: Option<&str>, is_declared: bool) -> (bool, Option<Option<Claim>>) {
        let key = Key::new("topic", "a");
        let mut ownership = Ownership::default();
        ownership.declared.extend(is_declared.then(|| (key.clone(), Place::default())));

        let orphans = ownership
            .review(&Inventory([(key, claim)].into()), "topic", &|_| found.map(|id| Some(id.to_owned())));
        (!orphans.is_empty(), ownership.corrections.pop().map(|(_, claim)| claim))
    }

    fn created(id: &str) -> Claim {
        Claim::Created(Some(id.to_owned()))
    }

    #[test]
    fn only_the_very_object_that_the_project_has_created_is_deleted() {
        assert_eq!(review(created("1"), Some("1"), false), (true, None));
        assert_eq!(review(created("1"), Some("1"), true), (false, None));
        assert_eq!(review(created("1"), Some("2"), false), (false, Some(None)));
        assert_eq!(review(created("1"), None, false), (false, Some(None)));
        assert_eq!(review(Claim::Pending, Some("1"), false), (false, None));
    }

    #[test]
    fn interrupted_creation_is_confirmed_by_the_next_run() {
        assert_eq!(review(Claim::Pending, Some("1"), true), (false, Some(Some(created("1")))));
    }

    #[test]
    fn deletions_follow_creations_in_the_reverse_order() {
        let rank =
            |action, stage| Step::new(Key::new("", ""), action, stage, async { Ok(Done::default()) }).rank();
        let ranks = [
            rank(Action::Create, Stage::Denials),
            rank(Action::Update, Stage::Sinks),
            rank(Action::Delete, Stage::Sinks),
            rank(Action::Delete, Stage::Permissions),
            rank(Action::Delete, Stage::Denials),
        ];
        assert!(ranks.is_sorted());
    }

    #[test]
    fn outage_is_no_denial() {
        assert!(is_denial("TOPIC_AUTHORIZATION_FAILED") && is_denial("User:ann lacks the READ permission"));
        assert!(!is_denial("connection refused") && !is_denial("REQUEST_TIMED_OUT"));
    }

    #[test]
    fn only_changed_lines_are_shown() {
        assert_eq!(changed_lines("a\nb\nc", "a\nx\ny\nc"), ["- b", "+ x", "+ y"]);
        assert_eq!(changed_lines("a", "a\na"), ["+ a"]);
    }
}
