//! Boards of the console.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::anyhow;
use ottla_cli_frame::{Service, Stop};
use ottla_http::percent::encode;
use ottla_manifest::{Entry, Key, Section};
use ottla_security::Principal;
use ottla_service::ServiceClient;
use serde_json::{Value, json};

use super::super::cluster::cause_of;
use super::super::export::{Export, without_empty};
use super::super::plan::{Action, Done, Plan, Purpose, Stage, Step, changed_lines};
use crate::tools::platform::console_api;

const KIND: &str = "board";

const TIMEOUT: Duration = Duration::from_secs(60);

/// What the console shows in place of a query that the user may not see.
const HIDDEN: &str = "-- Only the board's owners";

/// Each key of a tile in the files, with that of the console, and its default.
fn tile_keys() -> [(&'static str, &'static str, Value); 5] {
    [
        ("title", "title", Value::Null),
        ("view", "view", json!("table")),
        ("seconds", "seconds", json!(10)),
        ("wide", "isWide", json!(false)),
        ("sql", "sql", Value::Null),
    ]
}

/// The status and the body of the console's response.
async fn request(
    client: &ServiceClient,
    method: &str,
    path: &str,
    body: Option<&Value>,
) -> Result<(u16, Value), Stop> {
    let unreachable = |error| {
        Service::CONSOLE
            .mismatch(client, &error)
            .unwrap_or_else(|| format!("the console does not respond: {error}"))
    };
    let response = console_api::request(client, method, path, body, TIMEOUT).await;
    Ok(response.map_err(|error| anyhow!(unreachable(error)))?)
}

fn accepted((status, answer): (u16, Value)) -> Result<Value, Stop> {
    if status != 200 {
        return Err(anyhow!(
            "the console refused the request: {}",
            answer["error"]["message"].as_str().unwrap_or("no reason")
        )
        .into());
    }
    Ok(answer)
}

async fn ask(client: &ServiceClient, method: &str, path: &str, body: Option<&Value>) -> Result<Value, Stop> {
    accepted(request(client, method, path, body).await?)
}

/// A listed board as the files have it; `None` if another user has deleted it since.
async fn stored_entry(client: &ServiceClient, name: &str) -> Result<Option<Value>, Stop> {
    match request(client, "GET", &path_of(name), None).await? {
        (404, _) => Ok(None),
        response => Ok(Some(to_entry(name, &accepted(response)?))),
    }
}

fn path_of(name: &str) -> String {
    format!("/api/boards/{}", encode(name))
}

async fn names(client: &ServiceClient) -> Result<Vec<String>, Stop> {
    let listed = ask(client, "GET", "/api/boards", None).await?;
    Ok(listed["boards"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|board| board["id"].as_str())
        .map(str::to_owned)
        .collect())
}

/// A board of the console's API as the files have it, without defaults.
fn to_entry(name: &str, board: &Value) -> Value {
    let tile = |tile: &Value| {
        let mut entry =
            json!({"title": null, "dialect": (tile["language"] == "streaming").then_some("ksqldb")});
        for (key, own, default) in tile_keys() {
            entry[key] = Some(tile[own].clone()).filter(|value| *value != default).into();
        }
        without_empty(entry)
    };

    without_empty(json!({
        "name": name,
        "title": board["title"].as_str().filter(|title| *title != name),
        "team": board["owner"].as_str().and_then(Principal::group_name),
        "tiles": board["tiles"].as_array().into_iter().flatten().map(tile).collect::<Value>(),
    }))
}

/// The reverse of [`to_entry`], without the owner. The console trims titles.
fn to_board(entry: &Value) -> Value {
    let tile = |entry: &Value| {
        let mut tile =
            json!({"language": if entry["dialect"] == "ksqldb" { "streaming" } else { "postgres" }});
        for (key, own, default) in tile_keys() {
            tile[own] = entry.get(key).cloned().unwrap_or(default);
        }
        tile["title"] = entry["title"].as_str().map(str::trim).into();
        tile
    };

    let title = entry["title"].as_str().or_else(|| entry["name"].as_str()).map(str::trim);
    json!({"title": title, "tiles": entry["tiles"].as_array().into_iter().flatten().map(tile).collect::<Value>()})
}

pub(super) async fn export(export: &mut Export<'_>) -> Result<(), Stop> {
    if !export.has(Service::CONSOLE, "boards", &["boards.yaml"]).await? {
        return Ok(());
    }
    let client = export.cluster.client(Service::CONSOLE, None)?;
    let names = match names(&client).await {
        Ok(names) => names,
        // A console may have another sign-in than the cluster, or no role for the user.
        Err(stop) => {
            export.leave_out(&["boards.yaml"], format!("boards are not exported: {}", cause_of(stop)));
            return Ok(());
        }
    };

    for name in names {
        if !export.selects(&name) {
            continue;
        }
        let Some(entry) = stored_entry(&client, &name).await? else { continue };
        let queries: Vec<&str> =
            entry["tiles"].as_array().into_iter().flatten().filter_map(|tile| tile["sql"].as_str()).collect();
        if queries.iter().any(|query| query.starts_with(HIDDEN)) {
            export.leave_out(
                &["boards.yaml"],
                format!("the board {name} is not exported, since only its owners can see its queries"),
            );
            continue;
        }

        export.queries.extend(queries.iter().flat_map(|query| [*query, "\n"]));
        export.add(Section::Boards, KIND, entry);
    }
    Ok(())
}

pub(super) async fn plan(plan: &mut Plan<'_>) -> Result<(), Stop> {
    if !plan.concerns(Section::Boards, KIND) {
        return Ok(());
    }
    plan.cluster.require(Service::CONSOLE, "boards").await?;
    let client = plan.cluster.client(Service::CONSOLE, None)?;
    let names = names(&client).await?;

    let mut stored = BTreeMap::new();
    for name in plan
        .folder
        .entries(Section::Boards)
        .map(Entry::name)
        .filter(|name| names.iter().any(|known| known == name))
    {
        stored.extend(stored_entry(&client, name).await?.map(|entry| (name, entry)));
    }
    for entry in plan.folder.entries(Section::Boards) {
        if plan.declare(&Key::new(KIND, entry.name()), &entry.place) {
            plan_one(plan, &client, entry, stored.get(entry.name())).await;
        }
    }

    for name in plan.prunable(KIND, &|name| names.iter().any(|known| known == name).then_some(None)) {
        let client = client.clone();
        let path = path_of(&name);
        let work = async move { ask(&client, "DELETE", &path, None).await.map(|_| Done::default()) };
        plan.steps.push(Step::new(Key::new(KIND, &name), Action::Delete, Stage::Boards, work));
    }
    Ok(())
}

async fn plan_one(plan: &mut Plan<'_>, client: &ServiceClient, entry: &Entry, stored: Option<&Value>) {
    let name = entry.name();
    let team = plan.cluster.team(entry.text("team"));
    let mut board = to_board(&entry.fields);

    let mut wanted = board.clone();
    wanted["owner"] = team
        .as_deref()
        .or_else(|| stored?["team"].as_str())
        .map(|team| Principal::group(team).to_string())
        .into();
    let wanted = to_entry(name, &wanted);
    if stored == Some(&wanted) {
        return;
    }

    let path = format!("{}/definition", path_of(name));
    let mut trial = board.clone();
    trial["team"] = plan.validating_team(team.as_deref()).into();
    trial["validateOnly"] = true.into();
    if let Err(stop) = ask(client, "POST", &path, Some(&trial)).await {
        let problem = entry.place.problem(format!("board {name}: {}", cause_of(stop)));
        // A user who may only look cannot even validate.
        (if plan.purpose == Purpose::Compare && !problem.message.contains("tile") {
            &mut plan.notes
        } else {
            &mut plan.problems
        })
        .push(problem);
    }

    board["team"] = team.into();
    let client = client.clone();
    let work = async move { ask(&client, "POST", &path, Some(&board)).await.map(|_| Done::default()) };
    let action = if stored.is_some() { Action::Update } else { Action::Create };
    let details = stored
        .map(|stored| changed_lines(&ottla_manifest::to_yaml(stored), &ottla_manifest::to_yaml(&wanted)));
    plan.steps.push(
        Step::new(Key::new(KIND, name), action, Stage::Boards, work)
            .with_details(details.unwrap_or_default()),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_left_out_and_restored() {
        let entry = json!({"name": "sales", "tiles": [
            {"title": "a", "sql": "select 1"},
            {"title": "b", "dialect": "ksqldb", "view": "map", "seconds": 5, "wide": true, "sql": "SELECT * FROM s;"},
        ]});
        let board = to_board(&entry);

        assert_eq!((&board["title"], &board["tiles"][0]["seconds"]), (&json!("sales"), &json!(10)));
        assert_eq!(to_entry("sales", &board), entry);
    }
}
