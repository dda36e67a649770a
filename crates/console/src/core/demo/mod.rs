//! What the demo consists of: topics, streams and tables, and a board. [`shop`] makes its records.

pub(crate) mod shop;

use std::collections::BTreeMap;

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

/// A topic with one partition, and the stream or table of the same name.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Source {
    pub(crate) name: &'static str,
    pub(crate) config: (&'static str, &'static str),
    definition: Definition,
}

#[derive(Debug, Clone, Copy)]
enum Definition {
    /// A stream with these columns.
    Stream(&'static str),
    /// A table that this query fills.
    Table(&'static str),
}

const fn stream(name: &'static str, columns: &'static str) -> Source {
    Source { name, config: MONTH, definition: Definition::Stream(columns) }
}

const fn table(name: &'static str, query: &'static str) -> Source {
    Source { name, config: MONTH, definition: Definition::Table(query) }
}

/// Each comes after those that it reads.
pub(crate) const SOURCES: [Source; 7] = [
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
        "demo_sales",
        "SELECT status, COUNT(*) AS payments, SUM(amount) AS amount FROM demo_payments \
         WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 2 HOURS, GRACE PERIOD 1 MINUTE) GROUP BY status",
    ),
    // The fraud rule.
    table(
        "demo_fraud",
        "SELECT card, COUNT(*) AS attempts FROM demo_payments \
         WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 2 HOURS, GRACE PERIOD 1 MINUTE) \
         WHERE status = 'declined' GROUP BY card HAVING COUNT(*) >= 3",
    ),
];

impl Source {
    pub(crate) fn create_statement(&self) -> String {
        let name = self.name;
        let with = format!("WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON')");
        match self.definition {
            Definition::Stream(columns) => format!("CREATE STREAM IF NOT EXISTS {name} ({columns}) {with};"),
            Definition::Table(query) => {
                format!("CREATE TABLE IF NOT EXISTS {name} {with} AS {query} EMIT CHANGES;")
            }
        }
    }

    pub(crate) fn drop_statement(&self) -> String {
        match self.definition {
            Definition::Stream(_) => format!("DROP STREAM IF EXISTS {};", self.name),
            Definition::Table(_) => format!("DROP TABLE IF EXISTS {};", self.name),
        }
    }
}

/// The id of a query in the answer to `DESCRIBE` that the demo has not created.
pub(crate) fn foreign_query(description: &Value) -> Option<&str> {
    let lists = [&description["readQueries"], &description["writeQueries"]];
    let is_own = |id: &str| {
        let table = id.strip_prefix("CTAS_").and_then(|rest| rest.rsplit_once('_'));
        table.is_some_and(|(table, _)| SOURCES.iter().any(|source| source.name.to_uppercase() == table))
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
        "SELECT COUNT(*) AS orders FROM demo_orders\nWHERE ROWTIME > NOW() - INTERVAL '1 hour';",
    ),
    (
        "demo-revenue",
        "Revenue in €, last hour",
        "number",
        "SELECT SUM(total) AS revenue FROM demo_orders\nWHERE ROWTIME > NOW() - INTERVAL '1 hour';",
    ),
    (
        "demo-visitors",
        "Page views, last minute",
        "number",
        "SELECT COUNT(*) AS views FROM demo_page_views\nWHERE ROWTIME > NOW() - INTERVAL '1 minute';",
    ),
    (
        "demo-declined",
        "Declines, last hour",
        "number",
        "SELECT COUNT(*) AS declined FROM demo_payments\nWHERE status = 'declined' AND ROWTIME > NOW() - INTERVAL '1 hour';",
    ),
    (
        "demo-sales",
        "Payments per minute, in €",
        "line",
        "SELECT WINDOWSTART, status, amount FROM demo_sales\n\
         WHERE WINDOWSTART > UNIX_TIMESTAMP() - 3600000 AND WINDOWEND < UNIX_TIMESTAMP();",
    ),
    (
        "demo-pages",
        "Top ten pages, last hour",
        "bars",
        "SELECT page, COUNT(*) AS views FROM demo_page_views\nWHERE ROWTIME > NOW() - INTERVAL '1 hour'\n\
         GROUP BY page ORDER BY views DESC LIMIT 10;",
    ),
    (
        "demo-new-orders",
        "New orders",
        "table",
        "SELECT ROWTIME, customer, product, total FROM demo_orders EMIT CHANGES;",
    ),
    (
        "demo-fraud",
        "Fraud: declined three times in a minute",
        "table",
        "SELECT WINDOWSTART, card, attempts FROM demo_fraud\nORDER BY WINDOWSTART DESC LIMIT 7;",
    ),
    (
        "demo-stock",
        "Stock as of a week ago",
        "bars",
        "SELECT product, SUM(quantity) AS stock FROM demo_stock\nWHERE ROWTIME < NOW() - INTERVAL '7 days'\n\
         GROUP BY product ORDER BY stock DESC;",
    ),
    (
        "demo-trucks",
        "Trucks",
        "table",
        "SELECT truck, LATEST_BY_OFFSET(destination) AS destination,\n  LATEST_BY_OFFSET(km_left) AS km_left, LATEST_BY_OFFSET(speed) AS speed\n\
         FROM demo_trucks WHERE ROWTIME > NOW() - INTERVAL '1 minute'\nGROUP BY truck ORDER BY truck;",
    ),
];

pub(crate) fn tiles() -> impl Iterator<Item = Tile> {
    TILES.into_iter().map(|(id, title, view, sql)| Tile {
        id: id.to_owned(),
        title: title.to_owned(),
        language: Language::Streaming,
        sql: sql.to_owned(),
        view,
        seconds: if view == "number" || id == "demo-trucks" { 2 } else { 5 },
        is_wide: false,
    })
}

/// Whether a tile is the demo's, and not one that a user has changed or has pinned to its board.
pub(crate) fn is_own(tile: &Tile) -> bool {
    tiles().any(|own| own == *tile)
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

    /// Whether a stream or table over this topic is the demo's. It stays so after a user has deleted the topic, but not once a user has
    /// created another one of that name.
    pub(crate) fn owns_source(&self, name: &str, topic: &str, existing: &BTreeMap<String, String>) -> bool {
        name == topic.to_uppercase()
            && self.topics.contains_key(topic)
            && (self.owns_topic(topic, existing) || !existing.contains_key(topic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tiles_only_read() {
        let live: Vec<String> =
            tiles().filter(|tile| tile.query().unwrap().is_live).map(|tile| tile.id).collect();
        assert_eq!(live, ["demo-new-orders"]);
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
