//! `ksql.queries.file`: statements that run at the start. Those that ran at an earlier start are skipped.

use std::path::Path;
use std::time::Duration;

use ottla_service::Caller;
use ottla_sql::parser::ast::{IfTaken, Statement};
use ottla_sql::parser::{Parsed, Variables, expand, parse_all};

use super::engine::Engine;
use super::statements::{self, Request};

/// How long to wait for Kafka.
const START_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs the statements of a file, up to the first that fails. Errors are logged.
pub(super) async fn run(engine: &Engine, file: &Path) {
    let name = file.display();
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) => return tracing::error!(%error, "cannot read {name} (ksql.queries.file)"),
    };
    let text = match expand(&text, &mut Variables::new()) {
        Ok(text) => text,
        Err(error) => return tracing::error!("{name}: {}", error.with_place(&text)),
    };
    let statements = match parse_all(&text) {
        Ok(statements) => statements,
        Err(error) => return tracing::error!("{name}: {}", error.with_place(&text)),
    };
    if !engine.until_ready(START_TIMEOUT).await {
        return tracing::error!("cannot run the statements of {name}: Kafka is not reachable");
    }
    let rights = engine.rights(&Caller::local_anonymous());
    let mut request = Request::default();
    for parsed in statements.into_iter().filter(|parsed| !has_run(engine, parsed)) {
        match &parsed.statement {
            Statement::Set { name, value } => {
                request.properties.insert(name.clone(), value.clone());
                continue;
            }
            Statement::Unset(name) => {
                request.properties.remove(name);
                continue;
            }
            _ => request.text = parsed.text,
        }
        if let Err(error) = statements::run(engine, &rights, request.clone()).await {
            return tracing::error!("{name}: {error}: {}", request.text);
        }
    }
    tracing::info!("the statements of {name} have run");
}

/// Whether the statement ran at an earlier start.
fn has_run(engine: &Engine, parsed: &Parsed) -> bool {
    let catalogue = engine.catalogue.lock();
    match &parsed.statement {
        Statement::CreateSource(create) if create.if_taken != IfTaken::Replace => {
            catalogue.sources.contains_key(&create.name.text)
        }
        Statement::CreateAs(create) => catalogue.sources.contains_key(&create.name.text),
        Statement::CreateType { name, .. } => catalogue.types.contains_key(name),
        Statement::InsertSelect { .. } => {
            catalogue.queries.values().any(|query| query.statement == parsed.text)
        }
        _ => false,
    }
}
