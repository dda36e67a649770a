//! Lists and describes topics.

use serde_json::{Map, Value, json};

use super::{
    Answer, ApiError, Call, Kind, LIMIT, MATCH, Parameter, ROWS_DEFAULT, Run, TOPIC, Tool, pick, rounded,
    rows,
};

pub(super) const LIST: Tool = Tool {
    name: "list_topics",
    about: "Lists topics by name, with partition count, replication factor, size of all replicas in bytes, and messages per second once \
        the rate has been measured.",
    parameters: &[
        MATCH,
        LIMIT,
        Parameter::optional("internal", Kind::Flag, "Whether to list internal topics, too."),
    ],
    run: Run::Read(|call| Box::pin(list(call))),
};

pub(super) const DESCRIBE: Tool = Tool {
    name: "describe_topic",
    about: "Describes one topic: the settings that differ from the cluster's defaults, its latest schemas, the groups that read it with \
            their lag, and its partitions with leader, replicas, start offset and end offset.",
    parameters: &[TOPIC],
    run: Run::Read(|call| Box::pin(describe(call))),
};

async fn list(Call { visit, arguments, .. }: Call<'_>) -> Result<Answer, ApiError> {
    visit.context.access.forget_view().await;
    let known = visit.get(&["topics"], &[]).await?;
    let is_wanted = |topic: &&Value| {
        arguments.matches(&topic["name"])
            && (topic["isInternal"] == false || arguments.value("internal") == true)
    };
    let topics: Value = rows(&known["topics"]).iter().filter(is_wanted).map(summary).collect();
    let answer = Answer::new(json!({"topics": topics, "failures": known["failures"]}));
    Ok(answer
        .with_limit(arguments.count("limit").unwrap_or(ROWS_DEFAULT))
        .with_remedy("use a more specific match argument, or raise limit"))
}

fn summary(topic: &Value) -> Value {
    let mut shown = pick(topic, &["name", "partitions", "replicas", "bytes", "remoteBytes"]);
    if let Some(rate) = topic["messagesPerSecond"].as_f64() {
        shown["messagesPerSecond"] = rounded(rate).into();
    }
    for problem in ["leaderless", "underReplicated"].into_iter().filter(|problem| topic[problem] != 0) {
        shown[problem] = topic[problem].clone();
    }
    shown
}

async fn describe(Call { visit, arguments, .. }: Call<'_>) -> Result<Answer, ApiError> {
    let name = arguments.name("topic");
    let topic = visit.get(&["topics", name], &[]).await?;
    let users = visit.get(&["topics", name, "use"], &[]).await?;
    // The answer has no ACLs.
    let is_of_groups = |failure: &&Value| !failure.as_str().is_some_and(|text| text.starts_with("ACLs"));
    let mut failures: Vec<Value> = rows(&users["failures"]).iter().filter(is_of_groups).cloned().collect();
    failures.extend(topic["settingsError"].as_str().map(|error| json!(format!("settings: {error}"))));
    let mut schemas = Vec::new();
    for subject in ["key", "value"].map(|part| format!("{name}-{part}")) {
        match visit.get(&["schemas", &subject, "latest"], &[]).await {
            Ok(schema) => schemas
                .push(json!({"subject": subject, "version": schema["version"], "value": schema["schema"]})),
            Err(error) if error.status == 404 => {}
            Err(error) => failures.push(format!("{subject}: {error}").into()),
        }
    }
    let own = rows(&topic["settings"]).iter().filter(|setting| setting["isOwn"] == true);
    let settings: Map<_, _> = own
        .filter_map(|setting| Some((setting["name"].as_str()?.to_owned(), setting["value"].clone())))
        .collect();
    let partition = |known| pick(known, &["index", "leader", "replicas", "inSync", "start", "end"]);
    Ok(Answer::new(json!({
        "name": name,
        "settings": topic["settingsError"].is_null().then_some(settings),
        "schemas": schemas,
        "groups": users["groups"],
        "partitions": rows(&topic["partitions"]).iter().map(partition).collect::<Value>(),
        "failures": failures,
    })))
}
