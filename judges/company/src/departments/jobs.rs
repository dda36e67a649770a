//! A share group whose worker rejects some jobs, which become dead letters.

use std::time::Duration;

use ottla_client::share_consumer::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};

use super::{Department, Topic, orders};
use crate::clients::{block_on, ids, number, settings, text};
use crate::firm::Firm;
use crate::model::SHOPS;
use crate::verdict::Finding;

const NAME: &str = "jobs";
const LETTERS: &str = "dlq.jobs";

/// A worker leaves after so many polls of half a second without a job.
const EMPTY_POLLS_MAX: usize = 6;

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
    // A job whose rejection was lost comes again.
    if !undone(firm).is_empty() || letters(firm)?.iter().any(|finding| finding.is_lag) {
        block_on(work(firm))?;
    }
    Ok([undone(firm), orders::stored(firm, &[NAME])?, letters(firm)?].concat())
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

async fn work(firm: &mut Firm) -> anyhow::Result<()> {
    let own =
        [("group.id", "workers"), ("share.acknowledgement.mode", "explicit"), ("fetch.max.wait.ms", "100")];
    let mut worker = ShareConsumer::new(ShareConsumerConfig::new(settings(firm.main.site, &own))?);
    worker.subscribe([NAME])?;
    let mut empty_polls = 0;
    while empty_polls < EMPTY_POLLS_MAX {
        let jobs = worker.poll(Duration::from_millis(500)).await?;
        empty_polls += usize::from(jobs.is_empty());
        for job in jobs.iter() {
            let id = number(&text(job.value()), "id");
            let decision =
                if id.is_some_and(is_rejected) { AcknowledgeType::Reject } else { AcknowledgeType::Accept };
            worker.acknowledge(&job, decision)?;
            firm.received.entry(NAME).or_default().extend(id);
        }
        worker.commit().await?;
        if !jobs.is_empty() && undone(firm).is_empty() {
            break;
        }
    }
    worker.close().await?;
    Ok(())
}
