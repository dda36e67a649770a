//! The releases of Apache Kafka that judges can run.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use crate::kafka::{class_of, fetch_jars_with};

/// A release of Apache Kafka.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Release {
    /// 4.3.1, whose formats new clusters of Ottla have.
    #[default]
    V4_3,
    /// 4.4.0, whose protocol Ottla speaks.
    V4_4,
}

impl Release {
    const ALL: [Self; 2] = [Self::V4_3, Self::V4_4];

    /// Its version in Maven.
    pub const fn version(self) -> &'static str {
        match self {
            Self::V4_3 => "4.3.1",
            Self::V4_4 => "4.4.0",
        }
    }

    /// The class of a tool by its name in [`TOOLS`](crate::TOOLS).
    pub fn class_of(self, tool: &str) -> anyhow::Result<&'static str> {
        match (self, tool) {
            (Self::V4_4, "configs") => Ok("org.apache.kafka.tools.ConfigCommand"),
            _ => class_of(tool),
        }
    }

    /// The place of something that each release has of its own: `path` for the default, else with the version appended.
    pub fn own(self, path: &Path) -> PathBuf {
        let mut own = path.as_os_str().to_owned();
        if self != Self::default() {
            own.push(format!("-{self}"));
        }
        own.into()
    }

    /// As [`fetch_jars`](crate::fetch_jars), for a project that has a profile for each release but the default one.
    pub fn fetch_jars(self, pom: &Path, libs: &Path) -> anyhow::Result<()> {
        fetch_jars_with(pom, libs, (self != Self::default()).then(|| self.version()))
    }

    /// Whether a configuration key of Ottla, which has those of 4.4, is missing in this release.
    pub fn lacks_key(self, name: &str) -> bool {
        const NEW: &[&str] = &[
            "errors.deadletterqueue.",
            "max.decompressed.message.bytes",
            "remote.copy.lag.",
            "sasl.oauthbearer.allow.unverified.",
            "streams.assignor",
            "streams.rack.aware.assignment.tags",
            "streams.topology.description.plugin.class",
        ];
        self == Self::V4_3 && NEW.iter().any(|part| name.contains(part))
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.version())
    }
}

impl FromStr for Release {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|release| release.version() == text);
        found.ok_or_else(|| format!("expected {}", Self::ALL.map(Self::version).join(" or ")))
    }
}
