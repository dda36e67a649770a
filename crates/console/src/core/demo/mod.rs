//! What the demo consists of: topics, materialized views, and a board. [`shop`] makes its records.

pub(crate) mod shop;

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::board::Tile;
use super::tile_query::Language;

/// The id of its board, which no other board gets.
pub(crate) const BOARD: &str = "demo";
pub(crate) const BOARD_TITLE: &str = "Demo shop";

pub(crate) const PAGE_VIEWS: &str = "demo_page_views";
const ORDERS: &str = "demo_orders";
const PAYMENTS: &str = "demo_payments";
pub(crate) const STOCK: &str = "demo_stock";
const TRUCKS: &str = "demo_trucks";

const MONTH: (&str, &str) = ("retention.ms", "2592000000");

/// A topic with one partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Source {
    pub(crate) name: &'static str,
    pub(crate) config: (&'static str, &'static str),
    pub(crate) definition: Definition,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Definition {
    /// The shop writes it. A stream of its name declares these columns, for both kinds of SQL.
    Stream(&'static str),
    /// A table of streaming SQL with this query fills it.
    Table(&'static str),
    /// A materialized view with this query takes it over.
    View(&'static str),
}

const fn stream(name: &'static str, columns: &'static str) -> Source {
    Source { name, config: MONTH, definition: Definition::Stream(columns) }
}

const fn table(name: &'static str, query: &'static str) -> Source {
    Source { name, config: MONTH, definition: Definition::Table(query) }
}

const fn view(name: &'static str, query: &'static str) -> Source {
    Source { name, config: ("cleanup.policy", "compact"), definition: Definition::View(query) }
}

/// Each comes after those that it reads.
pub(crate) const SOURCES: [Source; 10] = [
    stream(PAGE_VIEWS, "visitor VARCHAR, page VARCHAR"),
    stream(
        ORDERS,
        "id BIGINT, customer VARCHAR, city VARCHAR, product VARCHAR, quantity INT, total DECIMAL(9, 2)",
    ),
    stream(PAYMENTS, "card VARCHAR KEY, order_id BIGINT, amount DECIMAL(9, 2), status VARCHAR"),
    // The stock is the sum of all movements.
    Source {
        config: ("retention.ms", "-1"),
        ..stream(STOCK, "product VARCHAR, quantity INT, reason VARCHAR, order_id BIGINT")
    },
    stream(
        TRUCKS,
        "truck VARCHAR KEY, destination VARCHAR, km_left INT, speed INT, latitude DOUBLE, longitude DOUBLE",
    ),
    table(
        TABLES[0],
        "SELECT status, COUNT(*) AS payments, SUM(amount) AS amount FROM demo_payments \
         WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 2 HOURS, GRACE PERIOD 1 MINUTE) GROUP BY status",
    ),
    table(
        TABLES[1],
        "SELECT card, COUNT(*) AS attempts FROM demo_payments \
         WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 2 HOURS, GRACE PERIOD 1 MINUTE) \
         WHERE status = 'declined' GROUP BY card HAVING COUNT(*) >= 3",
    ),
    view(
        "demo_minutes",
        "select window_start as minute, status, sum(amount) as amount from tumble(demo_payments, _time, interval '1 minute') \
         where _time > now() - interval '2 hours' group by 1, 2",
    ),
    view(
        "demo_top_pages",
        "select page, count(*) as views from demo_page_views where _time > now() - interval '1 hour' \
         group by page order by views desc, page limit 10",
    ),
    // The fraud rule.
    view(
        "demo_suspects",
        "select window_start as minute, card, count(*) as attempts from tumble(demo_payments, _time, interval '1 minute') \
         where status = 'declined' and _time > now() - interval '2 hours' group by 1, 2 having count(*) >= 3",
    ),
];

/// The tables of streaming SQL. The board reads the views, but the queries and boards of release 4a38489d name these.
const TABLES: [&str; 2] = ["demo_sales", "demo_fraud"];

/// The [`checksum`] of each tile of that release.
const OLD_TILES: [&str; 10] = [
    "a25d7cd9", "ba09c748", "9953b284", "0a74caf7", "b13859e3", "22a310bc", "3f2d8840", "d8c22924",
    "91f07c6a", "e42220fb",
];

impl Source {
    pub(crate) const fn is_view(&self) -> bool {
        matches!(self.definition, Definition::View(_))
    }

    pub(crate) fn create_statement(&self) -> String {
        let name = self.name;
        match self.definition {
            Definition::Stream(columns) => {
                format!(
                    "CREATE STREAM IF NOT EXISTS {name} ({columns}) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');"
                )
            }
            Definition::Table(query) => {
                format!(
                    "CREATE TABLE IF NOT EXISTS {name} WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON') AS {query} EMIT CHANGES;"
                )
            }
            Definition::View(query) => format!("create materialized view if not exists {name} as {query}"),
        }
    }
}

/// The name and the kind of what it may have in streaming SQL. Each comes before those that it reads.
pub(crate) fn streams_and_tables() -> impl Iterator<Item = (&'static str, &'static str)> {
    let streams = SOURCES
        .iter()
        .filter(|source| matches!(source.definition, Definition::Stream(_)))
        .map(|source| (source.name, "STREAM"));
    TABLES.into_iter().map(|name| (name, "TABLE")).chain(streams)
}

/// The id of a query in the answer to `DESCRIBE` that the demo has not created.
pub(crate) fn foreign_query(description: &Value) -> Option<&str> {
    let lists = [&description["readQueries"], &description["writeQueries"]];
    let is_own = |id: &str| {
        let table = id.strip_prefix("CTAS_").and_then(|rest| rest.rsplit_once('_'));
        table.is_some_and(|(table, _)| TABLES.iter().any(|name| name.to_uppercase() == table))
    };
    lists
        .into_iter()
        .filter_map(Value::as_array)
        .flatten()
        .filter_map(|query| query["id"].as_str())
        .find(|id| !is_own(id))
}

/// The id, title, view and query of each tile.
const TILES: [(&str, &str, &str, &str); 10] = [
    (
        "demo-orders",
        "Orders, last hour",
        "number",
        "select count(*) as orders from demo_orders\nwhere _time > now() - interval '1 hour'",
    ),
    (
        "demo-revenue",
        "Revenue in €, last hour",
        "number",
        "select sum(total) as revenue from demo_orders\nwhere _time > now() - interval '1 hour'",
    ),
    (
        "demo-visitors",
        "Page views, last minute",
        "number",
        "select count(*) as views from demo_page_views\nwhere _time > now() - interval '1 minute'",
    ),
    (
        "demo-declined",
        "Declines, last hour",
        "number",
        "select count(*) as declined from demo_payments\nwhere _time > now() - interval '1 hour' and status = 'declined'",
    ),
    (
        "demo-sales",
        "Payments per minute, in €",
        "line",
        "select minute, status, amount from demo_minutes\nwhere minute between now() - interval '1 hour' and now() - interval '1 minute' order by 1, 2",
    ),
    (
        "demo-pages",
        "Top ten pages, last hour",
        "bars",
        "select page, views from demo_top_pages order by views desc",
    ),
    (
        "demo-new-orders",
        "New orders",
        "table",
        "select _time as time, customer, product, total from demo_orders\nwhere _time > now() - interval '5 minutes' order by id desc limit 7",
    ),
    (
        "demo-fraud",
        "Fraud: declined three times in a minute",
        "table",
        "select minute, card, attempts from demo_suspects order by minute desc limit 7",
    ),
    (
        "demo-stock",
        "Stock as of a week ago",
        "bars",
        "select product, sum(quantity) as stock from demo_stock\nwhere _time < now() - interval '7 days' group by product order by stock desc",
    ),
    (
        "demo-trucks",
        "Trucks",
        "table",
        "select distinct on (truck) truck, destination, km_left, speed from demo_trucks\nwhere _time > now() - interval '1 minute' order by truck, _time desc",
    ),
];

pub(crate) fn tiles() -> impl Iterator<Item = Tile> {
    TILES.into_iter().map(|(id, title, view, sql)| Tile {
        id: id.to_owned(),
        title: title.to_owned(),
        language: Language::Question,
        sql: sql.to_owned(),
        view,
        seconds: if view == "number" || ["demo-trucks", "demo-new-orders"].contains(&id) { 2 } else { 5 },
        is_wide: false,
    })
}

/// Whether a tile is the demo's, and not one that a user has changed or has pinned to its board.
pub(crate) fn is_own(tile: &Tile) -> bool {
    let is_old =
        tile.language == Language::Streaming && !tile.is_wide && OLD_TILES.contains(&&*checksum(tile));
    is_old || tiles().any(|own| own == *tile)
}

fn checksum(Tile { id, title, view, sql, seconds, .. }: &Tile) -> String {
    hex::encode(&digest(&SHA256, format!("{id}\0{title}\0{view}\0{sql}\0{seconds}").as_bytes()).as_ref()[..4])
}

/// What the demo has created in a cluster. Only this is ever written to or removed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Installation {
    /// The user who started it first.
    pub(crate) owner: Option<String>,
    /// The id of each topic. A user's later topic of the same name has another one.
    pub(crate) topics: BTreeMap<String, String>,
    /// Names the task, on any node, that may write records; none once it is stopped.
    pub(crate) run: Option<String>,
}

impl Installation {
    pub(crate) fn read(value: &Value) -> Option<Self> {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let topics = value["topics"].as_object()?.iter().map(|(name, id)| Some((name.clone(), text(id)?)));
        Some(Self {
            owner: text(&value["owner"]),
            topics: topics.collect::<Option<_>>()?,
            run: text(&value["run"]),
        })
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({"owner": self.owner, "topics": self.topics, "run": self.run})
    }

    /// Whether the cluster has the topic that the demo created. `existing` has the id of each topic.
    pub(crate) fn owns_topic(&self, name: &str, existing: &BTreeMap<String, String>) -> bool {
        self.topics.get(name).is_some_and(|id| existing.get(name) == Some(id))
    }

    /// Whether a stream, table or view with this topic is the demo's. It stays so after a user has deleted the topic, but not once a user has
    /// created another one of that name.
    pub(crate) fn owns_source(&self, name: &str, topic: &str, existing: &BTreeMap<String, String>) -> bool {
        name.eq_ignore_ascii_case(topic)
            && self.topics.contains_key(topic)
            && (self.owns_topic(topic, existing) || !existing.contains_key(topic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tiles_only_read() {
        assert!(tiles().all(|tile| tile.query().is_ok()));
    }

    #[test]
    fn tile_of_an_earlier_release_is_the_demos() {
        let sql = "SELECT ROWTIME, customer, product, total FROM demo_orders EMIT CHANGES;".to_owned();
        let tile = Tile { language: Language::Streaming, sql, seconds: 5, ..tiles().nth(6).unwrap() };
        assert!(is_own(&tile) && !is_own(&Tile { seconds: 6, ..tile }));
    }

    #[test]
    fn changed_tile_is_the_users() {
        assert!(tiles().all(|tile| is_own(&tile)));
        assert!(!tiles().any(|tile| is_own(&Tile { title: "Mine".to_owned(), ..tile })));
    }

    #[test]
    fn queries_of_users_are_foreign() {
        let description =
            |id| json!({"readQueries": [{"id": "CTAS_DEMO_SALES_9"}], "writeQueries": [{"id": id}]});
        assert_eq!(foreign_query(&description("CTAS_DEMO_FRAUD_7")), None);
        for id in ["INSERTQUERY_4", "CTAS_DEMO_SALES_EU_12"] {
            assert_eq!(foreign_query(&description(id)), Some(id));
        }
    }

    #[test]
    fn topic_of_a_user_with_the_same_name_is_not_the_demos() {
        let topics = |id: &str| BTreeMap::from([(ORDERS.to_owned(), id.to_owned())]);
        let demo = Installation { owner: None, topics: topics("a"), run: Some("1".to_owned()) };
        assert_eq!(Installation::read(&demo.to_json()), Some(demo.clone()));
        let owns = |existing| {
            [demo.owns_topic(ORDERS, &existing), demo.owns_source("DEMO_ORDERS", ORDERS, &existing)]
        };
        assert_eq!(
            [topics("a"), topics("b"), BTreeMap::new()].map(owns),
            [[true, true], [false, false], [false, true]]
        );
        assert!(
            !demo.owns_source("MINE", ORDERS, &topics("a"))
                && !demo.owns_source("DEMO_ORDERS", "mine", &topics("a"))
        );
    }
}
