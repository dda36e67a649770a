//! The ports of `listeners`.

use ottla_broker_server::StartCheck;

use super::findings::Findings;

/// Adds ports that another program uses. Only for a node that is stopped: otherwise its own ports are in use.
pub(super) fn check(check: &StartCheck, findings: &mut Findings) {
    for error in check.listeners() {
        findings.stop(format!("{error}; stop that program, or change `listeners`"));
    }
}
