//! A share group whose worker rejects some jobs, which become dead letters.

use std::time::{Duration, Instant};

use ottla_client::share_consumer::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};

use super::{Department, Topic, orders};
use crate::clients::{block_on, ids, number, settings, text};
use crate::firm::Firm;
use crate::model::SHOPS;
use crate::verdict::Finding;

const NAME: &str = "jobs";
const LETTERS: &str = "dlq.jobs";

const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a worker stays while work remains. Each worker logs in to three nodes and joins the group before its first fetch, which takes
/// up to ten seconds on a busy machine.
const WORKER_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) const DEPARTMENT: Department =
    Department { topics: &[Topic::new(NAME, &[])], open, ..Department::new(NAME, check) };

fn open(firm: &mut Firm) -> anyhow::Result<()> {
    firm.create(&Topic::new(LETTERS, &["errors.deadletterqueue.group.enable=true"]))?;
    let keys = format!(
        "share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name={LETTERS},errors.deadletterqueue.copy.record.enable=true"
    );
    firm.main
        .run(&format!("ottla configs --alter --entity-type groups --entity-name workers --add-config {keys}"))
        .map(drop)
}

/// One job of each customer on each day.
fn is_rejected(id: u64) -> bool {
    id % SHOPS < SHOPS / 2
}

fn check(firm: &mut Firm) -> anyhow::Result<Vec<Finding>> {
    if has_work(firm)? {
        work(firm)?;
    }
    Ok([undone(firm), orders::stored(firm, &[NAME])?, letters(firm)?].concat())
}

/// A missing dead letter counts as work, because a job whose rejection was lost is delivered again.
fn has_work(firm: &Firm) -> anyhow::Result<bool> {
    Ok(!undone(firm).is_empty() || letters(firm)?.iter().any(|finding| finding.is_lag))
}

fn letters(firm: &Firm) -> anyhow::Result<Vec<Finding>> {
    let found = ids(&firm.main.clients.read(&[LETTERS])?[LETTERS]);
    let rejected = firm.model.of(NAME).filter(|job| is_rejected(job.id));
    Ok(firm.model.compare(LETTERS, &found, rejected.map(|job| (job, job.derived(NAME).or_more()))))
}

fn undone(firm: &Firm) -> Vec<Finding> {
    let done = firm.received.get(NAME).map_or(&[][..], Vec::as_slice);
    firm.model.compare("the share group", done, firm.model.of(NAME).map(|job| (job, job.delivered(NAME))))
}

fn work(firm: &mut Firm) -> anyhow::Result<()> {
    let own =
        [("group.id", "workers"), ("share.acknowledgement.mode", "explicit"), ("fetch.max.wait.ms", "100")];
    let mut worker = ShareConsumer::new(ShareConsumerConfig::new(settings(firm.main.site, &own))?);
    worker.subscribe([NAME])?;

    let start = Instant::now();
    while start.elapsed() < WORKER_TIMEOUT && has_work(firm)? {
        let jobs = block_on(worker.poll(POLL_TIMEOUT))?;
        for job in jobs.iter() {
            let id = number(&text(job.value()), "id");
            let decision =
                if id.is_some_and(is_rejected) { AcknowledgeType::Reject } else { AcknowledgeType::Accept };
            worker.acknowledge(&job, decision)?;
            firm.received.entry(NAME).or_default().extend(id);
        }
        block_on(worker.commit())?;
    }

    block_on(worker.close())?;
    Ok(())
}
