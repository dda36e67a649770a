//! What the check has found, in groups.

use std::io::{self, Write};

/// Lines with a cause and its remedy. No line is there twice.
#[derive(Debug, Default)]
pub(super) struct Findings {
    notes: Vec<String>,
    stops: Vec<String>,
    connection_stops: Vec<String>,
    differences: Vec<String>,
}

impl Findings {
    /// Adds something that neither stops the node nor makes a difference.
    pub(super) fn note(&mut self, line: String) {
        add(&mut self.notes, line);
    }

    /// Adds a reason for which the node would not start.
    pub(super) fn stop(&mut self, line: String) {
        add(&mut self.stops, line);
    }

    /// Adds a reason for which clients or other nodes could not connect.
    pub(super) fn stop_connections(&mut self, line: String) {
        add(&mut self.connection_stops, line);
    }

    /// Whether the node would start and take connections.
    pub(super) fn is_fit(&self) -> bool {
        self.stops().is_empty() && self.connection_stops.is_empty()
    }

    /// Adds something that will be different from Apache Kafka, or from an earlier release.
    pub(super) fn differ(&mut self, line: String) {
        add(&mut self.differences, line);
    }

    /// The reasons for which the node would not start.
    pub(super) fn stops(&self) -> &[String] {
        &self.stops
    }

    /// What will be different.
    #[cfg(test)]
    pub(super) fn differences(&self) -> &[String] {
        &self.differences
    }

    /// Prints the groups that have lines, or that there are none.
    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        self.notes.iter().try_for_each(|note| writeln!(out, "{note}"))?;
        if !self.notes.is_empty() && !self.is_fit() {
            writeln!(out)?;
        }
        if !self.connection_stops.is_empty() {
            write_group(out, "stops connections", &self.connection_stops)?;
        }
        match (self.stops.is_empty(), self.differences.is_empty()) {
            (true, _) if !self.is_fit() => {}
            (true, true) => writeln!(out, "Nothing stops the node, and nothing will be different.")?,
            (true, false) => writeln!(out, "Nothing stops the node.")?,
            (false, _) => write_group(out, "stops the node", &self.stops)?,
        }
        if self.differences.is_empty() {
            return Ok(());
        }
        writeln!(out)?;
        write_group(out, "will be different", &self.differences)
    }
}

fn add(group: &mut Vec<String>, line: String) {
    if !group.contains(&line) {
        group.push(line);
    }
}

fn write_group(out: &mut dyn Write, name: &str, lines: &[String]) -> io::Result<()> {
    writeln!(out, "{name}:")?;
    lines.iter().try_for_each(|line| writeln!(out, "  {}", line.replace('\n', "\n    ")))
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;

    fn check(findings: &Findings, expected: Expect) {
        let mut out = Vec::new();
        findings.write(&mut out).unwrap();
        expected.assert_eq(&String::from_utf8(out).unwrap());
    }

    #[test]
    fn groups_without_lines_are_left_out() {
        let mut findings = Findings::default();
        check(
            &findings,
            expect![[r#"
            Nothing stops the node, and nothing will be different.
        "#]],
        );
        findings.note("Node 1.".to_owned());
        findings.differ("a: b".to_owned());
        findings.differ("a: b".to_owned());
        check(
            &findings,
            expect![[r#"
            Node 1.
            Nothing stops the node.

            will be different:
              a: b
        "#]],
        );
        findings.stop("c: d".to_owned());
        check(
            &findings,
            expect![[r#"
            Node 1.

            stops the node:
              c: d

            will be different:
              a: b
        "#]],
        );
    }
}
