//! The paths in differences of JSON values, such as `$.a."b c"[2]`.

/// The way to a value within another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    Key(String),
    Index(usize),
    /// So many elements before the last.
    BeforeLast(usize),
}

impl Step {
    /// The place in an array of this length; none for keys.
    pub(super) const fn index(&self, length: usize) -> Option<usize> {
        match self {
            Self::Key(_) => None,
            Self::Index(index) => Some(*index),
            Self::BeforeLast(count) => Some(length.saturating_sub(1).saturating_sub(*count)),
        }
    }
}

/// None if the path has an unknown form.
pub(super) fn read(path: &str) -> Option<Vec<Step>> {
    let mut rest = path.strip_prefix('$')?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let step;
        (step, rest) = match rest.strip_prefix('.') {
            Some(text) => key(text)?,
            None => index(rest.strip_prefix('[')?)?,
        };
        steps.push(step);
    }
    Some(steps)
}

fn key(text: &str) -> Option<(Step, &str)> {
    if !text.starts_with('"') {
        let (key, rest) = text.split_at(text.find(['.', '[']).unwrap_or(text.len()));
        return Some((Step::Key(key.to_owned()), rest));
    }
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    let key = strings.next()?.ok()?;
    Some((Step::Key(key), text.get(strings.byte_offset()..)?))
}

fn index(text: &str) -> Option<(Step, &str)> {
    let (index, rest) = text.split_once(']')?;
    let step = match index.strip_prefix("last") {
        Some("") => Step::BeforeLast(0),
        Some(count) => Step::BeforeLast(count.strip_prefix('-')?.parse().ok()?),
        None => Step::Index(index.parse().ok()?),
    };
    Some((step, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_indexes() {
        let key = |key: &str| Step::Key(key.to_owned());
        let expected = [key("a"), key("b.\"["), Step::Index(2), Step::BeforeLast(1), key("c")];
        assert_eq!(read(r#"$.a."b.\"["[2][last-1].c"#).unwrap(), expected);
        assert_eq!(read("$[*]"), None);
    }
}
