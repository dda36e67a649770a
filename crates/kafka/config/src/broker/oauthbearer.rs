//! OAUTHBEARER: requesting and validating tokens.

use ottla_sasl::Secret;

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// OAUTHBEARER: requesting and validating tokens.
    pub struct OAuthBearerConfig {
        /// The name of the claim that contains the scope of an OAuth token.
        sasl_oauthbearer_scope_claim_name: String = Key::string("sasl.oauthbearer.scope.claim.name", "scope")
            .low(),

        /// The name of the claim that contains the subject of an OAuth token.
        sasl_oauthbearer_sub_claim_name: String = Key::string("sasl.oauthbearer.sub.claim.name", "sub").low(),

        /// The URL at which the OAuth provider issues tokens.
        sasl_oauthbearer_token_endpoint_url: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.token.endpoint.url")
            .without_effect(),

        /// The URL or file of the OAuth provider's signing keys (JWKS), with which the node verifies tokens.
        sasl_oauthbearer_jwks_endpoint_url: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.jwks.endpoint.url"),

        /// Interval in milliseconds at which the node reloads the OAuth provider's signing keys (JWKS).
        sasl_oauthbearer_jwks_endpoint_refresh_ms: i64 =
            Key::long("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000)
            .low(),

        /// Time in milliseconds before the first retry when the OAuth provider's signing keys (JWKS) cannot be
        /// fetched.
        sasl_oauthbearer_jwks_endpoint_retry_backoff_ms: i64 =
            Key::long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100)
            .low(),

        /// Maximum time in milliseconds between retries when the OAuth provider's signing keys (JWKS) cannot be
        /// fetched.
        sasl_oauthbearer_jwks_endpoint_retry_backoff_max_ms: i64 =
            Key::long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000)
            .low(),

        /// The difference in seconds that the broker tolerates between its own clock and the OAuth provider's
        /// clock.
        sasl_oauthbearer_clock_skew_seconds: i32 = Key::int("sasl.oauthbearer.clock.skew.seconds", 30).low(),

        /// Comma-separated list of accepted audiences, of which an OAuth token must contain at least one. If it
        /// is empty, only tokens without an audience are accepted.
        sasl_oauthbearer_expected_audience: Vec<String> = Key::list("sasl.oauthbearer.expected.audience", "")
            .distinct()
            .high(),

        /// The issuer that an OAuth token must have. If it is not set, tokens of any issuer are accepted.
        sasl_oauthbearer_expected_issuer: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.expected.issuer")
            .high(),

        /// Whether tokens for any audience are accepted if `sasl.oauthbearer.expected.audience` is empty.
        sasl_oauthbearer_allow_unverified_audience: bool =
            Key::boolean("sasl.oauthbearer.allow.unverified.audience", false),

        /// Set this to `true` to confirm that `sasl.oauthbearer.expected.issuer` is intentionally not set. If
        /// neither setting is present, Ottla logs a warning, and Apache Kafka 4.4 does not start.
        sasl_oauthbearer_allow_unverified_issuer: bool =
            Key::boolean("sasl.oauthbearer.allow.unverified.issuer", false),

        /// The class that requests OAuth tokens.
        sasl_oauthbearer_jwt_retriever_class: String =
            Key::class("sasl.oauthbearer.jwt.retriever.class", "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever")
            .without_effect(),

        /// The class that validates OAuth tokens.
        sasl_oauthbearer_jwt_validator_class: String =
            Key::class("sasl.oauthbearer.jwt.validator.class", "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator")
            .without_effect(),

        /// The scope that the node asks for when it requests an OAuth token.
        sasl_oauthbearer_scope: Option<String> = Key::optional(Type::String, "sasl.oauthbearer.scope")
            .without_effect(),

        /// The client ID for the OAuth client credentials grant.
        sasl_oauthbearer_client_credentials_client_id: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.client.credentials.client.id")
            .without_effect(),

        /// The client secret for the OAuth client credentials grant.
        sasl_oauthbearer_client_credentials_client_secret: Option<Secret> =
            Key::optional(Type::Password, "sasl.oauthbearer.client.credentials.client.secret")
            .without_effect(),

        /// The algorithm that signs the JWT assertion with which the node requests an OAuth token.
        sasl_oauthbearer_assertion_algorithm: String =
            Key::string("sasl.oauthbearer.assertion.algorithm", "RS256")
            .one_of_ignoring_case(&["ES256", "RS256"])
            .without_effect(),

        /// The audience (`aud` claim) of the JWT assertion with which the node requests an OAuth token.
        sasl_oauthbearer_assertion_claim_aud: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.claim.aud")
            .without_effect(),

        /// The lifetime in seconds of the JWT assertion with which the node requests an OAuth token.
        sasl_oauthbearer_assertion_claim_exp_seconds: i32 =
            Key::int("sasl.oauthbearer.assertion.claim.exp.seconds", 300)
            .between(0, 86_400)
            .low()
            .without_effect(),

        /// The issuer (`iss` claim) of the JWT assertion with which the node requests an OAuth token.
        sasl_oauthbearer_assertion_claim_iss: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.claim.iss")
            .without_effect(),

        /// Whether the JWT assertion with which the node requests an OAuth token includes a unique ID (`jti`
        /// claim).
        sasl_oauthbearer_assertion_claim_jti_include: bool =
            Key::boolean("sasl.oauthbearer.assertion.claim.jti.include", false)
            .without_effect(),

        /// How many seconds before its creation a JWT assertion becomes valid (`nbf` claim).
        sasl_oauthbearer_assertion_claim_nbf_seconds: i32 =
            Key::int("sasl.oauthbearer.assertion.claim.nbf.seconds", 60)
            .between(0, 3600)
            .low()
            .without_effect(),

        /// The subject (`sub` claim) of the JWT assertion with which the node requests an OAuth token.
        sasl_oauthbearer_assertion_claim_sub: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.claim.sub")
            .without_effect(),

        /// A file that contains a ready-made JWT assertion, which the node uses instead of generating one.
        sasl_oauthbearer_assertion_file: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.file")
            .without_effect(),

        /// The file that contains the private key for signing JWT assertions.
        sasl_oauthbearer_assertion_private_key_file: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.private.key.file")
            .without_effect(),

        /// The passphrase of the private key for signing JWT assertions.
        sasl_oauthbearer_assertion_private_key_passphrase: Option<Secret> =
            Key::optional(Type::Password, "sasl.oauthbearer.assertion.private.key.passphrase")
            .without_effect(),

        /// A JSON file with additional claims and headers for JWT assertions.
        sasl_oauthbearer_assertion_template_file: Option<String> =
            Key::optional(Type::String, "sasl.oauthbearer.assertion.template.file")
            .without_effect(),
    }
}
