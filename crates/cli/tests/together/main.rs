//! Features that meet on one node, played with the commands that a user types. The judge `company` plays them on clusters.

mod clusters;
mod forget;
mod node;
mod queries;
mod releases;
mod rules;
mod views;
