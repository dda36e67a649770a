//! Tiered storage in the console and in `ottla disk`, with a folder as the store.

use std::fs;
use std::process::Command;

use anyhow::ensure;
use ottla_rival::{Node, ports};

use super::{ENTER, tool};
use crate::browser::Browser;
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

/// With these of 1 KB, a partition has three full segments.
const MESSAGES: usize = 3500;

pub(super) fn check(bed: &TestBed, report: &mut Report, browser: &Browser) -> anyhow::Result<()> {
    let [port] = ports::free()?;
    let address = format!("127.0.0.1:{port}");
    let (store, moved) = (bed.work().join("console-store"), bed.work().join("console-store-moved"));
    // An earlier run may have left any of them.
    let _ = (fs::remove_dir_all(&store), fs::remove_file(&store), fs::remove_dir_all(&moved));
    let url = store.display().to_string();
    let settings = [
        ("ottla.console.listener", address.as_str()),
        ("ottla.remote.storage", &url),
        ("log.initial.task.delay.ms", "0"),
        ("log.retention.check.interval.ms", "200"),
        ("remote.log.manager.task.interval.ms", "200"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "2"),
    ];
    let node = bed.fresh_with("console-storage", &settings)?;
    tool(
        bed,
        &node,
        "topics",
        &["--create", "--topic", "logs", "--partitions", "1", "--config", "segment.bytes=1048576"],
    )?;
    produce(bed, &node)?;
    let open = |place: &str| browser.open(&format!("http://{address}/#/{place}"));
    let disk = |arguments: &[&str]| {
        let mut ottla = Command::new(&bed.pair.ottla);
        ottla.args(["disk", "-b", &node.bootstrap()]).args(arguments);
        execute_ok(ottla, "").map(|output| output.stdout)
    };

    report.check("tiered storage is turned on, and the page and ottla disk show what lies where", || {
        open("topics/logs/storage")?;
        browser.click("Turn on tiered storage")?;
        browser.write("Local retention in GB per partition", "0")?;
        browser.click("Turn on")?;
        browser.see("local from 3,500")?;
        browser.see("3,500 messages only in remote storage")?;
        let shown = disk(&["logs"])?;
        ensure!(shown.contains("remote 0 to 3,499 · local from 3,500"), "ottla disk prints:\n{shown}");
        Ok(())
    });
    report.check("a search finds a message that is only in the store", || {
        browser.click("Messages")?;
        browser.write("Find", &format!("line-1717-{ENTER}"))?;
        browser.see("1 found. All messages were searched.")
    });
    report.check("ottla disk --orphans finds the one object without a record", || {
        fs::write(store.join("stray"), "abc")?;
        let shown = disk(&["--orphans", &url])?;
        ensure!(
            shown.contains("3 B  stray") && shown.contains("without a record: 1,"),
            "it prints:\n{shown}"
        );
        Ok(())
    });
    report.check("the overview says why copying fails", || {
        fs::rename(&store, &moved)?;
        fs::write(&store, "a file in the place of the folder")?;
        produce(bed, &node)?;
        open("")?;
        browser.see_unfolded(&format!("Copying to {url} has failed since"))
    });
    report.check("turning tiered storage off says what is lost, and offers to stop copying", || {
        open("topics/logs/storage")?;
        browser.click("Turn off")?;
        browser.see("will be lost: 3,500 at the moment")?;
        browser.click("Only stop copying")?;
        browser.click("Stop copying")?;
        browser.see("Copying is stopped")?;
        browser.click("Turn off")?;
        browser.write("Type the topic's name to confirm", "logs")?;
        browser.click("Delete and turn off")?;
        browser.see("Tiered storage is off")
    });
    let _ = (fs::remove_file(&store), fs::remove_dir_all(&moved));
    Ok(())
}

fn produce(bed: &TestBed, node: &Node<'_>) -> anyhow::Result<()> {
    let lines: Vec<String> = (0..MESSAGES).map(|number| format!("line-{number}-{:x<1000}\n", "")).collect();
    let mut kcat = bed.kcat.command();
    kcat.args(["-P", "-b", &node.bootstrap(), "-t", "logs", "-X", "batch.size=65536"]);
    execute_ok(kcat, &lines.concat()).map(drop)
}
