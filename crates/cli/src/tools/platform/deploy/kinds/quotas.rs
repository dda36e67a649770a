//! Quotas of users, clients and addresses.

use std::collections::BTreeMap;

use ottla_cli_frame::Stop;
use ottla_client::ClientError;
use ottla_client::admin::QuotaEntity;
use ottla_manifest::{Entry, Key, Problem, Section};
use ottla_security::{ClientQuotas, Principal, QuotaKind, Team};
use ottla_wire::{ErrorCode, KafkaString};
use serde_json::{Value, json};

use super::super::cluster::Cluster;
use super::super::export::{Export, plain_value};
use super::super::plan::{Action, Done, Plan, Stage, Step, differences};
use super::topic_settings::with_unit;
use crate::tools::platform::team::size;

const KIND: &str = "quota";

/// The parts of an entity, which are also keys of the files.
const PARTS: [&str; 3] = ["user", "client-id", "ip"];

const DEFAULT: &str = "<default>";

/// The quotas that the entry of a team has.
pub(super) const BYTE_RATES: [&str; 2] = [QuotaKind::Produce.key(), QuotaKind::Fetch.key()];

type Limits = BTreeMap<KafkaString, f64>;
pub(super) type Quotas = BTreeMap<QuotaEntity, Limits>;

pub(super) async fn stored(cluster: &Cluster) -> Result<Quotas, ClientError> {
    cluster.admin.describe_client_quotas(&BTreeMap::new(), false).await
}

pub(super) async fn stored_if_allowed(export: &mut Export<'_>) -> Result<Quotas, Stop> {
    match stored(export.cluster).await {
        Err(error) if error.code() == ErrorCode::ClusterAuthorizationFailed => {
            export.leave_out(
                &["quotas.yaml", "teams.yaml"],
                "quotas are not exported, since they require the permission DescribeConfigs on the cluster"
                    .to_owned(),
            );
            Ok(Quotas::new())
        }
        quotas => Ok(quotas?),
    }
}

fn name_of(entity: &QuotaEntity) -> String {
    let part = |part: &str| Some(format!("{part}={}", entity.get(part)?.as_deref().unwrap_or(DEFAULT)));
    PARTS.into_iter().filter_map(part).collect::<Vec<_>>().join(" ")
}

/// The team, if the entity is only that of a team.
fn team_of(entity: &QuotaEntity) -> Option<&str> {
    Principal::group_name(entity.get("user").filter(|_| entity.len() == 1)?.as_deref()?)
}

/// A limit as the files have it.
pub(super) fn limit_text(key: &str, limit: f64) -> String {
    with_unit(if BYTE_RATES.contains(&key) { "bytes" } else { key }, &limit.to_string())
}

pub(super) fn export(export: &mut Export<'_>, quotas: &Quotas) {
    let teams = export.cluster.acls.as_ref().map(Team::all).unwrap_or_default();
    for (entity, limits) in quotas {
        let is_of_team = |key: &str| {
            BYTE_RATES.contains(&key) && team_of(entity).is_some_and(|team| teams.contains_key(team))
        };
        let limits: Vec<_> = limits.iter().filter(|(key, _)| !is_of_team(key)).collect();
        if limits.is_empty()
            || !entity.values().any(|name| export.selects(name.as_deref().unwrap_or_default()))
        {
            continue;
        }

        let mut entry = json!({});
        for part in PARTS {
            entry[part] = entity.get(part).map(|name| name.as_deref().unwrap_or(DEFAULT)).into();
        }
        for (key, limit) in limits {
            entry[key.as_str()] = plain_value(&limit_text(key, *limit));
        }
        export.add(Section::Quotas, KIND, entry);
    }
}

fn read(entry: &Entry) -> Result<(QuotaEntity, Limits), Problem> {
    let part =
        |part: &str| entry.text(part).map(|name| (part.into(), (name != DEFAULT).then(|| name.into())));
    let entity: QuotaEntity = PARTS.into_iter().filter_map(part).collect();

    let mut limits = Limits::new();
    for key in QuotaKind::ALL.map(QuotaKind::key).into_iter().chain([ClientQuotas::CONNECTION_RATE_KEY]) {
        let Some(text) = entry.fields.get(key).and_then(Value::as_str) else { continue };
        let with_unit = size(text).filter(|_| BYTE_RATES.contains(&key)).map(|bytes| bytes as f64);
        let limit =
            with_unit.or_else(|| text.parse().ok()).filter(|limit: &f64| limit.is_finite() && *limit > 0.0);
        let wrong = || entry.place_of(key).problem(format!("{key} must be a number above 0, not {text}"));
        limits.insert(key.into(), limit.ok_or_else(wrong)?);
    }

    if entity.is_empty() || limits.is_empty() {
        return Err(entry
            .place
            .problem("a quota requires user, client-id or ip, and a limit such as producer_byte_rate"));
    }
    Ok((entity, limits))
}

pub(super) async fn plan(plan: &mut Plan<'_>) -> Result<(), Stop> {
    if !plan.concerns(Section::Quotas, KIND) {
        return Ok(());
    }
    let stored = match stored(plan.cluster).await {
        Ok(stored) => stored,
        Err(error) => {
            plan.problems.push(Problem::general(format!(
                "the folder declares quotas, which require DescribeConfigs on the cluster: {error}"
            )));
            return Ok(());
        }
    };
    // The rates of a declared team are that team's.
    let own_limits = |plan: &Plan<'_>, entity: &QuotaEntity| {
        let mut limits = stored.get(entity).cloned().unwrap_or_default();
        let is_team = team_of(entity).is_some_and(|team| plan.is_declared(super::teams::KIND, team));
        limits.retain(|key, _| !is_team || !BYTE_RATES.contains(&key.as_str()));
        (limits, is_team)
    };

    let mut trial = BTreeMap::new();
    for entry in plan.folder.entries(Section::Quotas) {
        let Ok((entity, limits)) = read(entry).map_err(|problem| plan.problems.push(problem)) else {
            continue;
        };
        let (old, is_team) = own_limits(plan, &entity);
        if is_team && BYTE_RATES.iter().any(|key| limits.contains_key(*key)) {
            plan.problems.push(
                entry.place.problem(
                    "set the byte rates of a team with produce-rate and consume-rate in the team's entry under teams",
                ),
            );
        } else if plan.declare(&Key::new(KIND, &name_of(&entity)), &entry.place) && old != limits {
            trial.insert(entity.clone(), changes(&old, &limits));
            plan.steps.push(step(plan.cluster, entity, &old, &limits));
        }
    }
    validate(plan, &trial).await;

    let by_name: BTreeMap<String, &QuotaEntity> =
        stored.keys().map(|entity| (name_of(entity), entity)).collect();
    for name in plan.prunable(KIND, &|name| by_name.get(name).map(|_| None)) {
        let (old, _) = own_limits(plan, by_name[&name]);
        plan.steps.push(step(plan.cluster, by_name[&name].clone(), &old, &Limits::new()));
    }
    Ok(())
}

async fn validate(plan: &mut Plan<'_>, changes: &BTreeMap<QuotaEntity, BTreeMap<KafkaString, Option<f64>>>) {
    if changes.is_empty() {
        return;
    }
    for (entity, result) in plan.cluster.admin.alter_client_quotas(changes, true).await {
        if let Some(error) = result.err().filter(|error| !plan.ignores(error)) {
            let place = plan.ownership.declared.get(&Key::new(KIND, &name_of(&entity))).cloned();
            plan.problems.push(Problem { place, message: format!("the cluster refuses the quota: {error}") });
        }
    }
}

fn changes(old: &Limits, new: &Limits) -> BTreeMap<KafkaString, Option<f64>> {
    old.keys().chain(new.keys()).map(|key| (key.clone(), new.get(key).copied())).collect()
}

fn step<'a>(cluster: &'a Cluster, entity: QuotaEntity, old: &Limits, new: &Limits) -> Step<'a> {
    let key = Key::new(KIND, &name_of(&entity));
    let texts = |limits: &Limits| {
        limits.iter().map(|(key, limit)| (key.to_string(), limit_text(key, *limit))).collect()
    };
    let (action, details) = match (old.is_empty(), new.is_empty()) {
        (_, true) => (Action::Delete, Vec::new()),
        (true, _) => (Action::Create, Vec::new()),
        _ => (Action::Update, differences(&texts(old), &texts(new), &|_, limit| limit.to_owned())),
    };

    let changes = [(entity, changes(old, new))].into();
    let work = async move {
        cluster.admin.alter_client_quotas(&changes, false).await.into_values().collect::<Result<(), _>>()?;
        Ok(Done::default())
    };
    Step::new(key, action, Stage::Permissions, work).with_details(details)
}
