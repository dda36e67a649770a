//! How a sender proves that it knows the secret.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::http::header::{AUTHORIZATION, ORIGIN};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::refusal::Refusal;
use super::request::Request;
use super::signature::Scheme;

/// How a sender proves that it knows the secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Proof {
    /// It signs each request.
    Signature(Box<Scheme>),
    /// It sends the secret as `Authorization: Bearer SECRET`.
    Bearer,
    /// It sends the secret, which is `USER:PASSWORD`, as `Authorization: Basic`.
    Basic,
    /// Not at all. Only for a listener that no other machine reaches.
    Unsigned,
}

impl Proof {
    /// Checks a request with secrets of which any may be the right one. `is_local` says whether only this machine reaches the
    /// listener.
    ///
    /// # Errors
    ///
    /// Why the request is refused.
    pub fn check(
        &self,
        request: &Request<'_>,
        secrets: &[String],
        now_ms: i64,
        is_local: bool,
    ) -> Result<(), Refusal> {
        match self {
            Self::Signature(scheme) => scheme.check(request, secrets, now_ms),
            // Any web page that a user of this machine opens reaches the listener, too. Its browser names the origin.
            Self::Unsigned if is_local && !request.headers.contains_key(ORIGIN) => Ok(()),
            Self::Unsigned => Err(Refusal::Unsigned),
            Self::Bearer | Self::Basic => {
                let given = request.headers.get(AUTHORIZATION);
                let given = given.ok_or_else(|| Refusal::Missing(AUTHORIZATION.to_string()))?;
                let (kind, given) = given.to_str().unwrap_or_default().split_once(' ').unwrap_or_default();
                let expected_kind = if *self == Self::Bearer { "bearer" } else { "basic" };
                if !kind.eq_ignore_ascii_case(expected_kind) {
                    return Err(Refusal::Malformed(AUTHORIZATION.to_string()));
                }
                let mut is_right = false;
                for secret in secrets {
                    let expected = self.credentials(secret);
                    is_right |= verify_slices_are_equal(given.trim().as_bytes(), expected.as_bytes()).is_ok();
                }
                if is_right { Ok(()) } else { Err(Refusal::WrongPassword) }
            }
        }
    }

    /// What a sender writes after `Bearer` or `Basic`.
    pub(super) fn credentials(&self, secret: &str) -> String {
        if *self == Self::Basic { STANDARD.encode(secret) } else { secret.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderMap;

    use super::*;

    #[test]
    fn unsigned_request_of_a_web_page_is_refused() {
        let headers = HeaderMap::from_iter([(ORIGIN, "https://other.example".parse().unwrap())]);
        let request = Request { headers: &headers, url: "", body: b"{}" };
        assert_eq!(Proof::Unsigned.check(&request, &[], 0, true), Err(Refusal::Unsigned));
    }

    fn check(proof: &Proof, authorization: Option<&str>, is_local: bool) -> Result<(), Refusal> {
        let headers: HeaderMap =
            authorization.map(|text| (AUTHORIZATION, text.parse().unwrap())).into_iter().collect();
        let request = Request { headers: &headers, url: "", body: b"{}" };
        proof.check(&request, &["old".to_owned(), "me:new".to_owned()], 0, is_local)
    }

    #[test]
    fn passwords_and_tokens() {
        let missing = Err(Refusal::Missing("authorization".to_owned()));
        let malformed = Err(Refusal::Malformed("authorization".to_owned()));
        for (proof, authorization, result) in [
            (Proof::Bearer, Some("Bearer old"), Ok(())),
            (Proof::Bearer, Some("bearer me:new"), Ok(())),
            (Proof::Bearer, Some("Bearer other"), Err(Refusal::WrongPassword)),
            (Proof::Bearer, Some("Bearer "), Err(Refusal::WrongPassword)),
            (Proof::Bearer, Some("Basic old"), malformed.clone()),
            (Proof::Bearer, Some("old"), malformed),
            (Proof::Bearer, None, missing.clone()),
            // me:new
            (Proof::Basic, Some("Basic bWU6bmV3"), Ok(())),
            (Proof::Basic, Some("Basic me:new"), Err(Refusal::WrongPassword)),
            (Proof::Basic, None, missing),
        ] {
            assert_eq!(check(&proof, authorization, false), result, "{proof:?} {authorization:?}");
        }
    }

    #[test]
    fn unsigned_requests_are_local() {
        assert_eq!(check(&Proof::Unsigned, None, true), Ok(()));
        assert_eq!(check(&Proof::Unsigned, None, false), Err(Refusal::Unsigned));
    }
}
