//! The values for graphs of the last hour or day.

use ottla_registry::api::Request;
use serde_json::{Map, Value, json};

use super::{Answer, Context, reply};
use crate::core::history::{Number, Period, Points, Unit};
use crate::server::error::ApiError;

/// The page's names for values of the node. Counters are converted to rates.
const OF_NODE: [(&str, &str); 7] = [
    ("messagesIn", "messages-in-total"),
    ("bytesIn", "bytes-in-total"),
    ("bytesOut", "bytes-out-total"),
    ("produceMedian", "produce-ms-median"),
    ("produce99", "produce-ms-99"),
    ("fetchMedian", "fetch-ms-median"),
    ("fetch99", "fetch-ms-99"),
];

/// Needs a permission check: these values do not come from the user's clients, and include all topics.
pub(super) async fn of_node(context: &Context, request: &Request) -> Answer {
    if !context.access.may_describe_cluster().await? {
        return Err(ApiError::new(403, "the node's graphs require Describe permission on the cluster"));
    }
    let history = context.access.history().await.lock();
    let mut series = Map::new();
    for (name, number) in OF_NODE {
        let Some(points) = history.points(&Number::Node(number), period(request)) else { continue };
        let points = if number.ends_with("-total") { points.rates() } else { points };
        series.insert(name.to_owned(), to_json(&points));
    }
    Ok(reply(&Value::Object(series)))
}

/// What is written to a topic, or to all, and the size of the topic.
pub(super) async fn of_traffic(context: &Context, topic: Option<&str>, request: &Request) -> Answer {
    let history = context.access.history().await.lock();
    let visibility = &context.access.visibility;
    let written = |unit| visibility.written(&history, topic, unit, period(request)).as_ref().map(to_json);
    let size = topic.and_then(|topic| visibility.size(&history, topic, period(request)));
    Ok(reply(&json!({
        "messages": written(Unit::Messages),
        "bytes": written(Unit::Bytes),
        "size": size.as_ref().map(to_json),
    })))
}

pub(super) async fn of_group(context: &Context, group: &str, request: &Request) -> Answer {
    let history = context.access.history().await.lock();
    let lag = context.access.visibility.lag(&history, group, period(request));
    Ok(reply(&json!({"lag": lag.as_ref().map(to_json)})))
}

fn period(request: &Request) -> Period {
    if request.parameter("period") == Some("day") { Period::Day } else { Period::Hour }
}

/// Missing values are null.
fn to_json(points: &Points) -> Value {
    json!({"last": points.last_ms, "step": points.step_ms, "values": points.values})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_null() {
        let points = Points { last_ms: 20, step_ms: 10, values: vec![1.5, f64::NAN] };
        assert_eq!(to_json(&points).to_string(), r#"{"last":20,"step":10,"values":[1.5,null]}"#);
    }
}
