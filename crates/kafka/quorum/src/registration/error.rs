//! Errors of a registration.

use std::time::Duration;

use ottla_wire::ErrorCode;
use thiserror::Error;

use crate::ControllerUnavailable;

/// An attempt to register has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum RegistrationFailure {
    #[error(transparent)]
    NoAnswer(#[from] ControllerUnavailable),
    /// Usually because other nodes run a newer release during an upgrade.
    #[error(
        "the cluster has a feature at a level that this release does not support (UNSUPPORTED_VERSION); \
         `ottla features describe` lists the levels"
    )]
    UnsupportedFeature,
    #[error(
        "with this broker.rack, the broker would have replicas outside the region of their topic \
         (ottla.placement), which the controller's log reports; restore the previous rack, or first \
         move the replicas away with `ottla drain`"
    )]
    OutsideRegion,
    #[error("the controller refuses to register this broker: {}", .0.message())]
    Refused(ErrorCode),
}

impl RegistrationFailure {
    pub(super) fn of(error: ErrorCode) -> Self {
        match error {
            ErrorCode::UnsupportedVersion => Self::UnsupportedFeature,
            ErrorCode::PolicyViolation => Self::OutsideRegion,
            // The controller has just resigned.
            ErrorCode::NotController => Self::NoAnswer(ControllerUnavailable::NoneActive),
            error => Self::Refused(error),
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Self::NoAnswer(ControllerUnavailable::NoneActive) => {
                ". Start the controllers; if most are permanently lost, run `ottla recover --config FILE`"
            }
            _ => "",
        }
    }

    /// Whether a retry would fail in the same way.
    pub(super) fn is_final(self) -> bool {
        matches!(
            self,
            Self::OutsideRegion
                | Self::Refused(ErrorCode::InconsistentClusterId | ErrorCode::InvalidRegistration)
        )
    }
}

/// The broker could not be registered.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RegistrationError {
    /// The controller refuses the broker, and a retry would not help.
    #[error("{0}")]
    Refused(RegistrationFailure),
    #[error(
        "{cause}; the broker has tried to register for {} s (initial.broker.registration.timeout.ms){}",
        .timeout.as_secs_f32(), .cause.remedy()
    )]
    TimedOut { cause: RegistrationFailure, timeout: Duration },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporary_errors_are_retried() {
        use ErrorCode::{
            DuplicateBrokerRegistration, InconsistentClusterId, InvalidRegistration, NotController,
            UnsupportedVersion,
        };
        let temporary = [DuplicateBrokerRegistration, NotController, UnsupportedVersion];
        assert!(temporary.iter().all(|error| !RegistrationFailure::of(*error).is_final()));
        assert!(
            [InconsistentClusterId, InvalidRegistration]
                .iter()
                .all(|error| RegistrationFailure::of(*error).is_final())
        );
    }

    #[test]
    fn resigned_controller_counts_as_none_active() {
        let cause = RegistrationFailure::of(ErrorCode::NotController);
        let error = RegistrationError::TimedOut { cause, timeout: Duration::from_secs(60) };
        assert_eq!(
            error.to_string(),
            "no controller is active; the broker has tried to register for 60 s \
             (initial.broker.registration.timeout.ms). Start the controllers; if most are permanently lost, run \
             `ottla recover --config FILE`"
        );
    }
}
