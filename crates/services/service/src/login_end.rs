//! A login ends with its token, with its user, or when its password is wrong after `connections.max.reauth.ms`. Connections and
//! streams that it has opened end with it.

use std::future::pending;
use std::io;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use ottla_sasl::Secret;
use ottla_security::{Caller, Principal};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::{LoginError, Logins};

/// How often an open connection checks its login.
const INTERVAL: Duration = Duration::from_secs(10);

/// A caller, with what keeps it logged in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The user, or the team as which it acts.
    pub caller: Caller,
    pub(crate) proof: Proof,
    /// The user, if it acts as a team.
    pub(crate) member: Option<Principal>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Proof {
    /// A certificate, the ticket of another service, or nothing.
    Lasting,
    Password(Secret),
    /// A password that another node has checked.
    User,
    /// Milliseconds since 1970.
    Until(i64),
}

impl Login {
    pub(crate) const fn new(caller: Caller, proof: Proof) -> Self {
        Self { caller, proof, member: None }
    }

    /// A login that only the loss of rights can end.
    pub const fn lasting(caller: Caller) -> Self {
        Self::new(caller, Proof::Lasting)
    }

    /// A login that ends at this time, in milliseconds since 1970.
    pub const fn until(caller: Caller, expires_ms: i64) -> Self {
        Self::new(caller, Proof::Until(expires_ms))
    }

    /// The login without its password, for another node.
    pub fn to_json(&self) -> Value {
        let user = self.member.as_ref().unwrap_or(&self.caller.principal);
        json!({
            "principal": self.caller.principal.as_str(),
            "address": self.caller.address.to_string(),
            "member": self.member.as_ref().map(Principal::as_str),
            "groups": user.groups().filter_map(Principal::group_name).collect::<Value>(),
            "expires": if let Proof::Until(expires_ms) = self.proof { Some(expires_ms) } else { None },
            "hasPassword": matches!(self.proof, Proof::Password(_) | Proof::User),
        })
    }

    /// Reads what [`to_json`](Self::to_json) has written. `has_user` says whether this node knows a user, as it may not one of the directory.
    pub fn from_json(json: &Value, has_user: impl Fn(&str) -> bool) -> Option<Self> {
        let principal = |name: &str| json[name].as_str()?.parse::<Principal>().ok();
        let groups = || json["groups"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let member = principal("member").map(|member| member.with_groups(groups()));
        let caller = principal("principal")?.with_groups(groups().filter(|_| member.is_none()));
        let proof = match json["expires"].as_i64() {
            Some(expires_ms) => Proof::Until(expires_ms),
            None if json["hasPassword"] == true && has_user(member.as_ref().unwrap_or(&caller).name()) => {
                Proof::User
            }
            None => Proof::Lasting,
        };
        Some(Self { caller: Caller::new(caller, json["address"].as_str()?.parse().ok()?), proof, member })
    }
}

impl Logins {
    /// Waits until the login has ended, and says why. The future holds no borrow.
    pub fn ended(&self, login: &Login) -> impl Future<Output = &'static str> + Send + use<> {
        let (logins, Login { caller, proof, member }) = (self.clone(), login.clone());
        async move {
            let Some(node) = logins.cluster().node().filter(|_| proof != Proof::Lasting || member.is_some())
            else {
                return pending().await;
            };
            let (user, mut checked) = (member.as_ref().unwrap_or(&caller.principal), Instant::now());
            loop {
                let left = if let Proof::Until(end) = proof {
                    end.saturating_sub(ottla_io::now_ms())
                } else {
                    i64::MAX
                };
                if left <= 0 {
                    return "the token has expired";
                }
                sleep(INTERVAL.min(Duration::from_millis(left.unsigned_abs()))).await;
                if member.is_some() && logins.cluster().check_acting(user, &caller.principal).is_err() {
                    return "the user may no longer act as the team";
                }
                if matches!(proof, Proof::Password(_) | Proof::User) && !node.has_user(user.name()) {
                    return "the user no longer exists";
                }
                if node.is_disabled(user) {
                    return "the account is disabled";
                }
                if let Proof::Password(password) = &proof
                    && node.session_max().is_some_and(|session_max| checked.elapsed() >= session_max)
                {
                    checked = Instant::now();
                    if logins.check_password(user.name(), password.expose()).await
                        == Err(LoginError::WrongPassword)
                    {
                        return "the password has changed";
                    }
                }
            }
        }
    }

    /// Breaks a streamed response off when the login ends.
    pub fn until_end(&self, login: &Login, response: Response) -> Response {
        if response.body().size_hint().exact().is_some()
            || login.proof == Proof::Lasting && login.member.is_none()
        {
            return response;
        }
        let ended = Box::pin(self.ended(login));
        response.map(|body| {
            Body::from_stream(stream::unfold(Some((body.into_data_stream(), ended)), async |state| {
                let (mut body, mut ended) = state?;
                tokio::select! {
                    biased;
                    cause = &mut ended => Some((Err(axum::Error::new(io::Error::other(cause))), None)),
                    next = body.next() => Some((next?, Some((body, ended)))),
                }
            }))
        })
    }
}

#[cfg(test)]
mod tests {
    use axum::body::{Bytes, to_bytes};
    use tokio::time::timeout;

    use super::*;
    use crate::LoginRules;
    use crate::testing::{FakeNode, caller};

    fn logins() -> Logins {
        Logins::new(FakeNode::with_acls(&[]).cluster(), LoginRules::default())
    }

    #[tokio::test(start_paused = true)]
    async fn login_ends_with_its_user_or_token() {
        let end = |user, proof| {
            timeout(Duration::from_secs(3600), logins().ended(&Login::new(caller(user), proof)))
        };
        assert_eq!(
            end("leaver", Proof::Password("leaver-secret".into())).await,
            Ok("the user no longer exists")
        );
        assert_eq!(end("ann", Proof::Until(0)).await, Ok("the token has expired"));
        assert!(end("ann", Proof::Password("ann-secret".into())).await.is_err());
        assert!(end("leaver", Proof::Lasting).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn stream_breaks_off_with_its_login() {
        let endless = Response::new(Body::from_stream(stream::pending::<io::Result<Bytes>>()));
        let response = logins().until_end(&Login::until(caller("ann"), 0), endless);
        assert!(to_bytes(response.into_body(), 100).await.is_err());
    }
}
