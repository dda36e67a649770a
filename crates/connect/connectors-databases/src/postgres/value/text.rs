//! Lists and key-value pairs in PostgreSQL's text.

use bytestring::ByteString;

/// An element of an array.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Element {
    Null,
    Text(ByteString),
}

/// Reads `{1,NULL,"x y"}`, also with bounds such as `[0:1]={1,2}`. Arrays within it give their elements. None if the text is no array.
pub(crate) fn array(text: &str, separator: char) -> Option<Vec<Element>> {
    let body = if text.starts_with('[') { text.split_once('=')?.1 } else { text };
    let body = body.strip_prefix('{')?.strip_suffix('}')?;
    let mut elements = Vec::new();
    let mut scanner = Scanner(body);
    while !scanner.0.is_empty() {
        scanner.0 = scanner.0.trim_start_matches('{');
        elements.push(scanner.element(separator)?);
        scanner.0 = scanner.0.trim_start_matches('}');
        scanner.skip(separator);
    }
    Some(elements)
}

/// Reads `"a"=>"1", "b"=>NULL`. None if the text is nothing of the kind.
pub(crate) fn pairs(text: &str) -> Option<Vec<(String, Option<String>)>> {
    let mut pairs = Vec::new();
    let mut scanner = Scanner(text);
    while !scanner.0.is_empty() {
        let key = scanner.quoted()?;
        scanner.0 = scanner.0.strip_prefix("=>")?;
        let value = match scanner.0.strip_prefix("NULL") {
            Some(rest) => {
                scanner.0 = rest;
                None
            }
            None => Some(scanner.quoted()?),
        };
        pairs.push((key, value));
        scanner.0 = scanner.0.strip_prefix(", ").unwrap_or(scanner.0);
    }
    Some(pairs)
}

/// The text that is still to be read.
struct Scanner<'a>(&'a str);

impl Scanner<'_> {
    fn element(&mut self, separator: char) -> Option<Element> {
        if self.0.starts_with('"') {
            return self.quoted().map(|text| Element::Text(text.into()));
        }
        let end = self.0.find([separator, '}']).unwrap_or(self.0.len());
        let (text, rest) = self.0.split_at(end);
        self.0 = rest;
        Some(if text == "NULL" { Element::Null } else { Element::Text(text.into()) })
    }

    fn skip(&mut self, separator: char) {
        self.0 = self.0.strip_prefix(separator).unwrap_or(self.0);
    }

    /// Text in quotes, in which a backslash precedes each quote and backslash.
    fn quoted(&mut self) -> Option<String> {
        let mut text = String::new();
        let mut is_escaped = false;
        for (at, c) in self.0.strip_prefix('"')?.char_indices() {
            match c {
                _ if is_escaped => {
                    text.push(c);
                    is_escaped = false;
                }
                '\\' => is_escaped = true,
                '"' => {
                    self.0 = &self.0[at + 2..];
                    return Some(text);
                }
                _ => text.push(c),
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn text(text: &'static str) -> Element {
        Element::Text(text.into())
    }

    #[test]
    fn array_has_quotes_nulls_and_bounds() {
        let elements = array(r#"{a,NULL,"NULL","x, y","\"q\\"}"#, ',').unwrap();
        assert_eq!(elements, [text("a"), Element::Null, text("NULL"), text("x, y"), text(r#""q\"#)]);
        assert_eq!(array("[0:1]={1,2}", ',').unwrap(), [text("1"), text("2")]);
        assert_eq!(array("{}", ',').unwrap(), []);
        assert_eq!(array("{(1,1),(0,0);(2,2),(1,1)}", ';').unwrap().len(), 2);
        assert_eq!(array("1,2", ','), None);
    }

    #[test]
    fn nested_arrays_give_their_elements() {
        assert_eq!(array(r#"{{1,"}"},{3,4}}"#, ',').unwrap(), [text("1"), text("}"), text("3"), text("4")]);
    }

    #[test]
    fn pairs_have_quotes_and_nulls() {
        let pairs = pairs(r#""a"=>"1", "b c"=>NULL, "\"k"=>"""#).unwrap();
        let expected = [("a", Some("1")), ("b c", None), ("\"k", Some(""))];
        assert_eq!(pairs, expected.map(|(key, value)| (key.to_owned(), value.map(str::to_owned))));
        assert_eq!(super::pairs("a=>1"), None);
    }

    proptest! {
        #[test]
        fn bad_text_never_panics(text in r#"[{}",\\a=> NUL\[\]:ü]{0,20}"#) {
            drop((array(&text, ','), pairs(&text)));
        }
    }
}
