//! The log of a node: text or JSON lines on standard output, where Kafka's log goes as well.

use std::io;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use ottla_broker::{LogLevel, LogLevels, Loggers, ROOT_LOGGER};
use ottla_cli_frame::{Arguments, Console, OptionSpec, Stop};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, fmt, reload};

pub(crate) const LOG_FORMAT: OptionSpec =
    OptionSpec::value("log-format", "text|json", "The log format.").with_default("text");
pub(crate) const LOG_LEVEL: OptionSpec = OptionSpec::value(
    "log-level",
    "level",
    "The log level: error, warn, info, debug, trace or off. Levels can be set per module, as in \
     info,ottla_broker::net=debug. Overrides the environment variable OTTLA_LOG.",
);

const VARIABLE: &str = "OTTLA_LOG";

/// The options of the log.
pub(crate) struct LogOptions {
    format: Format,
    level: Option<Targets>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Text,
    Json,
}

impl LogOptions {
    /// The options from the command line, or else from the environment.
    pub(crate) fn new(arguments: &Arguments, console: &Console<'_>) -> Result<Self, Stop> {
        let format = match arguments.value(&LOG_FORMAT)?.unwrap_or_default() {
            "text" => Format::Text,
            "json" => Format::Json,
            other => {
                return Err(anyhow!("--log-format: {other:?} is not a valid format; use text or json").into());
            }
        };
        let level = match (arguments.value(&LOG_LEVEL)?, console.variable(VARIABLE)) {
            (Some(level), _) => Some(parse("--log-level", level)?),
            (None, Some(level)) if !level.is_empty() => Some(parse(VARIABLE, &level)?),
            (None, _) => None,
        };
        Ok(Self { format, level })
    }

    /// Sets the level that applies if neither the command line nor the environment has one.
    pub(crate) fn with_default_level(self, level: &'static str) -> Self {
        let level = self.level.or_else(|| level.parse().ok());
        Self { level, ..self }
    }

    /// Whether the log is in JSON, so that a program probably reads the output.
    pub(crate) fn is_for_programs(&self) -> bool {
        self.format == Format::Json
    }

    /// Starts logging with these options. Clients can change the levels later.
    pub(crate) fn install(self, console: &Console<'_>) -> anyhow::Result<Arc<Loggers>> {
        self.install_at(BoxMakeWriter::new(io::stdout), console.terminals().out)
    }

    /// The same on standard error, for a tool whose output a program reads.
    pub(crate) fn install_on_stderr(self, console: &Console<'_>) -> anyhow::Result<Arc<Loggers>> {
        self.install_at(BoxMakeWriter::new(io::stderr), console.terminals().err)
    }

    fn install_at(self, writer: BoxMakeWriter, is_terminal: bool) -> anyhow::Result<Arc<Loggers>> {
        let layer = fmt::layer::<Registry>().with_writer(writer);
        let layer: Box<dyn Layer<Registry> + Send + Sync> = match self.format {
            Format::Text => Box::new(layer.with_ansi(is_terminal)),
            Format::Json => Box::new(layer.json().flatten_event(true).with_ansi(false)),
        };
        let targets = self.level.unwrap_or_default();
        let levels = levels_of(&targets);
        let (filter, changes) = reload::Layer::new(targets);
        let filtered = layer.with_filter(filter);
        tracing_subscriber::registry().with(filtered).try_init().context("cannot start the log")?;
        let apply = move |levels: &LogLevels| {
            let mut targets = targets_of(levels);
            // It logs each repetition of a request. The node names a failing store itself, once a minute.
            if levels.get(ROOT_LOGGER) == Some(&LogLevel::Info) && !levels.contains_key("object_store") {
                targets = targets.with_target("object_store", LevelFilter::WARN);
            }
            if let Err(error) = changes.reload(targets) {
                tracing::error!(%error, "the log levels were not changed");
            }
        };
        Ok(Arc::new(Loggers::new(levels, apply)))
    }
}

/// Modules are the loggers that clients see.
fn levels_of(targets: &Targets) -> LogLevels {
    let root = targets.default_level().unwrap_or(LevelFilter::OFF);
    let others = targets.iter().map(|(module, filter)| (module.replace("::", "."), log_level(filter)));
    others.chain([(ROOT_LOGGER.to_owned(), log_level(root))]).collect()
}

fn targets_of(levels: &LogLevels) -> Targets {
    let mut targets = Targets::new();
    for (logger, level) in levels {
        targets = match logger.as_str() {
            ROOT_LOGGER => targets.with_default(filter(*level)),
            logger => targets.with_target(logger.replace('.', "::"), filter(*level)),
        };
    }
    targets
}

fn log_level(filter: LevelFilter) -> LogLevel {
    match filter {
        LevelFilter::ERROR => LogLevel::Error,
        LevelFilter::WARN => LogLevel::Warn,
        LevelFilter::INFO => LogLevel::Info,
        LevelFilter::DEBUG => LogLevel::Debug,
        LevelFilter::TRACE => LogLevel::Trace,
        _ => LogLevel::Off,
    }
}

const fn filter(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Off | LogLevel::Fatal => LevelFilter::OFF,
        LogLevel::Error => LevelFilter::ERROR,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Trace => LevelFilter::TRACE,
    }
}

fn parse(name: &str, levels: &str) -> anyhow::Result<Targets> {
    let wanted = "use a level such as info, or levels per module such as info,ottla_broker=debug";
    let wrong = || anyhow!("{name}: {levels:?} is not a valid log level; {wanted}");
    // A single word that is no level would be taken for a module.
    let words = levels.split(',').filter(|part| !part.contains('='));
    if words.into_iter().any(|word| word.parse::<LevelFilter>().is_err()) {
        return Err(wrong());
    }
    levels.parse().map_err(|_| wrong())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loggers_are_modules() {
        let targets = parse("--log-level", "warn,ottla_broker::net=trace,ottla_log=off").unwrap();
        let levels = levels_of(&targets);
        let named = |name: &str| levels.get(name).copied();
        assert_eq!(named(ROOT_LOGGER), Some(LogLevel::Warn));
        assert_eq!(named("ottla_broker.net"), Some(LogLevel::Trace));
        assert_eq!(targets_of(&levels), targets);
    }

    #[test]
    fn levels() {
        for level in ["info", "DEBUG", "off", "warn,ottla_broker::net=trace"] {
            assert!(parse("--log-level", level).is_ok(), "{level}");
        }
        assert!(parse("--log-level", "inof").is_err());
        assert_eq!(
            parse("OTTLA_LOG", "ottla_broker=loud").unwrap_err().to_string(),
            "OTTLA_LOG: \"ottla_broker=loud\" is not a valid log level; use a level such as info, or levels per module \
             such as info,ottla_broker=debug"
        );
    }
}
