//! The topics with secrets, which the REST proxy hides from local pages, and the console from most roles.

/// The topic with the console's log of changes.
pub const CONSOLE_CHANGES: &str = "_ottla_console_changes";

/// The topic with the console's boards.
pub const CONSOLE_BOARDS: &str = "_ottla_console_boards";

/// The topic with the calls of the console's MCP server.
pub const MCP_CALLS: &str = "_ottla_mcp_calls";

/// Whether a topic has secrets: the configurations of Connect, the settings of webhooks, the statements of SQL, the console's changes, or
/// the calls of assistants. Boards count, too: who writes there chooses the queries that tiles run.
pub fn is_secret_topic(topic: &str) -> bool {
    let has_word = |wanted: &str| topic.split(['-', '_', '.']).any(|word| word.eq_ignore_ascii_case(wanted));
    // Workers choose the name: connect-configs, docker-connect-configs, my_connect_configs.
    let is_of_connect = has_word("connect") && (has_word("configs") || has_word("config"));
    is_of_connect
        || is_command_topic(topic)
        || [crate::webhook::TOPIC, CONSOLE_CHANGES, CONSOLE_BOARDS, MCP_CALLS].contains(&topic)
}

/// Whether an SQL server keeps its statements in this topic.
pub fn is_command_topic(topic: &str) -> bool {
    topic.starts_with("_confluent-ksql-") && topic.ends_with("_command_topic")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_with_secrets() {
        for topic in [
            "connect-configs",
            "connect-configs-java",
            "my_connect_configs",
            "_ottla_webhooks",
            "_ottla_console_changes",
            "_ottla_console_boards",
            "_ottla_mcp_calls",
            "_confluent-ksql-default__command_topic",
        ] {
            assert!(is_secret_topic(topic), "{topic}");
        }
        for topic in ["connect-offsets", "connection-configs", "configs", "_schemas"] {
            assert!(!is_secret_topic(topic), "{topic}");
        }
    }
}
