//! UnregisterController, API key 94: forgets a controller that has left for good (KIP-1312).
//!
//! Until then its registration keeps the cluster from raising features that its release did not support.

use ottla_record::Timestamp;
use ottla_wire::ErrorCode;
use ottla_wire::api::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
use ottla_wire::metadata::unregister_controller::UnregisterControllerRecord;

use crate::controller::Controller;
use crate::controller::error::{ApiError, error_fields};
use crate::outcome::{Outcome, VersionedRecord};

impl Controller {
    /// Removes the registration of another controller. The voters stay as they are.
    pub fn handle_unregister_controller(
        &mut self,
        _now: Timestamp,
        request: &UnregisterControllerRequest,
    ) -> Outcome<UnregisterControllerResponse> {
        let result = self.unregister_controller(request.controller_id);
        let (error_code, error_message) = error_fields(&result);
        let response = UnregisterControllerResponse {
            error_code,
            error_message,
            ..UnregisterControllerResponse::default()
        };
        Outcome::atomic(result.into_iter().collect(), response)
    }

    fn unregister_controller(&self, controller_id: i32) -> Result<VersionedRecord, ApiError> {
        let version = self.metadata_version()?;
        if controller_id == self.options.node_id {
            let message = "Controller cannot unregister itself while it is active.";
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        if !version.has_controller_unregistration() {
            return Err(ApiError::needs_4_4("Unregistering a controller", version));
        }
        if !self.image.cluster().controllers.contains_key(&controller_id) {
            let message = format!("Controller ID {controller_id} is not currently registered.");
            return Err(ApiError::new(ErrorCode::ControllerIdNotRegistered, message));
        }
        let record = UnregisterControllerRecord { controller_id, ..UnregisterControllerRecord::default() };
        Ok(VersionedRecord::new(record, 0))
    }
}
