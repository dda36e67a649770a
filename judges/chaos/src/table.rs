//! The table of the longest silences: a row for each blow and product.

use std::collections::BTreeSet;

use crate::load::{CLIENTS, SERVICES};
use crate::round::Played;
use crate::run::Outcome;

const LEGEND: &str = "\
Seconds, the longest of all rounds. Clients: idempotent / transactional producer.
new leader: until the probe had a record acknowledged in place of the victim; in brackets the rounds without that.
+: the silence outlasted the blow, so a longer blow (--hold) may make it longer.
";

pub(crate) fn of(outcomes: &[Outcome]) -> String {
    let mut head = vec!["blow", "product", "rounds", "new leader", "probe"];
    head.extend(CLIENTS.iter().map(|client| client.name));
    head.extend(SERVICES.iter().map(|(name, _)| name));
    let mut rows: Vec<Vec<String>> = vec![head.into_iter().map(str::to_owned).collect()];
    let blows: BTreeSet<_> =
        outcomes.iter().flat_map(|outcome| &outcome.rounds).map(|round| round.blow).collect();
    for blow in blows {
        for outcome in outcomes {
            let rounds: Vec<&Played> = outcome.rounds.iter().filter(|round| round.blow == blow).collect();
            if !rounds.is_empty() {
                let names = [blow.to_string(), outcome.product.to_string(), rounds.len().to_string()];
                rows.push([names.to_vec(), cells(&rounds)].concat());
            }
        }
    }
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    rows.insert(1, (0..rows[0].len()).map(|column| "-".repeat(width(column))).collect());
    let mut table = String::new();
    for row in &rows {
        for (cell, rule) in row.iter().zip(&rows[1]) {
            table += &format!("| {cell:<0$} ", rule.len());
        }
        table += "|\n";
    }
    format!("{table}\n{LEGEND}")
}

/// The figures of these rounds, from the column `new leader` on.
pub(crate) fn cells(rounds: &[&Played]) -> Vec<String> {
    let longest = |client: &str| {
        let longest = rounds.iter().filter_map(|round| round.silences.get(client)).max();
        longest.map_or_else(|| "-".to_owned(), ToString::to_string)
    };
    let without = rounds.iter().filter(|round| round.new_leader.is_none()).count();
    let new_leader = match rounds.iter().filter_map(|round| round.new_leader).max() {
        None => "-".to_owned(),
        Some(time) if without == 0 => format!("{:.1}", time.as_secs_f64()),
        Some(time) => format!("{:.1} ({without})", time.as_secs_f64()),
    };
    let mut cells = vec![new_leader, longest(crate::load::probe::NAME)];
    let of_client = |[idempotent, transactional]: [&str; 2]| {
        format!("{} / {}", longest(idempotent), longest(transactional))
    };
    cells.extend(CLIENTS.iter().map(|client| of_client(client.producers)));
    cells.extend(SERVICES.iter().map(|(name, _)| longest(name)));
    cells
}
