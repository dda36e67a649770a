//! The command line of a worker's virtual machine.

use std::path::Path;

/// The Java programs of Kafka Connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    /// A worker that keeps its connectors in files and in memory.
    Standalone,
    /// A worker that keeps its connectors in Kafka.
    Distributed,
    /// Copies between clusters, as its one file says.
    MirrorMaker,
    /// Lists plugins and their manifests.
    PluginPath,
}

impl Program {
    const fn class(self) -> &'static str {
        match self {
            Self::Standalone => "org.apache.kafka.connect.cli.ConnectStandalone",
            Self::Distributed => "org.apache.kafka.connect.cli.ConnectDistributed",
            Self::MirrorMaker => "org.apache.kafka.connect.mirror.MirrorMaker",
            Self::PluginPath => "org.apache.kafka.tools.ConnectPluginPath",
        }
    }
}

/// Memory of a worker unless `KAFKA_HEAP_OPTS` says otherwise. Apache's scripts give it up to 2 GiB.
pub const HEAP_MIB: u32 = 256;

/// Options for the virtual machine, from the environment variables that Apache's scripts read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JavaOptions {
    /// `KAFKA_HEAP_OPTS`
    pub heap: Option<String>,
    /// `KAFKA_OPTS`
    pub others: Option<String>,
    /// `CLASSPATH`
    pub class_path: Option<String>,
}

impl JavaOptions {
    /// The options in the variables of the environment. Empty ones count as missing.
    pub fn of_environment(variable: impl Fn(&str) -> Option<String>) -> Self {
        let given = |name: &str| variable(name).filter(|text| !text.trim().is_empty());
        Self { heap: given("KAFKA_HEAP_OPTS"), others: given("KAFKA_OPTS"), class_path: given("CLASSPATH") }
    }
}

/// All arguments of `java`, tuned for a small worker that starts quickly. The worker ends when memory runs out: it would look alive
/// with some of its threads dead.
pub fn arguments(program: Program, options: &JavaOptions, jars: &Path, logging: &Path) -> Vec<String> {
    let words = |text: &Option<String>| -> Vec<String> {
        text.iter().flat_map(|text| text.split_whitespace()).map(str::to_owned).collect()
    };
    let mut arguments = words(&options.heap);
    if arguments.is_empty() {
        arguments.push(format!("-Xmx{HEAP_MIB}m"));
    }
    arguments.extend(
        [
            "-XX:+UseSerialGC",
            "-XX:+ExitOnOutOfMemoryError",
            "-Djava.awt.headless=true",
            "-Dfile.encoding=UTF-8",
        ]
        .map(str::to_owned),
    );
    // The tool prints its result to standard output, where a log would disturb.
    if program != Program::PluginPath {
        arguments.push(format!("-Dlog4j2.configurationFile={}", logging.display()));
    }
    arguments.extend(words(&options.others));
    let more = options.class_path.as_ref().map(|path| format!(":{path}")).unwrap_or_default();
    arguments.extend(["-cp".to_owned(), format!("{}/*{more}", jars.display()), program.class().to_owned()]);
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_options_replace_the_heap_and_extend_the_rest() {
        let options = JavaOptions {
            heap: Some("-Xms1G -Xmx2G".to_owned()),
            others: Some("-Da=b".to_owned()),
            class_path: Some("/more.jar".to_owned()),
        };
        let of = |options| {
            arguments(Program::Standalone, &options, Path::new("/jars"), Path::new("/log")).join(" ")
        };
        let chosen = of(options);
        assert!(
            chosen.starts_with("-Xms1G -Xmx2G ") && chosen.contains(" -Da=b -cp /jars/*:/more.jar org."),
            "{chosen}"
        );
        assert!(of(JavaOptions::default()).starts_with("-Xmx256m "));
    }
}
