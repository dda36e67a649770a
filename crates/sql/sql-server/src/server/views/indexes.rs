//! `CREATE INDEX` and `DROP INDEX`.

use std::time::Duration;

use ottla_service::ChangeKind;
use ottla_sql::state::Order;
use ottla_sql_state::views::{Scan, Shape};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::statements::{audited, invalid, write};
use super::{EXISTS, NO_INDEX, View, ViewCommand, lookups, seen};
use crate::rights::Rights;
use crate::server::engine::Engine;
use crate::server::error::ApiError;

/// Each commit of a view updates all its indexes.
const INDEXES_MAX: usize = 32;
const COLUMNS_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 255;

/// How long a statement waits while some task of the view does not run.
const TASK_TIMEOUT: Duration = Duration::from_secs(30);

/// How long it waits at most.
const BUILD_TIMEOUT: Duration = Duration::from_hours(1);
const POLL: Duration = Duration::from_millis(50);

/// An index that a statement has created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::server) struct Index {
    pub(super) name: String,
    pub(super) columns: Vec<String>,
}

impl Index {
    pub(super) fn fits(&self, shape: &Shape) -> bool {
        self.columns.iter().all(|column| shape.columns.iter().any(|(name, _)| name == column))
    }

    /// No index can refuse a row, so only the view's key makes one unique.
    fn check(&self, shape: &Shape, is_unique: bool) -> Result<(), ApiError> {
        if !(1..=COLUMNS_MAX).contains(&self.columns.len()) || self.name.len() > NAME_BYTES_MAX {
            return Err(invalid(format!(
                "an index must have 1 to {COLUMNS_MAX} columns, and a name of at most {NAME_BYTES_MAX} bytes"
            )));
        }
        if is_unique
            && !shape.key.as_ref().is_some_and(|key| key.iter().all(|column| self.columns.contains(column)))
        {
            let remedy = "omit UNIQUE, or create the view WITH (key = '…')";
            return Err(invalid(format!(
                "a unique index must include all columns of the view's key; {remedy}"
            )));
        }
        Ok(())
    }
}

impl View {
    fn has_index(&self, name: &str) -> bool {
        self.indexes.iter().any(|index| index.name == name)
    }

    /// The name and the columns of each index.
    pub(super) fn indexes_json(&self) -> Value {
        self.indexes.iter().map(|index| json!([index.name, index.columns])).collect()
    }
}

/// The views with an index of this name. Those that the caller may not see do not count, so several can have it.
fn views_with(engine: &Engine, rights: &Rights, index: &str) -> Vec<View> {
    let mut views = engine.views.all();
    views.retain(|view| view.has_index(index) && rights.may_describe(view.name()));
    views
}

fn default_name(view: &str, columns: &[String], is_taken: impl Fn(&str) -> bool) -> String {
    let stem = format!("{view}_{:.32}_idx", columns.join("_"));
    let mut names =
        std::iter::once(stem.clone()).chain((1..u32::MAX).map(|number| format!("{stem}{number}")));
    names.find(|name| !is_taken(name)).unwrap_or_default()
}

pub(super) async fn create(
    engine: &Engine,
    rights: &Rights,
    view: &View,
    body: &Value,
) -> Result<Value, ApiError> {
    rights.require_owner(Some(&view.current.origin), view.name())?;
    let columns: Vec<String> = serde_json::from_value(body["columns"].clone()).unwrap_or_default();
    let is_taken = |name: &str| !views_with(engine, rights, name).is_empty();
    let name =
        body["index"].as_str().map_or_else(|| default_name(view.name(), &columns, is_taken), str::to_owned);
    let index = Index { name, columns };

    index.check(&view.latest().definition().shape, body["unique"] == true)?;
    view.latest().job.circuit().await.map_err(invalid)?.index(&index.columns).map_err(|cause| {
        if index
            .columns
            .iter()
            .all(|column| view.current.definition().shape.columns.iter().any(|(name, _)| name == column))
        {
            invalid(cause.0)
        } else {
            ApiError::new(super::NO_COLUMN, cause.0)
        }
    })?;

    // dbt gives the same index another hash as its name in each run.
    let is_anonymous =
        body["index"].as_str().is_none_or(|name| name.len() == 32 && hex::decode(name).is_ok());
    let equal = view
        .indexes
        .iter()
        .find(|other| other.columns == index.columns && is_anonymous && body["ifNotExists"] == true);
    if let Some(existing) = Some(&index).filter(|index| is_taken(&index.name)).or(equal) {
        let exists = format!("index \"{}\" already exists", existing.name);
        return match body["ifNotExists"] == true {
            true => Ok(json!({ "warnings": [format!("{exists}, skipping")] })),
            false => Err(ApiError::new(EXISTS, exists)),
        };
    }

    let is_due = || match seen(engine, rights, view.name())? {
        now if now.indexes.contains(&index) => Ok(false),
        now if now.latest().id != view.latest().id || is_taken(&index.name) => {
            Err(ApiError::new(EXISTS, format!("{} was changed by a concurrent statement", view.name())))
        }
        now if now.indexes.len() >= INDEXES_MAX => Err(invalid(format!(
            "the view has reached the maximum of {INDEXES_MAX} indexes; remove one with DROP INDEX"
        ))),
        _ => Ok(true),
    };
    let command = ViewCommand::CreateIndex { view: view.name().to_owned(), index: index.clone() };
    let detail = format!("{} ({})", index.name, index.columns.join(", "));
    let event = rights.change_event(ChangeKind::Create, &format!("view/`{}`/index", view.name()), &detail);
    audited(engine, event, Box::pin(write(engine, &command, &is_due))).await?;

    let is_late = body["concurrently"] != true && !until_built(engine, rights, view.name(), &index).await;
    let warning = is_late.then_some(
        "the index exists, but is not built yet; queries use it once all tasks of the view have built it",
    );
    Ok(json!({ "warnings": warning.as_slice() }))
}

/// Returns `false` if it gives up.
async fn until_built(engine: &Engine, rights: &Rights, view: &str, index: &Index) -> bool {
    let scan = Scan {
        index: Some(index.columns.clone()),
        ranges: Vec::new(),
        search: None,
        order: Order::LowestFirst,
        count: 0,
    };
    let request = json!({ "scan": scan.to_json() });
    let start = Instant::now();
    let mut deadline = start + TASK_TIMEOUT;
    while let Some(view) = engine.views.get(view).filter(|view| view.indexes.contains(index)) {
        match lookups::scan(engine, rights, &view.current, &request).await {
            Ok(answer) if answer["rows"].is_array() => break,
            Ok(_) if !index.fits(&view.current.definition().shape) || start.elapsed() > BUILD_TIMEOUT => {
                return false;
            }
            Ok(_) => deadline = Instant::now() + TASK_TIMEOUT,
            Err(_) if Instant::now() > deadline => return false,
            Err(_) => {}
        }
        sleep(POLL).await;
    }
    true
}

pub(super) async fn remove(engine: &Engine, rights: &Rights, body: &Value) -> Result<Value, ApiError> {
    let mut found = Vec::new();
    let mut warnings = Vec::new();
    for index in body["indexes"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        let mut views = views_with(engine, rights, index);
        views.retain(|view| body["name"].as_str().is_none_or(|name| name == view.name()));
        let missing = format!("index \"{index}\" does not exist");
        match &views[..] {
            [] if body["ifExists"] == true => warnings.push(format!("{missing}, skipping")),
            [] => return Err(ApiError::new(NO_INDEX, missing)),
            [view] => {
                rights.require_owner(Some(&view.current.origin), view.name())?;
                found.push((view.name().to_owned(), index));
            }
            _ => {
                return Err(invalid(format!(
                    "several views have an index \"{index}\"; write DROP INDEX name ON view"
                )));
            }
        }
    }

    for (view, index) in found {
        let is_due = || {
            let Some(now) = engine.views.get(&view).filter(|now| now.has_index(index)) else {
                return Ok(false);
            };
            rights.require_owner(Some(&now.current.origin), &view)?;
            Ok(true)
        };
        let command = ViewCommand::DropIndex { view: view.clone(), index: index.to_owned() };
        let event = rights.change_event(ChangeKind::Delete, &format!("view/`{view}`/index"), index);
        audited(engine, event, Box::pin(write(engine, &command, &is_due))).await?;
    }
    Ok(json!({ "warnings": warnings }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_name_is_the_first_free_one() {
        let columns = ["a", "b"].map(str::to_owned);
        assert_eq!(default_name("v", &columns, |_| false), "v_a_b_idx");
        assert_eq!(default_name("v", &columns, |name| name == "v_a_b_idx"), "v_a_b_idx1");
    }

    #[test]
    fn unique_index_needs_the_key() {
        let index = Index { name: "i".to_owned(), columns: ["a", "b"].map(str::to_owned).into() };
        let shape =
            |key: Option<&str>| Shape { key: key.map(|key| vec![key.to_owned()]), ..Shape::default() };
        assert_eq!(
            [Some("b"), Some("c"), None].map(|key| index.check(&shape(key), true).is_ok()),
            [true, false, false]
        );
    }
}
