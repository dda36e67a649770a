//! `--delete` of the tools for share groups and for streams groups.

use ottla_cli_frame::java::{CAPACITY, exception_text, hash_code, sort_as_map};
use ottla_cli_frame::{Arguments, Console};
use ottla_client::Admin;
use ottla_wire::KafkaString;

use super::consumer_groups::{Failure, print_error};
use super::group_type::GroupType;

/// The progress of a deletion.
#[derive(Debug, Default)]
pub(crate) struct GroupDeletion {
    /// Groups that are not deleted yet.
    pub(crate) left: Vec<KafkaString>,
    /// Deleted groups.
    pub(crate) deleted: Vec<KafkaString>,
    /// Groups that could not be deleted, with the text of Java's exception.
    failed: Vec<(KafkaString, String)>,
}

impl GroupDeletion {
    /// Finds out which groups can be deleted. `unknown` is the error for a group that does not exist.
    pub(crate) async fn begin(
        group_type: GroupType,
        admin: &Admin,
        arguments: &Arguments,
        unknown: &str,
    ) -> Result<Self, Failure> {
        let known = group_type.all(admin).await?;
        let title = group_type.title;
        let mut deletion = Self::default();
        for group in group_type.selected(admin, arguments).await? {
            let listed = known.iter().find(|listed| listed.group_id == group);
            let why = match listed.map(|listed| &*listed.state) {
                Some("Empty") => {
                    deletion.left.push(group);
                    continue;
                }
                None => format!("java.lang.IllegalArgumentException: Group '{group}' {unknown}."),
                Some("Dead") => {
                    format!("java.lang.IllegalStateException: {title} group '{group}' group state is DEAD.")
                }
                Some(_) => {
                    let exception = "org.apache.kafka.common.errors.GroupNotEmptyException";
                    format!("{exception}: {title} group '{group}' is not EMPTY.")
                }
            };
            deletion.failed.push((group, why));
        }
        Ok(deletion)
    }

    /// Deletes the remaining groups.
    pub(crate) async fn run(&mut self, admin: &Admin) {
        for (group, result) in admin.delete_groups(&std::mem::take(&mut self.left)).await {
            match result {
                Ok(()) => self.deleted.push(group),
                Err(error) => self.failed.push((group, exception_text(&error))),
            }
        }
        sort_as_map(&mut self.deleted, CAPACITY, |group| hash_code(group));
        sort_as_map(&mut self.failed, CAPACITY, |(group, _)| hash_code(group));
    }

    /// Prints the result. `names` are the deleted groups in the tool's format.
    pub(crate) fn write(
        &self,
        group_type: GroupType,
        console: &mut Console<'_>,
        names: &str,
    ) -> std::io::Result<()> {
        let name = group_type.name;
        if self.failed.is_empty() {
            let message = format!("Deletion of requested {name} groups ({names}) was successful.");
            return writeln!(console.out(), "{message}");
        }
        print_error(console, &format!("Deletion of some {name} groups failed:"))?;
        for (group, why) in &self.failed {
            writeln!(console.out(), "* Group '{group}' could not be deleted due to: {why}")?;
        }
        if !self.deleted.is_empty() {
            // Only the tool for streams groups ends the sentence with a full stop.
            let end = if name == "streams" { "." } else { "" };
            writeln!(console.out(), "\nThese {name} groups were deleted successfully: {names}{end}")?;
        }
        Ok(())
    }
}
