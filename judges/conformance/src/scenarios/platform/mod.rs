//! A caller may do what a Kafka client of the same user may do, and no more.
//!
//! All parts use one [`cluster`] of three nodes with TLS, SCRAM and ACLs, which an administrator has filled with a [`fixture`].
//! Each port must refuse wrong [`logins`]. Under random [`acls`], a [`trial`] finds the [`rights`] of a user by trying with a
//! [`kafka`] client, and then pays a [`visit`] to all [`ports`], which the audit [`trail`] must tell. [`governance`] must work there, too. Last, the [`owner`] of a query and a connector loses a right.
//!
//! The nodes are always Ottla's, also with `--against kafka`.

mod acls;
mod cluster;
mod fixture;
mod governance;
mod https;
mod kafka;
mod lag;
mod logins;
mod mqtt;
mod own_topics;
mod owner;
mod ports;
mod receiver;
mod rights;
mod trail;
mod trial;
mod visit;

use std::thread;
use std::time::{Duration, Instant};

use anyhow::ensure;

use self::cluster::SecuredCluster;
use self::fixture::Fixture;
use self::visit::Tally;
use super::Scenario;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "platform",
    about: "three secured nodes and random ACLs: no port shows or changes more than the user's Kafka client can",
    is_of_our_tools: true,
    run,
};

/// The seeds of `--quick`. Together they have each request allowed and refused, and a topic with READ but without DESCRIBE.
const QUICK: &[u64] = &[1, 7, 9, 23];

/// How many seeds run without `--seed`, `--seeds` and `--quick`.
const SEEDS: u64 = 100;

/// The limit of each wait. Only a failure takes that long.
const PATIENCE: Duration = Duration::from_secs(120);

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let mut cluster = SecuredCluster::start(bed, &fixture::settings())?;
    let fixture = Fixture::create(&cluster)?;
    if bed.selects("logins") {
        report.check("each port refuses a missing login and a wrong password", || logins::check(&cluster));
    }
    if bed.selects("own-topics") {
        report.check("the services' own topics are closed to ACLs for *", || {
            own_topics::check(&cluster, &fixture)
        });
    }
    if bed.selects("acls") {
        random_sets(bed, report, &cluster, &fixture)?;
    }
    if bed.selects("lag") {
        report.check("one node has the lag of each group in its metrics", || lag::check(&cluster));
    }
    if bed.selects("governance") {
        governance::check(report, &cluster)?;
    }
    if bed.selects("owner") {
        owner::check(bed, report, &mut cluster, &fixture.receiver)?;
    }
    Ok(())
}

/// The sets run one after the other, since an ACL for `User:*` counts for the users of all.
fn random_sets(
    bed: &TestBed,
    report: &mut Report,
    cluster: &SecuredCluster,
    fixture: &Fixture,
) -> anyhow::Result<()> {
    let seeds: Vec<u64> = match (bed.seed, bed.seeds) {
        (None, None) => bed.pick((0..SEEDS).collect(), QUICK.to_vec()),
        (first, count) => (first.unwrap_or(0)..=u64::MAX).take(count.unwrap_or(1).try_into()?).collect(),
    };
    cluster.admin.create_users(&seeds.iter().map(|seed| trial::user_of(*seed)).collect::<Vec<_>>())?;
    let (mut tally, mut traces) = (Tally::default(), Vec::new());
    for seed in seeds {
        report.check(&format!("ACLs of seed {seed}"), || {
            trial::run(cluster, fixture, seed, &mut tally, &mut traces)
        });
    }
    report.check("the audit log has the denials and changes", || trail::check(cluster, &traces, !bed.quick));
    eprint!("{tally}");
    // A request that is malformed would else pass as refused, and a port without checks as long as all is allowed.
    if bed.seed.is_none() && bed.seeds.is_none() {
        report.check("each request was allowed and refused", || {
            let one_sided = tally.one_sided();
            ensure!(one_sided.is_empty(), "only one of both happened to: {}", one_sided.join(", "));
            Ok(())
        });
    }
    Ok(())
}

/// Repeats an attempt until it succeeds. After [`PATIENCE`], it fails with the last error.
fn eventually<T>(mut attempt: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let (began, mut pause) = (Instant::now(), Duration::from_millis(10));
    loop {
        match attempt() {
            Err(_) if began.elapsed() < PATIENCE => thread::sleep(pause),
            outcome => return outcome,
        }
        pause = (pause * 2).min(Duration::from_millis(400));
    }
}
