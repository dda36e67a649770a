//! Apache's worker beside this one, for connectors that need Java: a class that is not built in, or a setting that only the
//! Java class can follow.
//!
//! It is a child process of each node that has Java. These children are a Connect cluster of their own, with topics of
//! their own for connectors and states, but the same topic of offsets. The leader of our group keeps their
//! `list` of connectors equal to ours, by `changes` that it writes to their topic. Requests reach the
//! process through `child`; `keeper` starts and ends it. `refusal` says what helps if Java or a jar is missing.

mod changes;
mod child;
mod keeper;
mod list;
mod plugins;
mod process;
mod refusal;
mod settings;

pub(super) use changes::{additions, removals};
pub(super) use child::{Child, Outage};
pub(super) use list::{JavaList, needs_java};
