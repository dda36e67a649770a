//! Describes the requests that change connectors, for the audit log.

use axum::http::Method;
use ottla_connect_core::rest::Outcome;
use ottla_connect_data::topics::ConfigRecord;
use ottla_service::{AuditEvent, AuditKind, AuditedChange, ChangeKind};

use super::rights::{Owner, User};

/// The settings that say what a connector moves, and to where. Others may have passwords.
const NAMED_SETTINGS: [&str; 16] = [
    "connector.class",
    "topics",
    "topics.regex",
    "topic",
    "topic.prefix",
    "kafka.topic",
    "file",
    "hostname",
    "database",
    "database.hostname",
    "database.dbname",
    "table.include.list",
    "s3.bucket.name",
    "gcs.bucket.name",
    "project",
    "redis.hosts",
];

/// The audit event of one request.
pub(super) struct RequestAudit<'a> {
    user: User<'a>,
    /// None if the request changes nothing.
    event: Option<AuditEvent>,
    begun: Option<AuditedChange>,
}

impl<'a> RequestAudit<'a> {
    pub(super) fn new(user: User<'a>, method: &Method, path: &str) -> Self {
        let cluster = &user.config.context.cluster;
        let event =
            |kind| cluster.event(AuditKind::Change(kind), user.caller, method.as_str()).on("CONNECTOR", path);
        Self { user, event: change_of(method, path).map(event), begun: None }
    }

    /// Stores the intent, before the request is carried out.
    pub(super) async fn begin(&mut self, outcome: Option<&Outcome>) -> Result<(), String> {
        let Some(mut event) = self.event.clone().filter(|_| !matches!(outcome, Some(Outcome::Answer(_))))
        else {
            return Ok(());
        };

        if let Some(Outcome::Write(records, _) | Outcome::CheckInJava { records, .. }) = outcome {
            for record in records {
                if let ConfigRecord::Connector { connector, settings: Some(settings), owner } = record {
                    // The path of a creation has no name, and after a kill the intent is the only event.
                    if event.kind == AuditKind::Change(ChangeKind::Create) {
                        event = event.on("CONNECTOR", &format!("/connectors/{connector}"));
                    }

                    let shown = settings.iter().filter_map(|(key, value)| shown_setting(key, value));
                    let owner = owner
                        .as_deref()
                        .map(|owner| format!("owner={}", Owner::read(Some(owner)).caller.principal));
                    event = event.with(
                        &Vec::from_iter([format!("name={connector}")].into_iter().chain(shown).chain(owner))
                            .join(", "),
                    );
                }
            }
        }
        self.begun = Some(self.user.config.context.cluster.begin_change(event).await?);
        Ok(())
    }

    /// Stores the outcome. `location` is that of a new connector.
    pub(super) async fn finish(self, status: u16, location: Option<&str>) {
        let text = status.to_string();
        match (self.begun, self.event) {
            (Some(mut change), _) if status < 300 => {
                let detail = format!("{status}; {}", change.event.detail);
                let path = location.unwrap_or(&change.event.resource).to_owned();
                change.event = change.event.on("CONNECTOR", &path).with(detail.trim_end_matches("; "));
                change.succeed().await;
            }
            (Some(change), _) => change.fail(status, &text).await,
            // A missing permission is audited as a denial.
            (None, Some(event)) if status >= 400 && status != 403 => {
                self.user.config.context.cluster.audit(event.failed(&text))
            }
            (None, _) => {}
        }
    }
}

/// What a request changes, if anything.
fn change_of(method: &Method, path: &str) -> Option<ChangeKind> {
    let parts: Vec<_> = path.split('/').filter(|part| !part.is_empty()).collect();
    match (method, &parts[..]) {
        (&Method::GET | &Method::HEAD, _) | (_, ["connector-plugins", ..]) => None,
        (&Method::POST, ["connectors"]) => Some(ChangeKind::Create),
        (&Method::DELETE, _) => Some(ChangeKind::Delete),
        _ => Some(ChangeKind::Update),
    }
}

/// Of a URL, only the scheme and the host are shown: its login, path and parameters may be secret.
fn shown_setting(key: &str, value: &str) -> Option<String> {
    if NAMED_SETTINGS.contains(&key) && !value.contains('@') {
        return Some(format!("{key}={value}"));
    }

    let is_address = key.split('.').any(|part| ["url", "uri", "endpoint"].contains(&part));
    let (scheme, rest) = value.split_once("://").filter(|(scheme, _)| is_address && !scheme.contains('@'))?;
    let (authority, behind) = rest.split_at(rest.find(['/', '?', ';', '#']).unwrap_or(rest.len()));
    // A password that is not escaped hides where the host begins.
    let host = authority.rsplit('@').next().filter(|_| !behind.contains('@')).unwrap_or("[hidden]");
    Some(format!("{key}={scheme}://{host}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_shown_without_its_secrets() {
        for (url, shown) in [
            ("https://hooks.example/T0/SECRET", "https://hooks.example"),
            ("jdbc:postgresql://ann:SECRET@db:5432/shop?password=SECRET", "jdbc:postgresql://db:5432"),
            ("jdbc:sqlserver://db;password=a@SECRET", "jdbc:sqlserver://[hidden]"),
            ("redis://ann:SECRET/x@db", "redis://[hidden]"),
        ] {
            assert_eq!(shown_setting("connection.url", url), Some(format!("connection.url={shown}")));
        }
        assert_eq!(shown_setting("connection.password", "a://SECRET"), None);
        assert_eq!(shown_setting("topics", "cards").as_deref(), Some("topics=cards"));
    }
}
