//! The user of a client: by its password, a bearer token in place of one, or its certificate.

use std::net::IpAddr;

use ottla_http::server::ClientCertificate;
use ottla_mqtt::codec::{Fault, Reason};
use ottla_service::{Caller, Login, LoginError, LoginRules, Logins};

use super::login::fault;

/// What a client has shown. User and password are empty if it has sent none.
pub(super) struct Credentials<'a> {
    pub(super) user: &'a str,
    pub(super) password: &'a [u8],
    pub(super) certificate: Option<&'a ClientCertificate>,
    pub(super) address: IpAddr,
}

/// Whether clients of the port can be different users.
pub(super) const fn has_logins(rules: &LoginRules) -> bool {
    rules.takes_passwords || rules.takes_tokens || rules.certificates.is_some()
}

impl Credentials<'_> {
    /// A password goes before a certificate. It is ignored if the cluster has neither passwords nor tokens, since many devices
    /// always send one.
    pub(super) async fn log_in(&self, logins: &Logins) -> Result<Login, Fault> {
        let rules = logins.rules();
        let caller = if self.password.is_empty() || !(rules.takes_passwords || rules.takes_tokens) {
            logins.of_connection(self.certificate, self.address)
        } else {
            logins.of_secret(self.user, &String::from_utf8_lossy(self.password), self.address).await
        };
        let wrong = |message| fault(Reason::BadUserNameOrPassword, message);
        caller.map_err(|error| match error {
            LoginError::Busy => fault(Reason::ServerBusy, "too many clients are logging in"),
            LoginError::NoDirectory => fault(Reason::ServerBusy, &error.to_string()),
            LoginError::WrongCertificate(_) => fault(Reason::NotAuthorized, &error.to_string()),
            _ if rules.takes_tokens => wrong(
                "user or password is wrong; log in with a Kafka user, or a bearer token as the password",
            ),
            _ if rules.takes_passwords => wrong("user or password is wrong; log in with a Kafka user"),
            _ => fault(Reason::NotAuthorized, &error.to_string()),
        })
    }

    /// The name for `%u` in `ottla.mqtt.topics`. Only on a port without logins can a client choose it.
    pub(super) fn name<'a>(&'a self, caller: &'a Caller, rules: &LoginRules) -> &'a str {
        match (has_logins(rules), caller.is_anonymous()) {
            (false, _) => self.user,
            (true, true) => "",
            (true, false) => caller.principal.name(),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::testing::FakeNode;

    use super::*;

    const BOTH: LoginRules =
        LoginRules { is_required: true, takes_passwords: true, takes_tokens: true, certificates: None };

    /// The client's user, and its name for `%u`.
    async fn log_in(rules: LoginRules, user: &str, password: &str) -> Result<String, Reason> {
        let logins = Logins::new(FakeNode::with_acls(&[]).cluster(), rules);
        let credentials = Credentials {
            user,
            password: password.as_bytes(),
            certificate: None,
            address: [10, 0, 0, 7].into(),
        };
        let caller = credentials.log_in(&logins).await.map_err(|fault| fault.reason)?.caller;
        Ok(format!("{} {}", caller.principal, credentials.name(&caller, logins.rules())))
    }

    #[tokio::test]
    async fn token_names_its_own_user() {
        for (user, password) in [("ann", "ann-secret"), ("", "ann-token"), ("bob", "ann-token")] {
            assert_eq!(log_in(BOTH, user, password).await.as_deref(), Ok("User:ann ann"));
        }
    }

    #[tokio::test]
    async fn wrong_or_missing_password() {
        for (user, password) in [("ann", "bob-secret"), ("ann", ""), ("", "-secret")] {
            assert_eq!(log_in(BOTH, user, password).await, Err(Reason::BadUserNameOrPassword));
        }
        assert!(log_in(LoginRules { takes_tokens: false, ..BOTH }, "ann", "ann-token").await.is_err());
    }

    #[tokio::test]
    async fn anonymous_client_chooses_its_name_only_without_logins() {
        assert_eq!(log_in(LoginRules::default(), "ann", "x").await.as_deref(), Ok("User:ANONYMOUS ann"));
        let optional = LoginRules { certificates: "DEFAULT".parse().ok(), ..LoginRules::default() };
        assert_eq!(log_in(optional, "ann", "x").await.as_deref(), Ok("User:ANONYMOUS "));
    }
}
