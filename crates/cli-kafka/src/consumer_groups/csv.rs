//! Reads and writes offsets as CSV, in the format of Kafka's tool.

use std::str::FromStr;

use ottla_client::TopicPartition;
use ottla_java::text::lines;

/// Jackson quotes every text that is longer than this.
const UNQUOTED_LENGTH_MAX: usize = 24;

/// An offset, with the group if the file covers several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OffsetLine {
    pub(super) group: Option<String>,
    pub(super) partition: TopicPartition,
    pub(super) offset: i64,
}

impl OffsetLine {
    /// The line without its line break.
    pub(super) fn text(&self) -> String {
        let group = self.group.as_ref().map_or(String::new(), |group| format!("{},", cell(group)));
        let TopicPartition { topic, partition } = &self.partition;
        format!("{group}{},{partition},{}", cell(topic), self.offset)
    }
}

/// A row of an offsets file, and its line number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OffsetRow {
    pub(super) line: usize,
    pub(super) offset: OffsetLine,
}

/// Parses an offsets file. Either all rows have a group, or none has.
///
/// Spreadsheets add blanks, empty cells at the end of rows, empty rows and column titles; all are ignored. An error
/// names line and column.
pub(super) fn parse_offsets(text: &str) -> Result<Vec<OffsetRow>, String> {
    let mut rows: Vec<OffsetRow> = Vec::new();
    let mut is_first = true;
    for (line, row) in lines(text) {
        let mut cells = cells(row).map_err(|error| format!("line {line}, {error}"))?;
        while cells.last().is_some_and(|cell| cell.text.is_empty()) {
            cells.pop();
        }
        if cells.is_empty() || (std::mem::take(&mut is_first) && is_title(&cells)) {
            continue;
        }
        let offset = offset_line(cells).map_err(|error| format!("line {line}, {error}"))?;
        if let Some(first) =
            rows.first().filter(|first| first.offset.group.is_some() != offset.group.is_some())
        {
            return Err(format!(
                "line {line}, column 1: only one of this line and line {} has a group; either all lines or none must \
                 have one",
                first.line
            ));
        }
        rows.push(OffsetRow { line, offset });
    }
    Ok(rows)
}

/// Whether the cells are column titles.
fn is_title(cells: &[Cell]) -> bool {
    let is = |cell: &Cell, name: &str| cell.text.eq_ignore_ascii_case(name);
    matches!(cells, [.., partition, offset]
        if is(partition, "partition") && (is(offset, "offset") || is(offset, "new-offset")))
}

fn offset_line(cells: Vec<Cell>) -> Result<OffsetLine, String> {
    let (group, topic, partition, offset) = match &cells[..] {
        [topic, partition, offset] => (None, topic, partition, offset),
        [group, topic, partition, offset] => (Some(group), topic, partition, offset),
        [only] if only.text.contains([';', '\t']) => {
            let separator = if only.text.contains(';') { "semicolons" } else { "tabs" };
            return Err(format!(
                "column {}: `{}` has {separator} between its values; expected commas",
                only.column, only.text
            ));
        }
        [first, ..] => {
            let count = cells.len();
            return Err(format!("column {}: {count} values; expected topic,partition,offset", first.column));
        }
        [] => return Err("column 1: no values; expected topic,partition,offset".to_owned()),
    };
    let number: i32 = partition.number("partition")?;
    let before: i64 = offset.number("offset")?;
    if before < 0 {
        return Err(format!(
            "column {}: Invalid negative offset {before}; for the end or the beginning use --to-latest or --to-earliest",
            offset.column
        ));
    }
    Ok(OffsetLine {
        group: group.map(|group| group.text.clone()),
        partition: TopicPartition::new(topic.text.as_str(), number),
        offset: before,
    })
}

/// A value and its column, counted from 1.
#[derive(Debug)]
struct Cell {
    text: String,
    column: usize,
}

impl Cell {
    fn number<N: FromStr>(&self, name: &str) -> Result<N, String> {
        let wrong = |_| format!("column {}: {name} `{}` is not an integer", self.column, self.text);
        self.text.parse().map_err(wrong)
    }
}

fn cell(text: &str) -> String {
    // Like Jackson: any character up to the comma in ASCII may be special in CSV.
    let is_plain = text.len() <= UNQUOTED_LENGTH_MAX && !text.chars().any(|letter| letter <= ',');
    if is_plain { text.to_owned() } else { format!("\"{}\"", text.replace('"', "\"\"")) }
}

/// The values of a row without surrounding blanks; quoted values keep theirs.
fn cells(row: &str) -> Result<Vec<Cell>, String> {
    let mut cells = Vec::new();
    let mut rest = row;
    loop {
        let start = rest.trim_start();
        let column = row[..row.len() - start.len()].chars().count() + 1;
        let (text, behind) = match start.strip_prefix('"') {
            Some(quoted) => {
                quoted_cell(quoted).ok_or_else(|| format!("column {column}: the quote is not closed"))?
            }
            None => {
                let end = start.find(',').unwrap_or(start.len());
                (start[..end].trim_end().to_owned(), &start[end..])
            }
        };
        cells.push(Cell { text, column });
        let behind = behind.trim_start();
        match behind.strip_prefix(',') {
            Some(next) => rest = next,
            None if behind.is_empty() => return Ok(cells),
            None => return Err(format!("column {column}: a comma must follow the closing quote")),
        }
    }
}

/// The text up to the closing quote, and the rest after it. Two quotes stand for one.
fn quoted_cell(text: &str) -> Option<(String, &str)> {
    let mut cell = String::new();
    let mut rest = text;
    loop {
        let (part, behind) = rest.split_once('"')?;
        cell.push_str(part);
        match behind.strip_prefix('"') {
            Some(next) => {
                cell.push('"');
                rest = next;
            }
            None => return Some((cell, behind)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(group: Option<&str>, topic: &str) -> OffsetLine {
        OffsetLine { group: group.map(str::to_owned), partition: TopicPartition::new(topic, 3), offset: 7 }
    }

    #[test]
    fn lines_round_trip() {
        for (line, text) in [
            (line(None, "t"), "t,3,7"),
            (line(Some("g"), "t"), "g,t,3,7"),
            (line(Some("a \"b\", c"), "t"), "\"a \"\"b\"\", c\",t,3,7"),
            (line(None, "a.topic-with_a.long-name.1"), "\"a.topic-with_a.long-name.1\",3,7"),
        ] {
            assert_eq!(line.text(), text);
            assert_eq!(parse_offsets(text), Ok(vec![OffsetRow { line: 1, offset: line }]));
        }
    }

    #[test]
    fn rows_of_spreadsheets_are_read() {
        let expected = OffsetRow { line: 1, offset: line(None, "t") };
        for text in
            ["t,3,7,", "t,3,7,,,\r\n,,,\r\n", " t , 3 ,\t7 \n\n", "\"t\" ,\"3\",\"7\"\r", "t,3,7\r\n\r\n"]
        {
            assert_eq!(parse_offsets(text).as_deref(), Ok(&[expected.clone()][..]), "{text:?}");
        }
        let titled = parse_offsets("Group,Topic,Partition,Offset\rg,t,3,7\r").unwrap();
        assert_eq!(titled, [OffsetRow { line: 2, offset: line(Some("g"), "t") }]);
        assert_eq!(parse_offsets("\n"), Ok(Vec::new()));
    }

    #[test]
    fn rows_without_offset_are_errors() {
        for (text, error) in [
            (
                "t,1,2\nfull;1;50",
                "line 2, column 1: `full;1;50` has semicolons between its values; expected commas",
            ),
            ("full\t1\t50", "line 1, column 1: `full\t1\t50` has tabs between its values; expected commas"),
            ("t,1", "line 1, column 1: 2 values; expected topic,partition,offset"),
            ("t, x,1", "line 1, column 4: partition `x` is not an integer"),
            ("t,1,1.2E+11", "line 1, column 5: offset `1.2E+11` is not an integer"),
            (
                "full,1,-1",
                "line 1, column 8: Invalid negative offset -1; for the end or the beginning use --to-latest or --to-earliest",
            ),
            ("\"t,1,2", "line 1, column 1: the quote is not closed"),
            ("\"t\"x,1,2", "line 1, column 1: a comma must follow the closing quote"),
            (
                "t,1,2\ng,t,1,2",
                "line 2, column 1: only one of this line and line 1 has a group; either all lines or none must have one",
            ),
        ] {
            assert_eq!(parse_offsets(text).unwrap_err(), error, "{text}");
        }
    }
}
