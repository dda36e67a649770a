//! Gets the answers of models for which the tasks of a view wait.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::try_join_all;
use ottla_sql::models::Asker;
use ottla_sql_state::Failure;
use ottla_sql_state::views::{Answer, ModelRequest, ModelSignature};

use super::Epochs;
use crate::tasks::runner::{Job, RunError};
use crate::tasks::runner_tasks::views::stuck;
use crate::tasks::view_job::ViewJob;

/// How often a waiting view updates its status.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

impl Epochs<'_> {
    pub(super) async fn call_models(&mut self) -> Result<(), RunError> {
        let mut requests = Vec::new();
        for (number, task) in &mut self.runner.views {
            requests
                .extend(std::iter::from_fn(|| task.circuit.take_request()).map(|request| (*number, request)));
        }

        // A call may outlast a transaction, and a crash must not repeat the earlier calls.
        if requests.iter().any(|(_, request)| request.signature.usage.function.is_expensive()) {
            self.commit_within().await?;
            self.until_resumed().await?;
        }

        let job = Arc::clone(&self.runner.job);
        let calls = Vec::from_iter(
            requests.iter().map(|(number, request)| answers(&job, self.view, *number, request)),
        );
        let all = try_join_all(calls).await?;
        job.status.clear_error(0);
        for ((number, request), answers) in requests.into_iter().zip(all) {
            self.runner.views.entry(number).and_modify(|task| task.circuit.answer(request, answers));
        }
        Ok(())
    }
}

/// The answer in the state of the build that this one replaces.
fn inherited(view: &ViewJob, signature: &ModelSignature, input: &str) -> Option<String> {
    let old = view.predecessor.lock().upgrade().filter(|_| view.definition.rules.keeps_history)?;
    let job = old.running.lock().upgrade()?;
    (0..old.tasks)
        .find_map(|task| old.planned_circuit()?.stored_answer(&job.stores.get(task)?.1, signature, input))
}

async fn answers(
    job: &Job,
    view: &ViewJob,
    task: i32,
    request: &ModelRequest,
) -> Result<Vec<Answer>, RunError> {
    let ModelRequest { signature, inputs, .. } = request;
    let model = view.models.iter().find(|model| model.signature.usage == signature.usage);
    let model =
        model.ok_or_else(|| stuck(Failure(format!("the model {} does not exist", signature.name))))?;

    let known = Vec::from_iter(inputs.iter().map(|input| inherited(view, signature, input)));
    let unknown = Vec::from_iter(
        inputs.iter().zip(&known).filter(|(_, known)| known.is_none()).map(|(input, _)| input.clone()),
    );
    let asker = Arc::new(Asker {
        service: job.service.clone(),
        query: job.query_id.clone(),
        topic: None,
        topic_id: None,
        partition: task,
        hides_texts: true,
    });

    // The view waits here and does not restart, so that its stores still serve queries.
    let ask = async {
        loop {
            while view.is_being_erased.load(Ordering::Relaxed) {
                tokio::time::sleep(STATUS_INTERVAL).await;
            }
            job.check_rights()?;
            match model.answer(&job.models, &asker, &job.recent, &unknown).await {
                Ok(answers) => return Ok::<_, RunError>(answers),
                Err(unanswered) => {
                    job.status.set_error(0, unanswered.to_string());
                    job.models.until_open(&unanswered).await;
                }
            }
        }
    };
    tokio::pin!(ask);
    let mut new = loop {
        match tokio::time::timeout(STATUS_INTERVAL, &mut ask).await {
            Ok(answers) => break answers?.into_iter(),
            Err(_) => {
                model.obstacle(&job.models).into_iter().for_each(|obstacle| job.status.set_error(0, obstacle))
            }
        }
    };
    Ok(known.into_iter().filter_map(|known| known.map(Ok).or_else(|| new.next())).collect())
}
