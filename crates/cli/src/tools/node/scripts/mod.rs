//! `scripts`: creates a directory like Kafka's download, so that the commands of tutorials run there unchanged.
//!
//! `bin` gets a script for each tool, which runs this binary under the script's name. `config` gets the files that
//! tutorials use. Existing configuration files stay, since the user may have changed them.

use std::ffi::OsStr;
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, anyhow};
use ottla_cli_frame::{Arguments, Console, Operand, Run, Stop, Syntax, Tool};

use crate::tools::all_tools;

pub(crate) const TOOL: Tool = Tool {
    name: "scripts",
    script: None,
    summary: "Create a directory with Kafka's scripts and configuration files.",
    description: "Creates DIR/bin with replacements for Kafka's scripts, which run this binary, and DIR/config with the \
        configuration files that Kafka tutorials use.",
    syntax: Syntax::Operands {
        operands: &[Operand::required("DIR")],
        options: &[],
        examples: &[(
            "ottla scripts ~/kafka",
            "Set up ~/kafka so that tutorial commands such as bin/kafka-topics.sh work there.",
        )],
    },
    run: Run::Plain(run),
};

/// The files in `config` by name.
const CONFIGURATIONS: &[(&str, &str)] = &[
    ("server.properties", include_str!("config/server.properties")),
    ("kraft/server.properties", include_str!("config/kraft-server.properties")),
    ("broker.properties", include_str!("config/broker.properties")),
    ("controller.properties", include_str!("config/controller.properties")),
    ("producer.properties", include_str!("config/producer.properties")),
    ("consumer.properties", include_str!("config/consumer.properties")),
    ("connect-standalone.properties", include_str!("config/connect-standalone.properties")),
    ("connect-distributed.properties", include_str!("config/connect-distributed.properties")),
    ("connect-mirror-maker.properties", include_str!("config/connect-mirror-maker.properties")),
    ("connect-file-source.properties", include_str!("config/connect-file-source.properties")),
    ("connect-file-sink.properties", include_str!("config/connect-file-sink.properties")),
    ("connect-console-source.properties", include_str!("config/connect-console-source.properties")),
    ("connect-console-sink.properties", include_str!("config/connect-console-sink.properties")),
];

/// The script of a tool that can run in the background, and the placeholder for the binary in it.
const DAEMON: &str = include_str!("daemon.sh");
const BINARY: &str = "@OTTLA@";

/// The tools that can run in the background, with their arguments and the name of the output file in Kafka.
const DAEMONS: [(&str, &str, &str); 4] = [
    ("kafka-server-start", "server.properties [--override property=value]*", "kafkaServer"),
    (
        "connect-standalone",
        "connect-standalone.properties [connector.properties | connector.json]*",
        "connectStandalone",
    ),
    ("connect-distributed", "connect-distributed.properties", "connectDistributed"),
    ("connect-mirror-maker", "mm2.properties [--clusters cluster*]", "mirrorMaker"),
];
const SCRIPT_MODE: u32 = 0o755;

fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let directory = Path::new(&arguments.words()[0]);
    let binary = console.binary().context("cannot determine the path of this binary")?.to_owned();
    let binary = quote(binary.as_os_str())?;
    let (mut scripts, mut kept) = (0, Vec::new());
    let bin = directory.join("bin");
    let paths =
        all_tools().filter_map(|tool| tool.script).map(|script| (script, bin.join(format!("{script}.sh"))));
    if let Some((_, foreign)) = paths.clone().find(|(_, path)| is_foreign(path)) {
        return Err(anyhow!(
            "{} is not one of Ottla's scripts, and stays as it is; choose a directory that contains no other Kafka \
             installation",
            foreign.display()
        )
        .into());
    }
    create(&bin)?;
    for (script, path) in paths {
        write_script(&path, &text_of(script, &binary))?;
        scripts += 1;
    }
    create(&directory.join("config/kraft"))?;
    for (name, text) in CONFIGURATIONS {
        let path = directory.join("config").join(name);
        if !write_new(&path, text)? {
            kept.push(path);
        }
    }
    writeln!(
        console.out(),
        "Created {}: {scripts} scripts in bin, configurations in config.",
        directory.display()
    )?;
    for path in kept {
        writeln!(console.out(), "Kept the existing {}.", path.display())?;
    }
    Ok(())
}

/// A path, quoted for the shell.
fn quote(path: &OsStr) -> anyhow::Result<String> {
    let path = path.to_str().context("the path of this binary is not valid UTF-8")?;
    Ok(format!("'{}'", path.replace('\'', r"'\''")))
}

fn text_of(script: &str, binary: &str) -> String {
    if let Some((_, usage, output)) = DAEMONS.iter().find(|(name, ..)| *name == script) {
        let text = DAEMON.replace("@SCRIPT@", script).replace("@USAGE@", usage).replace("@OUTPUT@", output);
        return text.replace(BINARY, binary);
    }
    format!("#!/bin/sh\nottla={binary}\nexec \"${{OTTLA:-$ottla}}\" {script} \"$@\"\n")
}

fn create(directory: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))
}

/// Whether the file is not one of our scripts, which all contain the path of the binary.
fn is_foreign(path: &Path) -> bool {
    fs::read(path)
        .is_ok_and(|text| !text.split(|byte| *byte == b'\n').any(|line| line.starts_with(b"ottla=")))
}

fn write_script(path: &Path, text: &str) -> anyhow::Result<()> {
    let write = || {
        fs::write(path, text)?;
        fs::set_permissions(path, fs::Permissions::from_mode(SCRIPT_MODE))
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Writes a file unless it exists; returns whether it did not.
fn write_new(path: &Path, text: &str) -> anyhow::Result<bool> {
    let cannot = || format!("cannot write {}", path.display());
    match OpenOptions::new().write(true).create_new(true).open(path) {
        Ok(mut file) => {
            file.write_all(text.as_bytes()).with_context(cannot)?;
            Ok(true)
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(error).with_context(cannot),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use ottla_config::ServerConfig;

    use super::*;

    #[test]
    fn configurations_of_nodes_are_valid() {
        for (name, text) in CONFIGURATIONS {
            if matches!(*name, "producer.properties" | "consumer.properties") || name.starts_with("connect") {
                continue;
            }
            let config = ServerConfig::from_properties(name, text.as_bytes());
            let config = config.unwrap_or_else(|errors| panic!("{name}: {errors}"));
            assert_eq!(config.warnings, [""; 0], "{name}");
        }
    }

    #[test]
    fn a_script_runs_the_binary_under_its_name() {
        let binary = quote(OsStr::new("/opt/it's/ottla")).unwrap();
        assert_eq!(
            text_of("kafka-topics", &binary),
            "#!/bin/sh\nottla='/opt/it'\\''s/ottla'\nexec \"${OTTLA:-$ottla}\" kafka-topics \"$@\"\n"
        );
        for (script, ..) in DAEMONS {
            let text = text_of(script, &binary);
            assert!(text.split('@').skip(1).all(|rest| rest.starts_with('"')), "{script}: {text}");
        }
    }

    #[test]
    fn existing_configurations_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("kafka");
        let lay_out = || {
            let (mut out, mut err) = (Vec::new(), Vec::new());
            let console = Console::new(&mut out, &mut err);
            let mut console = console.with_binary(PathBuf::from("/usr/bin/ottla"));
            let arguments = ["scripts".into(), target.clone().into_os_string()];
            assert_eq!(
                crate::run(OsStr::new("ottla"), arguments, &mut console),
                std::process::ExitCode::SUCCESS
            );
            assert_eq!(String::from_utf8(err).unwrap(), "");
            String::from_utf8(out).unwrap()
        };
        let first = lay_out();
        assert!(first.contains("scripts in bin") && !first.contains("Kept"), "{first}");
        let script = target.join("bin/kafka-dump-log.sh");
        assert_eq!(fs::metadata(script).unwrap().permissions().mode() & 0o777, SCRIPT_MODE);

        let changed = target.join("config/server.properties");
        fs::write(&changed, "node.id=7\n").unwrap();
        let second = lay_out();
        assert!(second.contains(&format!("Kept the existing {}.", changed.display())), "{second}");
        assert_eq!(fs::read_to_string(changed).unwrap(), "node.id=7\n");
    }

    #[test]
    fn scripts_of_another_kafka_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        let script = directory.path().join("bin/kafka-topics.sh");
        fs::create_dir(directory.path().join("bin")).unwrap();
        fs::write(&script, "exec kafka-run-class.sh").unwrap();
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let console = Console::new(&mut out, &mut err);
        let mut console = console.with_binary(PathBuf::from("/usr/bin/ottla"));
        let arguments = ["scripts".into(), directory.path().as_os_str().to_owned()];
        assert_eq!(crate::run(OsStr::new("ottla"), arguments, &mut console), std::process::ExitCode::FAILURE);
        assert!(String::from_utf8(err).unwrap().contains("kafka-topics.sh is not one of Ottla's scripts"));
        assert_eq!(fs::read_to_string(script).unwrap(), "exec kafka-run-class.sh");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
