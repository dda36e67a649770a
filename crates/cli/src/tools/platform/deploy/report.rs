//! Prints plans.

use std::io;
use std::path::Path;

use ottla_cli_frame::{Console, Stop, write_json};
use ottla_manifest::{Key, Problem};
use serde_json::{Value, json};

use super::plan::{Action, Plan, Step};

impl Action {
    const fn verb(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
        }
    }

    const fn sign(self) -> char {
        match self {
            Self::Create => '+',
            Self::Update => '~',
            Self::Delete => '-',
        }
    }
}

pub(super) fn counted(count: usize, noun: &str) -> String {
    match noun.strip_suffix('y') {
        _ if count == 1 => format!("1 {noun}"),
        Some(stem) => format!("{count} {stem}ies"),
        None => format!("{count} {noun}s"),
    }
}

/// A problem with the whole path of its file.
pub(super) fn located(directory: &Path, problem: &Problem) -> String {
    match &problem.place {
        Some(_) if directory != Path::new(".") => {
            format!("{}/{problem}", directory.display().to_string().trim_end_matches('/'))
        }
        _ => problem.to_string(),
    }
}

/// Which project goes to which cluster.
pub(super) fn heading(plan: &Plan<'_>) -> String {
    let Plan { cluster, folder, .. } = plan;
    let environment =
        folder.environment.as_ref().map(|name| format!(", environment {name}")).unwrap_or_default();
    let target = match cluster.arguments.profile() {
        Some(profile) => format!("profile {profile}"),
        None => {
            format!("cluster at {}", cluster.properties.get("bootstrap.servers").map_or("", String::as_str))
        }
    };
    format!("Project {}{environment}, {target}", folder.name)
}

/// Such as `2 to create, 1 to update, 0 to delete`.
pub(super) fn summary(steps: &[Step<'_>], phrase: &dyn Fn(&str) -> String) -> String {
    let part = |action: Action| {
        format!("{} {}", steps.iter().filter(|step| step.action == action).count(), phrase(action.verb()))
    };
    [Action::Create, Action::Update, Action::Delete].map(part).join(", ")
}

/// The line of a step, and its details. A name or a setting must not steer the terminal.
pub(super) fn step_text(step: &Step<'_>) -> String {
    let loss = step.loss.iter().map(|loss| format!("loses data: {loss}"));
    let details: String =
        step.details.iter().cloned().chain(loss).map(|line| format!("\n    {}", printable(&line))).collect();
    format!("{} {}{details}", step.action.sign(), printable(&step.key.to_string()))
}

fn printable(text: &str) -> String {
    let character =
        |own: char| if own.is_control() { own.escape_default().to_string() } else { own.to_string() };
    text.chars().map(character).collect()
}

pub(super) fn write_notes(plan: &Plan<'_>, console: &mut Console<'_>) -> io::Result<()> {
    for note in &plan.notes {
        writeln!(console.err()?, "Warning: {}", plan.cluster.hidden(&located(plan.directory, note)))?;
    }
    for key in &plan.ownership.orphans {
        writeln!(console.err()?, "Warning: {key} is no longer in the folder; --prune deletes it")?;
    }
    for key in &plan.ownership.doubtful {
        writeln!(
            console.err()?,
            "Warning: an interrupted run may have created {key}; it is not in the folder, and --prune does not delete it"
        )?;
    }
    Ok(())
}

pub(super) fn write_plan(plan: &Plan<'_>, as_json: bool, console: &mut Console<'_>) -> io::Result<()> {
    if as_json {
        return write_json(console, &to_json(plan));
    }

    writeln!(console.out(), "{}", heading(plan))?;
    for step in &plan.steps {
        writeln!(console.out(), "{}", step_text(step))?;
    }
    match &plan.steps[..] {
        [] => writeln!(console.out(), "No changes."),
        steps => writeln!(console.out(), "{}.", summary(steps, &|verb| format!("to {verb}"))),
    }
}

fn to_json(plan: &Plan<'_>) -> Value {
    let change = |step: &Step<'_>| {
        let place = plan.ownership.declared.get(&step.key);
        json!({
            "action": step.action.verb(), "kind": step.key.kind, "name": step.key.name, "details": step.details,
            "dataLoss": step.loss, "file": place.map(|place| &place.file), "line": place.map(|place| place.line),
        })
    };
    let orphan = |key: &Key| json!({"kind": key.kind, "name": key.name});

    json!({
        "project": plan.folder.name,
        "environment": plan.folder.environment,
        "clusterId": plan.cluster.description.cluster_id,
        "changes": plan.steps.iter().map(change).collect::<Value>(),
        "orphans": plan.ownership.orphans.iter().map(orphan).collect::<Value>(),
    })
}

/// Fails if a step loses data.
pub(super) fn refuse_losses(plan: &Plan<'_>) -> Result<(), Stop> {
    let losing: Vec<String> = plan.steps.iter().filter(|step| step.loss.is_some()).map(step_text).collect();
    if losing.is_empty() {
        return Ok(());
    }

    let count = counted(losing.len(), "change");
    Err(Stop::Message(format!(
        "{}\nNothing was changed, since {count} would lose data. To proceed, run ottla apply --allow-data-loss.",
        losing.join("\n")
    )))
}
