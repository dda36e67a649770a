//! The changes of a table reach a topic, and another table from there.

use std::thread;

use anyhow::{Context, ensure};
use ottla_rival::{Database, Kind};

use super::history::replay;
use super::node::Node;
use crate::process::until;
use crate::report::Report;

/// The topic, which a transform gives this name.
const TOPIC: &str = "orders";

/// Each change raises the version of its row by one.
const TABLE: &str = "\
create table orders (id serial primary key, version int default 1, price numeric(10,2) default 1.10, note text);
insert into orders (note) values ('first'), ('second'), (null);";

/// Rows that exist before the connector.
const SNAPSHOT: usize = 3;

/// Rows that are written for each time that the node is killed.
const ROWS: usize = 300;

/// How many rows are in the table or in its copy, but not in both.
const DIFFERENCE: &str = "\
with a as (select id, version, price, note from orders), b as (select id, version, price, note from copies)
select count(*) from ((table a except table b) union all (table b except table a)) as different;";

pub(super) fn check(report: &mut Report, node: &mut Node<'_>) -> anyhow::Result<()> {
    let database = Database::start(Kind::Postgres)?;
    database.run(TABLE)?;
    let captures =
        report.check("PostgreSQL: the rows of a table are in a topic that a transform names", || {
            let settings = [
                "debezium-postgres",
                "--with-schemas",
                "table.include.list=public.orders",
                "transforms=name",
                "transforms.name.type=org.apache.kafka.connect.transforms.RegexRouter",
                r"transforms.name.regex=shop\.public\.(.*)",
                "transforms.name.replacement=$1",
            ];
            create(node, "shop", &settings, &database.settings())?;
            until(|| Ok(node.changes(TOPIC)?.lines().count() >= SNAPSHOT))?;
            let found = node.changes(TOPIC)?;
            let first = r#""after":{"id":1,"version":1,"price":1.10,"note":"first"}"#;
            ensure!(found.contains(first) && found.contains(r#""op":"r""#), "{first} is missing in {found}");
            replay(&found).map(drop)
        });
    if !captures {
        return Ok(());
    }
    report.check("PostgreSQL: each change once, with kill -9 of the node", || {
        // Each kill has a load of its own, since one for all could end before the last restart.
        for round in 0..node.kills() {
            let before = node.changes(TOPIC)?.lines().count();
            thread::scope(|scope| {
                let load = scope.spawn(|| database.run(&load(round * ROWS + 1, (round + 1) * ROWS)));
                until(|| Ok(node.changes(TOPIC)?.lines().count() > before + ROWS / 2))?;
                node.kill()?;
                node.start_again()?;
                load.join().map_err(|_| anyhow::anyhow!("the load panicked"))?
            })?;
        }
        until_equal(&database, node, SNAPSHOT + ROWS * node.kills())
    });
    report.check("JDBC: another table becomes equal, with updates and deletes", || {
        let settings = [
            "jdbc",
            "topics=orders",
            "collection.name.format=copies",
            "insert.mode=upsert",
            "primary.key.mode=record_key",
            "delete.enabled=true",
        ];
        create(node, "copy", &settings, &database.jdbc_settings())?;
        until(|| Ok(database.run("select to_regclass('copies') is not null;")?.trim() == "t"))?;
        until_copied(&database)?;
        database.run(
            "update orders set version = version + 1, note = 'it''s \"new\"', price = -0.05 where id = 2;
             delete from orders where id = 3;
             insert into orders (note) values ('last');",
        )?;
        until_copied(&database)
    });
    Ok(())
}

fn create(node: &Node<'_>, name: &str, settings: &[&str], address: &[String]) -> anyhow::Result<()> {
    let address = address.iter().map(String::as_str);
    let words: Vec<&str> = settings.iter().copied().chain(address).collect();
    node.connectors.create(name, &words)
}

/// Writes and updates each row in transactions of its own, and deletes each third one.
fn load(first: usize, last: usize) -> String {
    format!(
        "do $$ begin
           for n in {first}..{last} loop
             insert into orders (note) values ('row ' || n);
             commit;
             update orders set version = version + 1, price = n / 100.0 where note = 'row ' || n;
             update orders set version = version + 1 where id = 1;
             commit;
             if n % 3 = 0 then delete from orders where note = 'row ' || n; end if;
             commit;
             perform pg_sleep(0.005);
           end loop;
         end $$;"
    )
}

fn until_copied(database: &Database) -> anyhow::Result<()> {
    let copied = until(|| Ok(database.run(DIFFERENCE)?.trim() == "0"));
    copied.with_context(|| match database.run(DIFFERENCE) {
        Ok(count) => format!("{} rows of the copy differ", count.trim()),
        Err(error) => format!("{error:#}"),
    })
}

/// Waits until the changes in the topic lead to the rows of the table. `count` rows were written to it.
fn until_equal(database: &Database, node: &Node<'_>, count: usize) -> anyhow::Result<()> {
    let written = database.run("select id, version from orders order by id;")?;
    let mut found = String::new();
    let is_equal = until(|| {
        let history = replay(&node.changes(TOPIC)?)?;
        found = history.rows().iter().map(|(id, version)| format!("{id}|{version}\n")).collect();
        Ok(history.len() == count && found == written)
    });
    is_equal.with_context(|| format!("the changes lead to\n{found}in place of\n{written}"))
}
