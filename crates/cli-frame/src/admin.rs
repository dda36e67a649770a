//! The admin client of a tool.

use ottla_client::{Admin, ClientError};

use super::properties::{ClientProperties, load_properties};
use super::tool::Stop;

const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";
const BOOTSTRAP_CONTROLLERS: &str = "bootstrap.controllers";

/// The server that tools use if neither the command line nor a properties file names one: where `ottla` without options
/// listens.
const DEFAULT_SERVER: &str = "localhost:9092";

/// Puts the servers into a client's settings: those of the command line, else those of the properties file, else
/// `DEFAULT_SERVER`.
pub fn put_servers(properties: &mut ClientProperties, given: Option<&str>) {
    match given {
        Some(servers) => {
            properties.insert(BOOTSTRAP_SERVERS.to_owned(), servers.to_owned());
        }
        None if properties.contains_key(BOOTSTRAP_CONTROLLERS) => {}
        None => {
            properties.entry(BOOTSTRAP_SERVERS.to_owned()).or_insert_with(|| DEFAULT_SERVER.to_owned());
        }
    }
}

/// An admin client with the settings of a properties file, if one is given, and the servers of the command line, if it
/// names some.
pub fn admin_client(config_file: Option<&str>, bootstrap_servers: Option<&str>) -> Result<Admin, Stop> {
    admin_client_with(config_file.map(load_properties).transpose()?.unwrap_or_default(), bootstrap_servers)
}

/// An admin client with these settings, and the servers of the command line, if it names some.
pub fn admin_client_with(
    mut properties: ClientProperties,
    bootstrap_servers: Option<&str>,
) -> Result<Admin, Stop> {
    put_servers(&mut properties, bootstrap_servers);
    Admin::from_properties(&properties).map_err(|error| Stop::Failed(error.into()))
}

/// An admin client for brokers or for controllers, for tools with `--bootstrap-server` and `--bootstrap-controller`.
pub fn admin_client_of_either(
    config_file: Option<&str>,
    servers: Option<&str>,
    controllers: Option<&str>,
) -> Result<Admin, Stop> {
    let mut properties = config_file.map(load_properties).transpose()?.unwrap_or_default();
    match (servers, controllers) {
        (Some(_), Some(_)) => {
            return Err(Stop::Message(
                "You cannot specify both --bootstrap-controller and --bootstrap-server.".to_owned(),
            ));
        }
        (None, Some(controllers)) => {
            properties.remove(BOOTSTRAP_SERVERS);
            properties.insert(BOOTSTRAP_CONTROLLERS.to_owned(), controllers.to_owned());
        }
        (Some(_), None) => {
            properties.remove(BOOTSTRAP_CONTROLLERS);
        }
        (None, None) => {}
    }
    put_servers(&mut properties, servers);
    Admin::from_properties(&properties).map_err(|error| Stop::Failed(error.into()))
}

/// The text of an error in Kafka's tools: the node's own message, or the standard message of the error code.
pub fn message_of(error: &ClientError) -> String {
    match error {
        ClientError::Api(error) => error.text().to_owned(),
        other => other.to_string(),
    }
}

impl From<ClientError> for Stop {
    fn from(error: ClientError) -> Self {
        Self::Message(message_of(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_come_from_command_line_then_file_then_default() {
        let servers = |file: &[(&str, &str)], given| {
            let mut properties =
                file.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
            put_servers(&mut properties, given);
            properties.remove(BOOTSTRAP_SERVERS)
        };
        assert_eq!(servers(&[(BOOTSTRAP_SERVERS, "file:1")], Some("line:1")).as_deref(), Some("line:1"));
        assert_eq!(servers(&[(BOOTSTRAP_SERVERS, "file:1")], None).as_deref(), Some("file:1"));
        assert_eq!(servers(&[], None).as_deref(), Some("localhost:9092"));
        assert_eq!(servers(&[(BOOTSTRAP_CONTROLLERS, "file:1")], None), None);
    }
}
