//! All metrics of a node, each declared once. The exposition, `docs/metrics.md`, the dashboard and the alerts are generated from
//! this table.
//!
//! Names are those that the usual exporter gives to Kafka's metrics; names of metrics that Kafka does not have begin with
//! `ottla_`.

pub(crate) mod cleaner;
pub(crate) mod clients;
pub(crate) mod cluster;
pub(crate) mod connections;
pub(crate) mod connectors;
pub(crate) mod logs;
pub(crate) mod mirrors;
pub(crate) mod node;
pub(crate) mod remote;
pub(crate) mod replicas;
pub(crate) mod requests;
pub(crate) mod services;
pub(crate) mod shares;
pub(crate) mod topics;

use super::metric::Family;

/// All metrics, in the order in which they are documented.
pub(super) const FAMILIES: &[Family] = &[
    topics::FAMILY,
    requests::FAMILY,
    replicas::FAMILY,
    logs::FAMILY,
    cluster::FAMILY,
    node::FAMILY,
    connections::FAMILY,
    clients::FAMILY,
    cleaner::FAMILY,
    shares::FAMILY,
    connectors::FAMILY,
    services::FAMILY,
    mirrors::FAMILY,
    remote::FAMILY,
];
