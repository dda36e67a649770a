//! The options of Java's `Krb5LoginModule`.

use ottla_sasl::LoginModule;

use crate::KerberosError;
use crate::library::{Credential, Usage};

/// Where a process finds its keys or tickets. It holds no secret.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KerberosLogin {
    /// Such as `kafka/node1.example@EXAMPLE`; none for the first one of the keytab or the cache.
    pub principal: Option<String>,
    /// The path of a keytab; empty for the machine's default one.
    pub keytab: Option<String>,
    /// The path of a cache that `kinit` fills; empty for the user's default one. It goes before the keytab.
    pub ticket_cache: Option<String>,
    /// The first part of the brokers' principals, such as `kafka`.
    pub service: Option<String>,
}

impl KerberosLogin {
    /// Reads a login module. `service` is the value of `sasl.kerberos.service.name`.
    ///
    /// # Errors
    ///
    /// The module would ask for a password, or names another service.
    pub fn read(module: &LoginModule, service: Option<&str>) -> Result<Self, KerberosError> {
        let option = |name: &str| module.option(name).map(|value| value.expose().to_owned());
        let path = |switch: &str, name: &str| {
            let is_on = option(switch).is_some_and(|value| value.eq_ignore_ascii_case("true"));
            is_on.then(|| option(name).unwrap_or_default())
        };
        let (keytab, ticket_cache) = (path("useKeyTab", "keyTab"), path("useTicketCache", "ticketCache"));
        if keytab.is_none() && ticket_cache.is_none() {
            return Err(KerberosError(
                "the login module requires useKeyTab=true or useTicketCache=true".to_owned(),
            ));
        }
        let service = match (option("serviceName"), service) {
            (Some(own), Some(other)) if own != other => {
                return Err(KerberosError(format!(
                    "the login module has serviceName={own}, but sasl.kerberos.service.name is {other}"
                )));
            }
            (own, other) => own.or_else(|| other.map(str::to_owned)),
        };
        Ok(Self { principal: option("principal").filter(|name| name != "*"), keytab, ticket_cache, service })
    }

    /// Checks that a server has keys.
    ///
    /// # Errors
    ///
    /// The library is missing, or the keytab lacks the principal.
    pub fn check_keys(&self) -> Result<(), KerberosError> {
        self.server_credential().map(drop)
    }

    /// The keytab is opened for each login, so that new keys count at once.
    pub(crate) fn server_credential(&self) -> Result<Credential, KerberosError> {
        let keytab = self
            .keytab
            .as_deref()
            .ok_or_else(|| KerberosError("a node requires useKeyTab=true".to_owned()))?;
        Credential::acquire(self.principal.as_deref(), Usage::Accept, &[("keytab", keytab)])
    }

    pub(crate) fn client_credential(&self) -> Result<Credential, KerberosError> {
        let acquire =
            |store: &[(&str, &str)]| Credential::acquire(self.principal.as_deref(), Usage::Initiate, store);
        let cached = self.ticket_cache.as_deref().map(|cache| acquire(&[("ccache", cache)]));
        match (cached, &self.keytab) {
            (Some(Ok(credential)), _) => Ok(credential),
            (_, Some(keytab)) => {
                // The library gets a new ticket for this cache when half of the old one's life has passed.
                let cache =
                    format!("MEMORY:ottla {keytab} {}", self.principal.as_deref().unwrap_or_default());
                acquire(&[
                    ("client_keytab", if keytab.is_empty() { "/etc/krb5.keytab" } else { keytab }),
                    ("ccache", &cache),
                ])
            }
            (Some(Err(error)), None) => Err(KerberosError(format!("{error}; run kinit"))),
            (None, None) => acquire(&[]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(options: &str, service: Option<&str>) -> Result<KerberosLogin, String> {
        let module =
            format!("com.sun.security.auth.module.Krb5LoginModule required {options};").parse().unwrap();
        KerberosLogin::read(&module, service).map_err(|error| error.to_string())
    }

    #[test]
    fn keytab_counts_only_with_its_switch() {
        let login = read(r#"useKeyTab=true keyTab="/k" principal="a@B""#, Some("kafka")).unwrap();
        assert_eq!((login.keytab.as_deref(), login.principal.as_deref()), (Some("/k"), Some("a@B")));
        assert!(read(r#"keyTab="/k""#, None).unwrap_err().contains("useKeyTab=true"));
    }

    #[test]
    fn two_names_of_the_service_must_agree() {
        assert_eq!(read("useTicketCache=true serviceName=a", None).unwrap().service.as_deref(), Some("a"));
        assert!(read("useTicketCache=true serviceName=a", Some("b")).is_err());
    }
}
