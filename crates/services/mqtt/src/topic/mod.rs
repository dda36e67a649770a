//! Names of topics, filters that select them, and the Kafka topics behind them.

mod filter;
mod map;
mod name;
mod trie;

pub use filter::Filter;
pub use map::{CallerTopics, MapError, Route, TopicMap};
pub use name::{InvalidTopic, check_name};
pub use trie::Trie;
