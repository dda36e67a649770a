//! Compatibility with earlier releases: their programs keep their results, and their [`stored`] data opens.
//!
//! A [`program`] is run once with a release, in a [`session`]. Its [`recording`] has each command with its [normalised](results) result,
//! and is replayed with today's binary.

mod program;
mod recording;
mod results;
mod session;
mod stored;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};

use self::recording::{Mode, Recording};
use self::session::Session;
pub(super) use self::stored::SCENARIO as STORED;
use super::{Scenario, recipes};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const RECORDED: Scenario = Scenario {
    name: "released-programs",
    about: "commands, queries and HTTP calls give the results that were recorded with each release",
    is_of_our_tools: true,
    run,
};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/releases");
const COMMITS: &str = "commits.txt";

/// The released commits, oldest first.
fn commits() -> anyhow::Result<Vec<String>> {
    Ok(fs::read_to_string(Path::new(FOLDER).join(COMMITS))?.lines().map(str::to_owned).collect())
}

/// The name and the path of each file in a subfolder. The first releases have no folder.
fn files(subfolder: &str) -> anyhow::Result<Vec<(String, PathBuf)>> {
    let folder = Path::new(FOLDER).join(subfolder);
    if !folder.exists() {
        return Ok(Vec::new());
    }

    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        files.push((path.file_stem().unwrap_or_default().to_string_lossy().into_owned(), path));
    }
    files.sort();
    Ok(files)
}

fn read(path: &Path) -> anyhow::Result<Recording> {
    fs::read_to_string(path)?.parse().with_context(|| path.display().to_string())
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    recipes::ensure_free_ports()?;
    if let Some(commit) = &bed.record_release {
        return record(bed, report, commit);
    }

    for commit in commits()? {
        for (name, path) in files(&commit)? {
            let title = format!("{commit}/{name}");
            let recording = read(&path)?;
            if bed.quick && is_current_recipe(&name, &recording) || !bed.selects(&title) {
                continue;
            }

            let replay =
                |binary: &Path, mode| Session::open(bed, binary, &name, &recording)?.replay(&recording, mode);
            report.check(&title, || replay(&bed.pair.ottla, Mode::Defaults));
            if !recording.legacy().is_empty() {
                report.check(&format!("{title} with ottla.legacy={}", recording.legacy()), || {
                    replay(&bed.pair.ottla, Mode::Legacy)
                });
            }
            if !bed.quick {
                // This finds a recorded result that was edited.
                report.check(&format!("{title} with its release"), || {
                    replay(&bed.former(&commit)?, Mode::Release)
                });
            }
        }
    }
    Ok(())
}

/// Whether the scenario `recipes` checks the same commands and the same last result, since the page has not changed.
fn is_current_recipe(name: &str, recording: &Recording) -> bool {
    let Ok(page) = fs::read_to_string(format!("{}/{name}.md", recipes::PAGES)) else { return false };
    let shown = results::normalised(&page, jiff::Timestamp::UNIX_EPOCH);

    recording.steps.iter().all(|step| page.contains(&step.command))
        && recording.steps.last().is_some_and(|step| results::has_lines(&shown, &step.result))
}

fn record(bed: &TestBed, report: &mut Report, commit: &str) -> anyhow::Result<()> {
    ensure!(
        commit.len() >= 7 && commit.bytes().all(|digit| digit.is_ascii_hexdigit()),
        "{commit} is not the hash of a commit; git rev-parse --short=8 {commit} prints that"
    );
    let binary = bed.former(commit)?;

    let mut commits = commits()?;
    if !commits.iter().any(|known| known == commit) {
        commits.push(commit.to_owned());
        fs::write(Path::new(FOLDER).join(COMMITS), commits.join("\n") + "\n")?;
    }
    let later: Vec<_> = commits.into_iter().skip_while(|known| known != commit).skip(1).collect();
    let folder = Path::new(FOLDER).join(commit);
    fs::create_dir_all(&folder)?;

    for (name, text) in program::all(commit)? {
        let mut recording =
            program::expand(&text, &later, |page| program::page_of(commit, page)).context(name.clone())?;
        if recording.steps.is_empty() || !bed.selects(&format!("{commit}/{name}")) {
            continue;
        }

        report.check(&format!("{commit}/{name} is recorded"), || {
            Session::open(bed, &binary, &name, &recording)?.record(&mut recording)?;

            let path = folder.join(&name).with_added_extension("txt");
            if path.exists() {
                recording.keep_differences(&read(&path)?);
            }
            Ok(fs::write(path, recording.to_string())?)
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_release_since_the_fourth_has_valid_recordings() {
        for commit in &commits().unwrap()[3..] {
            let files = files(commit).unwrap();
            assert!(!files.is_empty(), "{commit}");

            for (_, path) in files {
                assert_eq!(read(&path).unwrap().to_string(), fs::read_to_string(path).unwrap());
            }
        }
    }
}
