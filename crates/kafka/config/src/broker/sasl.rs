//! SASL: mechanisms, Kerberos, logins. Listeners override most keys with the prefix `listener.name.LISTENER.`, some
//! also for a mechanism.

use ottla_sasl::Secret;

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// SASL: mechanisms, Kerberos, logins. Listeners override most keys with the prefix `listener.name.LISTENER.`, some
    /// also for a mechanism.
    pub struct SaslConfig {
        /// The class that determines the principal of a connection.
        principal_builder_class: String =
            Key::class("principal.builder.class", "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")
            .per_broker().without_effect(),

        /// Maximum time in milliseconds before a SASL connection must re-authenticate (KIP-368). 0 means no
        /// limit.
        connections_max_reauth_ms: i64 = Key::long("connections.max.reauth.ms", 0),

        /// Maximum size in bytes of a message that the node accepts during SASL authentication.
        sasl_server_max_receive_size: i32 = Key::int("sasl.server.max.receive.size", 524_288),

        /// Comma-separated list of the SASL mechanisms that a listener accepts.
        sasl_enabled_mechanisms: Vec<String> = Key::list("sasl.enabled.mechanisms", "GSSAPI")
            .distinct()
            .per_broker(),

        /// The SASL mechanism for connections between brokers. It must be listed in `sasl.enabled.mechanisms`.
        sasl_mechanism_inter_broker_protocol: String =
            Key::string("sasl.mechanism.inter.broker.protocol", "GSSAPI")
            .per_broker(),

        /// The login modules and their options, in the syntax of a JAAS configuration entry.
        sasl_jaas_config: Option<Secret> = Key::optional(Type::Password, "sasl.jaas.config").per_broker()
            .without_effect_since("set listener.name.LISTENER.MECHANISM.sasl.jaas.config for each listener and mechanism instead"),

        /// The class that handles SASL callbacks when the node authenticates a client.
        sasl_server_callback_handler_class: Option<String> =
            Key::optional(Type::Class, "sasl.server.callback.handler.class").without_effect(),

        /// The class that handles SASL callbacks when the node acts as a client.
        sasl_client_callback_handler_class: Option<String> =
            Key::optional(Type::Class, "sasl.client.callback.handler.class").without_effect(),

        /// The class that performs the SASL login.
        sasl_login_class: Option<String> = Key::optional(Type::Class, "sasl.login.class").without_effect(),

        /// The class that handles callbacks during a SASL login.
        sasl_login_callback_handler_class: Option<String> =
            Key::optional(Type::Class, "sasl.login.callback.handler.class").without_effect(),

        /// The service name in the Kerberos principal of the brokers.
        sasl_kerberos_service_name: Option<String> = Key::optional(Type::String, "sasl.kerberos.service.name")
            .per_broker(),

        /// The path of the Kerberos `kinit` command.
        sasl_kerberos_kinit_cmd: String = Key::string("sasl.kerberos.kinit.cmd", "/usr/bin/kinit")
            .per_broker().without_effect(),

        /// The fraction of a Kerberos ticket's lifetime after which the ticket is renewed.
        sasl_kerberos_ticket_renew_window_factor: f64 =
            Key::double("sasl.kerberos.ticket.renew.window.factor", 0.8)
            .per_broker().without_effect(),

        /// The random fraction by which the renewal time of a Kerberos ticket varies.
        sasl_kerberos_ticket_renew_jitter: f64 = Key::double("sasl.kerberos.ticket.renew.jitter", 0.05)
            .per_broker().without_effect(),

        /// Minimum time in milliseconds between attempts to renew a Kerberos ticket.
        sasl_kerberos_min_time_before_relogin: i64 =
            Key::long("sasl.kerberos.min.time.before.relogin", 60_000)
            .per_broker().without_effect(),

        /// Rules that map Kerberos principals to user names; the first matching rule applies. `DEFAULT` uses
        /// the part of the principal before the realm.
        sasl_kerberos_principal_to_local_rules: Vec<String> =
            Key::list("sasl.kerberos.principal.to.local.rules", "DEFAULT")
            .distinct()
            .per_broker(),

        /// The fraction of a login token's lifetime after which the token is refreshed.
        sasl_login_refresh_window_factor: f64 = Key::double("sasl.login.refresh.window.factor", 0.8)
            .per_broker().without_effect(),

        /// The random fraction by which the refresh time of a login token varies.
        sasl_login_refresh_window_jitter: f64 = Key::double("sasl.login.refresh.window.jitter", 0.05)
            .per_broker().without_effect(),

        /// Minimum time in seconds between refreshes of a login token.
        sasl_login_refresh_min_period_seconds: i16 = Key::short("sasl.login.refresh.min.period.seconds", 60)
            .per_broker().without_effect(),

        /// How many seconds before its expiry a login token is refreshed.
        sasl_login_refresh_buffer_seconds: i16 = Key::short("sasl.login.refresh.buffer.seconds", 300)
            .per_broker().without_effect(),

        /// Timeout in milliseconds for connecting to the OAuth provider during an OAUTHBEARER login.
        sasl_login_connect_timeout_ms: Option<i32> = Key::optional(Type::Int, "sasl.login.connect.timeout.ms")
            .low().without_effect(),

        /// Timeout in milliseconds for reading a response from the OAuth provider during an OAUTHBEARER login.
        sasl_login_read_timeout_ms: Option<i32> = Key::optional(Type::Int, "sasl.login.read.timeout.ms")
            .low().without_effect(),

        /// Time in milliseconds before the first retry of a failed login to the OAuth provider.
        sasl_login_retry_backoff_ms: i64 = Key::long("sasl.login.retry.backoff.ms", 100).low().without_effect(),

        /// Maximum time in milliseconds between retries of a failed login to the OAuth provider.
        sasl_login_retry_backoff_max_ms: i64 = Key::long("sasl.login.retry.backoff.max.ms", 10_000).low().without_effect(),
    }
}
