//! OpenSearch and Redis as the targets of a pipeline. Both are the real servers.

use std::any::Any;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{bail, ensure};
use ottla_rival::{Server, ports};
use serde_json::{Value, json};

use super::super::recipes::servers::opensearch_at;
use super::Pipeline;
use super::ends::{Copy, Rows, Target};
use crate::clients::own_or_from_conda;
use crate::http::ask;
use crate::process::execute_ok;
use crate::test_bed::TestBed;

/// Returns the rows of a table, each as a line of JSON.
const READ_HASHES: &str = "
local rows = {}
local columns = cjson.decode(redis.call('hget', 'ottla-table:' .. ARGV[1], 'definition')).columns
for place, key in ipairs(redis.call('keys', ARGV[1] .. ':*')) do
    local row = {}
    for _, column in ipairs(columns) do row[column[1]] = redis.call('hget', key, column[1]) or 'NULL' end
    rows[place] = cjson.encode(row)
end
return rows";

pub(super) struct Store {
    pub(super) address: String,
    port: u16,
    /// The client of Redis; none for OpenSearch.
    client: Option<PathBuf>,
    _server: Box<dyn Any>,
}

impl Store {
    pub(super) fn start(bed: &TestBed, target: Target, dir: &Path) -> anyhow::Result<Self> {
        let [port] = ports::free()?;
        if target == Target::OpenSearch {
            return Ok(Self {
                address: format!("opensearch+http://127.0.0.1:{port}"),
                port,
                client: None,
                _server: opensearch_at(port, dir)?,
            });
        }

        let program = own_or_from_conda(bed.work(), "redis-server", "redis-server=8")?;
        let mut server = Command::new(&program);
        server
            .args([
                "--port",
                &port.to_string(),
                "--bind",
                "127.0.0.1",
                "--save",
                "",
                "--requirepass",
                "secret",
            ])
            .current_dir(dir);
        let server = Box::new(Server::start(server, port, &dir.join("redis.log"))?);
        Ok(Self {
            address: format!("redis://:secret@127.0.0.1:{port}"),
            port,
            client: Some(program.with_file_name("redis-cli")),
            _server: server,
        })
    }

    fn redis(&self, words: &[&str]) -> anyhow::Result<String> {
        let Some(client) = &self.client else { bail!("the store is not Redis") };
        let mut client = Command::new(client);
        client.env("REDISCLI_AUTH", "secret").args(["-e", "-p", &self.port.to_string()]).args(words);
        Ok(execute_ok(client, "")?.stdout)
    }

    pub(super) fn rows(&self, table: &str) -> anyhow::Result<Rows> {
        let documents: Vec<BTreeMap<String, Value>> = if self.client.is_some() {
            self.redis(&["eval", READ_HASHES, "0", table])?
                .trim()
                .lines()
                .map(serde_json::from_str)
                .collect::<Result<_, _>>()?
        } else {
            let (status, found) = ask(self.port, &format!("POST /{table}/_search"), &json!({"size": 1000}))?;
            ensure!(status == 200, "{found}");
            serde_json::from_value(
                found["hits"]["hits"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .map(|hit| hit["_source"].clone())
                    .collect(),
            )?
        };

        let text = |value: Option<&Value>| match value {
            None | Some(Value::Null) => "NULL".to_owned(),
            Some(Value::String(text)) if text.get(10..11) == Some("T") => text.replacen('T', " ", 1),
            Some(Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
        };
        let row = |document: &BTreeMap<_, _>| {
            documents
                .iter()
                .flat_map(BTreeMap::keys)
                .map(|name| (name.clone(), text(document.get(name))))
                .collect()
        };
        Ok(documents.iter().map(row).collect())
    }
}

/// A table that gets no more changes must come back, too.
pub(super) fn flush_redis(pipeline: &mut Pipeline<'_>) -> anyhow::Result<()> {
    pipeline.source.run(&["create table orders (id int primary key); insert into orders values (1), (2)"])?;
    pipeline.create()?;
    pipeline.await_equal(&["orders"])?;
    pipeline.await_calm()?;

    let Copy::Store(store) = &pipeline.copy else { bail!("the copy is in no store") };
    store.redis(&["flushall"])?;
    pipeline.await_equal(&["orders"])?;
    pipeline.await_calm()
}
