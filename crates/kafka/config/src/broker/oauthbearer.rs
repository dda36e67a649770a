//! OAUTHBEARER: requesting and validating tokens.

use ottla_sasl::Secret;

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// OAUTHBEARER: requesting and validating tokens.
    pub struct OAuthBearerConfig {
        /// Claim of a token that contains its scope.
        sasl_oauthbearer_scope_claim_name: String = Key::string("sasl.oauthbearer.scope.claim.name", "scope")
            .low(),

        /// Claim of a token that contains its subject.
        sasl_oauthbearer_sub_claim_name: String = Key::string("sasl.oauthbearer.sub.claim.name", "sub").low(),

        /// URL of the provider that issues tokens.
        sasl_oauthbearer_token_endpoint_url: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.token.endpoint.url")
            .without_effect(),

        /// URL or file of the keys that sign tokens.
        sasl_oauthbearer_jwks_endpoint_url: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.jwks.endpoint.url"),

        /// Milliseconds between two refreshes of the keys.
        sasl_oauthbearer_jwks_endpoint_refresh_ms: i64 =
            Key::long("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)
            .low(),

        /// Milliseconds before the first retry after keys could not be fetched.
        sasl_oauthbearer_jwks_endpoint_retry_backoff_ms: i64 =
            Key::long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100)
            .low(),

        /// Maximum time in milliseconds before a retry after keys could not be fetched.
        sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms: i64 =
            Key::long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000)
            .low(),

        /// Tolerated difference in seconds between the clocks of provider and broker.
        sasl_oauthbearer_clock_skew_seconds: i32 = Key::int("sasl.oauthbearer.clock.skew.seconds", 30).low(),

        /// Accepted audiences, separated by commas; a token must have one of them. Empty: only tokens without an
        /// audience are accepted.
        sasl_oauthbearer_expected_audience: Vec<String> = Key::list("sasl.oauthbearer.expected.audience", "")
            .distinct()
            .high(),

        /// Required issuer of a token. Not set: any.
        sasl_oauthbearer_expected_issuer: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.expected.issuer")
            .high(),

        /// Whether tokens for any audience are accepted if `sasl.oauthbearer.expected.audience` is empty.
        sasl_oauthbearer_allow_unverified_audience: bool =
            Key::boolean("sasl.oauthbearer.allow.unverified.audience", false),

        /// Confirms that `sasl.oauthbearer.expected.issuer` is left out on purpose. Without one of the two keys a node warns,
        /// and Apache Kafka 4.4 does not start.
        sasl_oauthbearer_allow_unverified_issuer: bool =
            Key::boolean("sasl.oauthbearer.allow.unverified.issuer", false),

        /// Class that requests tokens.
        sasl_oauthbearer_jwt_retriever_class: String =
            Key::class("sasl.oauthbearer.jwt.retriever.class", "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever")
            .without_effect(),

        /// Class that validates tokens.
        sasl_oauthbearer_jwt_validator_class: String =
            Key::class("sasl.oauthbearer.jwt.validator.class", "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator")
            .without_effect(),

        /// Requested scope.
        sasl_oauthbearer_scope: Option<String> = Key::optional(Type::String, "sasl.oauthbearer.scope")
            .without_effect(),

        /// Client id of the client credentials grant.
        sasl_oauthbearer_client_credentials_client_id: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.client.credentials.client.id")
            .without_effect(),

        /// Secret of the client credentials grant.
        sasl_oauthbearer_client_credentials_client_secret: Option<Secret> =
            Key::optional(Type::Password, "sasl.oauthbearer.client.credentials.client.secret")
            .without_effect(),

        /// Algorithm that signs an assertion.
        sasl_oauthbearer_assertion_algorithm: String =
            Key::string("sasl.oauthbearer.assertion.algorithm", "RS256")
            .one_of_ignoring_case(&["ES256", "RS256"])
            .without_effect(),

        /// Audience of an assertion.
        sasl_oauthbearer_assertion_claim_aud: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.claim.aud")
            .without_effect(),

        /// Seconds for which an assertion is valid.
        sasl_oauthbearer_assertion_claim_exp_seconds: i32 =
            Key::int("sasl.oauthbearer.assertion.claim.exp.seconds", 300)
            .between(0, 86_400)
            .low()
            .without_effect(),

        /// Issuer of an assertion.
        sasl_oauthbearer_assertion_claim_iss: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.claim.iss")
            .without_effect(),

        /// Whether an assertion has a unique id.
        sasl_oauthbearer_assertion_claim_jti_include: bool =
            Key::boolean("sasl.oauthbearer.assertion.claim.jti.include", false)
            .without_effect(),

        /// Seconds before its creation from which on an assertion is valid.
        sasl_oauthbearer_assertion_claim_nbf_seconds: i32 =
            Key::int("sasl.oauthbearer.assertion.claim.nbf.seconds", 60)
            .between(0, 3600)
            .low()
            .without_effect(),

        /// Subject of an assertion.
        sasl_oauthbearer_assertion_claim_sub: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.claim.sub")
            .without_effect(),

        /// File with an assertion, instead of a generated one.
        sasl_oauthbearer_assertion_file: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.file")
            .without_effect(),

        /// File of the private key that signs assertions.
        sasl_oauthbearer_assertion_private_key_file: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.private.key.file")
            .without_effect(),

        /// Passphrase of the private key that signs assertions.
        sasl_oauthbearer_assertion_private_key_passphrase: Option<Secret> =
            Key::optional(Type::Password, "sasl.oauthbearer.assertion.private.key.passphrase")
            .without_effect(),

        /// File with further claims and headers of assertions, as JSON.
        sasl_oauthbearer_assertion_template_file: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.template.file")
            .without_effect(),
    }
}
