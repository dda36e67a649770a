//! Conversations between a client and a server.

mod client;
mod keep_alive;
mod login;
mod messages_in;
mod messages_out;
mod subscriptions;

use client::{Client, id, publish};
