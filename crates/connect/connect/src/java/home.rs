//! The folder of a user's jars and connectors, which all of the user's workers share.

use std::path::{Path, PathBuf};

use crate::java::catalog::WORKER_VERSION;

/// The folder, which need not exist yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Home(PathBuf);

impl Home {
    /// This folder, which must be absolute.
    pub fn new(root: PathBuf) -> Self {
        Self(root)
    }

    /// The folder of a user, by the variables `XDG_DATA_HOME` and `HOME`; none if both are missing.
    pub fn of_user(data_home: Option<&str>, home: Option<&str>) -> Option<Self> {
        let given = |text: Option<&str>| text.filter(|text| text.starts_with('/')).map(PathBuf::from);
        let data = given(data_home).or_else(|| Some(given(home)?.join(".local/share")))?;
        Some(Self(data.join("ottla/connect")))
    }

    /// The folder itself.
    pub fn root(&self) -> &Path {
        &self.0
    }

    /// The worker's jars. Another version has another folder, so that a worker that runs keeps its own.
    pub fn worker(&self) -> PathBuf {
        self.0.join(format!("worker-{WORKER_VERSION}"))
    }

    /// The connectors, a folder each: a worker's `plugin.path`.
    pub fn plugins(&self) -> PathBuf {
        self.0.join("plugins")
    }

    /// The properties of the worker whose REST API has this port.
    pub fn worker_properties(&self, port: &str) -> PathBuf {
        self.0.join(format!("worker-{port}.properties"))
    }

    /// The copy of a connector's file: `index` is the file's position on the worker's command line.
    pub fn connector(&self, port: &str, index: usize) -> PathBuf {
        self.0.join(format!("worker-{port}-connector-{index}.json"))
    }

    /// Log4j's configuration for all workers.
    pub fn logging(&self) -> PathBuf {
        self.0.join("log4j2.properties")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xdg_data_home_takes_precedence_over_home() {
        let found = |data, home| Home::of_user(data, home).map(|home| home.root().display().to_string());
        assert_eq!(found(Some("/data"), Some("/u")).as_deref(), Some("/data/ottla/connect"));
        assert_eq!(found(Some("relative"), Some("/u")).as_deref(), Some("/u/.local/share/ottla/connect"));
        assert_eq!(found(None, None), None);
    }
}
