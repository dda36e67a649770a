//! The events of a seed.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, ensure};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::Options;
use crate::events::{self, Event, nodes};

/// The seeds of `--quick`.
const QUICK: [&str; 2] =
    ["add-partitions:payments,restore-topic:orders,forget:where", "mirror:plain,forget:text,lose-site:quiet"];

/// An event in one of its forms.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Choice {
    pub(crate) event: &'static Event,
    pub(crate) form: Option<&'static str>,
}

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) events: Vec<Choice>,
}

impl Plan {
    /// The seed chooses all that `chosen` leaves open.
    pub(crate) fn new(seed: u64, chosen: &[Choice], needs_upgrade: bool) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut events = chosen.to_vec();
        if events.is_empty() {
            let mut lots: Vec<_> = events::all().flat_map(|event| vec![event; event.weight]).collect();
            lots.shuffle(&mut random);
            for event in lots {
                if !has(&events, event) {
                    events.push(event.into());
                }
            }
            events.truncate(random.random_range(3..=5));
        }
        // Other events would find the faults of the earlier binary.
        if needs_upgrade && !has(chosen, &nodes::UPGRADE) {
            events.retain(|choice| choice.event.name != nodes::UPGRADE.name);
            events.insert(0, (&nodes::UPGRADE).into());
        }
        for choice in &mut events {
            choice.form = choice.form.or_else(|| choice.event.forms().choose(&mut random).copied());
        }
        Self { seed, events }
    }
}

/// The plans that the options ask for.
pub(crate) fn all(options: &Options) -> anyhow::Result<Vec<Plan>> {
    let chosen: Vec<Vec<Choice>> = if options.quick {
        QUICK.iter().map(|events| parse(events)).collect::<Result<_, _>>()?
    } else if options.each {
        let all: Vec<Choice> = events::all().map(Choice::from).collect();
        let events = if options.events.is_empty() { &all } else { &options.events };
        events.iter().flat_map(Choice::each_form).map(|choice| vec![choice]).collect()
    } else {
        vec![options.events.clone(); options.seeds.get()]
    };
    let seeds = chosen.iter().zip(options.seed..=u64::MAX);
    Ok(seeds.map(|(chosen, seed)| Plan::new(seed, chosen, options.from.is_some())).collect())
}

fn has(choices: &[Choice], event: &Event) -> bool {
    choices.iter().any(|choice| choice.event.name == event.name)
}

fn parse(events: &str) -> anyhow::Result<Vec<Choice>> {
    events.split(',').map(str::parse).collect()
}

impl Choice {
    fn each_form(&self) -> Vec<Self> {
        let forms = self.event.forms();
        if self.form.is_some() || forms.is_empty() {
            return vec![*self];
        }
        forms.into_iter().map(|form| Self { form: Some(form), ..*self }).collect()
    }
}

impl From<&'static Event> for Choice {
    fn from(event: &'static Event) -> Self {
        Self { event, form: None }
    }
}

impl FromStr for Choice {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let (name, wanted) = text.split_once(':').unwrap_or((text, ""));
        let event = events::all().find(|event| event.name == name).context("no such event; see --list")?;
        let form = event.forms().into_iter().find(|form| *form == wanted);
        ensure!(form.is_some() || wanted.is_empty(), "{name} has no form {wanted}; see --list");
        Ok(Self { event, form })
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.event.name)?;
        self.form.map_or(Ok(()), |form| write!(f, ":{form}"))
    }
}

/// The options that play it again, also after further events have joined the judge.
impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let events: Vec<String> = self.events.iter().map(ToString::to_string).collect();
        write!(f, "--seed {} --events {}", self.seed, events.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_options_give_the_same_plan() {
        for (seed, needs_upgrade) in (0..50).zip([false, true].into_iter().cycle()) {
            let printed = Plan::new(seed, &[], needs_upgrade).to_string();
            let events = parse(printed.rsplit(' ').next().unwrap()).unwrap();
            assert_eq!(Plan::new(seed, &events, needs_upgrade).to_string(), printed);
            assert!(!needs_upgrade || printed.contains("--events upgrade,"));
        }
    }

    #[test]
    fn long_run_plays_each_event() {
        let played: Vec<Choice> = (1..=200).flat_map(|seed| Plan::new(seed, &[], false).events).collect();
        assert!(events::all().all(|event| has(&played, event) == (event.weight > 0)));
    }

    #[test]
    fn only_known_events_and_forms_parse() {
        assert!(QUICK.iter().all(|events| parse(events).is_ok()));
        assert!(parse("flood").is_err() && parse("trim:hedges").is_err());
    }
}
