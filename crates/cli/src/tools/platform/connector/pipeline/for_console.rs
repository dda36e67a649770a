//! Runs `pipeline create` and `check` for a user of the console.

use std::thread;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_cli_frame::{Arguments, Console, Stop};
use ottla_console::NewPipeline;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::super::Worker;
use super::super::clients::Clients;
use super::{FORMAT, FROM, TABLES, TO};
use crate::tools::platform::deploy::cluster::cause_of;
use crate::tools::platform::deploy::startup::STACK_BYTES;

/// How long it waits for the worker's start.
const WORKER_START: Duration = Duration::from_secs(30);

/// A command is not `Send`, so it gets a thread. It also runs to its end if the user leaves the page, and so leaves no single connector.
pub(crate) fn create(pipeline: NewPipeline) -> BoxFuture<'static, Result<String, String>> {
    let runtime = Handle::current();
    let (sender, result) = oneshot::channel();
    let work = move || drop(sender.send(runtime.block_on(Box::pin(run(pipeline)))));

    let thread = thread::Builder::new().name("ottla-pipeline".to_owned()).stack_size(STACK_BYTES).spawn(work);
    Box::pin(async move {
        thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        result.await.map_err(|_| "the command has failed; see the node's log".to_owned())?
    })
}

async fn run(pipeline: NewPipeline) -> Result<String, String> {
    let NewPipeline { name, from, to, tables, format, is_trial, admin, producer, worker } = pipeline;
    let worker = Worker { rest: worker, wait: WORKER_START };
    let clients = Clients::Open(&admin, &producer);
    let mut arguments = Arguments::default().with(&FROM, Some(&from)).with(&TO, Some(&to));
    for (option, value) in [(&TABLES, tables), (&FORMAT, format.unwrap_or_default())] {
        if !value.is_empty() {
            arguments = arguments.with(option, Some(&value));
        }
    }

    let mut out = Vec::new();
    let mut err = Vec::new();
    let mut console = Console::new(&mut out, &mut err);
    let result = if is_trial {
        Box::pin(super::check(&worker, clients, &arguments, &mut console, &name, &[])).await
    } else {
        Box::pin(super::create(&worker, clients, &arguments, &mut console, &name, &[])).await
    };
    drop(console);

    let report = in_form_words(&String::from_utf8_lossy(&out));
    match result {
        Ok(()) => Ok(report),
        Err(Stop::Status(_)) => Err(report),
        Err(stop) => Err(in_form_words(&cause_of(stop))),
    }
}

/// The form has fields in place of options.
fn in_form_words(text: &str) -> String {
    text.replace("--from", "Source").replace("--to", "Target").replace("--tables", "Tables")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_name_the_fields_of_the_form() {
        assert_eq!(in_form_words("--from: ready\n--to: no login\n"), "Source: ready\nTarget: no login\n");
    }
}
