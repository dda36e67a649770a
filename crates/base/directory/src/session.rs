//! One connection to a server.

use std::sync::Arc;
use std::time::Duration;

use ldap3::controls::{Control, ControlType, PagedResults};
use ldap3::{LdapConn, LdapConnSettings, ResultEntry, Scope, SearchEntry, SearchResult, ldap_escape};
use ottla_sasl::Secret;

use crate::names::{is_sid, sid_text};
use crate::{DirectorySettings, Entries};

/// Result codes.
const SUCCESS: u32 = 0;
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const REFERRAL: u32 = 10;
const ADMIN_LIMIT_EXCEEDED: u32 = 11;
const NO_SUCH_OBJECT: u32 = 32;
const INVALID_CREDENTIALS: u32 = 49;
const BUSY: u32 = 51;
const UNAVAILABLE: u32 = 52;

/// OpenLDAP sends at most 500 entries by default, and Active Directory 1,000.
const PAGE_SIZE: i32 = 500;

/// A binary attribute, which an [`Entry`] has as text.
pub(crate) const SID: &str = "objectSid";

/// The id of an entry at servers that have no SIDs.
pub(crate) const UUID: &str = "entryUUID";

/// The error of a search with too many results. Paging does not lift the limit of OpenLDAP.
pub(crate) const TOO_MANY: &str =
    "a search exceeds the size limit of the server; raise it for ottla.ldap.bind.dn";

/// Reads entries.
pub(crate) trait Search {
    /// The entries below a DN.
    fn search(&mut self, base: &str, filter: &str, attributes: &[&str]) -> Result<Vec<Entry>, String>;

    /// The entry with this DN, if the server has it.
    fn read(&mut self, dn: &str, attributes: &[&str]) -> Result<Option<Entry>, String>;
}

/// Why a server refuses a login.
pub(crate) struct BindRefusal {
    pub(crate) text: String,
    /// False if the password may be right, as for an account that is locked.
    pub(crate) is_wrong_password: bool,
}

pub(crate) struct Session {
    connection: LdapConn,
    timeout: Duration,
}

/// An entry, with the attributes that were asked for.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) dn: String,
    /// Their names are in lower case.
    pub(crate) attributes: Vec<(String, Vec<String>)>,
}

impl Entry {
    fn new(found: ResultEntry) -> Self {
        let SearchEntry { dn, attrs, bin_attrs } = SearchEntry::construct(found);
        let mut entry = Self {
            dn,
            attributes: attrs.into_iter().map(|(name, values)| (name.to_lowercase(), values)).collect(),
        };

        // The library takes the bytes of a SID for text if they happen to be UTF-8.
        let binary = bin_attrs
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(SID))
            .and_then(|(_, values)| values.first());
        if let Some(sid) =
            binary.map(Vec::as_slice).or_else(|| entry.first(SID).map(str::as_bytes)).and_then(sid_text)
        {
            entry.attributes.insert(0, (SID.to_lowercase(), vec![sid]));
        }
        entry
    }

    pub(crate) fn first(&self, attribute: &str) -> Option<&str> {
        self.values(attribute).first().map(String::as_str)
    }

    pub(crate) fn number(&self, attribute: &str) -> Option<i64> {
        self.first(attribute)?.parse().ok()
    }

    pub(crate) fn values(&self, attribute: &str) -> &[String] {
        self.attributes
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(attribute))
            .map_or(&[], |(_, values)| values)
    }

    /// Its SID or UUID, or the empty text.
    pub(crate) fn id(&self) -> &str {
        self.first(SID).or_else(|| self.first(UUID)).unwrap_or_default()
    }

    /// Of several names only the least counts, so that a person is one user.
    pub(crate) fn name(&self, kind: &Entries) -> Option<&str> {
        self.values(&kind.name_attribute).iter().min().map(String::as_str)
    }
}

pub(crate) fn equals(attribute: &str, value: &str) -> String {
    format!("({attribute}={})", ldap_escape(value))
}

/// The condition for the entry with this [id](Entry::id).
pub(crate) fn has_id(id: &str) -> String {
    equals(if is_sid(id) { SID } else { UUID }, id)
}

/// The filter for the entries that match `filter` and one of the conditions.
pub(crate) fn any_of(filter: &str, conditions: impl IntoIterator<Item = String>) -> String {
    format!("(&{filter}(|{}))", String::from_iter(conditions))
}

impl Session {
    pub(crate) fn open(url: &str, settings: &DirectorySettings) -> Result<Self, String> {
        let mut options = LdapConnSettings::new()
            .set_conn_timeout(settings.timeout)
            .set_starttls(settings.starts_tls && url.starts_with("ldap://"));
        if let Some(tls) = &settings.tls {
            options = options.set_config(Arc::clone(tls));
        }
        let connection = LdapConn::with_settings(options, url).map_err(|error| error.to_string())?;
        let mut session = Self { connection, timeout: settings.timeout };
        if let Some((name, password)) = &settings.login
            && let Some(refusal) = session.bind(name, password)?
        {
            return Err(format!("{name} cannot log in: {}", refusal.text));
        }
        Ok(session)
    }

    /// Why the server refuses this login, if it does.
    pub(crate) fn bind(&mut self, name: &str, password: &Secret) -> Result<Option<BindRefusal>, String> {
        let result = self.connection.with_timeout(self.timeout).simple_bind(name, password.expose());
        let result = result.map_err(|error| error.to_string())?;
        match result.rc {
            SUCCESS => Ok(None),
            BUSY | UNAVAILABLE => Err(result.to_string()),
            code => {
                // Active Directory has this code for all causes, and names the real one in its text.
                let has_other_cause = result.text.contains(", data ") && !result.text.contains(", data 52e");
                Ok(Some(BindRefusal {
                    text: format!("the LDAP directory returned {result}"),
                    is_wrong_password: code == INVALID_CREDENTIALS && !has_other_cause,
                }))
            }
        }
    }

    fn ask(
        &mut self,
        base: &str,
        scope: Scope,
        filter: &str,
        attributes: &[&str],
    ) -> Result<Option<Vec<Entry>>, String> {
        let mut entries = Vec::new();
        let mut cookie = Vec::new();
        let mut is_paged = scope == Scope::Subtree;
        loop {
            if is_paged {
                self.connection
                    .with_controls(PagedResults { size: PAGE_SIZE, cookie: std::mem::take(&mut cookie) });
            }
            let found = self.connection.with_timeout(self.timeout).search(base, scope, filter, attributes);
            let SearchResult(page, result) = found.map_err(|error| error.to_string())?;
            match result.rc {
                SUCCESS => entries.extend(page.into_iter().map(Entry::new)),
                NO_SUCH_OBJECT | REFERRAL => return Ok(None),
                SIZE_LIMIT_EXCEEDED => return Err(TOO_MANY.to_owned()),
                // The server allows only smaller pages, or none.
                ADMIN_LIMIT_EXCEEDED if is_paged && entries.is_empty() => {
                    is_paged = false;
                    continue;
                }
                _ => return Err(format!("the LDAP search under {base} failed with {result}")),
            }

            let paging = result
                .ctrls
                .iter()
                .find(|control| matches!(control, Control(Some(ControlType::PagedResults), _)));
            cookie = paging.map(|control| control.1.parse::<PagedResults>().cookie).unwrap_or_default();
            if cookie.is_empty() {
                return Ok(Some(entries));
            }
        }
    }
}

impl Search for Session {
    fn search(&mut self, base: &str, filter: &str, attributes: &[&str]) -> Result<Vec<Entry>, String> {
        let found = self.ask(base, Scope::Subtree, filter, attributes)?;
        found.ok_or_else(|| format!("the entry {base} does not exist or is not visible"))
    }

    fn read(&mut self, dn: &str, attributes: &[&str]) -> Result<Option<Entry>, String> {
        Ok(self.ask(dn, Scope::Base, "(objectClass=*)", attributes)?.and_then(|mut entries| entries.pop()))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // Servers log a connection that ends without it as lost.
        let _ = self.connection.with_timeout(self.timeout).unbind();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_cannot_widen_the_filter() {
        assert_eq!(
            any_of("(a=b)", ["*)(uid=*", "ann"].map(|name| equals("uid", name))),
            r"(&(a=b)(|(uid=\2a\29\28uid=\2a)(uid=ann)))"
        );
    }
}
