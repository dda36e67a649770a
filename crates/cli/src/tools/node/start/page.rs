//! The start page of a single node.

use std::io::{self, Write};
use std::path::PathBuf;

use super::configuration::SERVICES;
use crate::tools::node::server::Started;

pub(super) struct Page {
    pub(super) host: String,
    pub(super) directories: Vec<PathBuf>,
    /// The id of the cluster if this start has created it.
    pub(super) new_cluster: Option<String>,
    /// Without colours.
    pub(super) is_plain: bool,
}

const BOLD: &str = "\x1b[1m";
const DIM: &str = "\x1b[2m";
const GREEN: &str = "\x1b[32m";
const PLAIN: &str = "\x1b[0m";
const CONTROLLER: &str = "CONTROLLER";

impl Page {
    pub(super) fn write(&self, out: &mut dyn Write, started: &Started<'_>) -> io::Result<()> {
        let port = started.listeners.iter().find(|listener| listener.name != CONTROLLER);
        let port = port.map_or(0, |listener| listener.address.port());
        let host = if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        let address = format!("{host}:{port}");
        let milliseconds = started.elapsed.as_millis().max(1);

        writeln!(out)?;
        writeln!(out, "  {} {}", self.styled(BOLD, "Ottla"), env!("CARGO_PKG_VERSION"))?;
        writeln!(out)?;
        let mut line =
            |title: &str, text: &str| writeln!(out, "  {}  {text}", self.styled(DIM, &format!("{title:10}")));
        line("Clients", &self.styled(GREEN, &address))?;
        for service in SERVICES {
            if let Some((_, url)) = started.services.iter().find(|(name, _)| *name == service.name) {
                line(service.title, &self.styled(GREEN, url))?;
            }
        }
        for controller in started.listeners.iter().filter(|listener| listener.name == CONTROLLER) {
            line("Controller", &controller.address.to_string())?;
        }
        for directory in &self.directories {
            line("Data", &directory.display().to_string())?;
        }
        if let Some(cluster) = &self.new_cluster {
            line("Cluster", &format!("{cluster}, created now"))?;
        }
        line("Ready", &format!("in {milliseconds} ms"))?;
        writeln!(out)?;
        writeln!(out, "  Try it from another terminal:")?;
        for command in first_lesson(&address, started) {
            writeln!(out, "    {}", self.styled(BOLD, &command))?;
        }
        writeln!(out)?;
        writeln!(out, "  {}", self.styled(DIM, "Ctrl-C stops the node."))?;
        writeln!(out)
    }

    fn styled(&self, style: &str, text: &str) -> String {
        if self.is_plain { text.to_owned() } else { format!("{style}{text}{PLAIN}") }
    }
}

/// The README's first commands. They name an address only if it is not the default.
fn first_lesson(address: &str, started: &Started<'_>) -> Vec<String> {
    let option = |name: &str, value: &str, default: &str| {
        if value.replace("localhost", "127.0.0.1") == default {
            String::new()
        } else {
            format!(" --{name} {value}")
        }
    };
    let server = option("bootstrap-server", address, "127.0.0.1:9092");
    let mut commands = vec![
        format!("ottla topics{server} --create --topic hello"),
        format!("echo hello, world | ottla produce hello{server}"),
        format!("ottla consume hello{server}"),
    ];
    if let Some((_, url)) = started.services.iter().find(|(name, _)| *name == "console") {
        commands.push(format!("ottla demo{}", option("console", url, "http://127.0.0.1:8080")));
    }
    commands
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use expect_test::expect;
    use ottla_broker_server::BoundListener;

    use super::*;

    fn text(is_plain: bool, new_cluster: Option<&str>) -> String {
        let page = Page {
            host: "127.0.0.1".to_owned(),
            directories: vec![PathBuf::from("/srv/ottla-data")],
            new_cluster: new_cluster.map(str::to_owned),
            is_plain,
        };
        let listener = |name: &str, port| BoundListener {
            name: name.to_owned(),
            address: ([127, 0, 0, 1], port).into(),
        };
        let listeners = [listener("PLAINTEXT", 9092), listener("CONTROLLER", 9093)];
        let started = Started {
            listeners: &listeners,
            elapsed: Duration::from_millis(7),
            services: vec![
                ("mqtt", "mqtt://127.0.0.1:1883".to_owned()),
                ("console", "http://127.0.0.1:8080".to_owned()),
            ],
        };
        let mut out = Vec::new();
        page.write(&mut out, &started).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn page_of_a_new_cluster() {
        let expected = expect![[r#"
            page:
              Ottla 0.2.0

              Clients     127.0.0.1:9092
              Console     http://127.0.0.1:8080
              MQTT        mqtt://127.0.0.1:1883
              Controller  127.0.0.1:9093
              Data        /srv/ottla-data
              Cluster     5L6g3nShT-eMCtK--X86sw, created now
              Ready       in 7 ms

              Try it from another terminal:
                ottla topics --create --topic hello
                echo hello, world | ottla produce hello
                ottla consume hello
                ottla demo

              Ctrl-C stops the node.

        "#]];
        // A first line without indentation keeps the indentation of the others.
        expected.assert_eq(&format!("page:{}", text(true, Some("5L6g3nShT-eMCtK--X86sw"))));
    }

    #[test]
    fn colours_only_at_a_terminal() {
        assert!(!text(true, None).contains('\x1b'));
        assert!(text(false, None).contains("\x1b[32m127.0.0.1:9092\x1b[0m"));
    }

    #[test]
    fn first_lesson_names_other_ports() {
        let services = vec![("console", "http://127.0.0.1:8180".to_owned())];
        let commands =
            first_lesson("127.0.0.1:9192", &Started { listeners: &[], elapsed: Duration::ZERO, services });
        assert_eq!(
            commands[2..],
            [
                "ottla consume hello --bootstrap-server 127.0.0.1:9192",
                "ottla demo --console http://127.0.0.1:8180"
            ]
        );
    }
}
