//! The daily work that strikes all departments. An event begins when all agree with the model; a day and an audit follow it.

pub(crate) mod backups;
pub(crate) mod nodes;
pub(crate) mod topics;

use crate::departments;
use crate::firm::Firm;

#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) forms: Forms,
    /// Its lots in the draw of a seed.
    pub(crate) weight: usize,
    /// Gets the form, and tells the model what has changed.
    pub(crate) play: fn(&mut Firm, &str) -> anyhow::Result<()>,
}

#[derive(Debug)]
pub(crate) enum Forms {
    One,
    /// One for each topic of each department.
    Topics,
    Named(&'static [&'static str]),
}

const QUIET: Event =
    Event { name: "quiet", about: "nothing happens", forms: Forms::One, weight: 0, play: |_, _| Ok(()) };

impl Event {
    pub(crate) fn forms(&self) -> Vec<&'static str> {
        match self.forms {
            Forms::One => Vec::new(),
            Forms::Topics => departments::topic_names(),
            Forms::Named(forms) => forms.to_vec(),
        }
    }
}

pub(crate) fn all() -> impl Iterator<Item = &'static Event> {
    let common = [&[QUIET], topics::EVENTS, backups::EVENTS, nodes::EVENTS];
    common.into_iter().chain(departments::ALL.iter().map(|department| department.events)).flatten()
}
