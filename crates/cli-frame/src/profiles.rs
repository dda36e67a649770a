//! Profiles: named files of client properties, each with the address and the id of its cluster.
//!
//! A tool gets its profile as `--command-config`, so it needs no code for profiles.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use ottla_client::admin::DescribeClusterOptions;
use ottla_client::config::Bootstrap;
use ottla_client::{Admin, ClientConfig};

use crate::connection::{BOOTSTRAP_SERVER, COMMAND_CONFIG};
use crate::times::parse_duration;
use crate::{Arguments, ClientProperties, Console, OptionSpec, Stop, TIMEOUT, most_similar};

/// An option of each tool that has `--bootstrap-server`. It cannot be shortened, so that it makes no other abbreviation ambiguous.
pub const PROFILE: OptionSpec = OptionSpec::value(
    "profile",
    "NAME",
    "Connect with the address and credentials of this profile. Defaults to OTTLA_PROFILE, then to the current profile \
     (see ottla profile).",
);

/// The key with the id of a profile's cluster.
pub const CLUSTER_ID: &str = "ottla.cluster.id";

const VARIABLE: &str = "OTTLA_PROFILE";
const EXTENSION: &str = ".properties";

/// The file with the name of the current profile.
const CURRENT: &str = "current";

/// Options by which a command line names a cluster or a login of its own.
const OWN_CONNECTION: [&str; 6] = [
    "bootstrap-server",
    "bootstrap-controller",
    "command-config",
    "config",
    "consumer.config",
    "producer.config",
];

/// Options with the address of a service, which may be that of any cluster.
const SERVICE_ADDRESSES: [&str; 5] = ["console", "registry", "server", "sql-server", "worker"];

/// These work on this machine's node, and use a profile only if the command line names it.
const LOCAL_TOOLS: [&str; 2] = ["demo", "recover"];

/// The folder with a user's profiles.
#[derive(Debug)]
pub struct Profiles(PathBuf);

impl Profiles {
    /// `None` if the user has no home directory.
    pub fn of(console: &Console<'_>) -> Option<Self> {
        let variable = |name| console.variable(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let base = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")))?;
        Some(Self(base.join("ottla/profiles")))
    }

    pub fn directory(&self) -> &Path {
        &self.0
    }

    /// The file of a profile, which need not exist.
    pub fn file(&self, name: &str) -> anyhow::Result<PathBuf> {
        let is_legal = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        ensure!(
            is_legal && name.starts_with(char::is_alphanumeric),
            "a profile name must begin with a letter or digit, and may contain only a-z, A-Z, 0-9, '.', '_' and '-'"
        );
        Ok(self.0.join(format!("{name}{EXTENSION}")))
    }

    /// The file of a profile that must exist.
    pub fn existing(&self, name: &str) -> anyhow::Result<String> {
        let file = self.file(name)?;
        if !file.exists() {
            let names = self.names();
            let similar = most_similar(name, names.iter().map(String::as_str));
            let similar = similar.map(|name| format!(" (did you mean {name}?)")).unwrap_or_default();
            return Err(anyhow!("there is no profile {name}{similar}; ottla profile list shows all"));
        }
        file.into_os_string().into_string().map_err(|path| anyhow!("{path:?} is not valid UTF-8"))
    }

    pub fn names(&self) -> Vec<String> {
        let files = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let name = |file: fs::DirEntry| Some(file.file_name().to_str()?.strip_suffix(EXTENSION)?.to_owned());

        let mut names: Vec<String> = files.filter_map(name).collect();
        names.sort();
        names
    }

    /// The profile that `ottla profile use` has chosen.
    pub fn current(&self) -> anyhow::Result<Option<String>> {
        let file = self.0.join(CURRENT);
        match fs::read_to_string(&file) {
            // A service's user may have inherited the HOME of another user.
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
                    || !self.0.exists() =>
            {
                Ok(None)
            }
            read => {
                let name = read.with_context(|| format!("cannot read {}", file.display()))?;
                Ok(Some(name.trim().to_owned()).filter(|name| !name.is_empty()))
            }
        }
    }

    pub fn set_current(&self, name: Option<&str>) -> anyhow::Result<()> {
        let file = self.0.join(CURRENT);
        let written = fs::create_dir_all(&self.0).and_then(|()| fs::write(&file, name.unwrap_or_default()));
        written.with_context(|| format!("cannot write {}", file.display()))
    }

    /// The profile for a command line that names no cluster.
    pub fn default_name(&self, console: &Console<'_>) -> anyhow::Result<Option<String>> {
        match console.variable(VARIABLE).filter(|name| !name.is_empty()) {
            Some(name) => Ok(Some(name)),
            None => self.current(),
        }
    }
}

/// Whether a tool or command with these options takes a profile.
pub fn accepts_profile(options: &[OptionSpec]) -> bool {
    [BOOTSTRAP_SERVER.name, COMMAND_CONFIG.name]
        .iter()
        .all(|name| options.iter().any(|option| option.name == *name))
}

impl Arguments {
    /// The name of the profile in use.
    pub fn profile(&self) -> Option<&str> {
        self.value(&PROFILE).ok().flatten()
    }

    /// Adds the profile that applies to this command line, if there is one.
    pub(crate) fn select_profile(&mut self, tool: &str, console: &Console<'_>) -> Result<(), Stop> {
        let named = self.value(&PROFILE)?.map(str::to_owned);
        if named.is_some()
            && let Some(other) = OWN_CONNECTION[1..].iter().find(|name| self.names_connection(name, tool))
        {
            return Err(Stop::Usage(format!("--profile and --{other} cannot be used together.")));
        }

        // The login of the current profile must not go to another cluster.
        let names_cluster = OWN_CONNECTION.iter().any(|name| self.names_connection(name, tool))
            || self.line().contains("bootstrap.servers=");
        let profiles = Profiles::of(console);
        let name = match (named, &profiles) {
            (Some(name), _) => Some(name),
            (None, Some(profiles)) if !names_cluster && !LOCAL_TOOLS.contains(&tool) => {
                profiles.default_name(console)?
            }
            (None, _) => None,
        };
        let Some(name) = name else { return Ok(()) };
        if self.profile().is_none()
            && let Some(option) = SERVICE_ADDRESSES.iter().find(|option| self.has_named(option))
        {
            return Err(Stop::Usage(format!(
                "the profile {name} is in use, and its credentials must not be sent to another cluster. If --{option} is \
                 a service of the profile's cluster, add --profile {name}; otherwise add --bootstrap-server or \
                 --command-config."
            )));
        }

        let file = profiles
            .context("cannot find the profiles in the home directory, because HOME is not set; set HOME")?
            .existing(&name)?;
        self.take_back(&PROFILE);
        self.give(&PROFILE, Some(name));
        self.give(&COMMAND_CONFIG, Some(file));
        Ok(())
    }

    /// In other tools than `cluster`, `--config` is a setting of a topic or the file of a node.
    fn names_connection(&self, option: &str, tool: &str) -> bool {
        self.has_named(option) && (option != "config" || tool == "cluster")
    }

    /// Refuses another cluster than that of the profile. An address such as that of a tunnel can lead to one.
    pub(crate) async fn check_cluster_of_profile(&self) -> Result<(), Stop> {
        let properties = self.client_properties()?;
        let Some((name, expected)) = self.profile().zip(properties.get(CLUSTER_ID)) else { return Ok(()) };

        let found = self.cluster_id(&properties).await.map_err(|stop| match stop {
            Stop::Message(cause) => Stop::Message(format!("The profile {name} is in use: {cause}")),
            other => other,
        })?;
        if found != expected.trim() {
            return Err(Stop::Failed(anyhow!(
                "the profile {name} is for the cluster {expected}, but its address leads to the cluster {found}; if that cluster has \
                 replaced it, run: ottla profile update {name}"
            )));
        }
        Ok(())
    }

    /// Asks the cluster of these properties for its id.
    pub async fn cluster_id(&self, properties: &ClientProperties) -> Result<String, Stop> {
        let mut config = ClientConfig::admin(properties).map_err(anyhow::Error::from)?;
        let limit =
            self.value(&TIMEOUT).ok().flatten().filter(|_| self.has(&TIMEOUT)).and_then(parse_duration);

        // One of the other addresses may be that of a broker that hangs.
        if let (Some(address), Bootstrap::Brokers(_)) =
            (self.find_node_within(limit, &config).await?, &config.bootstrap)
        {
            config.bootstrap = Bootstrap::Brokers(vec![address]);
        }
        let cluster = Admin::new(config).describe_cluster(DescribeClusterOptions::default()).await?;
        Ok(cluster.cluster_id.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    thread_local! {
        static HOME: RefCell<String> = const { RefCell::new(String::new()) };
    }

    const CONFIG: OptionSpec = OptionSpec::value("config", "KEY=VALUE", "");
    const PROPERTY: OptionSpec = OptionSpec::value("command-property", "KEY=VALUE", "");

    /// The profile that a command line gets from a user who has two, of which `prod` is current.
    fn selected(tool: &str, line: &str) -> Result<Option<String>, String> {
        let home = tempfile::tempdir().unwrap();
        HOME.set(home.path().to_str().unwrap().to_owned());
        let mut out = Vec::new();
        let mut err = Vec::new();
        let console = Console::new(&mut out, &mut err)
            .with_variables(|name| (name == "HOME").then(|| HOME.with_borrow(String::clone)));

        let profiles = Profiles::of(&console).unwrap();
        profiles.set_current(Some("prod")).unwrap();
        for name in ["prod", "staging"] {
            fs::write(profiles.file(name).unwrap(), "").unwrap();
        }

        let mut arguments =
            Arguments::of_options(&[BOOTSTRAP_SERVER, COMMAND_CONFIG, CONFIG, PROPERTY], line);
        arguments.select_profile(tool, &console).map_err(|stop| format!("{stop:?}"))?;
        if let Some(name) = arguments.profile() {
            assert_eq!(arguments.value(&COMMAND_CONFIG).unwrap(), profiles.file(name).unwrap().to_str());
        }
        Ok(arguments.profile().map(str::to_owned))
    }

    #[test]
    fn named_profile_precedes_the_current_one() {
        assert_eq!(selected("topics", "--config a=b").unwrap().unwrap(), "prod");
        assert_eq!(selected("topics", "--profile staging -b other:1").unwrap().unwrap(), "staging");
    }

    #[test]
    fn current_login_goes_to_no_other_cluster() {
        for line in ["-b other:1", "--command-config file", "--command-property bootstrap.servers=other:1"] {
            assert_eq!(selected("topics", line), Ok(None), "{line}");
        }
        assert_eq!(selected("demo", ""), Ok(None));
    }

    #[test]
    fn wrong_profile_is_refused() {
        for (line, cause) in [
            ("--profile stagin", "did you mean staging?"),
            ("--profile ../prod", "must begin with a letter"),
            ("--profile prod --command-config file", "cannot be used together"),
        ] {
            assert!(selected("topics", line).unwrap_err().contains(cause), "{line}");
        }
    }
}
