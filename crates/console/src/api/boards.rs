//! Lists, creates and changes boards and their tiles. A team's boards are for its members. With ACLs, only owners and
//! administrators see statements.

use ottla_registry::api::Request;
use ottla_service::{Principal, random_text};
use serde_json::{Map, Value, json};

use super::board_topic::{self, may_change, need_owner};
use super::{Answer, Context, reply};
use crate::core::board::{self, Board, key_of};
use crate::core::roles::Role;
use crate::server::error::ApiError;

pub(super) async fn list(context: &Context) -> Answer {
    let stored = board_topic::read(context).await?;
    let summary = |(id, board): (&String, &Result<Board, String>)| match board {
        Ok(board) => {
            json!({"id": id, "title": board.title, "owner": board.owner, "tiles": board.tiles.len()})
        }
        Err(_) => json!({"id": id, "title": id, "owner": null, "tiles": null}),
    };
    Ok(reply(
        &json!({"boards": stored.boards.iter().filter(|(_, board)| !board.as_ref().is_ok_and(|board| is_hidden(context, board))).map(summary).collect::<Value>()}),
    ))
}

pub(super) async fn show(context: &Context, id: &str) -> Answer {
    let board = find(context, id).await?;
    let mut shown = board.to_json();
    if !sees_statements(context, &board) {
        shown["tiles"]
            .as_array_mut()
            .into_iter()
            .flatten()
            .for_each(|tile| tile["sql"] = "-- Only the board's owners see its statements.".into());
    }
    shown["mayChange"] =
        (context.role >= Some(Role::Develop) && may_change(context, board.owner.as_deref()).await?).into();
    Ok(reply(&shown))
}

pub(super) async fn find(context: &Context, id: &str) -> Result<Board, ApiError> {
    let board = board_topic::read(context).await?.boards.remove(id).ok_or_else(|| no_board(id))?;
    let board =
        board.map_err(|problem| ApiError::new(500, format!("the board {id} cannot be read: {problem}")))?;
    if is_hidden(context, &board) { Err(no_board(id)) } else { Ok(board) }
}

/// A statement has the names of topics, and values in its conditions.
pub(super) fn sees_statements(context: &Context, board: &Board) -> bool {
    let Some((cluster, caller)) = context.services.cluster.as_ref().zip(context.access.caller.as_ref())
    else {
        return true;
    };
    board.owner.is_none()
        || board_topic::is_owner(context, board.owner.as_deref())
        || cluster.is_administrator(caller)
}

fn is_hidden(context: &Context, board: &Board) -> bool {
    board.owner.as_deref().and_then(Principal::group_name).is_some() && !sees_statements(context, board)
}

fn no_board(id: &str) -> ApiError {
    ApiError::not_found(format!("there is no board {id}"))
}

/// `{"title": "Sales"}`, and optionally a `team` as its owner, and `tiles` with the fields of [`pin`]. The response has the `id`.
pub(super) async fn create(context: &Context, request: &Request) -> Answer {
    let fields = request.object()?;
    let owner = named_team(context, &fields)?.or_else(|| context.user.clone());
    let board = Board::new(&fields, owner).map_err(ApiError::bad_request)?;
    let _turn = context.services.board_changes.lock().await;
    let id = board_topic::read(context).await?.new_id(&board.title).map_err(ApiError::bad_request)?;
    board_topic::write(context, &key_of(&id), Some(board.to_json())).await?;
    Ok(reply(&json!({"id": id})))
}

/// The principal of the request's `team`, for which the user may act.
fn named_team(context: &Context, fields: &Map<String, Value>) -> Result<Option<String>, ApiError> {
    let Some(team) = fields.get("team").and_then(Value::as_str).filter(|team| !team.is_empty()) else {
        return Ok(None);
    };

    let owner = Principal::group(team).to_string();
    let caller = context.services.cluster.as_ref().zip(context.access.caller.as_ref());
    let is_administrator =
        caller.is_some_and(|(cluster, caller)| cluster.has_acls() && cluster.is_administrator(caller));
    if !is_administrator && !board_topic::is_owner(context, Some(&owner)) {
        return Err(ApiError::new(403, format!("you are not a member of the team {team}")));
    }
    Ok(Some(owner))
}

/// Creates or replaces the board with this id, so that a deployment can repeat it. The body is that of [`create`]. With
/// `"validateOnly": true`, nothing is stored.
pub(super) async fn define(context: &Context, id: &str, request: &Request) -> Answer {
    let fields = request.object()?;
    let team = named_team(context, &fields)?;

    let _turn = context.services.board_changes.lock().await;
    let mut stored = board_topic::read(context).await?;
    let owner = match stored.boards.remove(id) {
        Some(old) => {
            let owner = old.ok().and_then(|old| old.owner);
            need_owner(context, owner.as_deref(), "the board").await?;
            team.or(owner)
        }
        None => {
            stored.check_new_id(id).map_err(ApiError::bad_request)?;
            team.or_else(|| context.user.clone())
        }
    };

    let board = Board::new(&fields, owner).map_err(ApiError::bad_request)?;
    if fields.get("validateOnly") != Some(&Value::Bool(true)) {
        board_topic::write(context, &key_of(id), Some(board.to_json())).await?;
    }
    Ok(reply(&json!({"id": id})))
}

/// `{"title": "Sales"}`
pub(super) async fn rename(context: &Context, id: &str, request: &Request) -> Answer {
    let title = board::title(&request.object()?).map_err(ApiError::bad_request)?;
    let rename = |board: &mut Board| {
        board.title = title;
        Ok(json!({}))
    };
    change(context, id, rename).await
}

/// Also deletes a board that cannot be read.
pub(super) async fn delete(context: &Context, id: &str) -> Answer {
    let _turn = context.services.board_changes.lock().await;
    let board = board_topic::read(context).await?.boards.remove(id).ok_or_else(|| no_board(id))?;
    need_owner(context, board.ok().and_then(|board| board.owner).as_deref(), "the board").await?;
    board_topic::write(context, &key_of(id), None).await?;
    Ok(reply(&json!({})))
}

/// `{"title": "Orders", "sql": "SELECT …", "language": "streaming", "view": "table", "seconds": 10, "isWide": false}`, of which the first
/// two are required. The response has the `id` of the tile.
pub(super) async fn pin(context: &Context, id: &str, request: &Request) -> Answer {
    let (fields, tile) = (request.object()?, random_text::<6>());
    let pin = |board: &mut Board| {
        board.pin(&tile, &fields).map_err(ApiError::bad_request)?;
        Ok(json!({"id": tile}))
    };
    change(context, id, pin).await
}

/// Any of the fields of [`pin`], and `position`.
pub(super) async fn change_tile(context: &Context, id: &str, tile: &str, request: &Request) -> Answer {
    let fields = request.object()?;
    let edit = |board: &mut Board| {
        board.change(index_of(board, tile)?, &fields).map_err(ApiError::bad_request)?;
        Ok(json!({}))
    };
    change(context, id, edit).await
}

pub(super) async fn remove_tile(context: &Context, id: &str, tile: &str) -> Answer {
    let remove = |board: &mut Board| {
        board.tiles.remove(index_of(board, tile)?);
        Ok(json!({}))
    };
    change(context, id, remove).await
}

fn index_of(board: &Board, tile: &str) -> Result<usize, ApiError> {
    let index = board.tiles.iter().position(|known| known.id == tile);
    index.ok_or_else(|| ApiError::not_found("the tile no longer exists on this board"))
}

/// Edits the board as it is now, so that a page that is out of date undoes no change of another user.
async fn change(
    context: &Context,
    id: &str,
    edit: impl FnOnce(&mut Board) -> Result<Value, ApiError>,
) -> Answer {
    let _turn = context.services.board_changes.lock().await;
    let mut board = find(context, id).await?;
    need_owner(context, board.owner.as_deref(), "the board").await?;
    let answer = edit(&mut board)?;
    board_topic::write(context, &key_of(id), Some(board.to_json())).await?;
    Ok(reply(&answer))
}
