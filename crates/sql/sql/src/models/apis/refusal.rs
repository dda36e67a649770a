//! What the errors of all providers mean: whether the model must wait, a person must act, or the text of a row is at fault.

use std::time::Duration;

use serde_json::Value as Json;

use super::Refusal;

/// The longest message that is kept. Some servers repeat the whole question.
const MESSAGE_CHARACTERS: usize = 500;

/// Codes and types of errors that say that an account has no money left.
const MONEY: [&str; 7] = [
    "insufficient_quota",
    "billing_hard_limit_reached",
    "billing_not_active",
    "billing_error",
    "linked_billing_required",
    "organization_on_hold",
    "BILLING_DISABLED",
];

/// Anthropic has several limits: `enforced_spend_limit_reached`, `contract_spend_limit_reached` and more.
const SPEND_LIMIT: &str = "spend_limit_reached";

/// Anthropic reports a limit that the customer has set as an invalid request.
const MONEY_MESSAGES: [&str; 2] = ["You have reached your specified", "credit balance is too low"];

/// Settings that a statement has, and no row.
const SETTINGS: [&str; 5] = ["max_tokens", "max_completion_tokens", "system", "model", "anthropic-version"];

/// The parameters with the JSON Schema of a typed answer.
const SCHEMA: [&str; 2] = ["response_format", "output_config"];

/// Codes of errors that blame the text.
const TEXT: [&str; 4] =
    ["context_length_exceeded", "string_above_max_length", "content_filter", "content_policy_violation"];

/// Reads a response without an answer.
pub(super) fn read(status: u16, body: &Json) -> Refusal {
    let error = &body["error"];
    let message = [&error["message"], error, &body["message"], &body["detail"], body];
    let message = message.iter().find_map(|message| message.as_str()).unwrap_or("no error message");
    let why = format!("status {status}: {}", message.chars().take(MESSAGE_CHARACTERS).collect::<String>());
    let details = || error["details"].as_array().into_iter().flatten();
    let codes = [&error["code"], &error["type"], &error["details"]["error_code"]];
    let codes = codes.into_iter().chain(details().map(|detail| &detail["reason"])).filter_map(Json::as_str);
    let codes: Vec<&str> = codes.collect();
    let is_money = status == 402
        || codes.iter().any(|code| MONEY.contains(code) || code.ends_with(SPEND_LIMIT))
        || MONEY_MESSAGES.iter().any(|known| message.contains(known));
    // Google reports a wrong key, and a country or project that may not ask, as an invalid request.
    let is_login =
        codes.iter().any(|code| code.starts_with("API_KEY_")) || error["status"] == "FAILED_PRECONDITION";
    match status {
        _ if is_money || is_login => Refusal::Paused { why },
        429 | 503 if codes.contains(&"slow_down") => Refusal::SlowDown { why },
        // The text alone has more tokens than a minute allows.
        429 if message.starts_with("Request too large") => Refusal::Row { why, tokens: 0 },
        408 | 409 | 425 | 429 | 503 | 529 => {
            let delay = details().find_map(|detail| detail["retryDelay"].as_str());
            Refusal::Busy { why, wait: delay.and_then(seconds) }
        }
        // llama.cpp takes a text that is too long for a failure of its own.
        500 if message.contains("too large to process") => Refusal::Row { why, tokens: 0 },
        500.. => Refusal::Failed { why },
        400 | 413 | 422 if is_of(&SETTINGS, error, message) => Refusal::Paused { why },
        400 | 422 if is_of(&SCHEMA, error, message) => Refusal::Statement { why },
        400 | 422 if !codes.iter().any(|code| TEXT.contains(code)) => Refusal::Invalid { why },
        400 | 413 | 422 => Refusal::Row { why, tokens: 0 },
        _ => Refusal::Paused { why },
    }
}

/// Whether an invalid request is the fault of one of these parameters, or of a part of one.
fn is_of(parameters: &[&str], error: &Json, message: &str) -> bool {
    let parameter = error["param"].as_str().or_else(|| Some(message.split_once(": ")?.0));
    parameter.is_some_and(|parameter| parameters.contains(&parameter.split('.').next().unwrap_or(parameter)))
}

/// Google's `34.5s`.
fn seconds(text: &str) -> Option<Duration> {
    Duration::try_from_secs_f64(text.strip_suffix('s')?.parse().ok()?).ok()
}

/// The first characters of a body that is no JSON.
pub(super) fn start_of(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(4 * MESSAGE_CHARACTERS)]);
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if words.is_empty() { "no error message".to_owned() } else { words.chars().take(100).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The kind of a refusal, with its pause.
    fn kind(status: u16, body: &str) -> String {
        let json = serde_json::from_str(body).unwrap_or_else(|_| Json::String(start_of(body.as_bytes())));
        match read(status, &json) {
            Refusal::Busy { wait: Some(wait), .. } => format!("busy for {} ms", wait.as_millis()),
            Refusal::Busy { .. } => "busy".to_owned(),
            Refusal::Failed { .. } => "failed".to_owned(),
            Refusal::SlowDown { .. } => "slow down".to_owned(),
            Refusal::Paused { .. } => "paused".to_owned(),
            Refusal::Statement { .. } => "statement".to_owned(),
            Refusal::Invalid { .. } => "invalid".to_owned(),
            Refusal::Row { .. } => "row".to_owned(),
        }
    }

    #[test]
    fn errors_of_openai() {
        for (status, body, expected) in [
            (
                429,
                r#"{"error":{"message":"Rate limit reached","type":"requests","code":"rate_limit_exceeded"}}"#,
                "busy",
            ),
            (
                429,
                r#"{"error":{"message":"You exceeded your quota","type":"insufficient_quota","code":"insufficient_quota"}}"#,
                "paused",
            ),
            (429, r#"{"error":{"message":"Request too large for m on tokens per min"}}"#, "row"),
            (429, r#"{"error":{"message":"Slow down","type":"slow_down"}}"#, "slow down"),
            (401, r#"{"error":{"message":"Incorrect API key provided","code":"invalid_api_key"}}"#, "paused"),
            (
                404,
                r#"{"error":{"message":"The model `x` does not exist","code":"model_not_found"}}"#,
                "paused",
            ),
            (
                400,
                r#"{"error":{"message":"too long","param":"messages","code":"context_length_exceeded"}}"#,
                "row",
            ),
            (400, r#"{"error":{"message":"Unsupported parameter","param":"max_tokens"}}"#, "paused"),
            (400, r#"{"error":{"message":"Not supported","param":"response_format"}}"#, "statement"),
            (500, r#"{"error":{"message":"The server had an error"}}"#, "failed"),
            // Other servers with the same API.
            (404, r#"{"error":"model 'x' not found"}"#, "paused"),
            (422, r#"{"detail":[{"msg":"wrong"}]}"#, "invalid"),
            (
                500,
                r#"{"error":{"code":500,"message":"input (4502 tokens) is too large to process.","type":"server_error"}}"#,
                "row",
            ),
            (502, "<html>Bad gateway</html>", "failed"),
            (301, "", "paused"),
        ] {
            assert_eq!(kind(status, body), expected, "{status} {body}");
        }
    }

    #[test]
    fn errors_of_anthropic() {
        let error = |kind: &str, message: &str, rest: &str| {
            format!(
                r#"{{"type":"error","error":{{"type":"{kind}","message":"{message}"{rest}}},"request_id":"r"}}"#
            )
        };
        for (status, body, expected) in [
            (429, error("rate_limit_error", "This request would exceed your rate limit", ""), "busy"),
            (
                429,
                error(
                    "rate_limit_error",
                    "usage limits",
                    r#","details":{"error_code":"enforced_spend_limit_reached"}"#,
                ),
                "paused",
            ),
            (529, error("overloaded_error", "Overloaded", ""), "busy"),
            (
                400,
                error("invalid_request_error", "You have reached your specified API usage limits.", ""),
                "paused",
            ),
            (402, error("billing_error", "Your credit balance is too low", ""), "paused"),
            (400, error("invalid_request_error", "messages.0.content: wrong", ""), "invalid"),
            (400, error("invalid_request_error", "output_config.format.schema: wrong", ""), "statement"),
            (400, error("invalid_request_error", "max_tokens: 1000000 > 64000", ""), "paused"),
            (413, error("request_too_large", "Request exceeds the maximum size", ""), "row"),
            (401, error("authentication_error", "invalid x-api-key", ""), "paused"),
            (403, error("permission_error", "no access", ""), "paused"),
            (404, error("not_found_error", "model: x", ""), "paused"),
        ] {
            assert_eq!(kind(status, &body), expected, "{status} {body}");
        }
    }

    #[test]
    fn errors_of_google() {
        for (status, body, expected) in [
            (
                429,
                r#"{"error":{"code":429,"message":"Quota exceeded","status":"RESOURCE_EXHAUSTED","details":[{"@type":"type.googleapis.com/google.rpc.RetryInfo","retryDelay":"34.5s"}]}}"#,
                "busy for 34500 ms",
            ),
            (
                400,
                r#"{"error":{"code":400,"message":"API key not valid","status":"INVALID_ARGUMENT","details":[{"reason":"API_KEY_INVALID"}]}}"#,
                "paused",
            ),
            (
                400,
                r#"{"error":{"code":400,"message":"User location is not supported","status":"FAILED_PRECONDITION"}}"#,
                "paused",
            ),
            (
                400,
                r#"{"error":{"code":400,"message":"The input is too long","status":"INVALID_ARGUMENT"}}"#,
                "invalid",
            ),
            (403, r#"{"error":{"code":403,"message":"denied","status":"PERMISSION_DENIED"}}"#, "paused"),
            (
                503,
                r#"{"error":{"code":503,"message":"The model is overloaded","status":"UNAVAILABLE"}}"#,
                "busy",
            ),
        ] {
            assert_eq!(kind(status, body), expected, "{status} {body}");
        }
    }

    #[test]
    fn messages_are_short() {
        let body = format!(r#"{{"error":{{"message":"{}"}}}}"#, "x".repeat(100_000));
        let Refusal::Invalid { why } = read(400, &serde_json::from_str(&body).unwrap()) else { panic!() };
        assert_eq!(why.len(), "status 400: ".len() + MESSAGE_CHARACTERS);
    }
}
