//! Clients of the driver, and what its errors mean for a task.

use std::path::PathBuf;
use std::time::Duration;

use mongodb::Client;
use mongodb::bson::doc;
use mongodb::error::{Error, ErrorKind};
use mongodb::options::{AuthMechanism, ClientOptions, ServerAddress, Tls};
use ottla_connect_core::TaskError;

/// How long an inspection looks for a server. It must name the cause before the runtime gives it up.
pub(super) const INSPECTION: Duration = Duration::from_secs(5);

/// The user lacks a right.
pub(super) const UNAUTHORIZED: i32 = 13;

/// Codes of a server that is unreachable, shuts down, is no longer primary, is busy or full, or has lost a cursor.
const PASSING: &[i32] = &[
    6, 7, 24, 43, 50, 63, 64, 70, 89, 91, 112, 133, 134, 136, 150, 175, 189, 202, 211, 234, 237, 262, 317,
    365, 384, 462, 9001, 10107, 11600, 11601, 11602, 13388, 13435, 13436, 14031,
];

const PASSING_LABELS: [&str; 3] =
    ["ResumableChangeStreamError", "RetryableWriteError", "SystemOverloadedError"];

/// Options of a connection string that only Java's driver follows, as their text begins in small letters.
const JAVA_OPTIONS: [&str; 6] = [
    "authmechanism=gssapi",
    "authmechanism=mongodb-aws",
    "authmechanism=mongodb-oidc",
    "proxyhost=",
    "sslinvalidhostnameallowed=true",
    "tlsallowinvalidhostnames=true",
];

/// The option of a connection string that needs Java. The rest of the string may hold a password.
pub(super) fn java_option(uri: &str) -> Option<&str> {
    let mut options = uri.trim().rsplit_once('?')?.1.split(['&', ';']);
    options.find(|option| JAVA_OPTIONS.iter().any(|start| option.to_ascii_lowercase().starts_with(start)))
}

/// The connection string without the options of Java's driver that change nothing here, and that this one refuses.
fn without_idle_options(uri: &str) -> String {
    const IDLE: [&str; 5] = [
        "uuidrepresentation=",
        "maxlifetimems=",
        "waitqueuemultiple=",
        "sslinvalidhostnameallowed=false",
        "tlsallowinvalidhostnames=false",
    ];
    let Some((place, options)) = uri.rsplit_once('?') else { return uri.to_owned() };
    let is_used = |option: &&str| !IDLE.iter().any(|start| option.to_ascii_lowercase().starts_with(start));
    format!("{place}?{}", options.split('&').filter(is_used).collect::<Vec<_>>().join("&"))
        .trim_end_matches('?')
        .to_owned()
}

/// The code of the server's answer that has ended a login.
fn code_of_login(error: &Error) -> Option<i32> {
    let source = std::error::Error::source(error)?;
    code(
        source
            .downcast_ref::<Error>()
            .or_else(|| source.downcast_ref::<Box<Error>>().map(|boxed| &**boxed))?,
    )
}

/// Reads the connection string of the setting `key`. For `mongodb+srv` it asks the DNS.
pub(super) async fn options(key: &str, uri: &str) -> Result<ClientOptions, TaskError> {
    let parsed = Box::pin(ClientOptions::parse(without_idle_options(uri.trim())).into_future()).await;
    let mut options = parsed.map_err(|error| match *error.kind {
        ErrorKind::DnsResolve { .. } | ErrorKind::Io(_) => failure(&error),
        ref other => TaskError::Stop(format!(
            "{key}: {other}; an option that only the Java driver supports needs ottla.runtime=java"
        )),
    })?;
    // With OIDC the driver reads the machine's tokens from files that the environment names. A variable may have hidden it so far.
    let mechanism = options.credential.as_ref().and_then(|credential| credential.mechanism.as_ref());
    if mechanism == Some(&AuthMechanism::MongoDbOidc) {
        return Err(TaskError::Stop(format!(
            "{key}: only the Java connector supports OIDC authentication; set ottla.runtime=java"
        )));
    }
    if !options.hosts.iter().all(|host| matches!(host, ServerAddress::Tcp { .. })) {
        return Err(TaskError::Stop(format!("{key}: specify a host and a port instead of a local socket")));
    }
    // The driver reads these to their end, which a device or a pipe does not have.
    if let Some(Tls::Enabled(tls)) = &options.tls {
        let is_small_file =
            |path: &&PathBuf| path.metadata().is_ok_and(|found| found.is_file() && found.len() <= 1 << 20);
        if let Some(path) =
            tls.ca_file_path.iter().chain(&tls.cert_key_file_path).find(|path| !is_small_file(path))
        {
            return Err(TaskError::Stop(format!(
                "{key}: the TLS file {} is missing, inaccessible, not a regular file, or larger than 1 MiB",
                path.display()
            )));
        }
    }
    options.app_name.get_or_insert_with(|| "ottla".to_owned());
    Ok(options)
}

/// Connects and logs in.
pub(super) async fn open(options: ClientOptions) -> Result<Client, TaskError> {
    let criteria = options.selection_criteria.clone();
    let client = Client::with_options(options).map_err(|error| failure(&error))?;
    let admin = client.database("admin");
    let mut ping = admin.run_command(doc! {"ping": 1});
    if let Some(criteria) = criteria {
        ping = ping.selection_criteria(criteria);
    }
    ping.await.map_err(|error| failure(&error))?;
    Ok(client)
}

/// The code with which a server has refused a command.
pub(super) fn code(error: &Error) -> Option<i32> {
    match &*error.kind {
        ErrorKind::Command(error) => Some(error.code),
        _ => None,
    }
}

/// Whether the same command may succeed later.
pub(super) fn is_passing(code: i32) -> bool {
    PASSING.contains(&code)
}

/// What an error of the driver means for a task.
pub(super) fn failure(error: &Error) -> TaskError {
    match &*error.kind {
        ErrorKind::Command(refusal) => {
            // Some refusals quote the whole command.
            let message = refusal.message.split(" to execute command ").next().unwrap_or_default();
            let cause =
                format!("MongoDB responded with error {} ({}): {message}", refusal.code, refusal.code_name);
            let has_label = PASSING_LABELS.iter().any(|label| error.contains_label(label));
            if has_label || is_passing(refusal.code) {
                TaskError::retriable(cause)
            } else {
                TaskError::Stop(cause)
            }
        }
        ErrorKind::Authentication { message, .. } if code_of_login(error).is_some_and(is_passing) => {
            TaskError::retriable(format!("MongoDB is temporarily not accepting logins: {message}"))
        }
        ErrorKind::Authentication { message, .. } => TaskError::Stop(format!(
            "MongoDB rejected the login; check the user, the password and the authentication database (authSource): {message}"
        )),
        kind @ (ErrorKind::InvalidArgument { .. }
        | ErrorKind::InvalidTlsConfig { .. }
        | ErrorKind::IncompatibleServer { .. }) => TaskError::Stop(format!("MongoDB: {kind}")),
        ErrorKind::ServerSelection { message, .. } => {
            TaskError::retriable(format!("MongoDB cannot be reached: {message}"))
        }
        kind => TaskError::retriable(format!("MongoDB: {kind}")),
    }
}

/// As [`failure`], with the remedy for a missing right.
pub(super) fn failure_or_grant(error: &Error, grant: &str) -> TaskError {
    match failure(error) {
        TaskError::Stop(cause) if code(error) == Some(UNAUTHORIZED) => {
            TaskError::Stop(format!("{cause}; {grant}"))
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_for_java_has_no_password() {
        let uri = "mongodb://ann:secret@h/?tls=true&authMechanism=MONGODB-AWS";
        assert_eq!(java_option(uri), Some("authMechanism=MONGODB-AWS"));
        assert_eq!(java_option("mongodb://h/?authMechanism=SCRAM-SHA-256"), None);
    }

    #[tokio::test]
    async fn machine_lends_neither_tokens_nor_sockets() {
        for (uri, remedy) in [
            (
                "mongodb://127.0.0.1/?authMechanism=MONGODB-OIDC&authMechanismProperties=ENVIRONMENT:k8s",
                "ottla.runtime=java",
            ),
            ("mongodb://%2Fnowhere%2Fa.sock", "instead of a local socket"),
        ] {
            let refused = options("uri", uri).await;
            assert!(
                matches!(&refused, Err(TaskError::Stop(cause)) if cause.ends_with(remedy)),
                "{refused:?}"
            );
        }
    }

    #[test]
    fn idle_options_of_java_are_dropped() {
        assert_eq!(without_idle_options("mongodb://h/?uuidRepresentation=standard&w=1"), "mongodb://h/?w=1");
        assert_eq!(without_idle_options("mongodb://h/?maxLifeTimeMS=1"), "mongodb://h/");
    }
}
