//! The metrics of persistent queries.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_service::Sample;
use ottla_service::memory::NodeMemory;
use ottla_sql::plan::PersistentQuery;
use ottla_sql::state::StateDirectory;

use super::engine::Engine;
use super::entities::state;
use super::views::View;
use crate::tasks::Budget;
use crate::tasks::Health;
use crate::tasks::push_memory::PushMemory;

/// Adds the stores and the pull and push queries to the node's report of memory.
pub(super) fn report_memory(
    memory: &NodeMemory,
    budget: &Arc<Budget>,
    directory: &Arc<StateDirectory>,
    pushes: &Arc<PushMemory>,
) {
    let budget = Arc::clone(budget);
    let directory = Arc::downgrade(directory);
    let pushes = Arc::clone(pushes);
    memory.add_gauge("sql", move || {
        let store_bytes = directory.upgrade().map_or(0, |directory| directory.memory_bytes());
        (store_bytes + budget.pulled_bytes()) as usize + pushes.bytes()
    });
}

/// The values for all queries of this process.
pub(super) fn samples(engine: &Engine) -> Vec<Sample> {
    let views = engine.views.all();
    let running = engine.running.lock();
    let catalogue = engine.catalogue.lock();
    let of_query = |query: &PersistentQuery| Some(of_query(query, &running.get(&query.id)?.status.health()));
    let mut samples: Vec<Sample> = catalogue.queries.values().filter_map(of_query).flatten().collect();

    for build in views.iter().flat_map(View::builds) {
        let tasks = running.get(&build.id).map_or(0, |running| running.stores.all().len());
        let id = || vec![("query", build.id.clone())];
        if tasks > 0
            && (build.job.is_degraded.load(Ordering::Relaxed) || build.reads_degraded.load(Ordering::Relaxed))
        {
            samples.push((
                "ottla_sql_query_status",
                [id(), vec![("status", "degraded".to_owned())]].concat(),
                1.0,
            ));
        }
        samples.push(("ottla_sql_view_tasks", id(), tasks as f64));
        if tasks > 0 && build.job.planned_circuit().is_some_and(|circuit| !circuit.timed_sources().is_empty())
        {
            let [late, watermark] = [&build.job.late_records, &build.job.watermark]
                .map(|value| value.load(Ordering::Relaxed) as f64);
            samples.push(("ottla_sql_view_late_records_total", id(), late));
            samples.extend((watermark != 0.0).then(|| {
                (
                    "ottla_sql_view_watermark_lag_seconds",
                    id(),
                    ottla_io::now_ms() as f64 / 1e3 - watermark / 1e6,
                )
            }));
        }
        samples.push((
            "ottla_sql_view_store_reads_total",
            id(),
            build.store_reads.load(Ordering::Relaxed) as f64,
        ));
    }
    samples
}

fn of_query(query: &PersistentQuery, health: &Health) -> [Sample; 3] {
    let id = || ("query", query.id.clone());
    // A standby cluster must not raise the alert for failed queries.
    let status =
        if health.is_mirrored() { "mirrored".to_owned() } else { state(query, health).to_lowercase() };
    [
        ("ottla_sql_query_status", vec![id(), ("status", status)], 1.0),
        ("ottla_sql_query_records_total", vec![id()], health.records as f64),
        ("ottla_sql_query_skipped_records_total", vec![id()], health.problems as f64),
    ]
}

#[cfg(test)]
mod tests {
    use ottla_sql::operators::Problem;

    use super::*;
    use crate::tasks::Status;

    #[test]
    fn failed_query() {
        let status = Status::default();
        status.add_records(7);
        status.add_problem(&Problem { message: "late".to_owned(), is_late: true });
        status.set_error(0, "no right".to_owned());
        let samples = of_query(&crate::rights::tests::shop().queries["CTAS_SUMS_3"], &status.health());
        assert_eq!(samples[0].1, [("query", "CTAS_SUMS_3".to_owned()), ("status", "error".to_owned())]);
        assert_eq!(samples.map(|sample| sample.2), [1.0, 7.0, 1.0]);
    }

    #[test]
    fn query_of_a_mirror_has_not_failed() {
        let status = Status::default();
        status.set_error(0, "the query runs only after the promotion of the mirror old".to_owned());

        let samples = of_query(&crate::rights::tests::shop().queries["CTAS_SUMS_3"], &status.health());

        assert_eq!(samples[0].1[1], ("status", "mirrored".to_owned()));
    }
}
