//! Command lines that users bring from other programs: `ottla status`, `ottla topics list`.

use ottla_cli_frame::{Syntax, Tool};

/// The flags of Kafka's tools that say what to do.
const VERBS: &[&str] = &[
    "add",
    "alter",
    "cancel",
    "create",
    "delete",
    "delete-offsets",
    "describe",
    "execute",
    "expire",
    "generate",
    "list",
    "remove",
    "renew",
    "reset-offsets",
    "verify",
];

/// What to type in place of a word that is no tool.
pub(super) fn right_form(word: &str) -> Option<&'static str> {
    Some(match word {
        // It is no alias, since the user may not expect that all nodes stop.
        "stop" | "down" | "shutdown" => {
            "ottla server-stop stops all nodes on this machine; add --port 9092 to stop only one"
        }
        "restart" => "stop the node with Ctrl-C or ottla server-stop, and start it as before",
        "run" | "serve" | "up" => {
            "ottla without arguments starts a node, and ottla server FILE starts a node with a configuration file"
        }
        "status" | "health" | "info" | "ps" => {
            "ottla top shows the state of a cluster, and ottla connector list shows the state of its connectors"
        }
        "list" | "ls" => "ottla topics list shows the topics, and ottla lag shows the groups",
        "create" => "ottla topics create NAME creates a topic",
        "send" | "publish" | "write" => "ottla produce TOPIC sends each line of its input",
        "read" | "cat" | "tail" | "subscribe" => {
            "ottla consume TOPIC prints records, and with --follow waits for more"
        }
        _ => return None,
    })
}

/// Reads `topics describe orders` as `topics --describe --topic orders`. Other command lines stay as they are.
pub(super) fn with_verb_as_flag(tool: &Tool, arguments: &[String]) -> Vec<String> {
    let (Syntax::Options(options), [verb, rest @ ..]) = (tool.syntax, arguments) else {
        return arguments.to_vec();
    };
    if !VERBS.contains(&verb.as_str()) || options.iter().all(|option| option.name != verb) {
        return arguments.to_vec();
    }
    let (names, rest) = rest.split_at(rest.iter().take_while(|word| !word.starts_with('-')).count());
    let option = match tool.name {
        "topics" => "--topic",
        "consumer-groups" | "share-groups" | "streams-groups" => "--group",
        // Kafka's parser skips a word without an option, so `acls remove ann` would remove more than it says.
        _ if !names.is_empty() => return arguments.to_vec(),
        _ => "",
    };
    let names = names.iter().flat_map(|name| [option.to_owned(), name.clone()]);
    [format!("--{verb}")].into_iter().chain(names).chain(rest.iter().cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::all_tools;

    #[test]
    fn verbs_become_flags() {
        for (name, typed, meant) in [
            ("topics", "list", "--list"),
            ("topics", "create orders --partitions 3", "--create --topic orders --partitions 3"),
            ("topics", "--topic list --describe", "--topic list --describe"),
            ("topics", "renew", "renew"),
            ("consumer-groups", "describe a b", "--describe --group a --group b"),
            ("acls", "list --topic a", "--list --topic a"),
            ("acls", "remove ann --topic a", "remove ann --topic a"),
            ("consume", "list", "list"),
        ] {
            let tool = all_tools().find(|tool| tool.name == name).unwrap();
            let typed: Vec<String> = typed.split(' ').map(str::to_owned).collect();
            assert_eq!(with_verb_as_flag(tool, &typed).join(" "), meant);
        }
    }
}
