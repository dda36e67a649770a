//! The paths of the API.

use ottla_connect_data::topics::TargetState;

/// What a request asks for. The first text is the name of a connector or of a class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Route {
    Root,
    Health,
    List,
    Create,
    Connector(String),
    Delete(String),
    Settings(String),
    PutSettings(String),
    PatchSettings(String),
    Status(String),
    Topics(String),
    Tasks(String),
    TaskStatus(String, u32),
    RestartTask(String, u32),
    Restart(String),
    Target(String, TargetState),
    Offsets(String),
    AlterOffsets(String),
    ResetOffsets(String),
    Plugins,
    PluginKeys(String),
    Validate(String),
    RetainedLogs,
    ClearWarnings(String),
    Transfer(String),
    RetryLetters(String),
    DismissLetters(String),
    DropResources(String),
    Verify(String),
    Verification(String),
}

impl Route {
    /// The connector that a request reads or changes.
    pub(super) fn connector(&self) -> Option<&str> {
        match self {
            Self::Root
            | Self::Health
            | Self::List
            | Self::Create
            | Self::Plugins
            | Self::PluginKeys(_)
            | Self::Validate(_)
            | Self::RetainedLogs => None,
            Self::Connector(name)
            | Self::Delete(name)
            | Self::Settings(name)
            | Self::PutSettings(name)
            | Self::PatchSettings(name)
            | Self::Status(name)
            | Self::Topics(name)
            | Self::Tasks(name)
            | Self::TaskStatus(name, _)
            | Self::RestartTask(name, _)
            | Self::Restart(name)
            | Self::Target(name, _)
            | Self::Offsets(name)
            | Self::AlterOffsets(name)
            | Self::ResetOffsets(name)
            | Self::ClearWarnings(name)
            | Self::Transfer(name)
            | Self::RetryLetters(name)
            | Self::DismissLetters(name)
            | Self::Verify(name)
            | Self::Verification(name)
            | Self::DropResources(name) => Some(name),
        }
    }

    /// The connector whose tasks or offsets a request reads or changes.
    pub(super) fn of_tasks(&self) -> Option<&str> {
        match self {
            Self::RestartTask(name, _)
            | Self::Restart(name)
            | Self::Offsets(name)
            | Self::AlterOffsets(name)
            | Self::ResetOffsets(name) => Some(name),
            _ => None,
        }
    }
}

/// The route of a request, if there is one.
pub(super) fn find(method: &str, path: &str) -> Option<Route> {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let name = || parts.get(1).map(|name| unescaped(name)).unwrap_or_default();
    Some(match (method, &parts[..]) {
        ("GET", []) => Route::Root,
        ("GET", ["health"]) => Route::Health,
        ("GET", ["connectors"]) => Route::List,
        ("POST", ["connectors"]) => Route::Create,
        ("GET", ["connectors", _]) => Route::Connector(name()),
        ("DELETE", ["connectors", _]) => Route::Delete(name()),
        ("GET", ["connectors", _, "config"]) => Route::Settings(name()),
        ("PUT", ["connectors", _, "config"]) => Route::PutSettings(name()),
        ("PATCH", ["connectors", _, "config"]) => Route::PatchSettings(name()),
        ("GET", ["connectors", _, "status"]) => Route::Status(name()),
        ("GET", ["connectors", _, "topics"]) => Route::Topics(name()),
        ("GET", ["connectors", _, "tasks"]) => Route::Tasks(name()),
        ("GET", ["connectors", _, "tasks", task, "status"]) => Route::TaskStatus(name(), task.parse().ok()?),
        ("POST", ["connectors", _, "tasks", task, "restart"]) => {
            Route::RestartTask(name(), task.parse().ok()?)
        }
        ("POST", ["connectors", _, "restart"]) => Route::Restart(name()),
        ("PUT", ["connectors", _, "pause"]) => Route::Target(name(), TargetState::Paused),
        ("PUT", ["connectors", _, "resume"]) => Route::Target(name(), TargetState::Started),
        ("PUT", ["connectors", _, "stop"]) => Route::Target(name(), TargetState::Stopped),
        ("GET", ["connectors", _, "offsets"]) => Route::Offsets(name()),
        ("PATCH", ["connectors", _, "offsets"]) => Route::AlterOffsets(name()),
        ("DELETE", ["connectors", _, "offsets"]) => Route::ResetOffsets(name()),
        ("DELETE", ["connectors", _, "warnings"]) => Route::ClearWarnings(name()),
        ("PUT", ["connectors", _, "owner"]) => Route::Transfer(name()),
        ("DELETE", ["connectors", _, "resources"]) => Route::DropResources(name()),
        ("POST", ["connectors", _, "dead-letters", "retry"]) => Route::RetryLetters(name()),
        ("POST", ["connectors", _, "dead-letters", "dismiss"]) => Route::DismissLetters(name()),
        ("POST", ["connectors", _, "verification"]) => Route::Verify(name()),
        ("GET", ["connectors", _, "verification"]) => Route::Verification(name()),
        ("GET", ["ottla", "retained-logs"]) => Route::RetainedLogs,
        ("GET", ["connector-plugins"]) => Route::Plugins,
        ("GET", ["connector-plugins", _, "config"]) => Route::PluginKeys(name()),
        ("PUT", ["connector-plugins", _, "config", "validate"]) => Route::Validate(name()),
        _ => return None,
    })
}

/// The parameters of a query.
pub(super) fn parameters(query: &str) -> impl Iterator<Item = (&str, &str)> {
    query.split('&').map(|parameter| parameter.split_once('=').unwrap_or((parameter, "")))
}

/// The text in a path: `%20` stands for a space.
pub(super) fn unescaped(text: &str) -> String {
    percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned()
}
