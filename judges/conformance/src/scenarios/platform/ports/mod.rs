//! The requests of a user to each port, with the right that each needs.

pub(super) mod connect;
pub(super) mod console;
mod mqtt;
pub(super) mod registry;
pub(super) mod rest;
pub(super) mod sql;

use super::trial::Trial;
use super::visit::Visit;

/// Sends the requests to the node with this id. Leaves nothing behind that a later user could meet.
type Requests = fn(&Trial<'_>, i32, &mut Visit) -> anyhow::Result<()>;

/// Senders of webhooks are no users, so that port is missing.
pub(super) const PORTS: [(&str, Requests); 6] = [
    ("registry", registry::visit),
    ("sql", sql::visit),
    ("connect", connect::visit),
    ("rest", rest::visit),
    ("mqtt", mqtt::visit),
    ("console", console::visit),
];
