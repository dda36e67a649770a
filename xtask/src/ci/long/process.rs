//! Runs a shard as a process, with its output in a file.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, bail};

use super::ledger::Verdict;
use super::schedule::SHARD_TIME;
use super::shard::Shard;
use crate::shell::{self, NOT_RUN};

/// After this time a shard counts as hung. Its first run also installs its clients.
const TIME_LIMIT: Duration = SHARD_TIME.saturating_mul(2);

/// The program beside the tested binary whose vectors the scenario `embeddings` compares.
const EMBED: &str = "examples/embed";

/// The programs and logs of a run, in `target/long-run`.
pub(super) struct Workspace {
    dir: PathBuf,
    _lock: File,
}

impl Workspace {
    /// Links the programs of the gate's build and the tested binary, so that a later build does not change a run that is under way.
    pub(super) fn create(ottla: &Path) -> anyhow::Result<Self> {
        let dir = shell::target_dir().join("long-run");
        let programs = dir.join("bin");
        fs::create_dir_all(programs.join("examples"))?;
        let lock = File::create(dir.join("lock"))?;
        lock.try_lock().with_context(|| format!("another long run is using {}", dir.display()))?;

        let link = |from: &Path, to: &Path| {
            let _ = fs::remove_file(to);
            let linked = fs::hard_link(from, to).or_else(|_| fs::copy(from, to).map(drop));
            linked.with_context(|| format!("cannot copy {}", from.display()))
        };
        for entry in fs::read_dir(shell::target_dir().join("debug"))? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            if metadata.is_file() && metadata.permissions().mode() & 0o100 != 0 {
                link(&entry.path(), &programs.join(entry.file_name()))?;
            }
        }
        link(ottla, &programs.join("ottla"))?;
        if ottla.with_file_name(EMBED).exists() {
            link(&ottla.with_file_name(EMBED), &programs.join(EMBED))?;
        }
        Ok(Self { dir, _lock: lock })
    }

    pub(super) fn free_gib(&self) -> anyhow::Result<u64> {
        let table =
            shell::output(Command::new("df").args(["--output=avail", "--block-size=1G"]).arg(&self.dir))?;
        Ok(table.lines().last().unwrap_or_default().trim().parse()?)
    }

    /// Starts a shard, which is interrupted after the time that is `left`.
    pub(super) fn start<'a>(
        &self,
        shard: &'a Shard,
        seed: Option<u64>,
        left: Duration,
    ) -> anyhow::Result<Running<'a>> {
        let limit = Duration::from_secs(left.min(TIME_LIMIT).as_secs().max(1));
        let log = self.dir.join(shard.name.replace('/', "-")).with_added_extension("log");
        let output = File::create(&log)?;

        // `timeout` ends the shard's whole process group, also when this process ends first. Linux divides the CPU among sessions, so
        // with `setsid` a shard that has hundreds of busy threads does not starve the others.
        let mut command = Command::new("setpriv");
        command.args([
            "--pdeathsig",
            "TERM",
            "setsid",
            "timeout",
            "--kill-after=10",
            &limit.as_secs().to_string(),
        ]);
        self.add_program(&mut command, &shard.program)?;
        command.args(shard.arguments(seed)).envs(shard.variables.iter().cloned()).current_dir(shell::root());
        if shard.program == "bench" {
            // These are options of its subcommand, and so must follow that.
            command.arg("--ottla").arg(self.dir.join("bin/ottla"));
            command.arg("--work").arg(shell::target_dir().join("bench-zones"));
        }
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);

        let started = Instant::now();
        let child = command.spawn().context("cannot start setpriv")?;
        Ok(Running { shard, seed, log, started, limit, child })
    }

    fn add_program(&self, command: &mut Command, name: &str) -> anyhow::Result<()> {
        let program = |name: &str| self.dir.join("bin").join(name);
        match name {
            "sim" => command.arg(program("ottla-sim")),
            "bench" => command.arg(program("ottla-bench")),
            "check" => command.arg(program("xtask")).args(["check", "--ottla"]).arg(program("ottla")),
            "chaos" | "company" | "conformance" | "differential" | "oracle" => {
                command.arg(program(&format!("ottla-{name}"))).arg("--ottla").arg(program("ottla"));
                command.arg("--work").arg(shell::target_dir().join(name))
            }
            _ => bail!("a shard has the unknown program {name}"),
        };
        match name {
            // The scenario gets namespaces of its own, and so does not meet the ports of other shards.
            "conformance" => command.arg("--jobs=1"),
            "differential" => command.arg("--peer").arg(program("ottla-peer")),
            _ => command,
        };
        Ok(())
    }
}

pub(super) struct Running<'a> {
    pub(super) shard: &'a Shard,
    pub(super) seed: Option<u64>,
    pub(super) log: PathBuf,
    pub(super) started: Instant,
    limit: Duration,
    child: Child,
}

impl Running<'_> {
    /// The verdict and a note for the ledger, once the shard has ended.
    pub(super) fn poll(&mut self) -> anyhow::Result<Option<(Verdict, String)>> {
        let Some(status) = self.child.try_wait()? else { return Ok(None) };

        let exceeded = Some(self.limit).filter(|limit| self.started.elapsed() >= *limit);
        if exceeded.is_some()
            && has_built_release(
                &shell::target_dir().join("releases"),
                SystemTime::now() - self.started.elapsed(),
            )
        {
            return Ok(Some((Verdict::NotRun, "its time went into building an earlier release".to_owned())));
        }
        Ok(Some(outcome(status.code(), exceeded, &self.output())))
    }

    pub(super) fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }
}

/// Whether a build of an earlier release has begun, continued or ended since a time. Each happens once, so a shard that hangs fails in
/// a later run.
fn has_built_release(releases: &Path, since: SystemTime) -> bool {
    let has_changed =
        |path: &Path| fs::metadata(path).and_then(|file| file.modified()).is_ok_and(|time| time > since);

    // A build that continues changes only the folder of its sources.
    let mut entries = fs::read_dir(releases).into_iter().flatten().flatten();
    has_changed(releases) || entries.any(|entry| has_changed(&entry.path()))
}

/// The note has no text of an error, which would bring the paths of one machine into the ledger.
fn outcome(status: Option<i32>, exceeded: Option<Duration>, output: &str) -> (Verdict, String) {
    let is_count =
        |line: &&str| matches!(line.split(' ').collect::<Vec<_>>()[..], [_, "passed,", _, "failed"]);
    let counts = output.lines().last().filter(is_count).unwrap_or_default();
    let reason = output.lines().rev().find_map(|line| Some(line.split_once("not run: ")?.1));

    match (status, exceeded) {
        (Some(0), _) => (Verdict::Passed, counts.to_owned()),
        (_, Some(TIME_LIMIT)) => (Verdict::Failed, "killed at the time limit".to_owned()),
        (_, Some(_)) => (Verdict::NotRun, "interrupted at the end of the run".to_owned()),
        (Some(NOT_RUN), None) => (Verdict::NotRun, reason.unwrap_or_default().to_owned()),
        (_, None) => (Verdict::Failed, counts.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_successful_exit_passes() {
        let minute = Some(Duration::from_mins(1));
        for (status, exceeded, output, verdict, note) in [
            (Some(0), None, "ok\n3 passed, 0 failed\n", Verdict::Passed, "3 passed, 0 failed"),
            (Some(1), None, "Error: see some/path\n", Verdict::Failed, ""),
            (None, None, "", Verdict::Failed, ""),
            (
                Some(NOT_RUN),
                None,
                "a: not run: it needs a plugin\n0 passed, 0 failed\n",
                Verdict::NotRun,
                "it needs a plugin",
            ),
            (Some(124), minute, "", Verdict::NotRun, "interrupted at the end of the run"),
            (Some(124), Some(TIME_LIMIT), "", Verdict::Failed, "killed at the time limit"),
        ] {
            assert_eq!(outcome(status, exceeded, output), (verdict, note.to_owned()));
        }
    }

    #[test]
    fn continued_build_of_a_release_is_noticed() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let releases = tempfile::tempdir().unwrap();
        let source = releases.path().join("ottla-0123abcd.source");
        fs::create_dir(&source).unwrap();
        File::open(releases.path()).unwrap().set_modified(at(10)).unwrap();
        File::open(&source).unwrap().set_modified(at(30)).unwrap();

        assert!(has_built_release(releases.path(), at(20)));
        assert!(!has_built_release(releases.path(), at(40)));
    }
}
