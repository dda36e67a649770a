//! Rules for manifests: versions only in the root, the workspace's lints everywhere, and no publishing by accident.

use toml::{Table, Value};

use super::tree::Tree;

pub(crate) fn check(tree: &Tree) -> anyhow::Result<Vec<String>> {
    let mut found = exceptions_of_dist(&tree.file("Cargo.toml").map_or("", |file| &file.text).parse()?);
    for file in &tree.files {
        if !file.path.ends_with("/Cargo.toml") {
            continue;
        }
        let manifest: Table = file.text.parse()?;
        let lints = manifest.get("lints").and_then(|lints| lints.get("workspace"));
        if lints.and_then(Value::as_bool) != Some(true) {
            found.push(format!("{}: the lints of the workspace are not on", file.path));
        }
        if manifest.get("package").and_then(|package| package.get("description")).is_none() {
            found.push(format!("{}: no description", file.path));
        }
        for kind in ["dependencies", "dev-dependencies", "build-dependencies"] {
            let dependencies = manifest.get(kind).and_then(Value::as_table).into_iter().flatten();
            for (name, dependency) in dependencies {
                if dependency.get("workspace").and_then(Value::as_bool) != Some(true) {
                    found.push(format!("{}: {name}: versions stand in the root manifest only", file.path));
                }
            }
        }
    }
    Ok(found)
}

/// Users get the profile `dist`, so neither it nor a profile that it inherits may lower the level of a package.
fn exceptions_of_dist(root: &Table) -> Vec<String> {
    let profile = |name: &str| root.get("profile")?.get(name);
    let profiles = std::iter::successors(profile("dist"), |child| profile(child.get("inherits")?.as_str()?));
    let packages = profiles.filter_map(|profile| profile.get("package")?.as_table()).flatten();
    let low =
        packages.filter(|(_, keys)| keys.get("opt-level").is_some_and(|level| level.as_integer() != Some(3)));
    low.map(|(name, _)| format!("Cargo.toml: the profile dist would not optimise {name} fully")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inherited_exception_is_found() {
        let root = "[profile]\ndist.inherits = 'release'\nrelease.package = { raft.opt-level = 0, log.opt-level = 3 }";
        let found = exceptions_of_dist(&root.parse().unwrap());
        assert_eq!(found, ["Cargo.toml: the profile dist would not optimise raft fully"]);
    }
}
