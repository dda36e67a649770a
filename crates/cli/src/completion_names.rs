//! Fetches names of topics and groups from the cluster, to complete a command line.

use std::time::Duration;

use ottla_cli_frame::profiles::{PROFILE, Profiles};
use ottla_cli_frame::{COMMAND_CONFIG, Console, admin_client};
use ottla_client::admin::GroupFilter;
use ottla_client::{Admin, ClientError};
use tokio::runtime::Builder;

use super::completion::{servers, value_of};

/// Completion must feel immediate, so it gives up soon on a cluster that does not answer.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Which names to fetch.
#[derive(Clone, Copy)]
pub(super) enum Names {
    Topics,
    Groups,
}

/// The names in the cluster of the command line; none if it does not answer in time.
pub(super) fn names_in_cluster(words: &[String], names: Names, console: &Console<'_>) -> Vec<String> {
    let Ok(settings) = settings_file(words, console) else { return Vec::new() };
    let Ok(runtime) = Builder::new_current_thread().enable_all().build() else { return Vec::new() };
    let found = runtime.block_on(async {
        let admin = admin_client(settings.as_deref(), servers(words)).ok()?.with_timeout(TIMEOUT);
        tokio::time::timeout(TIMEOUT, ask(&admin, names)).await.ok()?.ok()
    });
    runtime.shutdown_background();
    found.unwrap_or_default()
}

/// The file with the client settings that the command will use.
fn settings_file(words: &[String], console: &Console<'_>) -> anyhow::Result<Option<String>> {
    let named = value_of(words, &COMMAND_CONFIG).map(str::to_owned);
    let Some(profiles) = Profiles::of(console).filter(|_| named.is_none()) else { return Ok(named) };

    let profile = match value_of(words, &PROFILE) {
        Some(name) => Some(name.to_owned()),
        // The login of the current profile must not go to another cluster.
        None if servers(words).is_some() => None,
        None => profiles.default_name(console)?,
    };
    profile.map(|name| profiles.existing(&name)).transpose()
}

async fn ask(admin: &Admin, names: Names) -> Result<Vec<String>, ClientError> {
    Ok(match names {
        Names::Topics => {
            admin.list_topics().await?.into_iter().map(|topic| topic.name.as_str().to_owned()).collect()
        }
        Names::Groups => {
            let (groups, _) = admin.list_groups(&GroupFilter::default()).await?;
            groups.into_iter().map(|group| group.group_id.as_str().to_owned()).collect()
        }
    })
}
