//! Environment variables with which `ottla connect` describes the worker to its connectors.

/// The worker's bootstrap servers: `HOST:PORT`, separated by commas.
pub const SERVERS: &str = "OTTLA_BOOTSTRAP_SERVERS";

/// `NUMERIC` if the worker's converters write decimals as numbers; otherwise not set.
pub const DECIMAL_FORMAT: &str = "OTTLA_DECIMAL_FORMAT";

/// A setting in which the worker replaces the variables that it knows.
pub const PROBE: &str = "${env:OTTLA_BOOTSTRAP_SERVERS} ${env:OTTLA_DECIMAL_FORMAT}";

/// The variables that a worker knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownVariables {
    /// [`SERVERS`]
    pub servers: bool,
    /// [`DECIMAL_FORMAT`]
    pub decimal_format: bool,
}

impl KnownVariables {
    /// Reads what the worker has made of [`PROBE`].
    pub fn of_probe(text: &str) -> Self {
        Self { servers: !text.contains(SERVERS), decimal_format: !text.contains(DECIMAL_FORMAT) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_variables_are_known() {
        let known = |text| {
            let KnownVariables { servers, decimal_format } = KnownVariables::of_probe(text);
            (servers, decimal_format)
        };
        assert_eq!(known(PROBE), (false, false));
        assert_eq!(known("127.0.0.1:9092 ${env:OTTLA_DECIMAL_FORMAT}"), (true, false));
        assert_eq!(known("127.0.0.1:9092 NUMERIC"), (true, true));
    }
}
