//! `export`, `diff` and `apply`: the objects of a cluster as a folder of YAML and SQL files.
//!
//! [`ottla_manifest`] reads and writes the files. Each module in [`kinds`] exports one kind of object, and adds the steps for it to a
//! [`Plan`]. A plan is complete and validated before [`execution`] runs its first step.

pub(crate) mod cluster;
mod execution;
mod export;
mod files;
mod kinds;
mod plan;
mod report;
pub(crate) mod startup;

use std::path::Path;

use ottla_cli_frame::{
    Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Console, JSON, Operand, OptionSpec, Run, Stop, Syntax, TEAM,
    TIMEOUT, Tool,
};
use ottla_manifest::{Folder, Problem, Selection};

use self::cluster::{CONSOLE, Cluster, REGISTRY, SQL_SERVER, WORKER};
use self::execution::StoredInventory;
use self::plan::{Plan, Purpose};

/// The exit status of `diff` if the cluster differs. 1 stands for an error.
const DIFFERS: u8 = 2;

const DIRECTORY: &[Operand] = &[Operand::required("DIR")];

pub(crate) const ENVIRONMENT: OptionSpec = OptionSpec::value(
    "env",
    "NAME",
    "Use the variables of this environment in ottla.yaml. Defaults to the environment that has the same name as the profile.",
);
pub(crate) const VARIABLE: OptionSpec =
    OptionSpec::value("var", "NAME=VALUE", "Set a variable. Can be repeated.").repeated();
const PRUNE: OptionSpec =
    OptionSpec::flag("prune", "Also delete the objects that the folder has created and no longer declares.");
const ALLOW_DATA_LOSS: OptionSpec = OptionSpec::flag(
    "allow-data-loss",
    "Allow changes that lose data, such as a shorter retention or the deletion of a topic.",
);
const OWNER: OptionSpec =
    OptionSpec { description: "The team that owns the jobs whose owner is not set in the files.", ..TEAM };

pub(crate) const EXPORT: Tool = Tool {
    name: "export",
    script: None,
    summary: "Write the objects of a cluster to a folder.",
    description: "Writes the topics, schemas, SQL objects, connectors, pipelines, webhooks, boards, teams, ACLs \
         and quotas that you can see as YAML and SQL files. Secrets are replaced by references. Records \
         are not exported; use ottla backup for records.",
    syntax: Syntax::Operands {
        operands: DIRECTORY,
        options: &[
            export::NAME,
            export::PREFIX,
            export::FORCE,
            BOOTSTRAP_SERVER,
            COMMAND_CONFIG,
            TIMEOUT,
            REGISTRY,
            WORKER,
            SQL_SERVER,
            CONSOLE,
        ],
        examples: &[
            ("ottla export shop", "Exports all objects to the folder shop."),
            (
                "ottla export fraud --prefix payments. --name payments.fraud",
                "Exports only the objects of one team.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(export::run(arguments, console))),
};

pub(crate) const DIFF: Tool = Tool {
    name: "diff",
    script: None,
    summary: "Show what ottla apply would change.",
    description: "Validates a folder, and shows how the cluster differs from it. The exit status is 0 without differences, 2 with differences, and 1 after an error.",
    syntax: Syntax::Operands {
        operands: DIRECTORY,
        options: &[
            ENVIRONMENT,
            VARIABLE,
            PRUNE,
            JSON,
            OWNER,
            BOOTSTRAP_SERVER,
            COMMAND_CONFIG,
            TIMEOUT,
            REGISTRY,
            WORKER,
            SQL_SERVER,
            CONSOLE,
        ],
        examples: &[(
            "ottla diff shop --profile production",
            "Shows the changes for the cluster of the profile production.",
        )],
    },
    run: Run::Async(|arguments, console| Box::pin(deploy(arguments, Purpose::Compare, console))),
};

pub(crate) const APPLY: Tool = Tool {
    name: "apply",
    script: None,
    summary: "Create and update the objects that a folder declares.",
    description: "Validates a folder, and then creates and updates its objects in dependency order, with your permissions. After a failure, run it again. The secret ${secret.NAME} comes from the environment variable OTTLA_SECRET_NAME.",
    syntax: Syntax::Operands {
        operands: DIRECTORY,
        options: &[
            ENVIRONMENT,
            VARIABLE,
            PRUNE,
            ALLOW_DATA_LOSS,
            OWNER,
            BOOTSTRAP_SERVER,
            COMMAND_CONFIG,
            TIMEOUT,
            REGISTRY,
            WORKER,
            SQL_SERVER,
            CONSOLE,
        ],
        examples: &[
            (
                "ottla apply shop",
                "Applies the folder to the local node, or to the cluster of the current profile.",
            ),
            (
                "ottla apply shop --profile production --prune",
                "Also deletes what was removed from the folder.",
            ),
        ],
    },
    run: Run::Async(|arguments, console| Box::pin(deploy(arguments, Purpose::Apply, console))),
};

async fn deploy(arguments: &Arguments, purpose: Purpose, console: &mut Console<'_>) -> Result<(), Stop> {
    let directory = Path::new(&arguments.words()[0]);
    let folder = read_folder(directory, arguments)?;
    let secrets = files::given_secrets(&folder, console);

    let cluster = Cluster::connect(arguments, secrets).await?;
    Box::pin(deploy_folder(&cluster, directory, &folder, purpose, console)).await
}

/// Reads the files, and checks all that needs no cluster.
fn read_folder(directory: &Path, arguments: &Arguments) -> Result<Folder, Stop> {
    let assignment = |text: &str| {
        let (name, value) =
            text.split_once('=').ok_or_else(|| Stop::Usage(format!("--var {text}: expected NAME=VALUE.")))?;
        Ok((name.to_owned(), value.to_owned()))
    };
    let selection = Selection {
        environment: arguments.value(&ENVIRONMENT)?.map(str::to_owned),
        profile: arguments.profile().map(str::to_owned),
        values: arguments.values(&VARIABLE).into_iter().map(assignment).collect::<Result<_, Stop>>()?,
    };

    let (folder, mut problems) = Folder::read(&files::read(directory)?, &selection);
    kinds::sql::read_scripts(&folder, &mut problems);
    if problems.is_empty() { Ok(folder) } else { Err(refusal(directory, problems)) }
}

async fn deploy_folder(
    cluster: &Cluster,
    directory: &Path,
    folder: &Folder,
    purpose: Purpose,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let arguments = &cluster.arguments;
    let inventory = StoredInventory::read(cluster, &folder.name).await?;
    let mut plan = Plan::new(cluster, directory, folder, &inventory.content, purpose, arguments.has(&PRUNE));
    if plan.prunes {
        Box::pin(inventory.read_others(&mut plan)).await?;
    }
    plan.notes.extend(folder.warning.clone());
    Box::pin(kinds::plan_all(&mut plan)).await.map_err(|stop| cluster.without_secrets(stop))?;
    inventory.check_permissions(&mut plan).await;

    report::write_notes(&plan, console)?;
    if !plan.problems.is_empty() {
        return Err(cluster.without_secrets(refusal(directory, plan.problems)));
    }

    if purpose == Purpose::Compare {
        report::write_plan(&plan, arguments.has(&JSON), console)?;
        return if plan.steps.is_empty() { Ok(()) } else { Err(Stop::Status(DIFFERS)) };
    }
    if !arguments.has(&ALLOW_DATA_LOSS) {
        report::refuse_losses(&plan)?;
    }
    Box::pin(execution::run(plan, &inventory, console)).await
}

/// The error for a folder with these problems. Their paths begin with the folder, so that a terminal or a CI system can open them.
fn refusal(directory: &Path, mut problems: Vec<Problem>) -> Stop {
    const SHOWN_MAX: usize = 100;

    problems.sort();
    problems.dedup();
    let mut text: String =
        problems.iter().take(SHOWN_MAX).map(|problem| report::located(directory, problem) + "\n").collect();
    text += &format!("{}; nothing was changed.", report::counted(problems.len(), "error"));
    Stop::Message(text)
}
