//! Short examples of replication with three brokers and one partition, in `stories/*.txt`. Lines with `>` are commands,
//! the lines below them their results.
//!
//! `UPDATE_EXPECT=1 cargo test -p ottla-sim` updates the results; check the difference.

use expect_test::{ExpectFile, expect_file};

use super::world::{CONTROLLER, Cluster, End, Plant};

/// Runs a story and compares its results.
fn check_story(story: &str, expected: &ExpectFile) {
    let mut cluster = Cluster::new(3, None);
    let mut output = String::new();
    let mut is_result = false;
    for line in story.lines() {
        let Some(command) = line.strip_prefix("> ") else {
            is_result &= !line.is_empty();
            if !is_result {
                output += &format!("{line}\n");
            }
            continue;
        };
        cluster.trace.clear();
        let done = play(&mut cluster, command);
        done.unwrap_or_else(|error| panic!("{command}: {error}"));
        output += &format!("{line}\n");
        cluster.trace.iter().for_each(|what| output += &format!("  {what}\n"));
        is_result = true;
    }
    expected.assert_eq(&output);
}

/// Runs a story in a cluster with a planted bug, which a checker must find.
#[track_caller]
fn check_planted(story: &str, plant: Plant, what: &str) {
    let mut cluster = Cluster::new(3, Some(plant));
    let mut commands = story.lines().filter_map(|line| line.strip_prefix("> "));
    let error = commands.find_map(|command| play(&mut cluster, command).err());
    let error = error.unwrap_or_else(|| panic!("{plant:?} changes nothing:\n{}", cluster.trace.join("\n")));
    assert!(error.contains(what), "{plant:?} is found by another checker: {error}");
}

fn play(cluster: &mut Cluster, command: &str) -> Result<(), String> {
    let words: Vec<&str> = command.split(' ').collect();
    let number = |index: usize| -> i32 {
        let word: &str = words[index];
        if word == "controller" { CONTROLLER } else { word.parse().expect("a number") }
    };
    match words[0] {
        "produce" => cluster.produce(number(1)),
        "fetch" => {
            cluster.send_fetch(number(1));
            deliver(cluster)
        }
        // Sends the request without delivering it.
        "send-fetch" => {
            cluster.send_fetch(number(1));
            Ok(())
        }
        "deliver" => deliver(cluster),
        "alter-partition" => {
            cluster.send_alter_partition(number(1));
            deliver(cluster)
        }
        // Sends the request without delivering it.
        "send-alter-partition" => {
            cluster.send_alter_partition(number(1));
            Ok(())
        }
        "read-metadata" => {
            while cluster.read_metadata(number(1))? {}
            Ok(())
        }
        "flush" => {
            let log = &mut cluster.broker(number(1)).log;
            log.flushed = log.end();
            Ok(())
        }
        "wait" => {
            cluster.advance(i64::from(number(1)) * 1000);
            (1..=3).try_for_each(|id| cluster.check_followers(id))
        }
        "delete-records" => {
            cluster.delete_below(number(1), number(2).into());
            Ok(())
        }
        "disconnect" => {
            cluster.set_disconnected(number(1), number(2), true);
            Ok(())
        }
        "report-slow" => {
            cluster.report_slow(number(1));
            Ok(())
        }
        "reconnect" => {
            cluster.reconnect_all();
            Ok(())
        }
        "stop" => {
            cluster.end(number(1), End::Stopped);
            Ok(())
        }
        "kill" => {
            cluster.end(number(1), End::Killed);
            Ok(())
        }
        "power-off" => {
            cluster.end(number(1), End::PowerLost);
            Ok(())
        }
        "start" => cluster.start(number(1)),
        other => Err(format!("no such command: {other}")),
    }
}

fn deliver(cluster: &mut Cluster) -> Result<(), String> {
    while cluster.in_flight() > 0 {
        cluster.deliver(0)?;
    }
    Ok(())
}

macro_rules! stories {
    ($($name:ident)+) => {
        $(#[test]
        fn $name() {
            let file = concat!("stories/", stringify!($name), ".txt");
            check_story(include_str!(concat!("stories/", stringify!($name), ".txt")), &expect_file![file]);
        })+
    };
}

stories! {
    records_become_visible
    a_slow_follower_leaves_and_returns
    a_deposed_leader_cuts_its_log
    too_few_in_sync
    a_demoted_follower_delays_no_record
    a_follower_returns_after_records_were_deleted
    an_unclean_leader_recovers
    a_wiped_follower_does_not_join
}

#[test]
fn planted_process_unknown_is_found() {
    let story = include_str!("stories/a_wiped_follower_does_not_join.txt");
    check_planted(story, Plant::ProcessUnknown, "leads without");
}
