//! UnregisterController.

use ottla_wire::ErrorCode;
use ottla_wire::api::unregister_controller::UnregisterControllerRequest;

use super::{Admin, outcome};
use crate::client::Target;
use crate::error::ClientError;

impl Admin {
    /// Removes the registration of a controller that has left for good (KIP-1312).
    ///
    /// # Errors
    ///
    /// The request failed; with `UNSUPPORTED_VERSION` if `metadata.version` is below 4.4-IV2.
    pub async fn unregister_controller(&self, controller: i32) -> Result<(), ClientError> {
        let request = UnregisterControllerRequest {
            controller_id: controller,
            ..UnregisterControllerRequest::default()
        };
        let check = |code: i16| ErrorCode::from(code);
        let response = self.call(&Target::Controller, request, |response| check(response.error_code)).await?;
        outcome(response.error_code, response.error_message.as_ref())
    }
}
