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
        title: "Broker and controller settings",
        about: "Set these in the configuration file of a broker or controller, `server.properties`. The update mode shows \
                whether you can also change a setting while the broker is running: *per-broker* settings for individual \
                brokers, *cluster-wide* settings for individual brokers or for all brokers, and *read-only* settings not at \
                all.\n\nThere are two exceptions. Dynamic changes to `listeners` and `listener.security.protocol.map` are \
                rejected, and dynamic changes to thread counts take effect only for log cleaning and log recovery.\n\nThe \
                operating system chooses the sizes of socket buffers unless the configuration file sets them.",
        definition: Definition::BROKER,
        of_a_node: true,
    },
    Chapter {
        title: "Dynamic-only broker settings",
        about: "These settings can only be set as dynamic broker configuration, not in the configuration file.",
        definition: Definition::BROKER_DYNAMIC_ONLY,
        of_a_node: true,
    },
    Chapter {
        title: "Topic settings",
        about: "You can specify these settings when you create a topic, and change them at any time.",
        definition: Definition::TOPIC,
        of_a_node: false,
    },
    Chapter {
        title: "Group settings",
        about: "You can change the settings of a group at any time, even before the group exists.",
        definition: Definition::GROUP,
        of_a_node: false,
    },
    Chapter {
        title: "Client metrics",
        about: "These settings define a subscription, which tells clients which of their metrics to push to the brokers.",
        definition: Definition::CLIENT_METRICS,
        of_a_node: false,
    },
    Chapter {
        title: "User and client quotas",
        about: "These settings define the quotas of a user or client ID, and the SCRAM credentials of a user.",
        definition: Definition::USER,
        of_a_node: false,
    },
    Chapter {
        title: "IP address quotas",
        about: "This setting defines the quota of a client IP address.",
        definition: Definition::IP_QUOTA,
        of_a_node: false,
    },
    Chapter {
        title: "Remote log metadata",
        about: "These settings configure the topic that tracks the segments in tiered storage. Set them in the node's \
                configuration file with the prefix `rlmm.config.`, or with the prefix in \
                `remote.log.metadata.manager.impl.prefix`.",
        definition: Definition::REMOTE_LOG_METADATA,
        of_a_node: false,
    },
];

/// The page, as Markdown. Kafka's internal keys are left out.
pub fn reference_page() -> String {
    let mut page = String::from(
        "# Configuration\n\nThis page lists every setting of Kafka 4.4, which has the same name, type, default and \
         meaning in Ottla, followed by the [Ottla-specific settings](#ottla-specific-settings). A node validates and \
         describes the settings marked **No effect yet**, but does not use them. `cargo xtask docs` generates this \
         page from the source code.\n",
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
        "\n## Ottla-specific settings\n\nThe first table lists node settings, which belong in the configuration file, unless the description says otherwise. \
         Apache Kafka ignores them. For the settings of connectors, see [Connector settings](connect-settings.md).\n\n\
         | Setting | Type | Default | Valid values | Description |\n| --- | --- | --- | --- | --- |\n",
    );
    write_own_rows(page, Definition::BROKER);
    page.push_str(
        "\nThe following group settings control the retry delays of [share groups](../build/queues.md):\n\n\
         | Setting | Type | Default | Valid values | Description |\n| --- | --- | --- | --- | --- |\n",
    );
    write_own_rows(page, Definition::GROUP);
    page.push_str(
        "\nThe following settings apply to topics. See also [data governance](../operating/governance.md).\n\n\
         | Setting | Type | Default | Valid values | Description |\n| --- | --- | --- | --- | --- |\n",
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
    let mode = if chapter.of_a_node { " Update mode |" } else { "" };
    let line = if chapter.of_a_node { " --- |" } else { "" };
    push(page, format_args!("\n## {}\n\n{}\n\n", chapter.title, chapter.about));
    push(
        page,
        format_args!("| Setting | Type | Default | Valid values | Importance |{mode} Description |\n"),
    );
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
    if text.is_empty() { String::new() } else { format!("`{}`", text.replace('|', "\\|")) }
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
        Effect::Refused => "**Not supported yet:** a node does not start if this is set. ".to_owned(),
    };
    let synonyms: Vec<String> = key.synonyms.iter().map(|name| format!("`{name}`")).collect();
    let inherited = match synonyms[..] {
        [] => String::new(),
        _ => format!(" Defaults to the broker setting {}.", synonyms.join(", or else ")),
    };
    format!("{effect}{}{inherited}", key.documentation_text())
}
