//! What happens to a record that cannot pass: `errors.tolerance` and `errors.log.*`.

use ottla_connect_core::{TaskError, TaskId};
use ottla_connect_data::topics::Settings;

use super::pipeline::Failure;

/// What happens to records that cannot pass.
#[derive(Debug)]
pub(super) struct Tolerance {
    leaves_out: bool,
    /// Whether the next record that is left out is logged. The first always is, or a connector that passes no record at
    /// all would look healthy.
    logs_next: bool,
    logs_all: bool,
}

impl Tolerance {
    pub(super) fn new(settings: &Settings) -> Self {
        let is = |key: &str, wanted: &str| {
            settings.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case(wanted))
        };
        let logs_all = is("errors.log.enable", "true");
        Self { leaves_out: is("errors.tolerance", "all"), logs_next: true, logs_all }
    }

    /// Whether the task goes on after a record that cannot pass.
    pub(super) const fn leaves_out(&self) -> bool {
        self.leaves_out
    }

    /// Returns if the record may be left out.
    ///
    /// # Errors
    ///
    /// The task must stop.
    pub(super) fn leave_out(&mut self, id: &TaskId, place: &str, failure: &Failure) -> Result<(), TaskError> {
        let Failure { stage, class, cause, .. } = failure;
        if !self.leaves_out {
            return Err(TaskError::Stop(format!(
                "{place}: {cause} ({} by {class}); set errors.tolerance=all to skip such records",
                stage.name()
            )));
        }
        if self.logs_next {
            let next =
                if self.logs_all { "" } else { "; set errors.log.enable=true to log every skipped record" };
            tracing::warn!(
                connector = id.connector,
                task = id.task,
                cause,
                class,
                "{place} was skipped{next}"
            );
        }
        self.logs_next = self.logs_all;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_core::Stage;

    use super::*;

    #[test]
    fn first_record_that_is_left_out_is_logged() {
        let logged = |pairs: &[(&str, &str)]| {
            let settings =
                pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
            let mut tolerance = Tolerance::new(&settings);
            let id = TaskId { connector: "a".to_owned(), task: 0 };
            let failure =
                Failure { stage: Stage::TaskPut, class: "X", exception: "E", cause: "no key".to_owned() };
            let mut record = || {
                let logs = tolerance.logs_next;
                tolerance.leave_out(&id, "record 1 of t-0", &failure).map(|()| logs)
            };
            [record(), record()]
        };
        assert_eq!(logged(&[("errors.tolerance", "all")]), [Ok(true), Ok(false)]);
        assert_eq!(
            logged(&[("errors.tolerance", "all"), ("errors.log.enable", "true")]),
            [Ok(true), Ok(true)]
        );
        assert!(logged(&[]).iter().all(Result::is_err), "the task must stop");
    }
}
