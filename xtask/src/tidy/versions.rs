//! Large libraries are built in one version only.

use super::tree::Tree;

const LARGE: &[&str] = &["arrow", "datafusion", "object_store", "parquet", "rustls", "sqlparser", "zstd"];

/// Second versions that must stay, and why.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    ("object_store", "0.13.", "DataFusion 55 needs it; it is built without its clients"),
    ("zstd", "0.14.", "datafusion-pg-catalog turns on DataFusion's codecs; the C library is built once"),
];

pub(crate) fn check(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for name in LARGE {
        let packages = tree.packages().filter(|package| package["name"] == *name);
        let mut versions: Vec<&str> = packages.filter_map(|package| package["version"].as_str()).collect();
        if let Some((_, second, reason)) = EXCEPTIONS.iter().find(|(library, ..)| library == name) {
            if versions.len() < 2 {
                found.push(format!("{name}: has one version; remove its exception ({reason})"));
            }
            versions.retain(|version| !version.starts_with(second));
        }
        if versions.len() > 1 {
            found.push(format!("{name}: is built in the versions {}; use one", versions.join(" and ")));
        }
    }
    Ok(found)
}
