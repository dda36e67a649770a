//! The numbers of the console's graphs, thinned.

use serde_json::{Map, Value, json};

use super::{Answer, ApiError, Call, Kind, Parameter, Run, Tool, rounded, rows, time_text};
use crate::server::access::DESCRIBE;

/// The values of one series.
const VALUES_MAX: usize = 60;

pub(super) const READ: Tool = Tool {
    name: "read_history",
    about: "Returns metrics over time, oldest first: up to 60 averages for each series, with the lowest and highest sample. null marks a \
            gap. The history is kept in memory and begins when the console starts.",
    parameters: &[
        Parameter::required(
            "what",
            Kind::Choice(&["traffic", "topic", "lag", "node"]),
            "traffic: messages and bytes produced per second to all topics. topic: the same rates for one topic, and its size in bytes. \
             lag: the lag of a consumer group. node: this node's messages and bytes per second, and its produce and fetch latency in \
             milliseconds.",
        ),
        Parameter::optional("name", Kind::Text, "The name of the topic or consumer group."),
        Parameter::optional("hours", Kind::Integer(1, 24), "The number of hours to look back. Default: 1."),
    ],
    run: Run::Read(|call| Box::pin(read(call))),
};

async fn read(Call { visit, arguments, .. }: Call<'_>) -> Result<Answer, ApiError> {
    let hours = arguments.value("hours").as_i64().unwrap_or(1);
    // The history outlasts the right by which it was collected, so the cluster is asked for that again.
    let path = match (arguments.name("what"), arguments.text("name")) {
        ("traffic", None) => vec!["traffic"],
        ("node", None) if visit.context.access.cluster_operations().await? & DESCRIBE != 0 => vec!["history"],
        ("node", None) => {
            return Err(ApiError::new(403, "the node's metrics require Describe permission on the cluster"));
        }
        (what @ ("topic" | "lag"), Some(name)) => {
            let folder = if what == "topic" { "topics" } else { "groups" };
            visit.get(&[folder, name], &[]).await?;
            vec![folder, name, "history"]
        }
        _ => {
            return Err(ApiError::bad_request(
                "topic and lag need the argument name; traffic and node do not accept it",
            ));
        }
    };
    let known = visit.get(&path, &[("period", if hours > 1 { "day" } else { "hour" })]).await?;
    let series = known.as_object().into_iter().flatten();
    let series: Map<_, _> =
        series.filter_map(|(name, points)| Some((name.clone(), thinned(points, hours)?))).collect();
    let notes =
        series.is_empty().then_some(["There is no data yet. Sampling has started; call again in a minute."]);
    Ok(Answer::new(json!({"series": series, "notes": notes})))
}

/// The last hours of a series; none if they have no value.
fn thinned(points: &Value, hours: i64) -> Option<Value> {
    let (last_ms, step_ms) = (points["last"].as_i64()?, points["step"].as_i64()?);
    let all = rows(&points["values"]);
    let wanted = usize::try_from((hours * 3_600_000).checked_div(step_ms)?).ok()?;
    let values = &all[all.len().saturating_sub(wanted)..];
    let known = || values.iter().filter_map(Value::as_f64);
    let (min, max) = (known().reduce(f64::min)?, known().reduce(f64::max)?);
    let width = values.len().div_ceil(VALUES_MAX);
    let mean = |part: &[Value]| {
        let known: Vec<f64> = part.iter().filter_map(Value::as_f64).collect();
        (!known.is_empty()).then(|| rounded(known.iter().sum::<f64>() / known.len() as f64))
    };
    Some(json!({
        "until": time_text(last_ms),
        "stepSeconds": step_ms * width as i64 / 1000,
        "min": rounded(min),
        "max": rounded(max),
        "means": values.rchunks(width).rev().map(mean).collect::<Vec<_>>(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thinned_series_keeps_its_peak_and_gaps() {
        let mut values = vec![Some(1.0); 200];
        (values[0], values[196], values[197], values[199]) = (Some(99.0), None, None, Some(8.0));
        let shown = thinned(&json!({"last": 0, "step": 30_000, "values": values}), 1).unwrap();
        assert_eq!((&shown["stepSeconds"], &shown["max"]), (&json!(60), &json!(8.0)));
        assert_eq!(rows(&shown["means"])[57..], [json!(1.0), Value::Null, json!(4.5)]);
        assert_eq!(thinned(&json!({"last": 0, "step": 1, "values": [null]}), 1), None);
    }
}
