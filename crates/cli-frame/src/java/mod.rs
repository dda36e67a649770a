//! How Java's library prints, orders and names values, as far as the output of Kafka's tools shows it.

mod date;
mod exception;
mod file;
mod hash_map;
mod json;
mod random;

pub use date::{format_date, parse_timestamp};
pub use exception::{exception_class, exception_text};
pub use file::JavaFile;
pub use hash_map::{HashMap, hash_of_partition};
pub use json::write_json;
pub use ottla_config::java_order::{CAPACITY, hash_code, sort_as_copied_map, sort_as_map};
pub use ottla_java::number::{double as double_text, float as float_text};
pub use random::SplittableRandom;
