//! Explains errors of Maven, workers and connectors, and says what helps.

use crate::java::catalog::by_class;

/// A part of an error message, and its explanation. The first part that is found counts.
type KnownError = (&'static str, &'static str);

const FULL_DISK: &str =
    "the disk is full; free some space and run the command again, which resumes the download";
const NO_REPOSITORY: &str = "no Maven repository is reachable; configure a mirror or proxy in Maven's settings.xml, or install offline with \
                             --from FOLDER";

const MAVEN_ERRORS: &[KnownError] = &[
    ("No space left on device", FULL_DISK),
    ("Unknown host", NO_REPOSITORY),
    ("Temporary failure in name resolution", NO_REPOSITORY),
    ("Connection refused", NO_REPOSITORY),
    ("Connect timed out", NO_REPOSITORY),
    ("connect timed out", NO_REPOSITORY),
    ("Network is unreachable", NO_REPOSITORY),
];

/// Explains Maven's output, or returns its first error.
pub fn maven_cause(output: &str) -> String {
    if let Some((_, means)) = MAVEN_ERRORS.iter().find(|(sign, _)| output.contains(sign)) {
        return (*means).to_owned();
    }
    let mut errors =
        output.lines().filter_map(|line| line.split_once("[ERROR]").map(|(_, error)| error.trim()));
    let first = errors
        .find(|error| !error.is_empty())
        .or_else(|| output.lines().find(|line| !line.trim().is_empty()));
    let first = first.unwrap_or("the process exited without output");
    first.split(" -> [Help").next().unwrap_or(first).to_owned()
}

const WORKER_ERRORS: &[KnownError] = &[
    (
        "Address already in use",
        "its port is in use; stop the program that uses the port, or choose another with --port",
    ),
    ("Failed to connect to and describe Kafka cluster", "it cannot reach the node at bootstrap.servers"),
    ("No space left on device", "the disk is full"),
    ("OutOfMemoryError", "it ran out of memory; increase the heap size, in MiB, for example with --heap 512"),
];

const NO_DATABASE: &str =
    "the database does not answer; see that it runs, and check the connector's host and port";
const NO_LOGIN: &str = "the database rejected the user or password; check database.user and database.password, or connection.username and \
                        connection.password. ${env:NAME} requires the variable NAME in the worker's environment";

const CONNECTOR_ERRORS: &[(&[&str], &str)] = &[
    (
        &["database.server.name"],
        "database.server.name is Debezium's old name for topic.prefix: set topic.prefix instead",
    ),
    (
        &["'topic.prefix' value is invalid"],
        "set topic.prefix, the prefix of the topic names; before Debezium 2 it was database.server.name",
    ),
    (&["password authentication failed"], NO_LOGIN),
    (&["Access denied for user", "using password"], NO_LOGIN),
    (
        &["MySQL version", "MariaDB"],
        "the database is MariaDB, which requires a different connector: run ottla connect install debezium-mariadb, and create the \
         connector with debezium-mariadb",
    ),
    (
        &["must be superuser or replication role"],
        "the user does not have the replication permission; in PostgreSQL, run: alter role NAME replication",
    ),
    (
        &["is no longer available on the server"],
        "the database no longer has the changes made since this connector last ran. To re-snapshot all rows and continue, run: ottla \
         connector stop NAME, then reset-offsets NAME and resume NAME",
    ),
    // In this order: PostgreSQL down or its host unknown, MariaDB, MySQL.
    (&["Check that the hostname and port are correct"], NO_DATABASE),
    (&["The connection attempt failed"], NO_DATABASE),
    (&["Socket fail to connect"], NO_DATABASE),
    (&["Failed to establish connection with the database"], NO_DATABASE),
    // The JDBC sink reports no more than this; the database's answer is in its log.
    (
        &["Unable to determine Dialect without JDBC metadata"],
        "the sink cannot connect to the database: it is down, or rejects the user, password or database name. Check connection.url, \
         connection.username and connection.password; the worker's log shows the database's message above this error",
    ),
    (
        &["was expecting (JSON"],
        "the records are not JSON; for text, set value.converter=org.apache.kafka.connect.storage.StringConverter, and key.converter too",
    ),
    (
        &["JsonConverter with schemas.enable requires"],
        "the records have no schemas, which this connector needs; create the source connector with --with-schemas",
    ),
    (
        &["Only Struct objects supported", "found: java.lang.String"],
        "a transform requires fields, but the records arrive as text; if they are JSON, set \
         value.converter=org.apache.kafka.connect.json.JsonConverter and value.converter.schemas.enable=false",
    ),
    (
        &["Only Map objects supported", "found: java.lang.String"],
        "a transform requires fields, but the records arrive as text; if they are JSON, set \
         value.converter=org.apache.kafka.connect.json.JsonConverter and value.converter.schemas.enable=false",
    ),
    (
        &["NoSuchFileException"],
        "there is no such file or folder on the worker's machine; create it, or correct the path",
    ),
    (&["must be in the STOPPED state"], "stop it first with: ottla connector stop NAME"),
    (
        &["wal_level"],
        "PostgreSQL is not configured for logical replication; set wal_level=logical in postgresql.conf and restart it",
    ),
];

/// The message of the last cause in a stack trace.
pub fn root_cause(trace: &str) -> &str {
    let mut causes = trace.lines().filter_map(|line| line.trim().strip_prefix("Caused by: "));
    let line =
        causes.next_back().or_else(|| trace.lines().find(|line| !line.trim().is_empty())).unwrap_or_default();
    // Built-in connectors begin with the name of a table, such as `public.orders`.
    let is_class = |name: &str| {
        let simple = name.rsplit_once('.').map_or("", |(_, simple)| simple);
        !name.contains(' ')
            && (simple.contains("Exception") || simple.ends_with("Error") || trace.contains("\n\tat "))
    };
    match line.split_once(": ") {
        Some((class, message)) if is_class(class) => message,
        _ => line,
    }
}

/// Why a worker does not run; `error` is its first error with the stack trace.
pub fn worker_cause(error: &str) -> String {
    match WORKER_ERRORS.iter().find(|(sign, _)| error.contains(sign)) {
        Some((_, means)) => format!("{means} ({})", root_cause(error)),
        None => root_cause(error).to_owned(),
    }
}

/// Shortens the message with which a worker refuses a request, and adds what helps if that is known.
pub fn refusal(message: &str) -> String {
    let text = match missing_class(message) {
        Some(class) => format!("the worker has no connector {class}"),
        // The errors, one per line, stand between a heading and a hint on the REST API.
        None => message
            .lines()
            .filter(|line| !FRAME.iter().any(|frame| line.starts_with(frame)))
            .collect::<Vec<_>>()
            .join("\n"),
    };
    match connector_remedy(message) {
        Some(remedy) => format!("{text}\n{remedy}"),
        None => text,
    }
}

const FRAME: [&str; 2] = ["Connector configuration is invalid", "You can also find the above list of errors"];

/// Workers look for connectors only when they start.
const RESTART: &str =
    "\nIf it is already installed, it was installed after the worker started: restart the worker";

/// What helps against an error of a connector, if that is known.
pub fn connector_remedy(error: &str) -> Option<String> {
    if let Some(class) = missing_class(error) {
        return Some(match by_class(class) {
            Some(known) => {
                format!("install it with: ottla connect install {}{RESTART}", known.name)
            }
            None => format!(
                "install it with: ottla connect install GROUP:ARTIFACT:VERSION, or a folder with its jars{RESTART}"
            ),
        });
    }
    let is_meant = |signs: &[&str]| signs.iter().all(|sign| error.contains(sign));
    CONNECTOR_ERRORS.iter().find(|(signs, _)| is_meant(signs)).map(|(_, means)| (*means).to_owned())
}

/// The class that Connect has not found.
fn missing_class(message: &str) -> Option<&str> {
    let (_, rest) =
        message.split_once("Failed to find any class that implements Connector and which name matches ")?;
    rest.split([',', ' ']).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_before_a_cause_is_no_class() {
        assert_eq!(root_cause("public.Orders: no key"), "public.Orders: no key");
    }

    #[test]
    fn maven_output_is_cut_to_one_cause() {
        let said = "[ERROR] Failed to execute goal on project x: Could not find artifact a:b:jar:1 in central -> [Help 1]\n[ERROR] \n";
        let cause = maven_cause(said);
        assert_eq!(
            cause,
            "Failed to execute goal on project x: Could not find artifact a:b:jar:1 in central"
        );
        assert_eq!(maven_cause("[ERROR] a.jar (No space left on device)"), FULL_DISK);
        assert_eq!(maven_cause(""), "the process exited without output");
    }

    #[test]
    fn root_cause_is_the_last_cause() {
        let trace = "org.apache.kafka.connect.errors.ConnectException: Unable\n\tat a.B\nCaused by: java.net.BindException: Address \
                     already in use\n\tat c.D";
        assert_eq!(root_cause(trace), "Address already in use");
        assert!(worker_cause(trace).starts_with("its port is in use"), "{}", worker_cause(trace));
        assert_eq!(root_cause("Invalid value: none"), "Invalid value: none");
    }

    #[test]
    fn database_that_is_down() {
        for said in [
            "Connection to localhost:5432 refused. Check that the hostname and port are correct and that the postmaster is accepting \
             TCP/IP connections.",
            "database.hostname: Unable to connect: Socket fail to connect to localhost:3306. Connection refused",
        ] {
            assert_eq!(connector_remedy(said).as_deref(), Some(NO_DATABASE), "{said}");
        }
        assert_eq!(connector_remedy("FATAL: database \"shop\" does not exist"), None);
    }

    #[test]
    fn database_that_refuses_the_login() {
        for said in [
            "Error while validating connector config: FATAL: password authentication failed for user \"bob\"",
            "database.hostname: Unable to connect: (conn=37) Access denied for user 'root'@'127.0.0.1' (using password: YES)",
        ] {
            assert_eq!(connector_remedy(said).as_deref(), Some(NO_LOGIN), "{said}");
        }
        let sink = connector_remedy("Unable to determine Dialect without JDBC metadata (please set").unwrap();
        assert!(sink.contains("connection.password"), "{sink}");
    }

    #[test]
    fn mysql_connector_on_mariadb() {
        let said = "Error during connection validation: io.debezium.DebeziumException: MySQL version 10.11.19-MariaDB-log should \
                    support SHOW BINARY LOG STATUS but it failed. Check database permissions or connectivity.";
        assert!(connector_remedy(said).is_some_and(|remedy| remedy.contains("debezium-mariadb")));
    }

    #[test]
    fn missing_class_names_the_install_command() {
        let said = |class: &str| {
            format!(
                "Failed to find any class that implements Connector and which name matches {class}, available connectors are: x"
            )
        };
        let remedy = connector_remedy(&said("io.debezium.connector.postgresql.PostgresConnector"));
        let remedy = remedy.unwrap();
        assert!(remedy.starts_with("install it with: ottla connect install debezium-postgres\n"), "{remedy}");
        assert!(remedy.ends_with("restart the worker"), "{remedy}");
        assert!(
            connector_remedy(&said("io.example.X")).is_some_and(|remedy| remedy.contains("GROUP:ARTIFACT"))
        );
    }
}
