//! Reads what the product prints: the problems of `top`, the commands in a remedy, and named losses.

use std::ops::RangeInclusive;

pub(super) use ottla_rival::advice::{commands, has_placeholder};

use super::verdict::{Loss, Partition};

/// A problem that `top` shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) text: String,
    pub(super) remedy: String,
}

impl Problem {
    pub(super) fn says(&self, phrases: &[&str]) -> bool {
        phrases.iter().any(|phrase| self.text.contains(phrase))
    }

    /// Stays the same while counts, times and causes change.
    pub(super) fn kind(&self) -> String {
        self.text.chars().take_while(|letter| *letter != ':').filter(char::is_ascii_alphabetic).collect()
    }

    /// The node that it is about.
    pub(super) fn node(&self) -> Option<i32> {
        let text = format!("{} {}", self.text, self.remedy).to_lowercase();
        words(&text).windows(2).find_map(|pair| match pair {
            ["node" | "broker" | "controller", id] => id.parse().ok(),
            _ => None,
        })
    }
}

pub(super) fn problems(page: &str) -> Vec<Problem> {
    let problem = |paragraph: &String| {
        let (text, remedy) = paragraph.strip_prefix("! ")?.split_once('\n')?;
        Some(Problem { text: text.to_owned(), remedy: remedy.trim().to_owned() })
    };
    paragraphs(page).iter().filter_map(problem).collect()
}

/// The partitions and offsets in the paragraphs that speak of a loss.
pub(crate) fn losses(text: &str) -> Vec<Loss> {
    let mut found = Vec::new();
    for paragraph in paragraphs(text) {
        let words = words(&paragraph);
        let is_loss = |word: &&str| {
            ["lost", "lose", "loses", "loss"].iter().any(|loss| word.eq_ignore_ascii_case(loss))
        };
        if !words.iter().any(is_loss) {
            continue;
        }
        // Offsets belong to the partition behind their "of", or else to those since the offsets before.
        let (mut waiting, mut rest) = (Vec::new(), &words[..]);
        while let [word, after @ ..] = rest {
            waiting.extend(partition(word));
            let range = offsets(rest);
            rest = after;
            let Some((offsets, after)) = range else { continue };
            rest = after;
            if let ["of", name, after @ ..] = rest
                && let Some(partition) = partition(name)
            {
                (waiting, rest) = (vec![partition], after);
            }
            found.extend(waiting.drain(..).map(|partition| Loss { partition, offsets: offsets.clone() }));
        }
    }
    found
}

/// The number behind a phrase.
pub(super) fn number_after(text: &str, phrase: &str) -> Option<i64> {
    number(words(text.split_once(phrase)?.1).first()?)
}

/// The offsets that the words begin with, and the words behind them.
fn offsets<'a>(words: &'a [&'a str]) -> Option<(RangeInclusive<i64>, &'a [&'a str])> {
    match words {
        ["offsets", first, "to", last, rest @ ..] | ["from", "offset", first, "to", last, rest @ ..] => {
            Some((number(first)?..=number(last)?, rest))
        }
        ["offsets", first, "and", "later", rest @ ..]
        | ["from", "offset", first, rest @ ..]
        | ["starting", "at", "offset", first, rest @ ..] => Some((number(first)?..=i64::MAX, rest)),
        _ => None,
    }
}

fn partition(word: &str) -> Option<Partition> {
    let (topic, index) = word.rsplit_once('-')?;
    Some(Partition::new(topic, index.parse().ok()?))
}

fn number(word: &str) -> Option<i64> {
    word.replace(',', "").parse().ok()
}

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().map(|word| word.trim_matches(['.', ',', ':', ';', '(', ')', '`'])).collect()
}

/// Each line with the indented lines below it.
fn paragraphs(text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().collect();
    lines.chunk_by(|_, next| next.starts_with(' ')).map(|lines| lines.join("\n") + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_have_their_remedies_and_nodes() {
        let found =
            problems("Brokers: 3\n! Node 2 is down.\n  Start it.\n! Groups cannot be listed\n  \n\nTOPIC\n");
        let found: Vec<_> = found.iter().map(|problem| (problem.remedy.as_str(), problem.node())).collect();
        assert_eq!(found, [("Start it.", Some(2)), ("", None)]);
    }

    #[test]
    fn losses_in_each_form() {
        let text = "the cluster has lost offsets 5 to 1,200 of a-b-0, and c-1 offsets 1 to 2\n\
                    Lost:\n  d-0, d-1 from offset 7 on\n\
                    may be lost: f-0 offsets 3 and later: in sync\n\
                    cannot restore g-0: the partition has lost the restored records starting at offset 9\n\
                    e-0 is restored from offset 0";
        let loss = |topic, index, offsets| Loss { partition: Partition::new(topic, index), offsets };
        assert_eq!(
            losses(text),
            [
                loss("a-b", 0, 5..=1200),
                loss("c", 1, 1..=2),
                loss("d", 0, 7..=i64::MAX),
                loss("d", 1, 7..=i64::MAX),
                loss("f", 0, 3..=i64::MAX),
                loss("g", 0, 9..=i64::MAX)
            ]
        );
    }
}
