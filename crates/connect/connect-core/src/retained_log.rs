//! The log that a database keeps for a connector.

use ottla_connect_data::topics::Settings;

use crate::Work;

/// Asks a database how much of its log it keeps for a connector, which need not run.
#[derive(Debug, Clone, Copy)]
pub struct RetainedLog {
    /// The class of the connector.
    pub class: &'static str,
    /// Returns the bytes; none if the database keeps nothing for the connector. Variables of the settings are replaced.
    pub read: fn(Settings) -> Work<'static, Option<u64>>,
}
