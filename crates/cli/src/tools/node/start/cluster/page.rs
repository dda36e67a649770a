//! The start page of a local cluster.

use std::io::{self, Write};
use std::time::Duration;

use ottla_cli_frame::{Column, write_columns};

/// The line of a node.
pub(super) struct Line {
    pub(super) id: u16,
    pub(super) address: String,
    pub(super) process: u32,
    pub(super) log: String,
    pub(super) configuration: String,
}

/// What the page shows besides the nodes.
pub(super) struct Page {
    /// The title of each other port, and its address on each node.
    pub(super) ports: Vec<(&'static str, Vec<String>)>,
    /// In a secured cluster, the files with the administrator's properties and password.
    pub(super) admin: Option<[String; 2]>,
}

impl Page {
    pub(super) fn write(&self, out: &mut dyn Write, nodes: &[Line], elapsed: Duration) -> io::Result<()> {
        let count = nodes.len();
        writeln!(
            out,
            "Ottla {}: {count} node{}, ready in {} ms\n",
            env!("CARGO_PKG_VERSION"),
            if count == 1 { "" } else { "s" },
            elapsed.as_millis()
        )?;
        let columns =
            [Column::Right("NODE"), Column::Left("CLIENTS"), Column::Right("PROCESS"), Column::Left("LOG")];
        let row = |node: &Line| {
            [node.id.to_string(), node.address.clone(), node.process.to_string(), node.log.clone()]
        };
        write_columns(out, columns, &nodes.iter().map(row).collect::<Vec<_>>())?;
        writeln!(out)?;
        for (title, addresses) in self.ports.iter().filter(|(_, addresses)| !addresses.is_empty()) {
            let addresses: Vec<String> = addresses.iter().map(|address| format!("{address:22}")).collect();
            writeln!(out, "{title:10}  {}", addresses.join("  ").trim_end())?;
        }

        let servers: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
        let mut options = format!("--bootstrap-server {}", servers.join(","));
        if let Some([properties, password]) = &self.admin {
            writeln!(
                out,
                "\nEvery port needs a login. The user admin may do everything; its password is in {password}."
            )?;
            options = format!("--command-config {properties}");
        }
        writeln!(out, "\nTry it from another terminal:")?;
        writeln!(out, "  ottla topics {options} --create --topic hello")?;
        writeln!(out, "  echo hello, world | ottla produce hello {options}")?;
        writeln!(out, "  ottla consume hello {options}")?;
        if let Some(last) = nodes.last().filter(|_| count > 1) {
            writeln!(
                out,
                "\nThe cluster works as long as {} of its nodes run. Kill one, and start it again:",
                count / 2 + 1
            )?;
            writeln!(out, "  kill -9 {}", last.process)?;
            writeln!(out, "  ottla server {}", last.configuration)?;
        }
        writeln!(out, "\nCtrl-C stops the nodes.")
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn page_of_three_nodes() {
        let line = |id: u16| Line {
            id,
            address: format!("127.0.0.1:{}", 9090 + 2 * id),
            process: 4710 + u32::from(id),
            log: format!("ottla-data-3/node-{id}.log"),
            configuration: format!("ottla-data-3/node-{id}.properties"),
        };
        let mut out = Vec::new();
        let urls = [8080, 8180, 8280].map(|port| format!("http://127.0.0.1:{port}")).into();
        let page = Page { ports: vec![("Console", urls), ("SQL", Vec::new())], admin: None };
        page.write(&mut out, &[1, 2, 3].map(line), Duration::from_millis(900)).unwrap();
        expect![[r#"
            Ottla 0.2.0: 3 nodes, ready in 900 ms

            NODE  CLIENTS         PROCESS  LOG
               1  127.0.0.1:9092     4711  ottla-data-3/node-1.log
               2  127.0.0.1:9094     4712  ottla-data-3/node-2.log
               3  127.0.0.1:9096     4713  ottla-data-3/node-3.log

            Console     http://127.0.0.1:8080   http://127.0.0.1:8180   http://127.0.0.1:8280

            Try it from another terminal:
              ottla topics --bootstrap-server 127.0.0.1:9092,127.0.0.1:9094,127.0.0.1:9096 --create --topic hello
              echo hello, world | ottla produce hello --bootstrap-server 127.0.0.1:9092,127.0.0.1:9094,127.0.0.1:9096
              ottla consume hello --bootstrap-server 127.0.0.1:9092,127.0.0.1:9094,127.0.0.1:9096

            The cluster works as long as 2 of its nodes run. Kill one, and start it again:
              kill -9 4713
              ottla server ottla-data-3/node-3.properties

            Ctrl-C stops the nodes.
        "#]].assert_eq(&String::from_utf8(out).unwrap());
    }
}
