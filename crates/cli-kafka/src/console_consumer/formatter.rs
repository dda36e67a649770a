//! Formatters: the ways to print a message.

mod coordinator;
mod default;
mod deserializer;
mod schema;

use std::io::{self, Write};

use ottla_cli_frame::{ClientProperties, Console, Stop};
use ottla_client::consumer::ConsumerRecord;

use coordinator::Coordinator;
use default::Default;

/// Why a message could not be printed.
#[derive(Debug)]
pub(crate) enum FormatError {
    Output(io::Error),
    /// The formatter does not understand the message.
    Record(String),
}

impl From<io::Error> for FormatError {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

/// Prints messages.
pub(crate) trait Formatter {
    fn write(&mut self, record: &ConsumerRecord<'_>, out: &mut dyn Write) -> Result<(), FormatError>;
}

/// Prints nothing.
struct NoOp;

impl Formatter for NoOp {
    fn write(&mut self, _: &ConsumerRecord<'_>, _: &mut dyn Write) -> Result<(), FormatError> {
        Ok(())
    }
}

/// The formatter that stands for one of Kafka's classes.
pub(crate) fn by_class(
    class: &str,
    settings: &ClientProperties,
    console: &mut Console<'_>,
) -> Result<Box<dyn Formatter>, Stop> {
    const PACKAGE: &str = "org.apache.kafka.tools.consumer.";
    Ok(match class.strip_prefix(PACKAGE).unwrap_or_default() {
        // `LoggingMessageFormatter` also logs each message, but the default configuration of the tools' log drops that.
        "DefaultMessageFormatter" | "LoggingMessageFormatter" => Box::new(Default::new(settings, console)?),
        "NoOpMessageFormatter" => Box::new(NoOp),
        "OffsetsMessageFormatter" => Box::new(Coordinator::OFFSETS),
        "GroupMetadataMessageFormatter" => Box::new(Coordinator::GROUP_METADATA),
        "TransactionLogMessageFormatter" => Box::new(Coordinator::TRANSACTIONS),
        "ShareGroupMessageFormatter" => Box::new(Coordinator::SHARE_GROUPS),
        "group.share.ShareGroupStateMessageFormatter" => Box::new(Coordinator::SHARE_GROUP_STATE),
        _ => return Err(Stop::Usage(class.to_owned())),
    })
}
