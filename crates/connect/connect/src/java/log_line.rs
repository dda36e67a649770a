//! Reads the log of a worker, one event per line, so that ours can include it.

/// Log4j's configuration. A line has a marker, the level, the logger, and the message with its stack trace, whose line ends are escaped.
pub const LOGGING: &str = r"# Written by ottla connect at each start.
rootLogger.level=${sys:ottla.log.level:-INFO}
rootLogger.appenderRefs=console
rootLogger.appenderRef.console.ref=Console
appender.console.type=Console
appender.console.name=Console
appender.console.layout.type=PatternLayout
appender.console.layout.alwaysWriteExceptions=false
appender.console.layout.pattern=\u001e%p %c{1} %enc{%m%n%ex}{CRLF}%n
";

/// Tells events from what Java or a connector prints by itself.
const MARKER: char = '\u{1e}';

/// The level of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// `FATAL` and `ERROR`
    Error,
    /// `WARN`
    Warn,
    /// `INFO`
    Info,
    /// `DEBUG` and `TRACE`
    Debug,
}

/// An event of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine<'a> {
    /// Its level.
    pub level: Level,
    /// The class that logs it, without its package.
    pub logger: &'a str,
    /// Its message.
    pub message: String,
    /// The stack trace, if it has one.
    pub trace: Option<String>,
}

/// Reads a line; none if it is no event.
pub fn parse(line: &str) -> Option<LogLine<'_>> {
    let (level, rest) = line.strip_prefix(MARKER)?.split_once(' ')?;
    let level = match level {
        "FATAL" | "ERROR" => Level::Error,
        "WARN" => Level::Warn,
        "INFO" => Level::Info,
        "DEBUG" | "TRACE" => Level::Debug,
        _ => return None,
    };
    let (logger, text) = rest.split_once(' ')?;
    let text = text.replace("\\r", "").replace("\\n", "\n");
    let (message, trace) = match text.split_once("\n") {
        Some((message, trace)) if !trace.trim().is_empty() => (message, Some(trace.trim_end().to_owned())),
        _ => (text.trim_end(), None),
    };
    Some(LogLine { level, logger, message: message.trim_end().to_owned(), trace })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_with_stack_trace() {
        let line = parse("\u{1e}ERROR Worker Task threw\\njava.lang.Exception: no\\n\\tat a.B\\n").unwrap();
        assert_eq!((line.level, line.logger, &*line.message), (Level::Error, "Worker", "Task threw"));
        assert_eq!(line.trace.as_deref(), Some("java.lang.Exception: no\n\\tat a.B"));
        assert_eq!(parse("\u{1e}INFO A Started\\n").unwrap().trace, None);
    }

    #[test]
    fn other_output_is_no_event() {
        assert_eq!(parse("Terminating due to java.lang.OutOfMemoryError"), None);
    }
}
