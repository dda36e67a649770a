//! What the connector does when a user validates, creates or deletes it.

use ottla_connect_core::{Checks, TaskContext, TaskError, Work};

use super::catalog::{self, text};
use super::conditions::conditions;
use super::identity_trigger;
use super::keys::without_effect;
use super::pgoutput::Identity;
use super::prepare::{examine, open, refuse_unreadable};
use super::publication::{self, Publication, inserts_name};
use super::settings::Settings;
use super::source::drop_slot;
use crate::databases::postgres::{Connection, literal, quoted};

pub(super) const CHECKS: Checks = Checks {
    without_effect: |values| without_effect(values).into_iter().map(str::to_owned).collect(),
    inspect: Some(inspect),
    drop_resources: Some(drop_resources),
    ..Checks::NONE
};

/// Finds what a start would find, and changes nothing.
fn inspect(context: TaskContext) -> Work<'static, ()> {
    Box::pin(async move {
        let mut settings = Settings::of_task(&context)?;
        let mut queries = open(&settings).await?;
        let (server, mut survey) = Box::pin(examine(&mut queries, &mut settings)).await?;
        let plan = server.plan(&settings, None, None).map_err(TaskError::Stop)?;
        for table in survey.tables.values_mut().filter(|table| table.is_wanted) {
            if let Some(identity) =
                settings.identities.wanted(&table.full_name()).filter(|wanted| *wanted != table.identity)
            {
                table.has_identity = match identity {
                    Identity::Default => !table.facts.primary_key.is_empty(),
                    other => other != Identity::Nothing,
                };
                table.identity = identity;
            }
        }
        let gaining: Vec<_> =
            publication::without_identity(&survey, &settings, &server).iter().map(|table| table.id).collect();
        for table in survey.tables.values_mut().filter(|table| gaining.contains(&table.id)) {
            (table.identity, table.has_identity) = (Identity::Full, true);
            if !settings.events.anew.is_pipeline {
                let name = table.full_name();
                let text = format!(
                    "{name} has no key, so the connector sets its REPLICA IDENTITY to FULL, to capture updates and deletes. With \
                     ottla.snapshot.anew=off, or source-defaults in ottla.legacy, the table is not modified"
                );
                settings.warnings.condition(format!("full-identity:{name}"), text);
            }
        }
        if settings.events.anew.is_pipeline && settings.streams() && server.slot.is_none() {
            check_retention(&mut queries, &settings).await?;
        }
        // A connector whose slot exists has most likely read its tables already.
        if plan.has_snapshot && server.slot.is_none() {
            refuse_unreadable(&survey, &settings)?;
        }
        if settings.streams() {
            (_, survey) = publication::prepare(&survey, &settings, &server).map_err(TaskError::Stop)?;
        }
        let types = catalog::read_types(&mut queries).await?;
        for (key, text) in conditions(&survey, &types, &settings) {
            settings.warnings.condition(key, text);
        }
        Ok(())
    })
}

/// Checks that the server has room for a slot, and keeps its log while the pipeline is down.
async fn check_retention(queries: &mut Connection, settings: &Settings) -> Result<(), TaskError> {
    let is_full = "SELECT FROM pg_catalog.pg_replication_slots HAVING count(*) >= current_setting('max_replication_slots')::int";
    if !queries.query(is_full).await?.is_empty() {
        return Err(TaskError::Stop(
            "all replication slots are in use: drop one, or increase max_replication_slots".to_owned(),
        ));
    }

    let short = "SELECT name, current_setting(name) FROM pg_catalog.pg_settings WHERE CASE name \
        WHEN 'max_slot_wal_keep_size' THEN setting::int8 BETWEEN 0 AND 8191 \
        WHEN 'idle_replication_slot_timeout' THEN setting::int8 BETWEEN 1 AND 86399 END";
    for row in queries.query(short).await? {
        let (name, value) = (text(&row, 0), text(&row, 1));
        let warning = format!(
            "with {name}={value}, a short outage or one large transaction can invalidate the slot, and all tables then require a new \
             snapshot: increase this setting"
        );
        settings.warnings.condition(format!("retention:{name}"), warning);
    }
    Ok(())
}

/// Drops the slot, and the publications and the event trigger that the connector has created as its own.
fn drop_resources(context: TaskContext) -> Work<'static, Vec<String>> {
    Box::pin(async move {
        let settings = Settings::of_task(&context)?;
        let mut queries = Connection::open_plain(&settings.address).await?;
        let (slot, mut said) = (&settings.slot, Vec::new());
        let question = format!(
            "SELECT database, plugin FROM pg_catalog.pg_replication_slots WHERE slot_name = {}",
            literal(slot)
        );
        match queries.query(&question).await?.first().map(|row| (text(row, 0), text(row, 1))) {
            None => said.push(format!("The replication slot {slot} does not exist.")),
            Some((database, _)) if *database != *settings.address.database => {
                said.push(format!(
                    "The replication slot {slot} was not dropped, since it belongs to another database."
                ));
            }
            Some((_, plugin)) if !settings.streams() || &*plugin != "pgoutput" => {
                said.push(format!(
                    "The replication slot {slot} was not dropped, since this connector does not read it."
                ));
            }
            Some(_) => {
                drop_slot(&mut queries, slot).await?;
                said.push(format!("The replication slot {slot} is dropped."));
            }
        }
        for name in [settings.publication.clone(), inserts_name(&settings.publication)] {
            let statement = format!("DROP PUBLICATION {}", quoted(&name));
            match Publication::read(&mut queries, &name).await? {
                Some(found) if found.is_own(&settings) && found.is_owned => {
                    queries.query(&statement).await?;
                    said.push(format!("The publication {name} is dropped."));
                }
                Some(_) => said.push(format!(
                    "The publication {name} was not dropped. If nothing else uses it, run as its owner: {statement};"
                )),
                None => {}
            }
        }

        match identity_trigger::remove(&mut queries, &settings).await {
            Ok(name) => said.extend(name.map(|name| format!("The event trigger {name} is dropped."))),
            Err(error) => said.push(format!("The event trigger of the slot {slot} was not dropped: {error}")),
        }
        Ok(said)
    })
}
