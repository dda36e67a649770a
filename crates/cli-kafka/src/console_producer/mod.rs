//! `console-producer`: sends each line of its input as a record, as Kafka's `ConsoleProducer` does.

mod closing;
mod lines;
mod options;
mod reader;
mod schema;
mod session;

use ottla_cli_frame::{Arguments, ClientProperties, Console, Run, Stop, Syntax, Tool, inherit_login};
use ottla_client::producer::{Producer, ProducerConfig};

pub use closing::close_producer;
use reader::LineReader;
use schema::SchemaLines;
pub use session::{LineHeader, LineRecord, RecordReader, Session, ToolStyle};

pub static TOOL: Tool = Tool {
    name: "console-producer",
    script: Some("kafka-console-producer"),
    summary: "Produce each line of standard input as a record.",
    description: "This tool helps to read data from standard input and publish it to Kafka.",
    syntax: Syntax::Options(options::OPTIONS),
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    options::check(arguments, console)?;
    let properties = options::reader_properties(arguments)?;
    let lines = LineReader::new(&properties)?;
    let producer = options::producer_properties(arguments)?;
    let config = ProducerConfig::from_properties(&producer);
    let config = config.map_err(|error| Stop::Failed(error.into()))?;
    arguments.find_node_within(None, &config.client).await?;
    let session = Session {
        producer: Producer::with_own_thread(config).map_err(|error| Stop::Failed(error.into()))?,
        topic: lines.topic().to_owned(),
        reader: Box::new(SchemaLines::new(lines, &inherit_login(properties, &producer)).await?),
        style: ToolStyle::Kafka,
        is_sync: arguments.has(&options::SYNC),
    };
    session.send_input(console).await.map(|_| ())
}

impl RecordReader for LineReader {
    fn read<'a>(&mut self, line: &'a [u8]) -> Result<LineRecord<'a>, String> {
        let read = Self::read(self, line)?;
        let headers =
            read.headers().into_iter().map(|header| (header.key.into(), header.value.map(Into::into)));
        Ok(LineRecord {
            headers: headers.collect(),
            key: read.key.map(Into::into),
            value: read.value.map(Into::into),
            timestamp: None,
        })
    }

    fn count_skipped(&mut self) {
        self.count_line();
    }
}

/// The reader that parses lines, with the settings of `--reader-property`.
pub fn line_reader(properties: &ClientProperties) -> Result<Box<dyn RecordReader>, Stop> {
    Ok(Box::new(LineReader::new(properties)?))
}

fn error(message: String) -> Stop {
    Stop::Message(format!("org.apache.kafka.common.KafkaException: {message}"))
}
