//! The topics for a pipeline's signals and dead letters. Their usual names lie outside a team's prefix such as `NAME.`.

use ottla_cli_frame::{Arguments, Stop};
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_wire::ErrorCode;

use super::super::create::{DEAD_LETTERS, dead_letter_settings};
use super::definition::{Definition, NewPart};

const SIGNALS: &str = "signal.kafka.topic";

/// Gives them that prefix if the user may create topics only there.
pub(super) async fn place(
    arguments: &Arguments,
    name: &str,
    definition: &mut Definition,
) -> Result<(), Stop> {
    let admin = arguments.admin().await?;
    let is_denied = async |topic: String| {
        let options = CreateTopicsOptions { validate_only: true };
        let results = admin
            .create_topics(&[NewTopic::new(topic.as_str(), Some(1), None)], options)
            .await
            .unwrap_or_default();
        results
            .into_values()
            .any(|result| result.is_err_and(|error| error.code() == ErrorCode::TopicAuthorizationFailed))
    };

    if is_denied(format!("{name}-signal")).await && !is_denied(format!("{name}.signal")).await {
        add_prefixed(name, &mut definition.parts);
    }
    Ok(())
}

fn add_prefixed(name: &str, [source, sink]: &mut [NewPart; 2]) {
    let lacks =
        |part: &NewPart, key: &str| !part.words.iter().any(|word| word.starts_with(&format!("{key}=")));
    if lacks(source, SIGNALS) {
        source.words.push(format!("{SIGNALS}={name}.signal"));
    }

    if lacks(sink, "errors.tolerance") && lacks(sink, DEAD_LETTERS) {
        for (key, value) in dead_letter_settings(&format!("{name}.sink-dead-letters")) {
            if lacks(sink, key) {
                sink.words.push(format!("{key}={value}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_topic_stays() {
        let mut parts = ["signal.kafka.topic=own", "tasks.max=1"].map(|word| NewPart {
            option: "",
            words: vec![word.to_owned()],
            is_json: true,
        });
        add_prefixed("pay", &mut parts);
        assert_eq!(parts[0].words, ["signal.kafka.topic=own"]);
        assert!(parts[1].words.contains(&format!("{DEAD_LETTERS}=pay.sink-dead-letters")));
    }
}
