//! How much log the server keeps for a connector's slot.

use ottla_connect_core::{RetainedLog, Work};
use ottla_connect_data::topics::Settings as Configuration;

use super::Settings;
use super::catalog::text;
use crate::databases::postgres::{Connection, literal};

/// For the table of databases that keep logs.
pub const RETAINED_LOG: RetainedLog = RetainedLog { class: super::keys::CLASS.class, read };

fn read(settings: Configuration) -> Work<'static, Option<u64>> {
    Box::pin(async move {
        let settings = Settings::read(&settings)?;
        // Without `replication` the connection leaves the few places for those that read the log.
        let session = [("client_encoding", "UTF8"), ("application_name", "Ottla")];
        let mut queries = Connection::open_session(&settings.address, &session).await?;
        let rows = queries.query(&question(&settings.slot)).await?;
        Ok(rows.first().and_then(|row| text(row, 0).parse().ok()))
    })
}

/// A slot whose log is lost has no start, and no bytes.
fn question(slot: &str) -> String {
    format!(
        "SELECT pg_catalog.pg_wal_lsn_diff(CASE WHEN pg_catalog.pg_is_in_recovery() \
         THEN pg_catalog.pg_last_wal_replay_lsn() ELSE pg_catalog.pg_current_wal_lsn() END, restart_lsn)::bigint \
         FROM pg_catalog.pg_replication_slots WHERE slot_name = {}",
        literal(slot)
    )
}
