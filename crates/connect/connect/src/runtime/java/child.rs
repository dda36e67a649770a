//! Apache's worker as a child process: it is started once a connector or a request needs it, and ends when none does.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_core::RUNTIME;
use ottla_connect_core::rest::{Answer, JavaOutage, Request};
use ottla_connect_data::topics::Settings;
use serde_json::{Map, Value};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::changes::for_java;
use super::keeper::Keeper;
use super::plugins::{Classes, Installed, catalogued, installed_at};
use super::refusal::{check_refusal, lacks, refusal, secured_refusal, with_remedy};
use super::settings::{advertised, java_settings};
use crate::java::install::{has_worker, installed};
use crate::java::setup::JavaSetup;
use crate::rest::{Rest, escape, is_passing};
use crate::runtime::WorkerConfig;

/// The process lives for so long after the last request, if there are no connectors for it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a request waits for the start. Apache's worker gives up its own requests after the same time.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// How long a request is repeated while Apache's worker is in a rebalance.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);

const PAUSE: Duration = Duration::from_millis(250);

/// Apache's worker on this machine.
pub(in crate::runtime) struct Child {
    setup: Option<JavaSetup>,
    /// False beside a node with logins or TLS. There is no `setup` then.
    is_admitted: bool,
    /// Its address in states, which is that of the node.
    worker_id: String,
    demand: watch::Sender<Demand>,
    phase: watch::Receiver<Phase>,
}

/// Whether connectors or requests need the process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Demand {
    has_connectors: bool,
    /// When the last request began.
    pub(super) used: Option<Instant>,
}

#[derive(Debug, Clone)]
pub(super) enum Phase {
    /// It starts, or is not needed.
    Away,
    Ready(Arc<ReadyWorker>),
    Failed {
        cause: String,
        at: Instant,
    },
}

/// A process that answers requests.
#[derive(Debug)]
pub(in crate::runtime) struct ReadyWorker {
    pub(super) rest: Rest,
    pub(super) classes: Classes,
    pub(super) plugins: Installed,
}

impl Demand {
    pub(super) fn is_there(self, now: Instant) -> bool {
        self.has_connectors || self.used.is_some_and(|used| now.duration_since(used) < IDLE_TIMEOUT)
    }
}

impl Child {
    /// Watches over the process until `stopped`. The task ends after the process.
    pub(in crate::runtime) fn start(
        config: &WorkerConfig,
        stopped: watch::Receiver<bool>,
    ) -> (Self, Option<JoinHandle<()>>) {
        let (demand, demanded) = watch::channel(Demand::default());
        let (progress, phase) = watch::channel(Phase::Away);
        let worker_id = advertised(config.worker_id());
        let is_admitted = config.admits_java();
        let setup = config.java.clone().filter(|_| is_admitted);
        let keeper = setup.clone().map(|setup| {
            let template = java_settings(config, 0, &setup.home.plugins());
            Keeper { setup, template, demanded, progress, worker_id: worker_id.clone() }
        });
        let task = keeper.map(|keeper| tokio::spawn(keeper.run(stopped)));
        (Self { setup, is_admitted, worker_id, demand, phase }, task)
    }

    /// Whether there are connectors for it.
    pub(in crate::runtime) fn set_needed(&self, has_connectors: bool) {
        self.demand.send_if_modified(|demand| {
            std::mem::replace(&mut demand.has_connectors, has_connectors) != has_connectors
        });
    }

    /// If it cannot run, the sentence for a connector, by the setting that needs Java and the class.
    pub(in crate::runtime) fn refusal(&self) -> Option<fn(&str, &str) -> String> {
        if !self.is_admitted {
            return Some(secured_refusal);
        }
        (!self.is_installed()).then_some(refusal)
    }

    fn is_installed(&self) -> bool {
        self.setup.as_ref().is_some_and(|setup| has_worker(&setup.home))
    }

    /// Its connector classes. Until it is ready, those that are certainly installed.
    pub(in crate::runtime) fn classes(&self) -> Classes {
        match (&*self.phase.borrow(), &self.setup) {
            (Phase::Ready(worker), _) => worker.classes.clone(),
            (_, Some(setup)) => catalogued(&installed(&setup.home).unwrap_or_default()),
            (_, None) => Classes::new(),
        }
    }

    /// Why it does not run, if it does not.
    pub(in crate::runtime) fn outage(&self) -> Option<Outage> {
        let cause = match &*self.phase.borrow() {
            Phase::Ready(_) => return None,
            Phase::Failed { cause, .. } => Some(cause.clone()),
            Phase::Away if !self.is_admitted => Some(secured_refusal("the connector", "")),
            Phase::Away if self.is_installed() => None,
            Phase::Away => {
                Some("the Java worker is not installed: run ottla connect install worker".to_owned())
            }
        };
        Some(Outage { worker_id: self.worker_id.clone(), cause })
    }

    /// The process that runs now, for requests that other workers of its group send.
    pub(in crate::runtime) fn running(&self) -> Result<Arc<ReadyWorker>, Answer> {
        match &*self.phase.borrow() {
            Phase::Ready(worker) => Ok(Arc::clone(worker)),
            Phase::Away | Phase::Failed { .. } => Err(starting()),
        }
    }

    /// Waits until it is ready, and knows all plugins that are installed.
    ///
    /// # Errors
    ///
    /// Java or a jar is missing, as the text says with the command that helps.
    pub(in crate::runtime) async fn ready(
        &self,
        reason: &str,
        class: &str,
    ) -> Result<Arc<ReadyWorker>, Answer> {
        let refused = |problem: &str| Answer::error(400, problem);
        if !self.is_admitted {
            return Err(refused(&secured_refusal(reason, class)));
        }
        let setup = self.setup.as_ref().filter(|setup| has_worker(&setup.home));
        let setup = setup.ok_or_else(|| refused(&refusal(reason, class)))?;
        if lacks(class, &installed(&setup.home).unwrap_or_default()) {
            return Err(refused(&refusal(reason, class)));
        }
        let (since, plugins) = (Instant::now(), installed_at(&setup.home));
        self.demand.send_modify(|demand| demand.used = Some(since));
        let mut phase = self.phase.clone();
        let is_settled = |phase: &Phase| match phase {
            Phase::Ready(worker) => worker.plugins == plugins,
            Phase::Failed { at, .. } => *at >= since,
            Phase::Away => false,
        };
        let settled = timeout(START_TIMEOUT, phase.wait_for(is_settled)).await;
        match settled.ok().and_then(Result::ok).as_deref() {
            Some(Phase::Ready(worker)) => Ok(Arc::clone(worker)),
            Some(Phase::Failed { cause, .. }) => {
                Err(refused(&format!("{reason} needs Java, and the Java worker failed to start: {cause}")))
            }
            Some(Phase::Away) | None => Err(starting()),
        }
    }
}

/// Owned parts of a [`JavaOutage`].
pub(in crate::runtime) struct Outage {
    worker_id: String,
    cause: Option<String>,
}

impl Outage {
    pub(in crate::runtime) fn view(&self) -> JavaOutage<'_> {
        JavaOutage { worker_id: &self.worker_id, cause: self.cause.as_deref() }
    }
}

fn starting() -> Answer {
    Answer::error(503, "the Java worker is still starting: try again in a moment")
}

impl ReadyWorker {
    /// Has the Java class check the settings of a connector.
    ///
    /// # Errors
    ///
    /// The settings are wrong, or the class or another one that they name is not installed.
    pub(in crate::runtime) async fn check(&self, class: &str, settings: &Settings) -> Result<(), Answer> {
        let target = format!("/connector-plugins/{}/config/validate", escape(class));
        let body: Map<String, Value> =
            for_java(settings).into_iter().map(|(key, value)| (key, value.into())).collect();
        let answer = self.pass("PUT", &target, &[], Value::from(body).to_string().as_bytes()).await?;
        check_refusal(answer, class).map_or(Ok(()), Err)
    }

    /// Answers a request of a user.
    pub(in crate::runtime) async fn answer(
        &self,
        request: &Request<'_>,
        target: &str,
        class: &str,
    ) -> Result<Answer, Answer> {
        let checked = request.path.ends_with("/validate").then(|| serde_json::from_slice(request.body));
        let answer = match checked {
            Some(Ok(Value::Object(mut settings))) => {
                settings.remove(RUNTIME);
                self.pass(request.method, target, &[], Value::from(settings).to_string().as_bytes()).await?
            }
            _ => self.pass(request.method, target, &[], request.body).await?,
        };
        Ok(with_remedy(answer, class))
    }

    /// Passes a request on, and repeats it while Apache's worker is in a rebalance.
    pub(in crate::runtime) async fn pass(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Answer, Answer> {
        let start = Instant::now();
        loop {
            let answered = self.rest.pass(method, target, headers, body, START_TIMEOUT).await;
            let (status, body) = answered.map_err(|error| Answer::error(503, &error.to_string()))?;
            if !is_passing(status, &body) || start.elapsed() > REBALANCE_TIMEOUT {
                return Ok(Answer { status, body: (!body.is_null()).then_some(body), location: None });
            }
            sleep(PAUSE).await;
        }
    }
}
