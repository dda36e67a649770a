//! Which crate may stand on which: the list of crates *is* the architecture.

use std::collections::BTreeMap;

use serde_json::Value;

use super::tree::Tree;

/// Each crate of ours with the crates of ours that its code may use; development dependencies may reach
/// further up the same list, but never to a crate that uses it in turn.
const FLOORS: &[(&str, &[&str])] = &[
    ("ottla-wire-derive", &[]),
    ("ottla-wire", &["ottla-wire-derive"]),
    ("ottla-record", &[]),
    ("ottla-io", &[]),
    ("ottla-mqtt", &[]),
    ("ottla-java", &[]),
    ("ottla-sasl", &[]),
    ("ottla-tls", &[]),
    ("ottla-embedding", &[]),
    ("ottla-onnx", &[]),
    ("ottla-vectors", &[]),
    ("ottla-objects", &["ottla-java"]),
    ("ottla-config", &["ottla-java", "ottla-sasl"]),
    ("ottla-erasure", &["ottla-wire", "ottla-record"]),
    ("ottla-log", &["ottla-erasure", "ottla-wire", "ottla-record", "ottla-io", "ottla-java"]),
    ("ottla-raft", &["ottla-wire", "ottla-record"]),
    ("ottla-replica", &["ottla-wire", "ottla-record"]),
    ("ottla-connect-data", &["ottla-java"]),
    ("ottla-connect-core", &["ottla-connect-data", "ottla-java"]),
    ("ottla-coordinator", &["ottla-wire", "ottla-record"]),
    ("ottla-security", &["ottla-java", "ottla-sasl", "ottla-wire", "ottla-record", "ottla-coordinator"]),
    ("ottla-remote", &["ottla-wire", "ottla-record", "ottla-io", "ottla-log"]),
    ("ottla-balance", &["ottla-wire"]),
    ("ottla-mirror", &["ottla-wire", "ottla-record", "ottla-java"]),
    (
        "ottla-controller",
        &[
            "ottla-erasure",
            "ottla-mirror",
            "ottla-sasl",
            "ottla-wire",
            "ottla-record",
            "ottla-config",
            "ottla-security",
        ],
    ),
    ("ottla-group", &["ottla-wire", "ottla-record", "ottla-config", "ottla-coordinator"]),
    ("ottla-txn", &["ottla-wire", "ottla-record", "ottla-config", "ottla-coordinator"]),
    ("ottla-share", &["ottla-wire", "ottla-record", "ottla-config", "ottla-coordinator"]),
    ("ottla-telemetry", &["ottla-wire", "ottla-record", "ottla-config"]),
    ("ottla-link", &["ottla-java", "ottla-sasl", "ottla-tls", "ottla-wire", "ottla-http"]),
    (
        "ottla-quorum",
        &[
            "ottla-wire",
            "ottla-record",
            "ottla-io",
            "ottla-java",
            "ottla-config",
            "ottla-log",
            "ottla-link",
            "ottla-raft",
            "ottla-controller",
            "ottla-sasl",
            "ottla-security",
        ],
    ),
    (
        "ottla-client",
        &[
            "ottla-link",
            "ottla-sasl",
            "ottla-tls",
            "ottla-wire",
            "ottla-record",
            "ottla-java",
            "ottla-security",
            "ottla-http",
            "ottla-io",
        ],
    ),
    (
        "ottla-backup",
        &["ottla-wire", "ottla-record", "ottla-objects", "ottla-mirror", "ottla-security", "ottla-client"],
    ),
    (
        "ottla-registry",
        &[
            "ottla-service",
            "ottla-tls",
            "ottla-link",
            "ottla-wire",
            "ottla-record",
            "ottla-java",
            "ottla-client",
            "ottla-http",
            "ottla-schema",
        ],
    ),
    (
        "ottla-gateway",
        &[
            "ottla-io",
            "ottla-mqtt",
            "ottla-wire",
            "ottla-record",
            "ottla-service",
            "ottla-client",
            "ottla-registry",
            "ottla-http",
            "ottla-schema",
        ],
    ),
    (
        "ottla-connect",
        &[
            "ottla-io",
            "ottla-service",
            "ottla-link",
            "ottla-wire",
            "ottla-record",
            "ottla-java",
            "ottla-connect-data",
            "ottla-connect-core",
            "ottla-client",
            "ottla-registry",
            "ottla-http",
            "ottla-schema",
            "ottla-connect-formats",
            "ottla-service",
        ],
    ),
    (
        "ottla-connectors",
        &[
            "ottla-objects",
            "ottla-io",
            "ottla-link",
            "ottla-wire",
            "ottla-client",
            "ottla-connect-core",
            "ottla-connect-data",
            "ottla-java",
            "ottla-tls",
            "ottla-http",
            "ottla-connect-formats",
            "ottla-schema",
        ],
    ),
    (
        "ottla-sql",
        &[
            "ottla-embedding",
            "ottla-onnx",
            "ottla-vectors",
            "ottla-tls",
            "ottla-io",
            "ottla-link",
            "ottla-wire",
            "ottla-record",
            "ottla-java",
            "ottla-client",
            "ottla-registry",
            "ottla-http",
            "ottla-schema",
            "ottla-service",
        ],
    ),
    (
        "ottla-query",
        &[
            "ottla-io",
            "ottla-wire",
            "ottla-record",
            "ottla-http",
            "ottla-schema",
            "ottla-client",
            "ottla-service",
            "ottla-registry",
        ],
    ),
    (
        "ottla-console",
        &[
            "ottla-remote",
            "ottla-io",
            "ottla-service",
            "ottla-link",
            "ottla-wire",
            "ottla-record",
            "ottla-java",
            "ottla-client",
            "ottla-registry",
            "ottla-sasl",
            "ottla-security",
            "ottla-connect",
            "ottla-gateway",
            "ottla-http",
            "ottla-schema",
        ],
    ),
    (
        "ottla-broker",
        &[
            "ottla-remote",
            "ottla-objects",
            "ottla-balance",
            "ottla-wire",
            "ottla-record",
            "ottla-io",
            "ottla-java",
            "ottla-config",
            "ottla-log",
            "ottla-link",
            "ottla-quorum",
            "ottla-client",
            "ottla-controller",
            "ottla-erasure",
            "ottla-mirror",
            "ottla-replica",
            "ottla-coordinator",
            "ottla-sasl",
            "ottla-security",
            "ottla-tls",
            "ottla-group",
            "ottla-txn",
            "ottla-share",
            "ottla-telemetry",
            "ottla-http",
        ],
    ),
    ("ottla-http", &["ottla-java", "ottla-tls"]),
    ("ottla-schema", &["ottla-java"]),
    ("ottla-contract", &["ottla-schema"]),
    ("ottla-table-files", &["ottla-java", "ottla-schema"]),
    (
        "ottla-connect-formats",
        &[
            "ottla-client",
            "ottla-connect-core",
            "ottla-connect-data",
            "ottla-java",
            "ottla-registry",
            "ottla-schema",
        ],
    ),
    (
        "ottla-service",
        &[
            "ottla-client",
            "ottla-http",
            "ottla-io",
            "ottla-link",
            "ottla-record",
            "ottla-security",
            "ottla-tls",
            "ottla-wire",
        ],
    ),
    (
        "ottla-testing",
        &[
            "ottla-wire",
            "ottla-record",
            "ottla-io",
            "ottla-config",
            "ottla-quorum",
            "ottla-client",
            "ottla-broker",
        ],
    ),
    (
        "ottla-cli",
        &[
            "ottla-balance",
            "ottla-wire",
            "ottla-record",
            "ottla-io",
            "ottla-java",
            "ottla-config",
            "ottla-log",
            "ottla-sasl",
            "ottla-security",
            "ottla-tls",
            "ottla-controller",
            "ottla-erasure",
            "ottla-mirror",
            "ottla-client",
            "ottla-registry",
            "ottla-connect-core",
            "ottla-connect",
            "ottla-connectors",
            "ottla-sql",
            "ottla-console",
            "ottla-remote",
            "ottla-query",
            "ottla-gateway",
            "ottla-link",
            "ottla-quorum",
            "ottla-broker",
            "ottla-testing",
            "ottla-http",
            "ottla-schema",
            "ottla-connect-formats",
            "ottla-service",
            "ottla-share",
            "ottla-table-files",
            "ottla-backup",
            "ottla-objects",
        ],
    ),
    (
        "ottla-sim",
        &[
            "ottla-erasure",
            "ottla-balance",
            "ottla-wire",
            "ottla-record",
            "ottla-io",
            "ottla-log",
            "ottla-remote",
            "ottla-link",
            "ottla-raft",
            "ottla-config",
            "ottla-controller",
            "ottla-replica",
            "ottla-coordinator",
            "ottla-group",
            "ottla-txn",
            "ottla-share",
        ],
    ),
    (
        "ottla-fuzz",
        &[
            "ottla-wire",
            "ottla-record",
            "ottla-io",
            "ottla-log",
            "ottla-mqtt",
            "ottla-config",
            "ottla-java",
            "ottla-sasl",
            "ottla-security",
            "ottla-connect-data",
            "ottla-connectors",
            "ottla-controller",
            "ottla-erasure",
            "ottla-mirror",
            "ottla-registry",
            "ottla-gateway",
            "ottla-quorum",
            "ottla-broker",
            "ottla-sim",
            "ottla-schema",
        ],
    ),
    ("ottla-rival", &[]),
    (
        "ottla-bench",
        &[
            "ottla-wire",
            "ottla-record",
            "ottla-io",
            "ottla-log",
            "ottla-mqtt",
            "ottla-security",
            "ottla-client",
            "ottla-sql",
            "ottla-rival",
        ],
    ),
    ("ottla-oracle", &["ottla-wire", "ottla-record", "ottla-io", "ottla-log", "ottla-rival"]),
    (
        "ottla-conformance",
        &[
            "ottla-wire",
            "ottla-record",
            "ottla-java",
            "ottla-sasl",
            "ottla-security",
            "ottla-tls",
            "ottla-client",
            "ottla-rival",
        ],
    ),
    ("ottla-differential", &["ottla-wire", "ottla-record", "ottla-rival"]),
    ("ottla-chaos", &["ottla-wire", "ottla-record", "ottla-client", "ottla-rival"]),
    ("ottla-peer", &[]),
    ("xtask", &[]),
];

pub(crate) fn check(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let floors: BTreeMap<&str, &[&str]> = FLOORS.iter().copied().collect();
    let mut found = Vec::new();
    for package in tree.members() {
        let name = package["name"].as_str().unwrap_or_default();
        let Some(allowed) = floors.get(name) else {
            found.push(format!("{name}: stands on no floor, add it to the table"));
            continue;
        };
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let other = dependency["name"].as_str().unwrap_or_default();
            if floors.contains_key(other) && is_built_in(dependency) && !allowed.contains(&other) {
                found.push(format!("{name}: may not use {other}"));
            }
        }
        if package["name"] != directory_name(package) {
            found.push(format!("{name}: lives in a folder of another name"));
        }
    }
    Ok(found)
}

/// Part of the crate itself, not only of its tests.
fn is_built_in(dependency: &Value) -> bool {
    dependency["kind"] != "dev"
}

/// The package name that the crate's folder promises.
fn directory_name(package: &Value) -> String {
    let manifest = package["manifest_path"].as_str().unwrap_or_default();
    let folder = manifest.trim_end_matches("/Cargo.toml").rsplit('/').next().unwrap_or_default();
    if folder == "xtask" { folder.to_owned() } else { format!("ottla-{folder}") }
}
