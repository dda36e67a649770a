//! The reference page of all keys, `docs/reference/configs.md`.

use std::fmt::Write as _;

use crate::definition::Definition;
use crate::key::{Default, Effect, Key};

/// A chapter of the page.
struct Chapter {
    title: &'static str,
    about: &'static str,
    definition: Definition,
    /// Whether its keys have an update mode.
    of_a_node: bool,
}

const CHAPTERS: &[Chapter] = &[
    Chapter {
        title: "Nodes",
        about: "In the file of a broker or controller, `server.properties`. Keys that are not read-only can also be \
                changed while a broker runs: *per-broker* for single brokers, *cluster-wide* for single brokers or for all. \
                There are exceptions: changes of `listeners` and `listener.security.protocol.map` are refused, and changed \
                numbers of threads have no effect except for cleaning and recovery. The operating system chooses the buffer \
                sizes of sockets unless the file sets them.",
        definition: Definition::BROKER,
        of_a_node: true,
    },
    Chapter {
        title: "Nodes, while they run",
        about: "Only as dynamic configuration of brokers, never in the file.",
        definition: Definition::BROKER_DYNAMIC_ONLY,
        of_a_node: true,
    },
    Chapter {
        title: "Topics",
        about: "When a topic is created, and at any time later.",
        definition: Definition::TOPIC,
        of_a_node: false,
    },
    Chapter {
        title: "Groups",
        about: "At any time, whether the group exists or not.",
        definition: Definition::GROUP,
        of_a_node: false,
    },
    Chapter {
        title: "Client metrics",
        about: "Subscriptions to metrics that clients push.",
        definition: Definition::CLIENT_METRICS,
        of_a_node: false,
    },
    Chapter {
        title: "Quotas of users and client ids",
        about: "Quotas of an entity, and SCRAM credentials of a user.",
        definition: Definition::USER,
        of_a_node: false,
    },
    Chapter {
        title: "Quotas of addresses",
        about: "Quotas of an IP address.",
        definition: Definition::IP_QUOTA,
        of_a_node: false,
    },
    Chapter {
        title: "Remote log metadata",
        about: "In the file of a node, with the prefix `rlmm.config.` or the one that \
                `remote.log.metadata.manager.impl.prefix` sets.",
        definition: Definition::REMOTE_LOG_METADATA,
        of_a_node: false,
    },
];

/// The page, as Markdown. Kafka's internal keys are left out.
pub fn reference_page() -> String {
    let mut page = String::from(
        "# Configuration\n\nEvery key of Kafka 4.4, with the same name, type, default and meaning, and [Ottla's own](#ottlas-own-keys). Keys with \
         **No effect yet** are checked and described, but a node does not use them. \
         `cargo xtask docs` writes this page from the code.\n",
    );
    for chapter in CHAPTERS {
        write_chapter(&mut page, chapter);
    }
    write_own_keys(&mut page);
    page
}

/// They are internal, so that DescribeConfigs lists what Kafka lists.
fn write_own_keys(page: &mut String) {
    page.push_str(
        "\n## Ottla's own keys\n\nIn the file of a node. Apache Kafka ignores them. [connect-settings.md](connect-settings.md) has those of connectors.\n\n\
         | key | type | default | valid | what it does |\n| --- | --- | --- | --- | --- |\n",
    );
    write_own_rows(page, Definition::BROKER);
    page.push_str(
        "\nOf a share group, as [queues.md](../build/queues.md) explains them:\n\n\
         | key | type | default | valid | what it does |\n| --- | --- | --- | --- | --- |\n",
    );
    write_own_rows(page, Definition::GROUP);
    page.push_str(
        "\nOf a topic, as [governance.md](../operating/governance.md) explains them:\n\n\
         | key | type | default | valid | what it does |\n| --- | --- | --- | --- | --- |\n",
    );
    write_own_rows(page, Definition::TOPIC);
}

fn write_own_rows(page: &mut String, definition: Definition) {
    let mut keys: Vec<&Key> = definition
        .keys()
        .filter(|key| key.name.starts_with("ottla.") || key.name.starts_with("confluent."))
        .collect();
    keys.sort_by_key(|key| key.name);
    for key in keys {
        let (name, kind) = (key.name, key.value_type.name().to_lowercase());
        let (default, valid) = (code(&default_text(key)), code(&key.validator.to_string()));
        push(page, format_args!("| `{name}` | {kind} | {default} | {valid} | {} |\n", what_it_does(key)));
    }
}

fn write_chapter(page: &mut String, chapter: &Chapter) {
    let mode = if chapter.of_a_node { " change |" } else { "" };
    let line = if chapter.of_a_node { " --- |" } else { "" };
    push(page, format_args!("\n## {}\n\n{}\n\n", chapter.title, chapter.about));
    push(page, format_args!("| key | type | default | valid | importance |{mode} what it does |\n"));
    push(page, format_args!("| --- | --- | --- | --- | --- |{line} --- |\n"));
    let mut keys: Vec<&Key> = chapter.definition.keys().filter(|key| !key.internal).collect();
    keys.sort_by_key(|key| key.name);
    for key in keys {
        let mode = if chapter.of_a_node { format!(" {} |", key.update_mode.name()) } else { String::new() };
        push(
            page,
            format_args!(
                "| `{}` | {} | {} | {} | {} |{mode} {} |\n",
                key.name,
                key.value_type.name().to_lowercase(),
                code(&default_text(key)),
                code(&key.validator.to_string()),
                key.importance.name(),
                what_it_does(key),
            ),
        );
    }
}

fn push(page: &mut String, text: std::fmt::Arguments<'_>) {
    page.write_fmt(text).expect("a string takes all text");
}

fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{text}`") }
}

fn default_text(key: &Key) -> String {
    match (key.default, key.default_value()) {
        (Default::Required, _) => "required".to_owned(),
        (_, None) => "null".to_owned(),
        (_, Some(value)) => value.text(),
    }
}

fn what_it_does(key: &Key) -> String {
    let effect = match key.effect {
        Effect::Full => String::new(),
        Effect::None => "**No effect yet.** ".to_owned(),
        Effect::Warned(reason) => format!("**No effect yet:** {reason}. "),
        Effect::Refused => "**Not supported yet:** a node does not start with it. ".to_owned(),
    };
    let synonyms: Vec<String> = key.synonyms.iter().map(|name| format!("`{name}`")).collect();
    let inherited = match synonyms[..] {
        [] => String::new(),
        _ => format!(" Inherited from {}.", synonyms.join(", else ")),
    };
    format!("{effect}{}{inherited}", key.documentation_text())
}
