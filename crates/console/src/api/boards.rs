//! Lists, creates and changes boards and their tiles. All users of the console see all boards, with their statements.

use ottla_registry::api::Request;
use ottla_service::random_text;
use serde_json::{Value, json};

use super::board_topic::{self, may_change, need_owner};
use super::{Answer, Context, reply};
use crate::core::board::{self, Board, key_of};
use crate::server::error::ApiError;

pub(super) async fn list(context: &Context) -> Answer {
    let stored = board_topic::read(context).await?;
    let summary = |(id, board): (&String, &Result<Board, String>)| match board {
        Ok(board) => {
            json!({"id": id, "title": board.title, "owner": board.owner, "tiles": board.tiles.len()})
        }
        Err(_) => json!({"id": id, "title": id, "owner": null, "tiles": null}),
    };
    Ok(reply(&json!({"boards": stored.boards.iter().map(summary).collect::<Value>()})))
}

pub(super) async fn show(context: &Context, id: &str) -> Answer {
    let board = find(context, id).await?;
    let mut shown = board.to_json();
    shown["mayChange"] = (context.sees_all && may_change(context, board.owner.as_deref()).await?).into();
    Ok(reply(&shown))
}

pub(super) async fn find(context: &Context, id: &str) -> Result<Board, ApiError> {
    let board = board_topic::read(context).await?.boards.remove(id).ok_or_else(|| no_board(id))?;
    board.map_err(|problem| ApiError::new(500, format!("the board {id} cannot be read: {problem}")))
}

fn no_board(id: &str) -> ApiError {
    ApiError::not_found(format!("there is no board {id}"))
}

/// `{"title": "Sales"}`, and optionally `tiles` with the fields of [`pin`]. The response has the `id`.
pub(super) async fn create(context: &Context, request: &Request) -> Answer {
    let board = Board::new(&request.object()?, context.user.clone()).map_err(ApiError::bad_request)?;
    let _turn = context.services.board_changes.lock().await;
    let id = board_topic::read(context).await?.new_id(&board.title).map_err(ApiError::bad_request)?;
    board_topic::write(context, &key_of(&id), Some(board.to_json())).await?;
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
    index.ok_or_else(|| ApiError::not_found("the board has no such tile any more"))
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
