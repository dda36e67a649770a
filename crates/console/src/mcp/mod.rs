//! The MCP server, by which assistants ask about the cluster.
//!
//! - [`protocol`] reads messages and builds responses. `server::mcp` brings them by HTTP and by standard input.
//! - `tools` has one file for each family of tools. They call the API of the page as the user, and shorten its answers.
//! - `answer` keeps each answer within its budget, `statement` lets only reading SQL pass, and `confirmations` makes a change take two calls.

mod answer;
mod arguments;
mod confirmations;
mod difference;
pub(crate) mod protocol;
mod statement;
mod tools;
mod visit;

use std::time::Duration;

use futures_util::future::join_all;
use ottla_io::now_ms;
use ottla_service::random_text;
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use self::answer::{Answer, error_text};
use self::arguments::Arguments;
use self::confirmations::{Confirmations, Intent};
use self::protocol::{Reply, Step, Steps};
use self::tools::{Call, Run, TOOLS, Tool};
pub(crate) use self::visit::Visit;
use crate::core::audit::call_arguments;
use crate::server::error::ApiError;

/// Calls that run at the same time. A further one waits for as long as a call may take.
const CALLS_MAX: usize = 8;

/// How long a call may take.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long searches and queries run. Then they have time to answer with what they have found.
const WORK_TIMEOUT: Duration = Duration::from_secs(9);

/// The state that all calls for a cluster share.
pub(crate) struct McpServer {
    allows_changes: bool,
    turns: Semaphore,
    confirmations: Mutex<Confirmations>,
}

impl McpServer {
    pub(crate) fn new(allows_changes: bool) -> Self {
        Self { allows_changes, turns: Semaphore::new(CALLS_MAX), confirmations: Mutex::default() }
    }

    /// The response to the messages; none if they are notifications.
    pub(crate) async fn answer(&self, visit: &Visit, Steps { steps, is_batch }: Steps) -> Option<Reply> {
        let replies = join_all(steps.into_iter().map(|step| self.reply(visit, step))).await;
        let mut replies = replies.into_iter().flatten().peekable();
        if is_batch && replies.peek().is_some() {
            return Some(Reply { status: 200, message: replies.map(|reply| reply.message).collect() });
        }
        replies.next()
    }

    async fn reply(&self, visit: &Visit, step: Step) -> Option<Reply> {
        Some(match step {
            Step::Accept | Step::Cancel(_) => return None,
            Step::Reply(reply) => reply,
            Step::ListTools(responder) => {
                let tools = TOOLS.iter().filter(|tool| self.check(visit, tool).is_ok());
                responder.tools(&tools.map(Tool::describe).collect::<Vec<_>>())
            }
            Step::Call { responder, tool, arguments } => {
                let Some(tool) = TOOLS.iter().find(|known| known.name == tool) else {
                    return Some(responder.invalid(&error_text(&format!("there is no tool {tool}"))));
                };
                let mut record = CallRecord::begin(visit, tool, &arguments);
                let outcome = self.call(visit, tool, &arguments).await;
                let outcome = outcome.map_err(|error| error_text(&error.message));
                record.end(&outcome);
                responder.outcome(&outcome)
            }
        })
    }

    /// Refuses a tool that changes something, unless the configuration and the user's role allow it.
    fn check(&self, visit: &Visit, tool: &Tool) -> Result<(), ApiError> {
        let Run::Change { role, .. } = tool.run else { return Ok(()) };
        if !self.allows_changes {
            let problem = "changes are off; to enable them, set ottla.mcp.allow.changes=true on the node, or run ottla mcp --allow-changes";
            return Err(ApiError::new(403, problem));
        }
        role.check(Some(visit.role)).map_err(|problem| ApiError::new(403, problem))
    }

    async fn call(
        &self,
        visit: &Visit,
        tool: &Tool,
        arguments: &Map<String, Value>,
    ) -> Result<String, ApiError> {
        self.check(visit, tool)?;
        let arguments = Arguments::new(tool.parameters, arguments).map_err(ApiError::bad_request)?;
        let busy =
            |_| ApiError::new(503, format!("{CALLS_MAX} other calls are running; try again in a moment"));
        let _turn = timeout(CALL_TIMEOUT, self.turns.acquire()).await.map_err(busy)?;
        let late = |_| {
            let remedy = match arguments.text("confirmation") {
                Some(_) => "the change may still happen, so check the result before you repeat it",
                None => "its brokers or services may be down or overloaded",
            };
            let (servers, seconds) = (&visit.context.services.bootstrap_servers, CALL_TIMEOUT.as_secs());
            ApiError::new(
                503,
                format!("the cluster at {servers} has not answered within {seconds} s; {remedy}"),
            )
        };
        let call = Call { visit, arguments: &arguments, deadline: Instant::now() + WORK_TIMEOUT };
        let answer = timeout(CALL_TIMEOUT, self.run(tool, call)).await.map_err(late)??;
        answer.text().map_err(ApiError::bad_request)
    }

    async fn run(&self, tool: &Tool, call: Call<'_>) -> Result<Answer, ApiError> {
        let (plan, act) = match tool.run {
            Run::Read(read) => return read(call).await,
            Run::Change { plan, act, .. } => (plan, act),
        };
        let user = call.visit.context.user.clone();
        let intent = Intent { user, tool: tool.name, arguments: call.arguments.without("confirmation") };
        if let Some(confirmation) = call.arguments.text("confirmation") {
            let plan = self.confirmations.lock().take(confirmation, &intent, Instant::now());
            let mut done = act(call, plan.map_err(ApiError::bad_request)?).await?;
            done["isChanged"] = true.into();
            return Ok(Answer::new(done));
        }
        let (mut plan, confirmation) = (plan(call).await?, random_text::<12>());
        self.confirmations.lock().add(confirmation.clone(), intent, plan.clone(), Instant::now());
        plan["isChanged"] = false.into();
        plan["next"] = json!({
            "step": "Show this to the user. If they agree, call again with the same arguments and this confirmation.",
            "confirmation": confirmation,
        });
        Ok(Answer::new(plan).whole())
    }
}

/// Writes the audit record of a call when it is dropped, so that a call whose client has left has one, too.
struct CallRecord<'a> {
    visit: &'a Visit,
    record: Value,
    began: Instant,
}

impl<'a> CallRecord<'a> {
    fn begin(visit: &'a Visit, tool: &Tool, arguments: &Map<String, Value>) -> Self {
        let caller = visit.context.access.caller.as_ref();
        let mut record = json!({
            "time": now_ms(),
            "principal": caller.map(|caller| caller.principal.as_str()),
            "tool": tool.name,
            "arguments": call_arguments(arguments),
            "outcome": "cancelled",
            "characters": 0,
        });
        if let Some(cluster) = &visit.cluster {
            record["cluster"] = cluster.as_str().into();
        }
        Self { visit, record, began: Instant::now() }
    }

    fn end(&mut self, outcome: &Result<String, String>) {
        let (Ok(text) | Err(text)) = outcome;
        self.record["outcome"] = if outcome.is_ok() { "answered" } else { "failed" }.into();
        self.record["characters"] = text.chars().count().into();
    }
}

impl Drop for CallRecord<'_> {
    fn drop(&mut self) {
        self.record["durationMs"] = json!(self.began.elapsed().as_millis());
        self.visit.audit.note_call(&self.record);
    }
}
