//! Bearer tokens of identity providers: JSON Web Tokens, checked as Kafka's two validators do (KIP-255, KIP-768).

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ottla_record::Timestamp;
use ottla_sasl::{Rejection, Secret};
use serde_json::{Map, Value};

use crate::{BearerIdentity, Principal};

/// The requirements for a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BearerRules {
    /// The claim that names the user.
    pub principal_claim: String,
    /// The claim that lists the user's groups, with dots for a claim within another.
    pub groups_claim: Option<String>,
    /// The claim that lists the token's scopes.
    pub scope_claim: String,
    /// Scopes that the token must have.
    pub required_scope: Vec<String>,
    /// Accepted audiences. If there are none, a token that names an audience is refused, as in Kafka.
    pub audiences: Vec<String>,
    /// Whether any audience will do if `audiences` is empty.
    pub allows_unverified_audience: bool,
    /// Required issuer; any, if absent.
    pub issuer: Option<String>,
    /// Tolerance for the provider's clock.
    pub clock_skew_ms: i64,
    /// Whether the token must have a signature or must have none. A client can make up a token without one.
    pub is_signed: bool,
}

/// The signature of a token, to be checked with the identity provider's keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TokenSignature<'a> {
    /// Such as `RS256`.
    pub algorithm: &'a str,
    /// Id of the key that signed it, if the token names one.
    pub key_id: Option<&'a str>,
    /// The signed part of the token.
    pub message: &'a [u8],
    /// The signature.
    pub signature: &'a [u8],
}

/// Why a token is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the bearer token is refused: {reason}")]
pub struct RefusedToken {
    /// The reason, for the log.
    pub reason: String,
    /// The response to the client.
    pub rejection: Rejection,
}

impl RefusedToken {
    fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), rejection: Rejection::invalid_token() }
    }
}

/// Accepts tokens without a signature.
impl Default for BearerRules {
    fn default() -> Self {
        Self {
            principal_claim: "sub".to_owned(),
            groups_claim: None,
            scope_claim: "scope".to_owned(),
            required_scope: Vec::new(),
            audiences: Vec::new(),
            allows_unverified_audience: false,
            issuer: None,
            clock_skew_ms: 0,
            is_signed: false,
        }
    }
}

impl BearerRules {
    /// Checks a token and returns its user. `is_genuine` verifies the signature; it is only called for signed tokens.
    ///
    /// # Errors
    /// If the token is malformed, forged or expired, or meant for another service.
    pub fn check(
        &self,
        now: Timestamp,
        token: &Secret,
        is_genuine: impl FnOnce(TokenSignature<'_>) -> bool,
    ) -> Result<BearerIdentity, RefusedToken> {
        let (claims, expires) = self.check_claims(now, token, is_genuine)?;
        Ok(BearerIdentity { principal: self.principal(&claims)?, expires })
    }

    /// The first half of [`check`](Self::check). Returns the claims, and when they expire.
    ///
    /// # Errors
    /// If the token is malformed, forged or expired, or meant for another service.
    pub fn check_claims(
        &self,
        now: Timestamp,
        token: &Secret,
        is_genuine: impl FnOnce(TokenSignature<'_>) -> bool,
    ) -> Result<(Map<String, Value>, Timestamp), RefusedToken> {
        let malformed = || RefusedToken::new("it does not consist of header, claims and signature");
        let (signed, signature) = token.expose().rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = signed.split_once('.').ok_or_else(malformed)?;
        self.check_signature(&object(header, "header")?, signed, signature, is_genuine)?;
        let claims = object(claims, "claims")?;
        let expires = self.check_times(now, &claims)?;
        if self.is_signed {
            self.check_parties(&claims)?;
        }
        self.check_scope(&claims)?;
        Ok((claims, expires))
    }

    /// Whether the claims lack the user's name or its groups.
    pub fn lacks_claims(&self, claims: &Map<String, Value>) -> bool {
        !claims.contains_key(&self.principal_claim)
            || self.groups_claim.is_some() && self.groups(claims).is_none()
    }

    fn groups<'a>(&self, claims: &'a Map<String, Value>) -> Option<&'a Value> {
        let claim = self.groups_claim.as_deref()?;
        let mut path = claim.split('.');

        claims.get(claim).or_else(|| {
            let outer = claims.get(path.next()?)?;
            path.try_fold(outer, |value, name| value.get(name))
        })
    }

    /// The second half of [`check`](Self::check): the user that the claims name, with its groups.
    ///
    /// # Errors
    /// They lack the name, or say that the groups are elsewhere.
    pub fn principal(&self, claims: &Map<String, Value>) -> Result<Principal, RefusedToken> {
        let name = claims.get(&self.principal_claim).and_then(Value::as_str).map(str::trim);
        let name = name.filter(|name| !name.is_empty());
        let name =
            name.ok_or_else(|| RefusedToken::new(format!("it has no claim {:?}", self.principal_claim)))?;

        let groups = self.groups(claims);
        // Entra ID does so beyond 200 groups. Without them, a denial for one would not count.
        if let Some(claim) = self.groups_claim.as_deref().filter(|_| groups.is_none())
            && claims.get("_claim_names").is_some_and(|elsewhere| elsewhere.get(claim).is_some())
        {
            return Err(RefusedToken::new(format!(
                "the user is in too many groups, so the identity provider left the claim {claim:?} out of \
                 the token; configure it to send only this application's groups"
            )));
        }
        Ok(Principal::user(name).with_groups(groups.map(texts).unwrap_or_default()))
    }

    fn check_signature(
        &self,
        header: &Map<String, Value>,
        signed: &str,
        signature: &str,
        is_genuine: impl FnOnce(TokenSignature<'_>) -> bool,
    ) -> Result<(), RefusedToken> {
        let algorithm = header.get("alg").and_then(Value::as_str).unwrap_or_default();
        let has_none = algorithm == "none" && signature.is_empty();
        if !self.is_signed {
            return has_none
                .then_some(())
                .ok_or_else(|| RefusedToken::new("it is signed, and no key is available to verify it"));
        }
        // Forged tokens may spell "none" in other cases.
        if signature.is_empty() || algorithm.eq_ignore_ascii_case("none") {
            return Err(RefusedToken::new("it is not signed"));
        }
        let signature = BASE64_URL_SAFE_NO_PAD
            .decode(signature)
            .map_err(|_| RefusedToken::new("its signature is not in base64url"))?;
        let key_id = header.get("kid").and_then(Value::as_str);
        let signature =
            TokenSignature { algorithm, key_id, message: signed.as_bytes(), signature: &signature };
        is_genuine(signature).then_some(()).ok_or_else(|| RefusedToken::new("its signature is wrong"))
    }

    /// Checks the times in the claims and returns when the token expires.
    fn check_times(&self, now: Timestamp, claims: &Map<String, Value>) -> Result<Timestamp, RefusedToken> {
        let time = |claim: &str| match claims.get(claim) {
            None => Ok(None),
            // Providers use seconds, some with a fraction. Values beyond the range of milliseconds are clamped.
            Some(value) => match value.as_f64() {
                Some(seconds) => Ok(Some((seconds * 1000.0) as i64)),
                None => Err(RefusedToken::new(format!("its claim {claim:?} is not a number"))),
            },
        };
        let issued = time("iat")?;
        let expires = time("exp")?.ok_or_else(|| RefusedToken::new("it has no claim \"exp\""))?;
        if issued.is_none() && self.is_signed {
            return Err(RefusedToken::new("it has no claim \"iat\""));
        }
        if now.0.saturating_sub(self.clock_skew_ms) >= expires {
            return Err(RefusedToken::new("it has expired"));
        }
        // Kafka's two validators differ: the one for signed tokens ignores the time of issue.
        let begins = time("nbf")?.max(issued.filter(|_| !self.is_signed));
        if begins.is_some_and(|begins| begins > now.0.saturating_add(self.clock_skew_ms)) {
            return Err(RefusedToken::new("it is not valid yet"));
        }
        if issued.is_some_and(|issued| expires < issued || expires == issued && !self.is_signed) {
            return Err(RefusedToken::new("it was already expired when it was issued"));
        }
        Ok(Timestamp(expires))
    }

    fn check_parties(&self, claims: &Map<String, Value>) -> Result<(), RefusedToken> {
        if let Some(issuer) = &self.issuer
            && claims.get("iss").and_then(Value::as_str) != Some(issuer)
        {
            return Err(RefusedToken::new(format!("it was not issued by {issuer:?}")));
        }
        let audiences = claims.get("aud").map(texts);
        let is_meant = match &audiences {
            _ if self.audiences.is_empty() && self.allows_unverified_audience => true,
            None => self.audiences.is_empty(),
            Some(audiences) => {
                audiences.iter().any(|audience| self.audiences.iter().any(|own| own == audience))
            }
        };
        is_meant.then_some(()).ok_or_else(|| {
            let audiences = audiences.unwrap_or_default().join(", ");
            RefusedToken::new(match &*self.audiences {
                [] => format!(
                    "it is for the audience {audiences:?}, but sasl.oauthbearer.expected.audience is not set"
                ),
                expected => format!("its audience is {audiences:?}, not {:?}", expected.join(", ")),
            })
        })
    }

    fn check_scope(&self, claims: &Map<String, Value>) -> Result<(), RefusedToken> {
        let scope: Vec<&str> = claims.get(&self.scope_claim).map(texts).unwrap_or_default();
        let scope: Vec<&str> = scope.iter().flat_map(|part| part.split_whitespace()).collect();
        match self.required_scope.iter().find(|required| !scope.contains(&required.as_str())) {
            None => Ok(()),
            Some(missing) => Err(RefusedToken {
                reason: format!("its scope lacks {missing:?}"),
                rejection: Rejection {
                    status: "insufficient_scope".to_owned(),
                    scope: Some(format!("[{}]", self.required_scope.join(", "))),
                    openid_configuration: None,
                },
            }),
        }
    }
}

/// The strings of a claim that is a string or a list of strings.
fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(values) => values.iter().filter_map(Value::as_str).collect(),
        other => other.as_str().into_iter().collect(),
    }
}

fn object(part: &str, name: &str) -> Result<Map<String, Value>, RefusedToken> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(part.trim_end_matches('='));
    let object = bytes.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    object.ok_or_else(|| RefusedToken::new(format!("its {name} is not a JSON object in base64url")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(100_000);

    fn token(header: &str, claims: &str, signature: &str) -> Secret {
        let part = |text: &str| BASE64_URL_SAFE_NO_PAD.encode(text);
        format!("{}.{}.{}", part(header), part(claims), part(signature)).into()
    }

    fn unsigned(rules: &BearerRules, claims: &str) -> Result<BearerIdentity, RefusedToken> {
        rules.check(NOW, &token(r#"{"alg":"none"}"#, claims, ""), |_| panic!("there is no signature"))
    }

    #[track_caller]
    fn check_refused(result: Result<BearerIdentity, RefusedToken>, reason: &str) {
        assert_eq!(result.unwrap_err().reason, reason);
    }

    #[test]
    fn token_is_valid_until_it_expires() {
        let rules = BearerRules::default();
        let identity = unsigned(&rules, r#"{"sub":"alice","exp":100.5}"#).unwrap();
        assert_eq!(
            identity,
            BearerIdentity { principal: Principal::user("alice"), expires: Timestamp(100_500) }
        );
        check_refused(unsigned(&rules, r#"{"sub":"alice","exp":100}"#), "it has expired");
        check_refused(unsigned(&rules, r#"{"sub":"alice"}"#), "it has no claim \"exp\"");
        check_refused(unsigned(&rules, r#"{"exp":101}"#), "it has no claim \"sub\"");
        check_refused(unsigned(&rules, r#"{"sub":"a","exp":102,"iat":101}"#), "it is not valid yet");
        check_refused(unsigned(&rules, r#"{"sub":"a","exp":"1"}"#), "its claim \"exp\" is not a number");
        let tolerant = BearerRules { clock_skew_ms: 1000, ..rules };
        assert!(unsigned(&tolerant, r#"{"sub":"alice","exp":99.5,"iat":90}"#).is_ok());
    }

    #[test]
    fn groups_come_from_the_named_claim() {
        let groups = |claim: Option<&str>, rest: &str| {
            let rules = BearerRules { groups_claim: claim.map(str::to_owned), ..BearerRules::default() };
            let identity = unsigned(&rules, &format!(r#"{{"sub":"ann","exp":101,{rest}}}"#)).unwrap();
            identity.principal.groups().map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(groups(Some("groups"), r#""groups":["a","b"]"#), ["Group:a", "Group:b"]);
        assert_eq!(groups(Some("realm.roles"), r#""realm":{"roles":["a"]}"#), ["Group:a"]);
        assert!(groups(None, r#""groups":["a"]"#).is_empty());
        let rules = BearerRules { groups_claim: Some("groups".to_owned()), ..BearerRules::default() };
        assert!(unsigned(&rules, r#"{"sub":"ann","exp":101,"_claim_names":{"groups":"src1"}}"#).is_err());
    }

    #[test]
    fn signature_is_required_and_checked() {
        let rules = BearerRules { is_signed: true, ..BearerRules::default() };
        let claims = r#"{"sub":"alice","exp":101,"iat":99}"#;
        let signed = token(r#"{"alg":"RS256","kid":"k"}"#, claims, "signature");
        let genuine = rules.check(NOW, &signed, |signature| {
            (signature.algorithm, signature.key_id, signature.signature) == ("RS256", Some("k"), b"signature")
                && signed.expose().as_bytes().starts_with(signature.message)
        });
        assert_eq!(genuine.unwrap().principal.name(), "alice");
        check_refused(rules.check(NOW, &signed, |_| false), "its signature is wrong");
        for forged in ["none", "None"] {
            let forged = token(&format!("{{\"alg\":\"{forged}\"}}"), claims, "x");
            check_refused(rules.check(NOW, &forged, |_| true), "it is not signed");
        }
        let unexpected = BearerRules::default().check(NOW, &signed, |_| true);
        check_refused(unexpected, "it is signed, and no key is available to verify it");
    }

    #[test]
    fn signed_tokens_hold_between_nbf_and_exp() {
        let rules = BearerRules { is_signed: true, clock_skew_ms: 30_000, ..BearerRules::default() };
        let check =
            |claims: &str| rules.check(NOW, &token(r#"{"alg":"RS256"}"#, claims, "x"), |_| true).map(|_| ());
        assert_eq!(check(r#"{"sub":"a","exp":999,"iat":200}"#), Ok(()));
        assert_eq!(check(r#"{"sub":"a","exp":999,"iat":200,"nbf":130}"#), Ok(()));
        let early = check(r#"{"sub":"a","exp":999,"iat":100,"nbf":131}"#).unwrap_err();
        assert_eq!(early.reason, "it is not valid yet");
        let expired = check(r#"{"sub":"a","exp":199,"iat":200}"#).unwrap_err();
        assert_eq!(expired.reason, "it was already expired when it was issued");
    }

    #[test]
    fn token_for_unlisted_audience_is_refused() {
        let rules = BearerRules { is_signed: true, ..BearerRules::default() };
        let claims = r#"{"sub":"a","exp":101,"iat":99,"aud":["kafka","b"]}"#;
        check_refused(
            rules.check(NOW, &token(r#"{"alg":"RS256"}"#, claims, "x"), |_| true),
            "it is for the audience \"kafka, b\", but sasl.oauthbearer.expected.audience is not set",
        );
    }

    #[test]
    fn unverified_audience_counts_only_without_expected_ones() {
        let accepts = |audiences: Vec<String>| {
            let rules = BearerRules {
                is_signed: true,
                allows_unverified_audience: true,
                audiences,
                ..BearerRules::default()
            };
            let claims = r#"{"sub":"a","exp":101,"iat":99,"aud":"other"}"#;
            rules.check(NOW, &token(r#"{"alg":"RS256"}"#, claims, "x"), |_| true).is_ok()
        };
        assert!(accepts(Vec::new()));
        assert!(!accepts(vec!["kafka".to_owned()]));
    }

    #[test]
    fn signed_tokens_check_issuer_and_audience() {
        let check = |audiences: &[&str], issuer: Option<&str>, claims: &str| {
            let rules = BearerRules {
                is_signed: true,
                audiences: audiences.iter().map(|&audience| audience.to_owned()).collect(),
                issuer: issuer.map(str::to_owned),
                ..BearerRules::default()
            };
            let claims = format!("{{\"sub\":\"a\",\"exp\":101,\"iat\":99{claims}}}");
            rules.check(NOW, &token(r#"{"alg":"RS256"}"#, &claims, "x"), |_| true).is_ok()
        };
        assert!(check(&[], None, ""));
        assert!(check(&["kafka", "b"], Some("idp"), r#","aud":["x","kafka"],"iss":"idp""#));
        assert!(!check(&["kafka"], None, ""));
        assert!(!check(&[], None, r#","aud":"kafka""#));
        assert!(!check(&[], Some("idp"), r#","iss":"other""#));
    }

    #[test]
    fn missing_scope_is_reported() {
        let rules = BearerRules {
            required_scope: vec!["read".to_owned(), "write".to_owned()],
            ..BearerRules::default()
        };
        assert!(unsigned(&rules, r#"{"sub":"a","exp":101,"scope":"write read"}"#).is_ok());
        assert!(unsigned(&rules, r#"{"sub":"a","exp":101,"scope":["write","read"]}"#).is_ok());
        let refused = unsigned(&rules, r#"{"sub":"a","exp":101,"scope":"read"}"#).unwrap_err();
        assert_eq!(
            refused.rejection.to_json(),
            r#"{"status":"insufficient_scope", "scope":"[read, write]"}"#
        );
    }

    #[test]
    fn malformed_tokens_are_refused() {
        for text in ["", "a", "a.b", "a.b.c", "e30.e30.", "W10.e30.", "e30.W10."] {
            assert!(BearerRules::default().check(NOW, &text.into(), |_| true).is_err(), "{text}");
        }
    }
}
