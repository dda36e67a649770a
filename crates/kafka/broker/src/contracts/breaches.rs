//! Who has lately broken the contract of a topic. It is kept in memory, for the console.

use ottla_contract::Breach;
use ottla_record::Timestamp;
use parking_lot::Mutex;

use super::Finding;
use crate::request::RequestContext;

/// The most entries of a topic. The one that was longest without a record makes room.
const BREACHES_MAX: usize = 50;
/// A client chooses its id, and a key of JSON is part of a cause.
const TEXT_MAX: usize = 500;

/// The latest last.
#[derive(Debug, Default)]
pub struct Breaches(Mutex<Vec<Breach>>);

impl Breaches {
    /// Notes the findings of a batch. Those with the same client and cause are counted together.
    pub fn add<'a>(
        &self,
        request: &RequestContext,
        findings: impl Iterator<Item = &'a Finding>,
        now: Timestamp,
    ) {
        let sender = Breach {
            principal: request.connection.principal().as_str().to_owned().into(),
            client_id: format!("{:.TEXT_MAX$}", request.client_id.as_deref().unwrap_or_default()).into(),
            host: request.client_host().trim_start_matches('/').to_owned().into(),
            ..Breach::default()
        };
        let mut breaches = self.0.lock();
        for Finding { cause, is_refused, .. } in findings {
            let cause = &cause[..cause.floor_char_boundary(TEXT_MAX)];
            let is_same = |known: &Breach| {
                (known.cause.as_str(), known.is_refused) == (cause, *is_refused)
                    && (&known.principal, &known.client_id, &known.host)
                        == (&sender.principal, &sender.client_id, &sender.host)
            };
            let known = breaches.iter().rposition(is_same).map(|position| breaches.remove(position));
            let breach = known.unwrap_or_else(|| Breach {
                cause: cause.to_owned().into(),
                is_refused: *is_refused,
                ..sender.clone()
            });
            if breaches.len() == BREACHES_MAX {
                breaches.remove(0);
            }
            breaches.push(Breach { records: breach.records + 1, last_time_ms: now.0, ..breach });
        }
    }

    pub fn all(&self) -> Vec<Breach> {
        self.0.lock().clone()
    }
}
