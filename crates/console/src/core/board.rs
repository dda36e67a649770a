//! Boards and their tiles, and the records of the topic that holds them.
//!
//! The key `board/ID` has a board as JSON, and the key `demo` what the demo has created.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::demo::{self, Installation};
use super::tile_query::{Language, TileQuery};

/// The compacted topic with all boards. It names their owners, so brokers reserve it.
pub(crate) const TOPIC: &str = ottla_gateway::shared::secret_topics::CONSOLE_BOARDS;

pub(crate) const DEMO_KEY: &str = "demo";
const BOARD_KEY: &str = "board/";

const BOARDS_MAX: usize = 200;

/// Each tile of an open board is a query on the node.
const TILES_MAX: usize = 24;

const TITLE_CHARS_MAX: usize = 100;
const SQL_BYTES_MAX: usize = 8 << 10;

const SECONDS_DEFAULT: u64 = 10;
const SECONDS_MAX: u64 = 86_400;

/// The ways to show rows.
const VIEWS: [&str; 5] = ["table", "number", "line", "bars", "map"];

/// A page of tiles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Board {
    pub(crate) title: String,
    /// Who may change it, besides administrators of the cluster; none if it was created without a sign-in. Tiles never run as this user.
    pub(crate) owner: Option<String>,
    pub(crate) tiles: Vec<Tile>,
}

/// A query, and how its rows are shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tile {
    /// Unique in its board.
    pub(crate) id: String,
    pub(crate) title: String,
    pub(crate) language: Language,
    pub(crate) sql: String,
    /// One of [`VIEWS`].
    pub(crate) view: &'static str,
    /// The pause before a query that ends runs again.
    pub(crate) seconds: u64,
    /// Whether it is twice as wide as others of its kind.
    pub(crate) is_wide: bool,
}

/// The content of the topic.
#[derive(Debug, Default)]
pub(crate) struct StoredBoards {
    /// By their ids. An error says why a record is no board.
    pub(crate) boards: BTreeMap<String, Result<Board, String>>,
    pub(crate) demo: Option<Installation>,
}

pub(crate) fn key_of(board: &str) -> String {
    format!("{BOARD_KEY}{board}")
}

impl StoredBoards {
    /// Applies a record. Keys that a later release may add are skipped.
    pub(crate) fn replay(&mut self, key: &[u8], value: Option<&[u8]>) {
        let key = String::from_utf8_lossy(key);
        let value = value.map(|value| serde_json::from_slice::<Value>(value).unwrap_or_default());
        match (key.strip_prefix(BOARD_KEY), value) {
            (Some(id), Some(value)) => drop(self.boards.insert(id.to_owned(), Board::read(&value))),
            (Some(id), None) => drop(self.boards.remove(id)),
            (None, value) if key == DEMO_KEY => self.demo = value.as_ref().and_then(Installation::read),
            (None, _) => {}
        }
    }

    /// The id of a new board, which is part of its address and stays when it is renamed.
    pub(crate) fn new_id(&self, title: &str) -> Result<String, String> {
        self.check_room()?;
        let title = title.to_lowercase();
        let words: Vec<&str> =
            title.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
        let name = if words.is_empty() { "board".to_owned() } else { words.join("-") };
        let (mut id, mut number) = (name.clone(), 1);
        while self.boards.contains_key(&id) || id == demo::BOARD {
            number += 1;
            id = format!("{name}-{number}");
        }
        Ok(id)
    }

    /// Checks the id that a user has chosen for a new board.
    pub(crate) fn check_new_id(&self, id: &str) -> Result<(), String> {
        // Lowercase letters may be more than those of a title, and a number may follow them.
        let has_legal_length = (1..=2 * TITLE_CHARS_MAX).contains(&id.chars().count());
        if !has_legal_length
            || !id.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter))
            || id.starts_with('.')
        {
            return Err(format!(
                "a board name must have at most {} letters, digits, '-', '_' and '.'",
                2 * TITLE_CHARS_MAX
            ));
        }
        self.check_room()
    }

    fn check_room(&self) -> Result<(), String> {
        if self.boards.len() >= BOARDS_MAX {
            return Err(format!("a cluster has at most {BOARDS_MAX} boards; delete one first"));
        }
        Ok(())
    }
}

impl Board {
    /// A board with the `title` of a request, and its `tiles` if it has any.
    pub(crate) fn new(fields: &Map<String, Value>, owner: Option<String>) -> Result<Self, String> {
        const WRONG: &str = "'tiles' must be a list of objects";
        let mut board = Self { title: title(fields)?, owner, tiles: Vec::new() };
        let Some(tiles) = fields.get("tiles") else { return Ok(board) };
        for (index, tile) in tiles.as_array().ok_or(WRONG)?.iter().enumerate() {
            let id = (index + 1).to_string();
            board
                .pin(&id, tile.as_object().ok_or(WRONG)?)
                .map_err(|problem| format!("tile {id}: {problem}"))?;
        }
        Ok(board)
    }

    fn read(value: &Value) -> Result<Self, String> {
        let (Some(fields), Some(tiles)) = (value.as_object(), value["tiles"].as_array()) else {
            return Err("its record has no list of tiles".to_owned());
        };
        let mut board = Self {
            title: title(fields)?,
            owner: value["owner"].as_str().map(str::to_owned),
            tiles: Vec::new(),
        };
        for tile in tiles {
            let fields = tile.as_object().ok_or("a tile must be an object")?;
            board.add(Tile::read(text(fields, "id")?, fields)?)?;
        }
        Ok(board)
    }

    pub(crate) fn to_json(&self) -> Value {
        let tiles: Value = self.tiles.iter().map(Tile::to_json).collect();
        json!({"title": self.title, "owner": self.owner, "tiles": tiles})
    }

    pub(crate) fn add(&mut self, tile: Tile) -> Result<(), String> {
        if self.tiles.len() >= TILES_MAX {
            return Err(format!("a board has at most {TILES_MAX} tiles; remove one, or use another board"));
        }
        self.tiles.push(tile);
        Ok(())
    }

    /// Adds a tile with the fields of a request at the end.
    pub(crate) fn pin(&mut self, id: &str, fields: &Map<String, Value>) -> Result<(), String> {
        self.add(Tile::read(id, fields)?.checked()?)
    }

    /// Replaces the fields of a tile that a request has. `position` moves it, counted from 0.
    pub(crate) fn change(&mut self, index: usize, changes: &Map<String, Value>) -> Result<(), String> {
        let mut fields = self.tiles[index].fields();
        fields.extend(changes.clone());
        let tile = Tile::read(&self.tiles[index].id, &fields)?.checked()?;
        let position = match changes.get("position") {
            Some(position) => position.as_u64().ok_or("'position' must be a non-negative integer")?,
            None => index as u64,
        };
        self.tiles.remove(index);
        self.tiles.insert(position.min(self.tiles.len() as u64) as usize, tile);
        Ok(())
    }
}

impl Tile {
    fn read(id: &str, fields: &Map<String, Value>) -> Result<Self, String> {
        let sql = text(fields, "sql")?;
        if sql.len() > SQL_BYTES_MAX {
            return Err(format!("the query of a tile is limited to {} KiB", SQL_BYTES_MAX >> 10));
        }
        let choice =
            |key: &str, default| if fields.contains_key(key) { text(fields, key) } else { Ok(default) };
        let language = Language::of(choice("language", Language::Streaming.name())?);
        let view = choice("view", VIEWS[0])?;
        let seconds = fields.get("seconds").map_or(Some(SECONDS_DEFAULT), Value::as_u64);
        let seconds = seconds.filter(|seconds| (1..=SECONDS_MAX).contains(seconds));
        Ok(Self {
            id: id.to_owned(),
            title: title(fields)?,
            language: language.ok_or("'language' must be streaming or postgres")?,
            sql: sql.to_owned(),
            view: VIEWS
                .into_iter()
                .find(|known| *known == view)
                .ok_or("'view' must be table, number, line, bars or map")?,
            seconds: seconds
                .ok_or_else(|| format!("'seconds' must be an integer from 1 to {SECONDS_MAX}"))?,
            is_wide: fields
                .get("isWide")
                .map_or(Some(false), Value::as_bool)
                .ok_or("'isWide' must be true or false")?,
        })
    }

    /// Tells the author at once what the viewers would be told.
    fn checked(self) -> Result<Self, String> {
        self.query().map(|_| self)
    }

    /// What it runs, unless that would do more than read.
    pub(crate) fn query(&self) -> Result<TileQuery, String> {
        TileQuery::read(self.language, &self.sql)
    }

    fn fields(&self) -> Map<String, Value> {
        let fields = [
            ("id", json!(self.id)),
            ("title", json!(self.title)),
            ("language", json!(self.language.name())),
            ("sql", json!(self.sql)),
            ("view", json!(self.view)),
            ("seconds", json!(self.seconds)),
            ("isWide", json!(self.is_wide)),
        ];
        fields.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }

    fn to_json(&self) -> Value {
        self.fields().into()
    }
}

fn text<'a>(fields: &'a Map<String, Value>, key: &str) -> Result<&'a str, String> {
    fields.get(key).and_then(Value::as_str).ok_or_else(|| format!("'{key}' must be a string"))
}

/// The title of a board or a tile.
pub(crate) fn title(fields: &Map<String, Value>) -> Result<String, String> {
    let title = text(fields, "title")?.trim();
    if !(1..=TITLE_CHARS_MAX).contains(&title.chars().count()) {
        return Err(format!("a title must have 1 to {TITLE_CHARS_MAX} characters"));
    }
    Ok(title.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(value: &Value) -> &Map<String, Value> {
        value.as_object().unwrap()
    }

    fn board(ids: &[&str]) -> Board {
        let mut board = Board { title: "Shop".to_owned(), owner: Some("ann".to_owned()), tiles: Vec::new() };
        for id in ids {
            board.pin(id, fields(&json!({"title": id, "sql": "SELECT * FROM a;"}))).unwrap();
        }
        board
    }

    #[test]
    fn last_record_of_a_board_counts() {
        let mut stored = StoredBoards::default();
        for (key, value) in [
            ("board/shop", Some(board(&["a"]).to_json())),
            ("board/shop", Some(board(&["a", "b"]).to_json())),
            ("board/old", Some(board(&[]).to_json())),
            ("board/old", None),
            ("board/broken", Some(json!({"title": "x"}))),
            ("later/x", Some(json!(1))),
        ] {
            stored.replay(key.as_bytes(), value.map(|value| value.to_string()).as_deref().map(str::as_bytes));
        }
        let broken = Err("its record has no list of tiles".to_owned());
        assert_eq!(
            stored.boards,
            [("broken".into(), broken), ("shop".into(), Ok(board(&["a", "b"])))].into()
        );
    }

    #[test]
    fn stored_tile_that_writes_is_shown_but_has_no_query() {
        let record = json!({"title": "x", "tiles": [{"id": "a", "title": "a", "sql": "DROP STREAM a;"}]});
        assert!(Board::read(&record).unwrap().tiles[0].query().unwrap_err().contains("is read-only"));
    }

    #[test]
    fn new_board_takes_all_its_tiles_or_none() {
        let new = |tiles: Value| Board::new(fields(&json!({"title": "x", "tiles": tiles})), None);
        let map = json!({"title": "a", "view": "map", "language": "postgres", "sql": "select 1"});
        let board = new(json!([map, map])).unwrap();
        assert_eq!(board.to_json()["tiles"][1]["language"], "question");
        assert_eq!(Board::read(&board.to_json()), Ok(board));
        let refusal = new(json!([map, {"title": "b", "sql": "DROP STREAM a;"}])).unwrap_err();
        assert!(refusal.starts_with("tile 2: a tile is read-only"), "{refusal}");
        assert!(new(map).is_err());
    }

    #[test]
    fn ids_come_from_titles_and_are_new() {
        let mut stored = StoredBoards::default();
        stored.boards.insert("sales-köln".to_owned(), Ok(board(&[])));
        let ids = ["Sales / Köln!", "Q4", "../", "Demo"].map(|title| stored.new_id(title).unwrap());
        assert_eq!(ids, ["sales-köln-2", "q4", "board", "demo-2"]);
    }

    #[test]
    fn chosen_id_is_part_of_an_address() {
        let is_legal = |id| StoredBoards::default().check_new_id(id).is_ok();
        assert_eq!(
            ["pay.sales-köln", "", "..", "a/b", "a b"].map(is_legal),
            [true, false, false, false, false]
        );
    }

    #[test]
    fn tiles_are_renamed_and_moved() {
        let mut board = board(&["a", "b", "c"]);
        board.change(2, fields(&json!({"position": 0, "title": " First ", "id": "other"}))).unwrap();
        board.change(1, fields(&json!({"position": 99}))).unwrap();
        let tiles: Vec<_> = board.tiles.iter().map(|tile| (&*tile.id, &*tile.title)).collect();
        assert_eq!(tiles, [("c", "First"), ("b", "b"), ("a", "a")]);
    }

    #[test]
    fn wrong_change_leaves_the_board() {
        for wrong in [
            json!({"sql": "DROP STREAM a;"}),
            json!({"sql": format!("SELECT {} FROM a;", "x".repeat(SQL_BYTES_MAX))}),
            json!({"title": " "}),
            json!({"view": "pie"}),
            json!({"language": "python"}),
            json!({"seconds": 0}),
            json!({"position": -1}),
        ] {
            let mut changed = board(&["a"]);
            assert!(changed.change(0, fields(&wrong)).is_err(), "{wrong}");
            assert_eq!(changed, board(&["a"]));
        }
    }

    #[test]
    fn full_board_takes_no_tile() {
        let refusal = board(&["a"; TILES_MAX]).pin("b", fields(&json!({"title": "b", "sql": "SELECT 1"})));
        assert!(refusal.unwrap_err().starts_with("a board has at most 24 tiles"));
    }
}
