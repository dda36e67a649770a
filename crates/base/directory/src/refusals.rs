//! Passwords that the directory has refused. Kafka's clients retry without end, and each attempt would count towards a lockout.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use ottla_sasl::Secret;

use crate::accounts::{FAILURE_ATTRIBUTES, PASSWORD_ATTRIBUTES, WINDOWS_EPOCH_MS};
use crate::names::dns_domain;
use crate::session::{Entry, Search};

/// How long a refusal is remembered if the entry shows when its password was set, and if it does not.
const AGE_MAX_MS: [i64; 2] = [24 * 3_600_000, 15 * 60_000];

const COUNT_MAX: usize = 10_000;

/// Whether one more wrong password would lock an account of Active Directory. Each node has its own memory of refusals, so in a
/// large cluster one mistyped password could use up all attempts.
pub(crate) fn is_last_attempt(search: &mut dyn Search, user: &Entry, now_ms: i64) -> Result<bool, String> {
    const POLICY: [&str; 2] = ["lockoutThreshold", "lockOutObservationWindow"];

    let [Some(count @ 1..), Some(last_ticks)] = FAILURE_ATTRIBUTES.map(|attribute| user.number(attribute))
    else {
        return Ok(false);
    };
    let domain = search.read(&format!("dc={}", dns_domain(&user.dn).replace('.', ",dc=")), &POLICY)?;
    let [Some(threshold @ 1..), Some(window_ticks)] =
        POLICY.map(|attribute| domain.as_ref()?.number(attribute))
    else {
        return Ok(false);
    };

    // The window is a negative number.
    Ok(count == threshold - 1 && now_ms < last_ticks / 10_000 - window_ticks / 10_000 + WINDOWS_EPOCH_MS)
}

/// Keyed hashes of refused passwords, each with the time at which it is forgotten.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    key: RandomState,
    until_ms: HashMap<u64, i64>,
    /// The hash of the password that the directory has accepted last, by the user's DN.
    accepted: HashMap<String, u64>,
}

impl Refusals {
    pub(crate) fn contains(&self, user: &Entry, password: &Secret, now_ms: i64) -> bool {
        self.until_ms.get(&self.hash(user, password)).is_some_and(|until_ms| now_ms < *until_ms)
    }

    pub(crate) fn add(&mut self, user: &Entry, password: &Secret, now_ms: i64) {
        self.until_ms.retain(|_, until_ms| now_ms < *until_ms);
        if self.until_ms.len() < COUNT_MAX {
            // OpenLDAP also refuses the right password of a locked account, and shows no end of the lock.
            let is_certain = PASSWORD_ATTRIBUTES.iter().any(|attribute| user.first(attribute).is_some())
                && user.first("pwdAccountLockedTime").is_none();
            let age_max = AGE_MAX_MS[usize::from(!is_certain)];
            self.until_ms.insert(self.hash(user, password), now_ms + age_max);
        }
    }

    /// Whether this password is certainly right, so that it may use the last attempt.
    pub(crate) fn was_accepted(&self, user: &Entry, password: &Secret) -> bool {
        self.accepted.get(&user.dn) == Some(&self.hash(user, password))
    }

    pub(crate) fn accept(&mut self, user: &Entry, password: &Secret) {
        if self.accepted.len() < COUNT_MAX || self.accepted.contains_key(&user.dn) {
            self.accepted.insert(user.dn.clone(), self.hash(user, password));
        }
    }

    /// After a new password or an unlock, the hash is another one, so the directory is asked again.
    fn hash(&self, user: &Entry, password: &Secret) -> u64 {
        let changed = PASSWORD_ATTRIBUTES.iter().find_map(|attribute| user.first(attribute));
        self.key.hash_one((&user.dn, changed, user.first("pwdAccountLockedTime"), password.expose()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::entry;

    #[test]
    fn refusal_lasts_until_the_password_changes() {
        let mut refusals = Refusals::default();
        refusals.add(&entry("cn=ann pwdLastSet=1"), &"typo".into(), 0);
        let contains =
            |user, password: &str, now_ms| refusals.contains(&entry(user), &password.into(), now_ms);

        assert!(contains("cn=ann pwdLastSet=1 modifyTimestamp=5", "typo", AGE_MAX_MS[1]));
        assert!(!contains("cn=ann pwdLastSet=1", "right", 0));
        assert!(!contains("cn=bob pwdLastSet=1", "typo", 0));
        assert!(!contains("cn=ann pwdLastSet=2", "typo", 0));
        assert!(!contains("cn=ann pwdLastSet=1", "typo", AGE_MAX_MS[0]));
    }

    #[test]
    fn last_attempt_is_not_used_within_the_window() {
        let mut server = crate::testing::FakeServer::new(&[
            "dc=bank lockoutThreshold=5 lockOutObservationWindow=-600000000",
        ]);

        let results = [(3, 1), (4, 1), (4, 61)].map(|(count, second)| {
            let user = entry(&format!("cn=ann,dc=bank badPwdCount={count} badPasswordTime=0"));
            is_last_attempt(&mut server, &user, WINDOWS_EPOCH_MS + second * 1000).unwrap()
        });

        assert_eq!(results, [false, true, false]);
    }

    #[test]
    fn failure_that_the_server_records_does_not_end_the_refusal() {
        let mut refusals = Refusals::default();
        refusals.add(&entry("cn=ann modifyTimestamp=1"), &"typo".into(), 0);

        assert!(refusals.contains(&entry("cn=ann modifyTimestamp=2"), &"typo".into(), 0));
    }

    #[test]
    fn accepted_password_is_certain_until_it_changes() {
        let mut refusals = Refusals::default();
        refusals.accept(&entry("cn=ann pwdLastSet=1"), &"right".into());
        let is_certain = |user, password: &str| refusals.was_accepted(&entry(user), &password.into());

        assert!(is_certain("cn=ann pwdLastSet=1", "right"));
        assert!(!is_certain("cn=ann pwdLastSet=1", "typo"));
        assert!(!is_certain("cn=ann pwdLastSet=2", "right"));
    }
}
