//! TLS. Listeners override these keys under `listener.name.LISTENER.`.

use ottla_sasl::Secret;

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// TLS. Listeners override these keys under `listener.name.LISTENER.`.
    pub struct SslConfig {
        /// Whether clients must present a TLS certificate (`required`), may present one (`requested`), or are
        /// not asked for one (`none`).
        ssl_client_auth: String = Key::string("ssl.client.auth", "none")
            .one_of(&["required", "requested", "none"])
            .per_broker(),

        /// The TLS version with which Java creates its TLS context.
        ssl_protocol: String = Key::string("ssl.protocol", "TLSv1.3").per_broker().without_effect(),

        /// The name of the Java security provider for TLS. It is accepted for compatibility.
        ssl_provider: Option<String> = Key::optional(Type::String, "ssl.provider").per_broker().without_effect(),

        /// Comma-separated list of enabled TLS cipher suites. If it is empty, all available cipher suites are
        /// enabled.
        ssl_cipher_suites: Vec<String> = Key::list("ssl.cipher.suites", "").distinct().per_broker(),

        /// Comma-separated list of enabled TLS versions.
        ssl_enabled_protocols: Vec<String> = Key::list("ssl.enabled.protocols", "TLSv1.2,TLSv1.3")
            .distinct()
            .per_broker(),

        /// Format of the key store: JKS, PKCS12 or PEM.
        ssl_keystore_type: String = Key::string("ssl.keystore.type", "JKS").per_broker(),

        /// The path of the key store file, which contains the node's certificate and private key.
        ssl_keystore_location: Option<String> = Key::optional(Type::String, "ssl.keystore.location")
            .per_broker(),

        /// Password of the key store.
        ssl_keystore_password: Option<Secret> = Key::optional(Type::Password, "ssl.keystore.password")
            .per_broker(),

        /// The password of the private key in the key store.
        ssl_key_password: Option<Secret> = Key::optional(Type::Password, "ssl.key.password").per_broker(),

        /// The node's private key as PEM text, as an alternative to a key store file.
        ssl_keystore_key: Option<Secret> = Key::optional(Type::Password, "ssl.keystore.key").per_broker(),

        /// The node's certificate chain as PEM text, as an alternative to a key store file.
        ssl_keystore_certificate_chain: Option<Secret> =
            Key::optional(Type::Password, "ssl.keystore.certificate.chain")
            .per_broker(),

        /// Format of the trust store: JKS, PKCS12 or PEM.
        ssl_truststore_type: String = Key::string("ssl.truststore.type", "JKS").per_broker(),

        /// The path of the trust store file, which contains the certificates that the node trusts.
        ssl_truststore_location: Option<String> = Key::optional(Type::String, "ssl.truststore.location")
            .per_broker(),

        /// The password of the trust store. If it is not set, the node does not check the integrity of the
        /// trust store.
        ssl_truststore_password: Option<Secret> = Key::optional(Type::Password, "ssl.truststore.password")
            .per_broker(),

        /// The trusted certificates as PEM text, as an alternative to a trust store file.
        ssl_truststore_certificates: Option<Secret> =
            Key::optional(Type::Password, "ssl.truststore.certificates")
            .per_broker(),

        /// The algorithm of Java's key manager. It is accepted for compatibility.
        ssl_keymanager_algorithm: String = Key::string("ssl.keymanager.algorithm", "SunX509").per_broker().without_effect(),

        /// The algorithm of Java's trust manager. It is accepted for compatibility.
        ssl_trustmanager_algorithm: String = Key::string("ssl.trustmanager.algorithm", "PKIX").per_broker().without_effect(),

        /// How the node verifies that a server's certificate matches the server's host name. An empty value
        /// disables the check.
        ssl_endpoint_identification_algorithm: String =
            Key::string("ssl.endpoint.identification.algorithm", "https")
            .low()
            .per_broker(),

        /// The Java random number generator for TLS. It is accepted for compatibility.
        ssl_secure_random_implementation: Option<String> =
            Key::optional(Type::String, "ssl.secure.random.implementation")
            .low()
            .per_broker().without_effect(),

        /// The Java class that creates TLS engines.
        ssl_engine_factory_class: Option<String> = Key::optional(Type::Class, "ssl.engine.factory.class")
            .low()
            .per_broker().without_effect(),

        /// Rules that map the distinguished name of a client certificate to a user name. The first matching
        /// rule applies.
        ssl_principal_mapping_rules: String = Key::string("ssl.principal.mapping.rules", "DEFAULT").low(),

        /// Whether the certificate in an updated key store may have a different distinguished name than the
        /// previous certificate.
        ssl_allow_dn_changes: bool = Key::boolean("ssl.allow.dn.changes", false).low().without_effect(),

        /// Whether the certificate in an updated key store may have different subject alternative names than
        /// the previous certificate.
        ssl_allow_san_changes: bool = Key::boolean("ssl.allow.san.changes", false).low().without_effect(),
    }
}
