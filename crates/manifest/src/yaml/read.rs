//! Builds a tree with line numbers from the events of the parser.

use std::collections::{BTreeMap, BTreeSet};

use saphyr_parser::{Event, Parser, ScalarStyle};

/// Lists and mappings within each other.
const DEPTH_MAX: usize = 64;

/// What aliases may add to a file, counted as bytes of text. Nested aliases grow exponentially.
const ALIASED_BYTES_MAX: usize = 64 << 20;

/// The size that a node has besides its text.
const NODE_BYTES: usize = 64;

/// The key whose mappings are merged into the surrounding one.
const MERGE: &str = "<<";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) line: usize,
    pub(crate) content: Content,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Content {
    Null,
    Scalar { text: String, is_quoted: bool },
    List(Vec<Node>),
    Mapping(Vec<Member>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) key: String,
    pub(crate) line: usize,
    pub(crate) value: Node,
}

/// A line, and what is wrong in it.
pub(crate) type SyntaxError = (usize, String);

/// Reads all documents of a file.
pub(crate) fn documents(text: &str) -> Result<Vec<Node>, SyntaxError> {
    let mut events = Vec::new();
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| syntax_error(text, error.marker().line(), error.info()))?;
        events.push((event, span.start.line()));
    }

    let mut reader = Reader { events: events.into_iter(), anchors: BTreeMap::new(), aliased_bytes: 0 };
    let mut documents = Vec::new();
    while let Some((event, line)) = reader.events.next() {
        documents.extend(reader.node(event, line, 0)?);
    }
    Ok(documents)
}

/// The parser's message, with a remedy for the most common causes. It does not quote the line, which may have a password.
fn syntax_error(text: &str, line: usize, cause: &str) -> SyntaxError {
    let written = text.lines().nth(line.saturating_sub(1)).unwrap_or_default();
    let remedy = if written.trim_start_matches(' ').starts_with('\t') {
        "indent with spaces, not with tabs"
    } else if written.contains("${") && written.contains(['[', ',']) {
        "within brackets or braces, put a value with a variable in quotes"
    } else {
        "check the indentation, and put a value with special characters in single quotes"
    };
    (line, format!("invalid YAML: {cause}; {remedy}"))
}

struct Reader<'t> {
    events: std::vec::IntoIter<(Event<'t>, usize)>,
    anchors: BTreeMap<usize, Node>,
    aliased_bytes: usize,
}

impl Reader<'_> {
    /// The node that begins with this event; `None` if the event begins none.
    fn node(&mut self, event: Event<'_>, line: usize, depth: usize) -> Result<Option<Node>, SyntaxError> {
        if depth > DEPTH_MAX {
            return Err((line, format!("values are nested more than {DEPTH_MAX} levels deep")));
        }

        let (content, anchor) = match event {
            Event::Alias(anchor) => return self.alias(anchor, line, depth).map(Some),
            Event::Scalar(_, _, _, Some(tag)) if !tag.is_yaml_core_schema() => {
                return Err((
                    line,
                    "YAML tags are not supported; put a value that begins with ! in quotes".into(),
                ));
            }
            Event::Scalar(text, style, anchor, tag) => {
                (scalar(&text, style != ScalarStyle::Plain || tag.is_some()), anchor)
            }
            Event::SequenceStart(anchor, _) => (Content::List(self.children(depth)?), anchor),
            Event::MappingStart(anchor, _) => (Content::Mapping(members(self.children(depth)?)?), anchor),
            _ => return Ok(None),
        };

        let node = Node { line, content };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(Some(node))
    }

    fn children(&mut self, depth: usize) -> Result<Vec<Node>, SyntaxError> {
        let mut children = Vec::new();
        while let Some((event, line)) = self.events.next()
            && let Some(child) = self.node(event, line, depth + 1)?
        {
            children.push(child);
        }
        Ok(children)
    }

    fn alias(&mut self, anchor: usize, line: usize, depth: usize) -> Result<Node, SyntaxError> {
        let node = self.anchors.get(&anchor).ok_or_else(|| (line, "an alias refers to itself".to_owned()))?;
        let (bytes, height) = node.extent();

        self.aliased_bytes += bytes;
        if self.aliased_bytes > ALIASED_BYTES_MAX || depth + height > DEPTH_MAX {
            let limit = ALIASED_BYTES_MAX >> 20;
            return Err((line, format!("aliases expand to more than {limit} MiB or {DEPTH_MAX} levels")));
        }
        Ok(node.clone())
    }
}

impl Node {
    /// Its size in bytes, and its number of levels.
    fn extent(&self) -> (usize, usize) {
        let sum = |(bytes, height): (usize, usize), (more, other): (usize, usize)| {
            (bytes + more, height.max(other + 1))
        };
        match &self.content {
            Content::Null => (NODE_BYTES, 0),
            Content::Scalar { text, .. } => (NODE_BYTES + text.len(), 0),
            Content::List(items) => items.iter().map(Self::extent).fold((NODE_BYTES, 0), sum),
            Content::Mapping(members) => {
                let keys: usize = members.iter().map(|member| member.key.len()).sum();
                members.iter().map(|member| member.value.extent()).fold((NODE_BYTES + keys, 0), sum)
            }
        }
    }
}

fn scalar(text: &str, is_quoted: bool) -> Content {
    if !is_quoted && ["", "~", "null", "Null", "NULL"].contains(&text) {
        return Content::Null;
    }
    Content::Scalar { text: text.to_owned(), is_quoted }
}

/// Pairs keys with their values. Own keys take precedence over merged ones.
fn members(children: Vec<Node>) -> Result<Vec<Member>, SyntaxError> {
    let mut members = Vec::new();
    let mut merged = Vec::new();
    let mut keys = BTreeSet::new();

    let mut children = children.into_iter();
    while let Some((key, value)) = children.next().zip(children.next()) {
        let line = key.line;
        match key.content {
            Content::Scalar { text, is_quoted: false } if text == MERGE => merge(value, &mut merged)?,
            Content::Scalar { text, .. } if keys.insert(text.clone()) => {
                members.push(Member { key: text, line, value });
            }
            Content::Scalar { text, .. } => return Err((line, format!("the key {text} occurs twice"))),
            _ => return Err((line, "a key must be text; write a variable as ${var.NAME}".to_owned())),
        }
    }

    members.extend(merged.into_iter().filter(|member: &Member| keys.insert(member.key.clone())));
    Ok(members)
}

fn merge(value: Node, merged: &mut Vec<Member>) -> Result<(), SyntaxError> {
    match value.content {
        Content::Mapping(members) => merged.extend(members),
        Content::List(items) => items.into_iter().try_for_each(|item| merge(item, merged))?,
        _ => return Err((value.line, format!("{MERGE} requires the alias of a mapping"))),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(text: &str) -> Vec<(String, usize)> {
        let Content::Mapping(members) = documents(text).unwrap().pop().unwrap().content else {
            panic!("{text}")
        };
        members.into_iter().map(|member| (member.key, member.line)).collect()
    }

    #[test]
    fn keys_have_their_lines() {
        assert_eq!(
            keys("# comment\na: 1\nb:\n  - x\nc: 2"),
            [("a".into(), 2), ("b".into(), 3), ("c".into(), 5)]
        );
    }

    #[test]
    fn own_keys_override_merged_ones() {
        assert_eq!(keys("<<: {a: 1, b: 1}\nb: 2"), [("b".into(), 2), ("a".into(), 1)]);
    }

    #[test]
    fn mistakes_name_their_lines() {
        for (text, line, cause) in [
            ("a: 1\na: 2", 2, "occurs twice"),
            ("a:\n\t- b", 2, "not with tabs"),
            ("a: !Ref b", 1, "tags are not supported"),
            ("a: {{ b }}", 1, "${var.NAME}"),
            ("a: &x\n  - *x", 2, "refers to itself"),
        ] {
            let error = documents(text).unwrap_err();
            assert!(error.0 == line && error.1.contains(cause), "{text}: {error:?}");
        }
    }

    #[test]
    fn exponential_aliases_are_refused() {
        let mut text = format!("a0: &a0 {}\n", "x".repeat(100_000));
        for level in 1..30 {
            text += &format!("a{level}: &a{level} [*a{0}, *a{0}, *a{0}]\n", level - 1);
        }
        assert!(documents(&text).unwrap_err().1.contains("aliases expand"));
    }
}
