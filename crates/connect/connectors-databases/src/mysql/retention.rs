//! Warns if the server deletes its log before a pipeline that was down can read it.

use super::settings::Settings;
use crate::databases::mysql::{Connection, ConnectionError, text};

const HOURS_MIN: u64 = 24;

const OF_RDS: &str = "SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours'";

pub(super) async fn check(queries: &mut Connection, settings: &Settings) -> Result<(), ConnectionError> {
    let rds_hours = match queries.query(OF_RDS).await {
        Err(error) if error.server().is_some() => None,
        rows => rows?.first().map(|row| text(row, 0).parse().unwrap_or(0)),
    };
    let variable = queries.query("SHOW GLOBAL VARIABLES LIKE 'binlog_expire_logs_seconds'").await?;
    let seconds = variable.first().and_then(|row| text(row, 1).parse().ok());

    if let Some(remedy) = remedy(rds_hours, seconds.unwrap_or(0)) {
        let text = format!(
            "the server retains its binlog for less than {HOURS_MIN} hours, so an outage can require a new snapshot of all tables: {remedy}"
        );
        settings.warnings.condition("retention", text);
    }
    Ok(())
}

/// RDS ignores the server's variable, for which 0 means for ever.
fn remedy(rds_hours: Option<u64>, seconds: u64) -> Option<&'static str> {
    match rds_hours {
        Some(hours) => (hours < HOURS_MIN)
            .then_some("run CALL mysql.rds_set_configuration('binlog retention hours', 168)"),
        None => (1..HOURS_MIN * 3600).contains(&seconds).then_some("set binlog_expire_logs_seconds=604800"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_retention_has_a_remedy() {
        assert!(remedy(Some(0), 2_592_000).unwrap().contains("rds_set_configuration"));
        assert!(remedy(None, 3600).unwrap().contains("binlog_expire_logs_seconds"));
        assert_eq!([remedy(None, 0), remedy(None, 86_400), remedy(Some(24), 1)], [None; 3]);
    }
}
