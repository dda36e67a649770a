//! Runs the linter and the type checker on the Python programs that have types.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::Scenario;
use crate::clients::virtual_environment;
use crate::process::execute;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "python-types",
    about: "ruff and mypy accept the typed Python programs",
    is_of_our_tools: true,
    run,
};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/python");

/// A new program is added here.
const PROGRAMS: [&str; 22] = [
    "../../bench/python",
    "audit_log.py",
    "console_pages.py",
    "deployment_changes.py",
    "deployment_sets.py",
    "deployments.py",
    "growth",
    "growth_story.py",
    "identities.py",
    "identity_servers.py",
    "postgres_server.py",
    "questions/event_time.py",
    "questions/models.py",
    "questions/relations.py",
    "questions/view_epochs.py",
    "questions/view_history.py",
    "questions/view_lifetime.py",
    "releases.py",
    "rolling_upgrade.py",
    "secured_cluster.py",
    "soak",
    "soak_story.py",
];

const CHECKS: [(&str, &str); 2] = [
    ("ruff", "check --isolated --no-cache --select=E4,E7,E9,F,W,UP"),
    (
        "mypy",
        "--strict --ignore-missing-imports --follow-imports=silent --untyped-calls-exclude=machines --untyped-calls-exclude=login_servers --untyped-calls-exclude=checking --untyped-calls-exclude=bed --untyped-calls-exclude=views --cache-dir=/dev/null",
    ),
];

const TIMEOUT: Duration = Duration::from_secs(300);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let python = virtual_environment(
        &bed.work().join("lint-venv"),
        &Path::new(FOLDER).join("lint_requirements.txt"),
        &[],
    )?;

    for (tool, options) in CHECKS {
        let mut check = Command::new(&python);
        check.args(["-P", "-m", tool]).args(options.split(' ')).args(PROGRAMS).current_dir(FOLDER);
        report.check(tool, || execute(check, "", TIMEOUT)?.ok().map(drop));
    }
    Ok(())
}
