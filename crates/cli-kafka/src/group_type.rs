//! Shared by the tools for share groups and for streams groups.

use ottla_cli_frame::java::{CAPACITY, hash_code, sort_as_map};
use ottla_cli_frame::{Arguments, Console, Stop, admin_client};
use ottla_client::admin::{GroupFilter, GroupListing};
use ottla_client::{Admin, ClientError};
use ottla_wire::KafkaString;

use super::consumer_groups::options::{
    ALL_GROUPS, BOOTSTRAP_SERVER, COMMAND_CONFIG, DRY_RUN, EXECUTE, GROUP, STATE, TIMEOUT,
};
use super::consumer_groups::{Failure, print_error};

/// A group type with a tool of its own.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GroupType {
    /// The type's name in the protocol.
    pub(crate) name: &'static str,
    /// The name at the start of a sentence.
    pub(crate) title: &'static str,
    /// The possible states of its groups.
    pub(crate) states: &'static [&'static str],
}

impl GroupType {
    /// `--list`.
    pub(crate) async fn list(
        self,
        admin: &Admin,
        arguments: &Arguments,
        console: &mut Console<'_>,
    ) -> Result<(), Failure> {
        if !arguments.has(&STATE) {
            for group in self.all(admin).await? {
                writeln!(console.out(), "{}", group.group_id)?;
            }
            return Ok(());
        }
        let states = self.states_of(arguments.value(&STATE)?.unwrap_or_default())?;
        let groups = self.listed(admin, states).await.map_err(|error| Failure::caused(&error))?;
        let width = groups.iter().map(|group| group.group_id.chars().count()).fold(15, usize::max);
        writeln!(console.out(), "{:width$} STATE", "GROUP")?;
        for group in groups {
            writeln!(console.out(), "{:width$} {}", &*group.group_id, group.state)?;
        }
        Ok(())
    }

    /// Parses a comma-separated list of states, in any case.
    fn states_of(self, text: &str) -> Result<Vec<KafkaString>, Failure> {
        if text.is_empty() {
            return Ok(Vec::new());
        }
        let find =
            |name: &str| self.states.iter().find(|known| known.eq_ignore_ascii_case(name.trim())).copied();
        let names: Option<Vec<&str>> = text.split(',').map(find).collect();
        let valid = self.states.join(", ");
        let invalid = || Failure::usage(format!("Invalid state list '{text}'. Valid states are: {valid}"));
        Ok(names.ok_or_else(invalid)?.into_iter().map(KafkaString::from_static).collect())
    }

    /// All groups of the type.
    pub(crate) async fn all(self, admin: &Admin) -> Result<Vec<GroupListing>, Failure> {
        self.listed(admin, Vec::new()).await.map_err(|error| Failure::caused_twice(&error))
    }

    async fn listed(self, admin: &Admin, states: Vec<KafkaString>) -> Result<Vec<GroupListing>, ClientError> {
        let types = vec![KafkaString::from_static(self.name)];
        let filter = GroupFilter { states, types, ..GroupFilter::default() };
        let (mut groups, errors) = admin.list_groups(&filter).await?;
        if let Some(error) = errors.into_iter().next() {
            return Err(error);
        }
        groups.retain(|group| &*group.group_type == self.name);
        sort_as_map(&mut groups, CAPACITY, |group| hash_code(&group.group_id));
        Ok(groups)
    }

    /// The groups that the command applies to.
    pub(crate) async fn selected(
        self,
        admin: &Admin,
        arguments: &Arguments,
    ) -> Result<Vec<KafkaString>, Failure> {
        if arguments.has(&ALL_GROUPS) {
            return Ok(self.all(admin).await?.into_iter().map(|group| group.group_id).collect());
        }
        Ok(arguments.values(&GROUP).into_iter().map(KafkaString::from).collect())
    }

    /// Prints why a command failed.
    pub(crate) fn report_failure(
        self,
        result: Result<(), Failure>,
        console: &mut Console<'_>,
    ) -> Result<(), Stop> {
        match result {
            Ok(()) => Ok(()),
            Err(Failure::Stop(stop)) => Err(stop),
            Err(Failure::Exception(why)) => {
                let message = format!("Executing {} group command failed due to {why}", self.name);
                Ok(print_error(console, &message)?)
            }
        }
    }
}

/// Checks that `--reset-offsets` has either `--dry-run` or `--execute`.
pub(crate) fn check_execution(arguments: &Arguments) -> Result<(), Stop> {
    let what = match (arguments.has(&DRY_RUN), arguments.has(&EXECUTE)) {
        (true, true) => "only accepts one of [execute] and [dry-run]",
        (false, false) => "takes the option: [execute] or [dry-run]",
        _ => return Ok(()),
    };
    Err(Stop::Usage(format!("Option [reset-offsets] {what}")))
}

/// An admin client for the cluster of the command line.
pub(crate) async fn admin_of(arguments: &Arguments) -> Result<Admin, Stop> {
    let admin = admin_client(arguments.value(&COMMAND_CONFIG)?, arguments.value(&BOOTSTRAP_SERVER)?)?;
    let timeout = arguments.duration(&TIMEOUT)?;
    let limit = arguments.has(&TIMEOUT).then_some(timeout);
    arguments.find_node_within(limit, admin.client().config()).await?;
    Ok(admin.with_timeout(timeout))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_those_of_the_type() {
        let share = GroupType { name: "share", title: "Share", states: &["Stable", "Dead", "Empty"] };
        let count = |text| share.states_of(text).ok().map(|states| states.len());
        assert_eq!((count("empty, STABLE"), count(""), count("Reconciling")), (Some(2), Some(0), None));
    }
}
