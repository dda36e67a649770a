//! Tells a reader of a topic whether its source connector has reported a change of the table that has no events.

use ottla_connect_core::rest::Answer;
use serde_json::json;

use super::super::rights::User;
use super::super::truncates::UNORDERED;
use super::super::worker::Worker;

/// The answer has no text of a warning, since the reader may lack the permission to see the connector.
pub(in super::super) fn divergence(worker: &Worker, user: User<'_>, topic: &str) -> Result<Answer, Answer> {
    user.check_reader(topic).map_err(|denial| Answer::error(403, &denial))?;

    let known = worker.state.read();
    let reports = |name: &str| {
        let settings = &known.connectors.get(name)?.settings;
        let delimiter = settings.get("topic.delimiter").map_or(".", String::as_str);
        let table = topic.strip_prefix(settings.get("topic.prefix")?.trim())?.strip_prefix(delimiter)?;
        let mut incidents = known.statuses.find(name)?.incidents.iter();
        Some(
            incidents
                .any(|(key, incident)| is_about(key, table, delimiter) && !is_harmless(key, &incident.text)),
        )
    };
    let is_diverged = known.connectors.names().any(|name| reports(name) == Some(true));
    Ok(Answer::ok(json!({ "topic": topic, "diverged": is_diverged })))
}

/// A reader that keeps the last row of each key copes with repeated rows, and orders a truncate by its time.
fn is_harmless(key: &str, text: &str) -> bool {
    key.starts_with("repeated:") || text.contains(UNORDERED)
}

/// The key of an incident is `kind:schema.table`, which a cause may follow. `table` is spelt as in its topic.
fn is_about(key: &str, table: &str, delimiter: &str) -> bool {
    let subject = key.split_once(':').map_or("", |(_, subject)| subject).replacen('.', delimiter, 1);
    let mut letters = subject.chars();
    let is_next = |own: char| {
        letters.next().is_some_and(|letter| letter == own || own == '_' && !letter.is_ascii_alphanumeric())
    };
    table.chars().all(is_next) && matches!(letters.next(), None | Some(' '))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_snapshot_is_no_divergence() {
        assert!(is_harmless("repeated:public.orders", "gets all rows again"));
        // Earlier releases have stored this text in the status topic.
        let stored = "was emptied, but its topic has several partitions, so consumers can apply that event before older rows or after newer ones";
        assert!(is_harmless("truncate:public.orders", stored));
        assert!(!is_harmless(
            "truncate:public.orders",
            "was emptied, but a transform drops the truncate event"
        ));
    }

    #[test]
    fn incident_concerns_only_its_table() {
        assert!(is_about("gone:public.orders was dropped", "public.orders", "."));
        assert!(is_about("drop:shop.order lines", "shop-order_lines", "-"));
        assert!(!is_about("gone:public.orders_old was dropped", "public.orders", "."));
        assert!(!is_about("split-transaction", "public.orders", "."));
    }
}
