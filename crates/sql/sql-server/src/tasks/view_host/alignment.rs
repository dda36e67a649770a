//! Makes several views stop at the same cut.
//!
//! A view that combines views sends its cut to all its ancestors. Each ends an epoch exactly there, and answers with the end offsets of its
//! topic, up to which its readers then read. Ancestors never wait for their readers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::Cut;
use crate::tasks::runner::Order;
use crate::tasks::{Status, ViewJob};

/// How often a view checks why another one does not answer.
const OBSTACLE_CHECK: Duration = Duration::from_secs(1);

/// Whether a build still writes its view's topic on this server.
type IsHere<'a> = &'a (dyn Fn(&ViewJob) -> bool + Sync);

/// The cuts at which a view must stop, oldest first.
#[derive(Debug, Default)]
pub(in crate::tasks) struct Requests(Mutex<Option<Queue>>);

#[derive(Debug)]
struct Queue {
    requests: VecDeque<Request>,
    status: Status,
    orders: watch::Receiver<Order>,
}

#[derive(Debug)]
struct Round {
    /// The value of `now()` for all its views, in milliseconds.
    time: i64,
    cut: Arc<Cut>,
    ancestors: Vec<Arc<ViewJob>>,
    /// By the name of the view. `None` if it has missed the cut.
    answers: watch::Sender<BTreeMap<String, Option<Cut>>>,
}

/// A cut for one view. Dropping it without an answer makes the view's readers ask for another.
#[derive(Debug)]
pub(super) struct Request {
    round: Arc<Round>,
    view: String,
}

impl Requests {
    /// From now on, the view's readers wait for it.
    pub(in crate::tasks) fn open(&self, status: &Status, orders: &watch::Receiver<Order>) {
        self.0.lock().get_or_insert_with(|| Queue {
            requests: VecDeque::new(),
            status: status.clone(),
            orders: orders.clone(),
        });
    }

    /// From now on, they take its topic as it is. An erasure holds the view, or it runs without epochs.
    pub(in crate::tasks) fn close(&self) {
        *self.0.lock() = None;
    }

    pub(super) fn pop(&self) -> Option<Request> {
        self.0.lock().as_mut()?.requests.pop_front()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().as_ref().is_none_or(|queue| queue.requests.is_empty())
    }

    fn is_stopped(&self) -> bool {
        self.0.lock().as_ref().is_some_and(|queue| {
            *queue.orders.borrow() == Order::Pause || queue.status.health().error().is_some()
        })
    }
}

/// Queues a cut for a view and its ancestors.
pub(super) fn request(
    cut: &Arc<Cut>,
    time: i64,
    view: &Arc<ViewJob>,
    ancestors: Vec<Arc<ViewJob>>,
    is_here: IsHere<'_>,
) {
    let round = Arc::new(Round { cut: Arc::clone(cut), time, ancestors, answers: watch::Sender::default() });
    for job in round.ancestors.iter().chain([view]) {
        let request = Request { round: Arc::clone(&round), view: job.definition.name.clone() };
        match &mut *job.requests.0.lock() {
            Some(queue) => queue.requests.push_back(request),
            None if is_here(job) => request.answer(Cut::new()),
            None => {}
        }
    }
    round.ancestors.iter().for_each(|job| job.wake.notify_one());
}

impl Request {
    /// Waits for the views among these sources, and returns the cut with their ends. `None` if one has missed it.
    pub(super) async fn cut(&self, sources: &[&str], status: &Status, is_here: IsHere<'_>) -> Option<Cut> {
        let mut cut = Cut::clone(&self.round.cut);
        let mut answers = self.round.answers.subscribe();
        for source in self.round.ancestors.iter().filter(|job| sources.contains(&&*job.definition.name)) {
            let name = &source.definition.name;
            while tokio::time::timeout(OBSTACLE_CHECK, answers.wait_for(|all| all.contains_key(name)))
                .await
                .is_err()
            {
                if !is_here(source) {
                    return None;
                }
                match source.requests.is_stopped() {
                    true => status.set_error(0, format!("it waits for the view {name}, which is paused or has an error; see SHOW MATERIALIZED VIEWS")),
                    false => status.clear_error(0),
                }
            }

            for (partition, end) in answers.borrow()[name].as_ref()? {
                cut.entry(partition.clone()).and_modify(|known| *known = *end.max(known));
            }
        }
        Some(cut)
    }

    pub(super) fn time(&self) -> i64 {
        self.round.time
    }

    /// Whether another view waits for the answer.
    pub(super) fn is_awaited(&self) -> bool {
        self.round.ancestors.iter().any(|job| job.definition.name == self.view)
    }

    /// The view's topic has the rows of the cut at these offsets.
    pub(super) fn answer(self, ends: Cut) {
        self.round.answers.send_modify(|answers| _ = answers.insert(self.view.clone(), Some(ends)));
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        self.round
            .answers
            .send_modify(|answers| _ = answers.entry(std::mem::take(&mut self.view)).or_default());
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use ottla_client::TopicPartition;
    use ottla_record::Offset;

    use super::super::topology::tests::build;
    use super::*;

    fn ends(offset: i64) -> Cut {
        [(TopicPartition::new("a", 0), Offset(offset))].into()
    }

    #[tokio::test(start_paused = true)]
    async fn ancestor_that_was_replaced_or_has_moved_misses_the_cut() {
        let [ancestor, reader] = ["a orders", "b a lines"].map(|text| build(text).job);
        let status = Status::default();
        // The queue of a replaced build is closed, and that of a moved one is open.
        for view in [&reader, &ancestor] {
            view.requests.open(&status, &watch::channel(Order::Run).1);
            request(&Arc::new(ends(3)), 0, &reader, vec![Arc::clone(&ancestor)], &|_| false);
            assert_eq!(reader.requests.pop().unwrap().cut(&["a"], &status, &|_| false).await, None);
        }
    }

    #[tokio::test]
    async fn reader_gets_the_ends_of_its_ancestor_or_asks_again() {
        let [ancestor, reader] = ["a orders", "b a lines"].map(|text| build(text).job);
        let status = Status::default();
        for view in [&ancestor, &reader] {
            view.requests.open(&status, &watch::channel(Order::Run).1);
        }
        let ask = || {
            request(&Arc::new(ends(3)), 0, &reader, vec![Arc::clone(&ancestor)], &|_| true);
            reader.requests.pop().unwrap()
        };
        let cut = |request: &Request| request.cut(&["a", "lines"], &status, &|_| true).now_or_never();

        let [first, second] = [ask(), ask()];
        assert_eq!(cut(&first), None);
        ancestor.requests.pop().unwrap().answer(ends(7));
        assert_eq!([cut(&first), cut(&second)], [Some(Some(ends(7))), None]);

        ancestor.requests.close();
        assert_eq!([cut(&second), cut(&ask())], [Some(None), Some(Some(ends(3)))]);
    }
}
