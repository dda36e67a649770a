//! Teams: their prefixes, members, rates and limits.

use std::collections::{BTreeMap, BTreeSet};

use ottla_cli_frame::{OptionSpec, Stop};
use ottla_client::Admin;
use ottla_config::{BYTE_LIMITS, PARTITION_LIMITS};
use ottla_manifest::{Entry, Key, Problem, Section};
use ottla_security::{AccessRule, Principal, Team};
use serde_json::{Value, json};

use super::super::export::{Export, plain_value};
use super::super::plan::{Action, Done, Plan, Stage, Step, differences};
use super::acls;
use super::quotas::{self, BYTE_RATES, Quotas};
use super::topic_settings::with_unit;
use crate::tools::platform::team::{self, check_no_denial, check_prefix, size};

pub(super) const KIND: &str = "team";

/// The keys of the files for [`BYTE_RATES`], which are also options of `ottla team`.
const RATE_KEYS: [&str; 2] = ["produce-rate", "consume-rate"];

/// The same for the limits of a prefix, each with the cluster's setting.
const LIMIT_KEYS: [(&str, &str); 2] = [("partitions", PARTITION_LIMITS), ("bytes", BYTE_LIMITS)];

/// By the key of a limit, its value for each prefix in the cluster.
type PrefixLimits = BTreeMap<&'static str, BTreeMap<String, u64>>;

/// All that defines a team.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Definition {
    prefixes: BTreeSet<String>,
    /// As principals.
    members: BTreeSet<String>,
    excludes_namesake: bool,
    /// By their key and their prefix, which is empty for a rate.
    limits: BTreeMap<(&'static str, String), u64>,
}

impl Definition {
    fn stored(name: &str, team: &Team, quotas: &Quotas, prefix_limits: &PrefixLimits) -> Self {
        let mut limits = BTreeMap::new();
        let rates = quotas.get(&team::entity(&Principal::group(name)));
        for (key, quota) in RATE_KEYS.into_iter().zip(BYTE_RATES) {
            limits.extend(
                rates.and_then(|rates| rates.get(quota)).map(|rate| ((key, String::new()), *rate as u64)),
            );
        }
        for (key, all) in prefix_limits {
            limits.extend(
                team.prefixes.iter().filter_map(|prefix| Some(((*key, prefix.clone()), *all.get(prefix)?))),
            );
        }

        Self {
            prefixes: team.prefixes.clone(),
            members: team.members.clone(),
            excludes_namesake: team.excludes_namesake,
            limits,
        }
    }

    fn read(entry: &Entry) -> Result<Self, Problem> {
        let users = entry
            .texts("users")
            .into_iter()
            .map(|name| Principal::user(name.strip_prefix("User:").unwrap_or(name)));
        let groups = entry
            .texts("groups")
            .into_iter()
            .map(|name| Principal::group(Principal::group_name(name).unwrap_or(name)));
        let members: Vec<Principal> = users.chain(groups).collect();
        if let Some(member) = members.iter().find(|member| ["", "*"].contains(&member.name())) {
            return Err(entry
                .place
                .problem(format!("{member} cannot be a member; specify each user or group")));
        }

        let mut team = Self {
            prefixes: entry.texts("prefixes").into_iter().map(str::to_owned).collect(),
            members: members.iter().map(ToString::to_string).collect(),
            ..Self::default()
        };
        team.excludes_namesake =
            entry.fields["exclude-namesake"].as_bool().unwrap_or_else(|| team.usually_excludes(entry.name()));
        if team.rules(entry.name()).is_empty() || entry.name().is_empty() {
            return Err(entry.place.problem("a team requires a name, and prefixes, users or groups"));
        }

        let rates = RATE_KEYS.into_iter().filter_map(|key| Some((key, "", entry.fields.get(key)?)));
        let limits = LIMIT_KEYS.into_iter().flat_map(|(key, _)| {
            entry.fields[key]
                .as_object()
                .into_iter()
                .flatten()
                .map(move |(prefix, value)| (key, prefix.as_str(), value))
        });
        for (key, prefix, value) in rates.chain(limits) {
            let limit = value.as_u64().or_else(|| size(value.as_str()?));
            let limit = limit
                .ok_or_else(|| entry.place_of(key).problem(format!("{key} must be a size such as 10MiB")))?;
            if !RATE_KEYS.contains(&key) && !team.prefixes.contains(prefix) {
                return Err(entry
                    .place_of(&format!("{key}/{prefix}"))
                    .problem(format!("{prefix} is not among the team's prefixes")));
            }
            team.limits.insert((key, prefix.to_owned()), limit);
        }
        Ok(team)
    }

    /// As `ottla team create` decides it.
    fn usually_excludes(&self, name: &str) -> bool {
        let groups: Vec<&str> =
            self.members.iter().filter_map(|member| Principal::group_name(member)).collect();
        !groups.is_empty() && !groups.contains(&name)
    }

    fn rules(&self, name: &str) -> BTreeSet<AccessRule> {
        let team = Principal::group(name);
        let memberships = self
            .members
            .iter()
            .filter_map(|member| Some(AccessRule::membership(&member.parse().ok()?, &team)));
        let of_prefixes = self.prefixes.iter().flat_map(|prefix| Team::prefix_rules(name, prefix));
        of_prefixes
            .chain(memberships)
            .chain(self.excludes_namesake.then(|| AccessRule::namesake_exclusion(&team)))
            .collect()
    }

    fn to_entry(&self, name: &str) -> Value {
        let members = |kind: &str| {
            self.members.iter().filter_map(|member| member.strip_prefix(kind)).collect::<Value>()
        };
        let mut entry = json!({
            "name": name, "prefixes": self.prefixes, "users": members("User:"), "groups": members("Group:"),
            "exclude-namesake": Some(self.excludes_namesake).filter(|excludes| *excludes != self.usually_excludes(name)),
        });
        for ((key, prefix), limit) in &self.limits {
            let limit = plain_value(&limit_text(key, *limit));
            *(if prefix.is_empty() { &mut entry[key] } else { &mut entry[key][prefix] }) = limit;
        }
        entry
    }

    fn differences(&self, old: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        for (noun, own, other) in
            [("prefix", &self.prefixes, &old.prefixes), ("member", &self.members, &old.members)]
        {
            lines.extend(other.difference(own).map(|name| format!("- {noun} {name}")));
            lines.extend(own.difference(other).map(|name| format!("+ {noun} {name}")));
        }

        let texts = |team: &Self| {
            let limit = |((key, prefix), limit): (&(&str, String), &u64)| {
                (format!("{key} {prefix}").trim_end().to_owned(), limit_text(key, *limit))
            };
            team.limits
                .iter()
                .map(limit)
                .chain([("exclude-namesake".to_owned(), team.excludes_namesake.to_string())])
                .collect()
        };
        lines.extend(differences(&texts(old), &texts(self), &|_, text| text.to_owned()));
        lines
    }
}

fn limit_text(key: &str, limit: u64) -> String {
    with_unit(if key == "partitions" { key } else { "bytes" }, &limit.to_string())
}

/// The first prefix of a team that the folder declares.
pub(super) fn declared_prefix<'a>(plan: &Plan<'a>, team: Option<&str>) -> Option<&'a str> {
    plan.folder
        .entries(Section::Teams)
        .find(|entry| Some(entry.name()) == team)?
        .texts("prefixes")
        .first()
        .copied()
}

async fn prefix_limits(admin: &Admin) -> Result<PrefixLimits, Stop> {
    let mut limits = PrefixLimits::new();
    for (key, setting) in LIMIT_KEYS {
        limits.insert(key, team::limits(admin, setting).await?);
    }
    Ok(limits)
}

/// Returns the ACLs that the teams consist of.
pub(super) async fn export(export: &mut Export<'_>, quotas: &Quotas) -> Result<BTreeSet<AccessRule>, Stop> {
    let teams = export.cluster.acls.as_ref().map(Team::all).unwrap_or_default();
    if teams.is_empty() {
        return Ok(BTreeSet::new());
    }

    let limits = prefix_limits(&export.cluster.admin).await?;
    let mut rules = BTreeSet::new();
    for (name, team) in &teams {
        let definition = Definition::stored(name, team, quotas, &limits);
        rules.extend(definition.rules(name));
        if export.selects(name) || team.prefixes.iter().any(|prefix| export.selects(prefix)) {
            export.add(Section::Teams, KIND, definition.to_entry(name));
        }
    }
    Ok(rules)
}

pub(super) async fn plan(plan: &mut Plan<'_>) -> Result<(), Stop> {
    let mut wanted = Vec::new();
    for entry in plan.folder.entries(Section::Teams) {
        match Definition::read(entry) {
            Ok(team) if plan.declare(&Key::new(KIND, entry.name()), &entry.place) => {
                wanted.push((entry, team))
            }
            other => plan.problems.extend(other.err()),
        }
    }
    if !plan.concerns(Section::Teams, KIND) {
        return Ok(());
    }
    let Some(rules) = acls::stored(plan, "teams")? else { return Ok(()) };

    let admin = &plan.cluster.admin;
    let teams = Team::all(rules);
    let quotas = quotas::stored(plan.cluster).await?;
    let limits = prefix_limits(admin).await?;
    let stored = |name: &str| teams.get(name).map(|team| Definition::stored(name, team, &quotas, &limits));

    // A prefix must share no names with those that other teams will have.
    let mut future = Team::all(rules);
    future.extend(wanted.iter().map(|(entry, team)| {
        (entry.name().to_owned(), Team { prefixes: team.prefixes.clone(), ..Team::default() })
    }));

    let before = plan.steps.len();
    for (entry, team) in wanted {
        let name = entry.name();
        let old = stored(name);
        for prefix in team
            .prefixes
            .iter()
            .filter(|prefix| old.as_ref().is_none_or(|old| !old.prefixes.contains(*prefix)))
        {
            let cause = check_prefix(prefix, name, &future).err();
            plan.problems
                .extend(cause.map(|cause| {
                    entry.place_of("prefixes").problem(cause.replace("--prefix", "the prefix"))
                }));
        }
        if old.as_ref() != Some(&team) {
            plan.changing_teams.insert(name.to_owned());
            plan.steps.push(step(admin, name, old, Some(team)));
        }
    }

    for name in plan.prunable(KIND, &|name| teams.get(name).map(|_| None)) {
        plan.problems.extend(check_no_denial(rules, &Principal::group(&name)).err().map(Problem::general));
        plan.steps.push(step(admin, &name, stored(&name), None));
    }
    if plan.steps.len() > before {
        acls::require_alter(plan);
    }
    Ok(())
}

fn step<'a>(admin: &'a Admin, name: &str, old: Option<Definition>, new: Option<Definition>) -> Step<'a> {
    let (action, details) = match (&old, &new) {
        (Some(old), Some(new)) => (Action::Update, new.differences(old)),
        (None, _) => (Action::Create, Vec::new()),
        (_, None) => (Action::Delete, Vec::new()),
    };

    let team = name.to_owned();
    let work = async move {
        change(admin, &team, &old.unwrap_or_default(), &new.unwrap_or_default())
            .await
            .map(|()| Done::default())
    };
    Step::new(Key::new(KIND, name), action, Stage::Teams, work).with_details(details)
}

/// The limits change first: a new team is then never without them, and a deleted one, which its ACLs define, leaves none behind.
async fn change(admin: &Admin, name: &str, old: &Definition, new: &Definition) -> Result<(), Stop> {
    let changed = old
        .limits
        .keys()
        .chain(new.limits.keys())
        .filter(|limit| old.limits.get(limit) != new.limits.get(limit));
    for limit @ (key, prefix) in changed.collect::<BTreeSet<_>>() {
        let given = |option: &OptionSpec| Ok((option.name == *key).then(|| new.limits.get(limit).copied()));
        team::set_limits(admin, &Principal::group(name), &[prefix.clone()].into(), &given).await?;
    }

    let old = old.rules(name);
    let new = new.rules(name);
    team::create(admin, &new.difference(&old).cloned().collect()).await?;
    if old.is_subset(&new) { Ok(()) } else { team::delete(admin, old.difference(&new)).await }
}

#[cfg(test)]
mod tests {
    use ottla_manifest::{Folder, Selection, to_yaml};

    use super::super::super::export::without_empty;
    use super::*;

    fn read(text: &str) -> Result<Definition, String> {
        let (folder, problems) = Folder::read(
            &[("ottla.yaml".to_owned(), format!("name: a\n{text}"))].into(),
            &Selection::default(),
        );
        assert_eq!(problems, []);
        Definition::read(folder.entries(Section::Teams).next().unwrap())
            .map_err(|problem| problem.to_string())
    }

    const PAY: &str = "teams:\n- name: pay\n  prefixes: pay.\n  users: [ann, User:bob]\n  groups: staff\n  produce-rate: 10M\n  bytes: {pay.: 1GiB}";

    #[test]
    fn team_reads_back_from_its_acls_and_its_entry() {
        let team = read(PAY).unwrap();
        let of_rules = Definition::stored(
            "pay",
            &Team::all(&team.rules("pay"))["pay"],
            &Quotas::new(),
            &PrefixLimits::new(),
        );
        assert_eq!(Definition { limits: team.limits.clone(), ..of_rules }, team);
        assert!(team.excludes_namesake);

        assert_eq!(read(&to_yaml(&json!({"teams": [without_empty(team.to_entry("pay"))]}))), Ok(team));
    }

    #[test]
    fn differences_name_members_and_limits() {
        let new = read(&PAY.replace("ann", "eve").replace("10M", "20M")).unwrap();
        assert_eq!(
            new.differences(&read(PAY).unwrap()),
            ["- member User:ann", "+ member User:eve", "produce-rate: 10MiB -> 20MiB"]
        );
    }

    #[test]
    fn limit_of_another_prefix_is_refused() {
        assert!(
            read(&PAY.replace("{pay.", "{hr."))
                .unwrap_err()
                .ends_with("hr. is not among the team's prefixes")
        );
    }
}
