//! Who calls.

use std::net::IpAddr;

use axum::http::{HeaderMap, header};
use ottla_security::Principal;

use super::proxy::Proxy;
use crate::Caller;
use crate::rest::{RestError, basic_login};
use crate::shared::passwords::Checked;

impl Proxy {
    /// The caller of a request.
    ///
    /// # Errors
    ///
    /// The login is missing or wrong, or too many others are being checked.
    pub(super) async fn caller(&self, address: IpAddr, headers: &HeaderMap) -> Result<Caller, RestError> {
        let Some(passwords) = &self.passwords else {
            return Ok(Caller { principal: Principal::anonymous(), address });
        };
        let refused = |problem| RestError::new(40_101, problem);
        let authorization = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let (user, password) = authorization
            .and_then(basic_login)
            .ok_or_else(|| refused("Log in with a user of Kafka by HTTP's Basic scheme"))?;
        match passwords.check(&user, &password).await {
            Checked::Right => Ok(Caller { principal: Principal::user(&user), address }),
            Checked::Wrong => Err(refused("User or password is wrong")),
            Checked::Busy => {
                Err(RestError::new(503, "Too many logins at the moment; try again in a few seconds"))
            }
        }
    }
}
