//! How the commands for connectors reach the Kafka cluster.

use ottla_cli_frame::{Arguments, BOOTSTRAP_SERVER, Stop, TEAM};
use ottla_client::Admin;
use ottla_client::producer::{Producer, ProducerConfig};

/// The clients of the user for whom a command runs.
#[derive(Clone, Copy)]
pub(crate) enum Clients<'a> {
    /// The command line names the cluster.
    Named(&'a Arguments),
    /// Those of a user of the console.
    Open(&'a Admin, &'a Producer),
}

impl<'a> From<&'a Arguments> for Clients<'a> {
    fn from(arguments: &'a Arguments) -> Self {
        Self::Named(arguments)
    }
}

impl<'a> Clients<'a> {
    pub(crate) async fn admin(self) -> Result<Admin, Stop> {
        match self {
            Self::Named(arguments) => arguments.admin().await,
            Self::Open(admin, _) => Ok(admin.clone()),
        }
    }

    pub(crate) fn producer(self) -> Result<Producer, Stop> {
        match self {
            Self::Named(arguments) => {
                let config = ProducerConfig::from_properties(arguments.client_properties()?);
                Ok(Producer::new(config.map_err(|error| Stop::Failed(error.into()))?))
            }
            Self::Open(_, producer) => Ok(producer.clone()),
        }
    }

    /// The team as which the user acts.
    pub(crate) fn team(self) -> Result<Option<&'a str>, Stop> {
        match self {
            Self::Named(arguments) => Ok(arguments.value(&TEAM)?),
            Self::Open(..) => Ok(None),
        }
    }

    /// The bootstrap servers, if the user has named them.
    pub(crate) fn servers(self) -> Result<Option<&'a str>, Stop> {
        match self {
            Self::Named(arguments) => Ok(arguments.value(&BOOTSTRAP_SERVER)?),
            Self::Open(..) => Ok(None),
        }
    }
}
