//! Names of indices and data streams.

use std::collections::HashMap;

use ottla_connect_data::ByteString;

/// How the name of a topic becomes that of an index or a data stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Naming {
    /// Confluent's rules for indices.
    Elasticsearch,
    /// Aiven's rules, with this and a hyphen in front.
    OpenSearch(Option<String>),
    /// `TYPE-DATASET-NAMESPACE`, with a namespace in which `${topic}` is replaced.
    DataStream(String, String),
    /// By a list. What it names exists already.
    Listed(HashMap<ByteString, String>),
}

impl Naming {
    /// The index or data stream for a topic; none if the list lacks the topic.
    pub(super) fn name(&self, topic: &str) -> Option<String> {
        Some(match self {
            Self::Elasticsearch => without_dots(without_first(shortened(topic), &['-', '_'])),
            Self::OpenSearch(prefix) => {
                let index = without_first(shortened(topic).replace(':', "_"), &['-', '_', '+']);
                let index = without_dots(index);
                prefix.as_ref().map_or_else(|| index.clone(), |prefix| format!("{prefix}-{index}"))
            }
            Self::DataStream(first, namespace) => {
                let namespace = namespace.replace("${topic}", &topic.to_lowercase());
                format!("{first}-{}", namespace.chars().take(100).collect::<String>())
            }
            Self::Listed(names) => return names.get(topic).cloned(),
        })
    }
}

fn shortened(topic: &str) -> String {
    topic.to_lowercase().chars().take(255).collect()
}

fn without_first(index: String, letters: &[char]) -> String {
    index.strip_prefix(letters).map(str::to_owned).unwrap_or(index)
}

fn without_dots(index: String) -> String {
    if matches!(&*index, "." | "..") { index.replace('.', "dot") } else { index }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_topics() {
        let elasticsearch = |topic| Naming::Elasticsearch.name(topic).unwrap();
        let opensearch = |topic| Naming::OpenSearch(None).name(topic).unwrap();
        for (topic, of_elasticsearch, of_opensearch) in [
            ("shop.public.Orders", "shop.public.orders", "shop.public.orders"),
            ("_x", "x", "x"),
            ("--x", "-x", "-x"),
            ("+x", "+x", "x"),
            ("..", "dotdot", "dotdot"),
            ("_.", "dot", "dot"),
        ] {
            assert_eq!((&*elasticsearch(topic), &*opensearch(topic)), (of_elasticsearch, of_opensearch));
        }
        assert_eq!(Naming::OpenSearch(Some("logs".into())).name("A").unwrap(), "logs-a");
        let stream = Naming::DataStream("logs-shop".into(), "${topic}".into());
        assert_eq!(stream.name("Orders").unwrap(), "logs-shop-orders");
        assert_eq!(Naming::Listed(HashMap::new()).name("a"), None);
    }
}
