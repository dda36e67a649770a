//! The two ways to the MCP server: `POST /mcp`, and lines on standard input.

use std::collections::HashMap;
use std::io::{self, BufRead, Read as _, Write};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_http::server::{BodyError, BodyLimits, Service as _, read_body};
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};

use super::audit::Audit;
use super::config::ServerConfig;
use super::error::ApiError;
use super::http::Console;
use super::{guard, sampler};
use crate::core::roles::Role;
use crate::mcp::Visit;
use crate::mcp::protocol::{self, Headers, MESSAGE_BYTES_MAX, Reply, Step};

const BODY_LIMITS: BodyLimits =
    BodyLimits { bytes_max: MESSAGE_BYTES_MAX, refused_bytes_max: 8 << 20, timeout: Duration::from_secs(30) };

/// Lines of standard input that are being answered. Further ones are not read.
const LINES_MAX: usize = 64;

/// Answers a request to `/mcp`. Each answer is one JSON text, so there are no streams of events and no sessions.
pub(super) async fn serve(console: &Console, head: &Parts, body: Body) -> Response {
    let reply = match answer(console, head, body).await {
        Ok(Some(reply)) => reply,
        Ok(None) => return StatusCode::ACCEPTED.into_response(),
        Err(error) => protocol::refusal(error.status, &error.message),
    };
    let status = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    let mut response = (status, headers, reply.message.to_string()).into_response();
    let (name, value) = match status {
        StatusCode::UNAUTHORIZED => (header::WWW_AUTHENTICATE, "Basic realm=\"ottla\""),
        StatusCode::METHOD_NOT_ALLOWED => (header::ALLOW, "POST"),
        _ => return response,
    };
    response.headers_mut().insert(name, HeaderValue::from_static(value));
    response
}

async fn answer(console: &Console, head: &Parts, body: Body) -> Result<Option<Reply>, ApiError> {
    if head.method != Method::POST {
        return Err(ApiError::new(
            405,
            "this is an MCP server, which accepts only POST requests; give its address to an assistant",
        ));
    }
    let body = read_body(body, &BODY_LIMITS).await.map_err(|error| match error {
        BodyError::TooLong { .. } => ApiError::new(413, too_long()),
        BodyError::Late(_) => ApiError::new(408, error.to_string()),
        BodyError::BrokenOff(_) => ApiError::new(400, error.to_string()),
    })?;
    if !guard::is_json(&head.headers) {
        return Err(ApiError::new(415, "a request needs the header Content-Type: application/json"));
    }
    let visit = visit(console, head).await?;
    // A header that is no text matches nothing.
    let text = |name: &str| head.headers.get(name).map(|value| value.to_str().unwrap_or_default().trim());
    let headers =
        Headers { version: text("mcp-protocol-version"), method: text("mcp-method"), name: text("mcp-name") };
    Ok(console.mcp.answer(&visit, protocol::read(&body, Some(headers))).await)
}

fn too_long() -> String {
    format!("the message is longer than {} KiB", MESSAGE_BYTES_MAX >> 10)
}

/// The sender of a request. The cookie of the page does not count.
async fn visit(console: &Console, head: &Parts) -> Result<Visit, ApiError> {
    let visitor = console.sessions.visitor(head, None).await.map_err(|error| match error.status {
        401 => ApiError::new(
            401,
            format!("{error}: send the header Authorization with the password or token of a Kafka user. A standalone console and \
                additional clusters do not accept this header: use ottla mcp --command-config"),
        ),
        _ => error,
    })?;
    let role = console.role_of(&visitor);
    Role::Look.check(role).map_err(|problem| ApiError::new(403, problem))?;
    Ok(Visit {
        context: console.context(visitor),
        role: role.unwrap_or(Role::Look),
        audit: Arc::clone(&console.audit),
        cluster: console.cluster.clone(),
    })
}

/// Serves MCP with one message on each line, until the input ends and all calls are answered. Calls have the login of the configuration.
///
/// # Errors
///
/// A setting of the clients is wrong, the configuration has a sign-in, or input or output fail.
pub fn serve_mcp(
    config: ServerConfig,
    input: impl BufRead + Send + 'static,
    out: &mut dyn Write,
) -> io::Result<()> {
    let threads = ServerConfig::THREADS;
    let runtime = Builder::new_multi_thread()
        .worker_threads(threads.workers)
        .thread_stack_size(threads.stack_bytes)
        .enable_all()
        .build()?;
    let (sender, lines) = mpsc::channel(1);
    std::thread::Builder::new().name("mcp-input".to_owned()).spawn(move || read_lines(input, &sender))?;
    let served = runtime.block_on(Box::pin(answer_lines(config, lines, out)));
    ottla_http::server::shut_down(runtime);
    served
}

/// Of a line that is too long, only the beginning is kept.
fn read_lines(mut input: impl BufRead, lines: &mpsc::Sender<io::Result<Vec<u8>>>) {
    loop {
        let mut line = Vec::new();
        let mut read = input.by_ref().take(MESSAGE_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line);
        if line.len() > MESSAGE_BYTES_MAX && !line.ends_with(b"\n") {
            read = input.skip_until(b'\n');
        }
        if read.is_ok() && line.is_empty() {
            return;
        }
        let has_failed = read.is_err();
        if lines.blocking_send(read.map(|_| line)).is_err() || has_failed {
            return;
        }
    }
}

async fn answer_lines(
    config: ServerConfig,
    mut lines: mpsc::Receiver<io::Result<Vec<u8>>>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let console = Arc::new(Console::new(config, ([127, 0, 0, 1], 0).into(), Arc::new(Audit::new(None)))?);
    let visit =
        visit(&console, &axum::http::Request::new(()).into_parts().0).await.map_err(io::Error::other)?;
    let (mut tasks, mut is_sampling) = (JoinSet::new(), false);
    // The running calls by the id of their request.
    let mut calls: HashMap<String, AbortHandle> = HashMap::new();
    loop {
        let line = tokio::select! {
            Some(line) = lines.recv(), if tasks.len() < LINES_MAX => line?,
            Some(answered) = tasks.join_next() => {
                match answered {
                    Ok(Some(Reply { message, .. })) => writeln!(out, "{message}").and_then(|()| out.flush())?,
                    Err(error) if error.is_panic() => return Err(io::Error::other(error)),
                    Ok(None) | Err(_) => {}
                }
                continue;
            }
            else => return Ok(()),
        };
        if line.len() > MESSAGE_BYTES_MAX {
            tasks.spawn(async { Some(protocol::refusal(413, &too_long())) });
            continue;
        }
        if line.trim_ascii().is_empty() {
            continue;
        }
        let steps = protocol::read(&line, None);
        let id = match &steps.steps[..] {
            [Step::Call { responder, .. }] => Some(responder.id.to_string()),
            [Step::Cancel(id)] => {
                calls.remove(&id.to_string()).inspect(AbortHandle::abort);
                continue;
            }
            _ => None,
        };
        // An assistant starts this process with each conversation, and most never ask about the cluster.
        if id.is_some() && !std::mem::replace(&mut is_sampling, true) {
            tokio::spawn(sampler::run(Arc::clone(&console.sessions), None));
        }
        let (console, visit) = (Arc::clone(&console), visit.clone());
        let task = tasks.spawn(async move { console.mcp.answer(&visit, steps).await });
        calls.retain(|_, call| !call.is_finished());
        calls.extend(id.map(|id| (id, task)));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::{BoxFuture, join_all};
    use ottla_service::testing::FakeNode;
    use ottla_service::{Caller, LoginRules, ServiceContext};
    use serde_json::{Value, json};
    use tokio::time::Instant;

    use super::*;
    use crate::server::SignIn;
    use crate::{QuestionAnswer, Questions};

    /// Answers with the name of its caller, and never answers `select slow`.
    struct FakeEngine;

    impl Questions for FakeEngine {
        fn ask(
            &self,
            caller: Caller,
            sql: String,
            _: usize,
        ) -> BoxFuture<'static, Result<QuestionAnswer, String>> {
            Box::pin(async move {
                if sql == "select slow" {
                    std::future::pending::<()>().await;
                }
                let rows = vec![vec![Some(caller.principal.name().to_owned())]];
                Ok(QuestionAnswer {
                    columns: vec![("who".into(), "text".into())],
                    rows,
                    ..QuestionAnswer::default()
                })
            })
        }
    }

    fn console(roles: &str, allows_mcp_changes: bool) -> Console {
        let rules = LoginRules { takes_tokens: true, ..LoginRules::default() };
        let config = ServerConfig {
            context: Some(ServiceContext::new("console", FakeNode::with_acls(&[]).cluster(), rules)),
            questions: Some(Arc::new(FakeEngine)),
            roles: roles.parse().unwrap(),
            allows_mcp_changes,
            ..ServerConfig::for_test(SignIn::Sasl(Vec::new()))
        };
        Console::new(config, ([127, 0, 0, 1], 0).into(), Arc::new(Audit::new(None))).unwrap()
    }

    const LOGIN: (&str, &str) = ("authorization", "Bearer ann-token");
    const JSON: (&str, &str) = ("content-type", "application/json");

    async fn send(
        console: &Console,
        method: &str,
        headers: &[(&str, &str)],
        message: &Value,
    ) -> (u16, Value) {
        let request = axum::http::Request::builder().method(method);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response =
            serve(console, &request.body(()).unwrap().into_parts().0, message.to_string().into()).await;
        let status = response.status().as_u16();
        let bytes = axum::body::to_bytes(response.into_body(), 1 << 20).await.unwrap();
        (status, serde_json::from_slice(&bytes).unwrap_or_default())
    }

    fn request(method: &str, params: &Value) -> Value {
        json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    }

    async fn call(console: &Console, tool: &str, arguments: Value) -> String {
        let message = request("tools/call", &json!({"name": tool, "arguments": arguments}));
        let (_, reply) = send(console, "POST", &[LOGIN, JSON], &message).await;
        reply["result"]["content"][0]["text"].as_str().unwrap().to_owned()
    }

    #[tokio::test]
    async fn request_needs_post_json_a_login_and_a_role() {
        let (open, ping) = (console("", false), request("ping", &json!({})));
        assert_eq!(send(&open, "POST", &[LOGIN, JSON], &ping).await.0, 200);
        assert_eq!(send(&open, "GET", &[LOGIN, JSON], &ping).await.0, 405);
        assert_eq!(send(&open, "POST", &[LOGIN, ("content-type", "text/plain")], &ping).await.0, 415);
        assert_eq!(send(&open, "POST", &[JSON], &ping).await.0, 401);
        assert_eq!(send(&console("look:bob", false), "POST", &[LOGIN, JSON], &ping).await.0, 403);
    }

    #[tokio::test]
    async fn changing_tools_need_the_key_and_the_role() {
        for (roles, allows_changes, count) in
            [("", false, 12), ("look:*", true, 12), ("produce:*", true, 13), ("", true, 15)]
        {
            let list = request("tools/list", &json!({}));
            let (_, reply) = send(&console(roles, allows_changes), "POST", &[LOGIN, JSON], &list).await;
            assert_eq!(reply["result"]["tools"].as_array().unwrap().len(), count, "{roles}");
        }
        let write = async |console| call(&console, "write_record", json!({"topic": "a"})).await;
        assert!(write(console("", false)).await.starts_with("changes are off"));
        assert!(write(console("look:*", true)).await.starts_with("this needs the role produce"));
    }

    #[tokio::test]
    async fn question_runs_as_the_caller_and_only_reads() {
        let ask = async |roles, sql| {
            call(&console(roles, true), "run_sql", json!({"statement": sql, "language": "postgres"})).await
        };
        assert!(
            ask("", "show tables").await.ends_with(r#""headers":["who text"],"rows":[{"value":["ann"]}]}"#)
        );
        assert!(ask("", "explain analyze insert into a values (1)").await.contains("run_sql is read-only"));
        assert!(ask("operate:*", "select 1").await.contains("needs the role administer"));
    }

    #[tokio::test(start_paused = true)]
    async fn eight_calls_run_at_once() {
        let (console, start) = (console("", false), Instant::now());
        let calls = (0..17).map(|_| async {
            let text = call(&console, "run_sql", json!({"statement": "select slow"})).await;
            (start.elapsed().as_secs(), text.contains("the time ran out"))
        });
        let mut ends = join_all(calls).await;
        ends.sort_unstable();
        assert_eq!(ends, [vec![(9, true); 8], vec![(10, false)], vec![(18, true); 8]].concat());
    }

    #[test]
    fn lines_are_answered_after_a_long_one() {
        let input = format!("{}\n\n{}", "x".repeat(2 * MESSAGE_BYTES_MAX), request("ping", &json!({})));
        let mut out = Vec::new();
        serve_mcp(ServerConfig::for_test(SignIn::None), io::Cursor::new(input), &mut out).unwrap();
        let out = String::from_utf8(out).unwrap();
        assert!(
            out.lines().count() == 2
                && out.contains("longer than 256 KiB")
                && out.contains(r#""id":1,"result":{}"#),
            "{out}"
        );
    }
}
