//! The topics of an option such as `--topic`: a regular expression of Java's, or several separated by commas.

use fancy_regex::Regex;
use ottla_cli_frame::Stop;

/// A filter of topics by their names.
#[derive(Debug)]
pub(crate) struct TopicFilter(Regex);

const QUOTES: [char; 2] = ['"', '\''];

impl TopicFilter {
    pub(crate) fn new(text: &str) -> Result<Self, Stop> {
        let expression = text.trim().replace(',', "|").replace(' ', "");
        let expression = expression.trim_matches(QUOTES);
        // The whole name must match.
        match Regex::new(&format!("^(?:{expression})$")) {
            Ok(regex) => Ok(Self(regex)),
            Err(_) => Err(Stop::Message(format!("{expression} is an invalid regex."))),
        }
    }

    /// Whether the topic matches. False if the regular expression exceeds the limit on backtracking.
    pub(crate) fn matches(&self, topic: &str) -> bool {
        self.0.is_match(topic).unwrap_or(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_name_counts() {
        let matches = |filter: &str, topic: &str| TopicFilter::new(filter).unwrap().matches(topic);
        assert!(matches("orders", "orders"));
        assert!(!matches("orders", "orders-1"));
        assert!(matches("orders.*", "orders-1"));
        assert!(matches("a, b", "b"));
        assert!(matches("\"a\"", "a"));
        assert!(!matches("a,b", "ab"));
        assert!(matches("^(?!__).*", "orders") && !matches("^(?!__).*", "__consumer_offsets"));
    }

    #[test]
    fn invalid_expression_is_named() {
        let Err(Stop::Message(message)) = TopicFilter::new("a[") else { panic!("it is none") };
        assert_eq!(message, "a[ is an invalid regex.");
    }
}
