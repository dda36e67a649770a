//! The settings by which nodes of both products find a bucket for tiered storage on this machine.

use std::env;
use std::path::PathBuf;

use anyhow::Context;

/// Settings of a node, some of whose values are made at run time.
#[derive(Debug, Clone, Default)]
pub struct Settings(Vec<(&'static str, String)>);

impl Settings {
    /// The same with more settings.
    #[must_use]
    pub fn with(mut self, more: &[(&'static str, &str)]) -> Self {
        self.0.extend(more.iter().map(|(key, value)| (*key, (*value).to_owned())));
        self
    }

    /// The form that nodes and clusters take.
    pub fn pairs(&self) -> Vec<(&str, &str)> {
        self.0.iter().map(|(key, value)| (*key, value.as_str())).collect()
    }
}

/// Lines for a node by which all topics have `ottla.cross.zone=store`, all clients are in this rack, and even the smallest batch takes the store.
pub fn cross_zone_settings(rack_of_clients: &str) -> String {
    format!(
        "ottla.cross.zone.default=store\nottla.client.racks=0.0.0.0/0={rack_of_clients}\n\
         ottla.cross.zone.interval.ms=20\nottla.cross.zone.direct.bytes=0\n"
    )
}

/// A bucket of a store that speaks S3 on the loopback interface.
#[derive(Debug, Clone, Copy)]
pub struct Bucket {
    /// The port of the store.
    pub port: u16,
}

impl Bucket {
    /// Its name.
    pub const NAME: &str = "logs";
    /// What the names of all objects begin with.
    pub const PREFIX: &str = "cluster/";
    /// The region in signatures.
    pub const REGION: &str = "us-east-1";
    /// The id of the access key.
    pub const KEY_ID: &str = "judge";
    /// The secret of the access key.
    pub const SECRET: &str = "secret-of-the-judge";

    /// The environment of a node: it has the key, so that no node asks a cloud for one.
    pub const ENVIRONMENT: [(&str, &str); 3] = [
        ("AWS_ACCESS_KEY_ID", Self::KEY_ID),
        ("AWS_SECRET_ACCESS_KEY", Self::SECRET),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];

    /// The address of the store.
    pub fn endpoint(self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Ottla's one key that stands for all others. The node needs [`ENVIRONMENT`](Self::ENVIRONMENT).
    pub fn short_settings(self) -> Settings {
        let (name, prefix, region) = (Self::NAME, Self::PREFIX, Self::REGION);
        let url = format!("s3://{name}/{prefix}?endpoint={}&region={region}", self.endpoint());
        Settings::default().with(&[("ottla.remote.storage", &url)])
    }
}

/// The jars of Aiven's plugin for tiered storage, which no package registry has.
#[derive(Debug)]
pub struct AivenPlugin {
    jars: PathBuf,
}

impl AivenPlugin {
    /// What a run without the plugin says.
    pub const MISSING: &str = "it needs AIVEN_PLUGIN, a directory with the jars of Aiven's plugin for S3";

    /// The plugin, if the variable `AIVEN_PLUGIN` names its directory.
    pub fn from_environment() -> anyhow::Result<Option<Self>> {
        let Some(dir) = env::var_os("AIVEN_PLUGIN").map(PathBuf::from) else { return Ok(None) };
        let jars = dir.canonicalize().with_context(|| format!("AIVEN_PLUGIN: no {}", dir.display()))?;
        Ok(Some(Self { jars }))
    }

    /// The plugin's keys for a bucket, which both products understand. `chunk.size` is still to be added.
    pub fn settings(&self, bucket: Bucket) -> Settings {
        Settings::default().with(&[
            ("remote.log.storage.system.enable", "true"),
            ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
            ("remote.log.storage.manager.class.name", "io.aiven.kafka.tieredstorage.RemoteStorageManager"),
            ("remote.log.storage.manager.class.path", &format!("{}/*", self.jars.display())),
            ("rsm.config.key.prefix", Bucket::PREFIX),
            ("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"),
            ("rsm.config.storage.s3.bucket.name", Bucket::NAME),
            ("rsm.config.storage.s3.endpoint.url", &bucket.endpoint()),
            ("rsm.config.storage.s3.region", Bucket::REGION),
            ("rsm.config.storage.s3.path.style.access.enabled", "true"),
            ("rsm.config.storage.aws.access.key.id", Bucket::KEY_ID),
            ("rsm.config.storage.aws.secret.access.key", Bucket::SECRET),
        ])
    }
}
