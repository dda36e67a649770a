//! `secrets`: makes the keys that encrypt secrets at rest, and has a cluster store its secrets with the newest one.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown};
use std::path::Path;

use anyhow::Context as _;
use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, Operand, Run, Stop, Syntax, TIMEOUT, Tool,
    read_text,
};
use ottla_client::admin::{
    AlterConfigsOptions, AlterOperation, ConfigChange, ConfigResource, ConfigResourceType,
};
use ottla_connect::runtime::REWRITE_SECRETS;
use ottla_gateway::webhook::{MANAGEMENT_PATH, TOPIC};
use ottla_secrets::{Keys, new_key};
use serde_json::Value;

use super::webhook::worker::{WORKER, Worker};

/// So soon the cleaner removes the earlier records, with their old keys or without any.
const COMPACTION_LAG_MS: &str = "60000";

pub(crate) const TOOL: Tool = Tool {
    name: "secrets",
    script: None,
    summary: "Create and rotate the keys that encrypt passwords and backups.",
    description: "Manages the keys that encrypt passwords and backups. ottla secrets add-key FILE adds a new key at the \
        top of the key file, and creates the file if necessary. The first key in the file encrypts, and every key can \
        decrypt. Use the same file for ottla.secrets.key.file on all nodes and for --key-file in ottla backup and ottla \
        restore.\
        \n\nottla secrets rewrite makes the cluster re-encrypt the settings of all connectors and webhooks with the \
        first key, and remove the old records by compaction. This restarts the connectors' tasks.",
    syntax: Syntax::Operands {
        operands: &[
            Operand { choices: &["add-key", "rewrite"], ..Operand::required("COMMAND") },
            Operand::optional("FILE"),
        ],
        options: &[WORKER, BOOTSTRAP_SERVER, TIMEOUT, COMMAND_CONFIG],
        examples: &[
            ("ottla secrets add-key ottla.keys", "Create the key file, or add a new key to it."),
            (
                "ottla secrets rewrite",
                "Re-encrypt the stored settings. Run this after all nodes have the new key file.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(run(arguments, console))),
};

async fn run(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    match &arguments.words().iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["add-key", file] => {
            add_key(file).with_context(|| format!("cannot add a key to {file}"))?;
            Ok(writeln!(
                console.out(),
                "{file} has a new first key. Keep a copy: without it, what it encrypts is lost."
            )?)
        }
        ["rewrite"] => rewrite(arguments, console).await,
        _ => Err(Stop::Usage("add-key requires a file, and rewrite does not accept one.".to_owned())),
    }
}

/// The file is replaced in one step, with its owner and mode, so that a crash or a running node never finds a part of it.
fn add_key(file: &str) -> anyhow::Result<()> {
    let (path, known) = match fs::canonicalize(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => (Path::new(file).to_owned(), None),
        path => {
            Keys::open(file)?;
            (path?, Some((read_text(file).map_err(anyhow::Error::msg)?, fs::metadata(file)?)))
        }
    };
    let next = path.with_added_extension("new");
    let mut written = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&next)
        .context(next.display().to_string())?;
    write!(written, "{}\n{}", new_key(), known.as_ref().map_or("", |(text, _)| text))?;
    if let Some((_, metadata)) = known {
        fchown(&written, Some(metadata.uid()), Some(metadata.gid()))?;
        written.set_permissions(metadata.permissions())?;
    }
    written.sync_all()?;
    fs::rename(&next, &path)?;
    Ok(fs::File::open(fs::canonicalize(&path)?.parent().unwrap_or(&path))?.sync_all()?)
}

async fn rewrite(arguments: &Arguments, console: &mut Console<'_>) -> Result<(), Stop> {
    let admin = arguments.admin().await?;
    let worker = Worker::open(arguments, &admin).await?;
    let connectors = worker.ask("POST", REWRITE_SECRETS, None).await?;
    let topics = admin.list_topics().await?;
    let has = |name: &str| topics.iter().any(|topic| topic.name == name);
    if connectors["topic"].as_str().is_some_and(|topic| has(&format!("{topic}-java"))) {
        let remedy = "supply their passwords through variables such as ${env:NAME}";
        writeln!(
            console.err()?,
            "Warning: Apache's worker stores the settings of connectors in Java without encryption; {remedy}."
        )?;
    }
    let has_webhooks = has(TOPIC);
    let (records, mut webhooks) =
        (if has_webhooks { worker.ask("GET", MANAGEMENT_PATH, None).await? } else { Value::Null }, 0);
    for record in records["records"].as_array().into_iter().flatten() {
        let Some(name) = record[0].as_str().filter(|key| !key.contains('@')) else { continue };
        let settings = serde_json::from_str::<Value>(record[1].as_str().unwrap_or_default());
        let settings = settings.map_err(|_| {
            Stop::Message(format!("The webhook {name} cannot be read: give the nodes its key, or delete it."))
        })?;
        worker.ask("PUT", &format!("{MANAGEMENT_PATH}/{name}"), Some(&settings)).await?;
        webhooks += 1;
    }
    let lag = ConfigChange {
        name: "max.compaction.lag.ms".into(),
        operation: AlterOperation::Set,
        value: Some(COMPACTION_LAG_MS.into()),
    };
    let topics = connectors["topic"].as_str().into_iter().chain(has_webhooks.then_some(TOPIC));
    let changes = topics
        .map(|topic| (ConfigResource::new(ConfigResourceType::Topic, topic.to_owned()), vec![lag.clone()]))
        .collect();
    admin
        .incremental_alter_configs(&changes, AlterConfigsOptions::default())
        .await
        .into_values()
        .collect::<Result<(), _>>()?;
    let connectors =
        ottla_mirror::count(connectors["connectors"].as_u64().unwrap_or_default() as usize, "connector");
    let webhooks = ottla_mirror::count(webhooks, "webhook");
    Ok(writeln!(
        console.out(),
        "{connectors} and {webhooks} are stored with the first key. Keep the older keys for another hour: until compaction has removed the earlier records, nodes need them to start."
    )?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_key_goes_first_and_keeps_the_others() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("keys").display().to_string();
        add_key(&file).unwrap();
        let first = fs::read_to_string(&file).unwrap();
        add_key(&file).unwrap();
        let both = fs::read_to_string(&file).unwrap();
        assert!(both.ends_with(&first) && both.lines().count() == 2);
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o600);
        fs::write(&file, "node.id=1").unwrap();
        assert!(add_key(&file).is_err());
    }
}
