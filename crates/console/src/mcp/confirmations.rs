//! Changes that were shown and wait for their second call; no IO.
//!
//! They are in the memory of one server. A signed text would count on all nodes, but then on each of them once.

use std::collections::VecDeque;
use std::time::Duration;

use serde_json::Value;
use tokio::time::Instant;

use super::arguments::Arguments;

const LIFETIME: Duration = Duration::from_secs(300);

/// Waiting changes of one user, and of all. A new one replaces the oldest.
const OF_USER_MAX: usize = 16;
const WAITING_MAX: usize = 128;

/// Who wants which change.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Intent {
    /// None if there is no sign-in.
    pub(super) user: Option<String>,
    pub(super) tool: &'static str,
    pub(super) arguments: Arguments,
}

#[derive(Debug)]
struct Waiting {
    confirmation: String,
    intent: Intent,
    plan: Value,
    shown: Instant,
}

/// The waiting changes, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Confirmations(VecDeque<Waiting>);

impl Confirmations {
    /// Keeps the plan of a change under a random text.
    pub(super) fn add(&mut self, confirmation: String, intent: Intent, plan: Value, now: Instant) {
        let is_own = |waiting: &Waiting| waiting.intent.user == intent.user;
        if self.0.iter().filter(|waiting| is_own(waiting)).count() >= OF_USER_MAX {
            self.0.iter().position(is_own).and_then(|oldest| self.0.remove(oldest));
        } else if self.0.len() >= WAITING_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Waiting { confirmation, intent, plan, shown: now });
    }

    /// Returns the plan, once. Another user learns nothing of it, and does not use it up.
    pub(super) fn take(
        &mut self,
        confirmation: &str,
        intent: &Intent,
        now: Instant,
    ) -> Result<Value, &'static str> {
        self.0.retain(|waiting| now.duration_since(waiting.shown) < LIFETIME);
        let is_it =
            |waiting: &Waiting| waiting.confirmation == confirmation && waiting.intent.user == intent.user;
        let index = self.0.iter().position(is_it).ok_or(
            "nothing was changed: this server does not know the confirmation. A confirmation is valid once, for 5 minutes, for the same \
             user, and only on the node that issued it. Call that node, or call again without a confirmation",
        )?;
        if self.0[index].intent != *intent {
            return Err(
                "nothing was changed: the confirmation is for another tool or other arguments; repeat the arguments of the first call",
            );
        }
        Ok(self.0.remove(index).map(|waiting| waiting.plan).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::mcp::arguments::{Kind, Parameter};

    fn intent(user: &str, tool: &'static str, topic: &str) -> Intent {
        let parameters = [Parameter::required("topic", Kind::Text, "")];
        let arguments = Arguments::new(&parameters, json!({"topic": topic}).as_object().unwrap()).unwrap();
        Intent { user: Some(user.to_owned()), tool, arguments }
    }

    #[test]
    fn confirmation_counts_once_for_its_user_tool_and_arguments() {
        let (mut all, now, right) = (Confirmations::default(), Instant::now(), intent("ann", "write", "a"));
        all.add("c".to_owned(), right.clone(), json!(1), now);
        for wrong in [intent("bob", "write", "a"), intent("ann", "reset", "a"), intent("ann", "write", "b")] {
            assert!(all.take("c", &wrong, now).is_err(), "{wrong:?}");
        }
        assert!(all.take("d", &right, now).is_err());
        assert_eq!(all.take("c", &right, now), Ok(json!(1)));
        assert!(all.take("c", &right, now).is_err());
    }

    #[test]
    fn confirmation_expires() {
        let (mut all, now, right) = (Confirmations::default(), Instant::now(), intent("ann", "write", "a"));
        all.add("c".to_owned(), right.clone(), json!(1), now);
        assert!(all.take("c", &right, now + LIFETIME).is_err());
    }

    #[test]
    fn busy_user_replaces_only_own_confirmations() {
        let (mut all, now) = (Confirmations::default(), Instant::now());
        all.add("c".to_owned(), intent("ann", "write", "a"), json!(1), now);
        (0..2 * WAITING_MAX)
            .for_each(|index| all.add(index.to_string(), intent("bob", "write", "a"), json!(2), now));
        assert_eq!(all.0.len(), OF_USER_MAX + 1);
        assert!(all.take("c", &intent("ann", "write", "a"), now).is_ok());
    }
}
