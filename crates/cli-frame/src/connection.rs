//! The options by which the tools that Kafka does not have connect to a cluster.

use std::time::Duration;

use ottla_client::config::Bootstrap;
use ottla_client::{Admin, ClientConfig};

use super::admin::{admin_client, put_servers};
use super::arguments::Arguments;
use super::option_spec::OptionSpec;
use super::properties::{ClientProperties, load_properties};
use super::tool::Stop;

pub const BOOTSTRAP_SERVER: OptionSpec = OptionSpec::bootstrap_server("SERVERS").short('b');
pub const COMMAND_CONFIG: OptionSpec = OptionSpec::value(
    "command-config",
    "FILE",
    "A properties file with client settings, such as TLS and SASL credentials.",
);

/// For tools that create jobs at a service.
pub const TEAM: OptionSpec = OptionSpec::value(
    "team",
    "NAME",
    "Act as this team, of which you must be a member. The team owns the objects that you create, and they run with its \
     permissions.",
);

impl Arguments {
    /// An admin client for the cluster that the command line names.
    pub async fn admin(&self) -> Result<Admin, Stop> {
        let admin = admin_client(self.value(&COMMAND_CONFIG)?, self.value(&BOOTSTRAP_SERVER)?)?;
        self.find_node(admin.client().config()).await?;
        Ok(admin)
    }

    /// The same for a tool that reports on the cluster, with the time after which a broker counts as not answering. See
    /// [`Admin::survey`].
    pub async fn reporting_admin(&self) -> Result<(Admin, Duration), Stop> {
        let mut admin = admin_client(self.value(&COMMAND_CONFIG)?, self.value(&BOOTSTRAP_SERVER)?)?;
        let config = admin.client().config();
        let found = self.find_node(config).await?;
        // One of the other addresses may be that of a broker that hangs.
        if let (Some(address), Bootstrap::Brokers(_)) = (found, &config.bootstrap) {
            admin =
                Admin::new(ClientConfig { bootstrap: Bootstrap::Brokers(vec![address]), ..config.clone() });
        }
        let limit = self.node_timeout()?;
        // A broker that answers at all gets more time for long lists.
        Ok((admin.with_timeout(limit.saturating_mul(2)), limit))
    }

    /// The settings of a client for the cluster that the command line names.
    pub fn client_properties(&self) -> Result<ClientProperties, Stop> {
        let mut properties =
            self.value(&COMMAND_CONFIG)?.map(load_properties).transpose()?.unwrap_or_default();
        put_servers(&mut properties, self.value(&BOOTSTRAP_SERVER)?);
        Ok(properties)
    }
}
