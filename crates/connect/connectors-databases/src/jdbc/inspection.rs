//! What can be known of a sink's tables before its first record.

use std::collections::HashMap;

use ottla_connect_core::{RecordCheck, TaskContext, TaskError, is_table_row};

use super::database::limited;
use super::fault::Fault;
use super::feeds::{check_names, check_owner};
use super::pgvector::Extension;
use super::settings::{InsertMode, Settings};
use super::sink::{connect, pgvector};
use super::{change, creation};

/// Logs in, and looks at the tables of the topics that the settings name. Transforms may choose other tables.
pub(super) async fn inspect(mut settings: Settings, context: &TaskContext) -> Result<(), TaskError> {
    let mut database = connect(&mut settings).await?;
    if !settings.vector_fields.is_empty()
        && let Extension::Unusable(remedy) = pgvector(&settings, database.as_mut()).await?
    {
        context.warnings.condition("pgvector", remedy);
    }
    let setting = |key: &str| context.settings.get(key).map_or("", |value| value.trim());
    if !setting("transforms").is_empty() {
        return Ok(());
    }
    let stop = |fault: Fault| TaskError::Stop(fault.into_cause());
    let mut names = HashMap::new();
    for topic in setting("topics").split(',').map(str::trim).filter(|topic| !topic.is_empty()) {
        let Some((name, full_name)) =
            change::table(&settings, &topic.into(), None).map_err(TaskError::Stop)?
        else {
            continue;
        };
        let other = names.insert(name.clone(), full_name.clone()).flatten();
        check_names(&name, other.as_deref(), full_name.as_deref(), "").map_err(stop)?;
        let table = limited(settings.target.timeout, database.table(&name)).await;
        let problem = match table.map_err(|failure| TaskError::retriable(failure.cause))? {
            None if settings.creates_tables => continue,
            None => format!(
                "does not exist, and the task waits for it: create it, or set {}",
                settings.creating_key()
            ),
            Some(table) => {
                check_owner(&table, full_name.as_deref()).map_err(stop)?;
                if settings.insert_mode != InsertMode::Upsert || !table.unique.is_empty() {
                    continue;
                }
                "has no primary key, which insert.mode=upsert requires: add one on the columns of the record's key".to_owned()
            }
        };
        context.warnings.condition(name.to_string(), format!("the table {name} {problem}"));
    }
    Ok(())
}

/// What the sink demands of records, whatever their tables are.
pub(super) fn record_check(settings: Settings) -> RecordCheck {
    Box::new(move |record| match settings.unchosen_mode() {
        Some(problem) if is_table_row(record) && !settings.upserts_by_default(record) => {
            Err(problem.to_owned())
        }
        // If its source copies tables anew, such an event gets a key.
        _ if settings.creates_tables && change::is_event(record) && record.record.key.value.is_null() => {
            Ok(())
        }
        _ => match change::read(&settings, record)? {
            Some(change) if settings.creates_tables => creation::check_names(&settings, &change),
            _ => Ok(()),
        },
    })
}

#[cfg(test)]
mod tests {
    use ottla_connect_data::vector::test_record;

    use super::*;
    use crate::jdbc::settings::test_settings;

    #[test]
    fn fields_that_would_share_a_column_are_refused() {
        let check = |quotes| {
            let settings = test_settings(&[("schema.evolution", "basic"), ("quote.identifiers", quotes)]);
            record_check(settings)(&test_record("1", r#"{"e":"trade","E":123}"#))
        };
        assert!(check("false").unwrap_err().contains("quote.identifiers=true"));
        assert_eq!(check("true"), Ok(()));
    }
}
