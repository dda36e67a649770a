//! Company logins, groups, the audit log, limits of teams and keys for secrets. Kafka has none of these keys.

use ottla_sasl::Secret;

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Company logins, groups, the audit log, limits of teams and keys for secrets.
    pub struct CompanyConfig {
        /// Comma-separated list of LDAP servers, each as `ldaps://HOST` or `ldap://HOST`. If it is empty, LDAP is disabled.
        ldap_urls: Vec<String> = Key::list("ottla.ldap.urls", "").internal(),
        /// Whether connections to `ldap://` servers must be upgraded with StartTLS. If `false`, passwords are sent unencrypted.
        ldap_starttls: bool = Key::boolean("ottla.ldap.starttls", true).internal(),
        /// A PEM file with the CA certificates that verify the LDAP servers. If it is not set, the system's CA certificates are used.
        ldap_ca_file: Option<String> = Key::optional(Type::String, "ottla.ldap.ca.file").internal(),
        /// The distinguished name (DN) with which nodes bind to the LDAP directory for searches. If it is not set, nodes search anonymously.
        ldap_bind_dn: Option<String> = Key::optional(Type::String, "ottla.ldap.bind.dn").internal(),
        /// The password for `ottla.ldap.bind.dn`.
        ldap_bind_password: Option<Secret> = Key::optional(Type::Password, "ottla.ldap.bind.password").internal(),
        /// The base DN under which nodes search for LDAP users, such as `ou=people,dc=example`.
        ldap_user_base: Option<String> = Key::optional(Type::String, "ottla.ldap.user.base").internal(),
        /// The LDAP search filter that selects the users who may log in.
        ldap_user_filter: String = Key::string("ottla.ldap.user.filter", "(objectClass=person)").internal(),
        /// The LDAP attribute that contains the user name. For Active Directory, use `sAMAccountName`.
        ldap_user_attribute: String = Key::string("ottla.ldap.user.attribute", "uid").internal(),
        /// Whether users can log in with their LDAP passwords, both through SASL `PLAIN` and at the ports of the built-in services.
        ldap_passwords: bool = Key::boolean("ottla.ldap.passwords", true).internal(),
        /// The base DN under which nodes search for LDAP groups. If it is not set, LDAP groups are not used.
        ldap_group_base: Option<String> = Key::optional(Type::String, "ottla.ldap.group.base").internal(),
        /// The LDAP search filter that selects groups.
        ldap_group_filter: String =
            Key::string("ottla.ldap.group.filter", "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup)(objectClass=group))")
            .internal(),
        /// The LDAP attribute that contains the name of a group.
        ldap_group_attribute: String = Key::string("ottla.ldap.group.attribute", "cn").internal(),
        /// Interval in milliseconds at which a node reloads the LDAP groups used in ACLs and checks that users still exist and are not disabled.
        ldap_refresh_ms: i64 = Key::long("ottla.ldap.refresh.ms", 20_000).at_least(100).internal(),
        /// Timeout in milliseconds for connecting to an LDAP server and for each LDAP request.
        ldap_timeout_ms: i64 = Key::long("ottla.ldap.timeout.ms", 5000).at_least(100).internal(),
        /// Names of cluster users and super users that may also log in through LDAP, Kerberos or tokens. `*` allows this for all users except super
        /// users, inter-broker users, the users of incoming webhooks and `ANONYMOUS`.
        identity_shared_users: Vec<String> = Key::list("ottla.identity.shared.users", "").internal(),
        /// User names that are reserved for the cluster's own users although they have no password in the cluster, such as the names in client
        /// certificates.
        identity_local_users: Vec<String> = Key::list("ottla.identity.local.users", "").internal(),
        /// Names of deleted or renamed LDAP accounts that a new account may reuse, thereby inheriting their ACLs and jobs; `*` allows all names. You
        /// can set it for the whole cluster with `ottla configs`.
        identity_reused_names: Vec<String> = Key::list("ottla.identity.reused.names", "").cluster_wide().internal(),
        /// The token claim that lists the user's groups, such as `groups` or `realm_access.roles`. If it is not set, groups in tokens are ignored.
        groups_claim: Option<String> = Key::optional(Type::String, "ottla.groups.claim").internal(),
        /// The issuer URL of the OpenID Connect provider for single sign-on (SSO) to the console. If it is not set, SSO is disabled.
        console_oidc_issuer: Option<String> = Key::optional(Type::String, "ottla.console.oidc.issuer").internal(),
        /// The client ID of the console at the OpenID Connect provider.
        console_oidc_client_id: Option<String> = Key::optional(Type::String, "ottla.console.oidc.client.id").internal(),
        /// The client secret of the console at the OpenID Connect provider. If it is not set, the console acts as a public client.
        console_oidc_client_secret: Option<Secret> = Key::optional(Type::Password, "ottla.console.oidc.client.secret").internal(),
        /// The scopes that the console requests from the OpenID Connect provider.
        console_oidc_scope: String = Key::string("ottla.console.oidc.scope", "openid").internal(),
        /// The ID token claim that contains the user name. Choose a claim whose value users cannot change themselves.
        console_oidc_user_claim: String = Key::string("ottla.console.oidc.user.claim", "sub").internal(),
        /// The public URL of the console, such as `https://kafka.example`, to which browsers return after OpenID Connect sign-in. If it is not set, the
        /// console uses the address that the browser requested.
        console_oidc_console_url: Option<String> = Key::optional(Type::String, "ottla.console.oidc.console.url").internal(),
        /// A PEM file with the CA certificates that verify the OpenID Connect provider. If it is not set, the system's CA certificates are used.
        console_oidc_ca_file: Option<String> = Key::optional(Type::String, "ottla.console.oidc.ca.file").internal(),
        /// Whether the node records logins, denied requests and changes in the audit log, the topic `_ottla_audit`, which no user can modify. Auditing
        /// requires an authorizer.
        audit_enable: bool = Key::boolean("ottla.audit.enable", false).internal(),
        /// The topics whose reads are recorded in the audit log, such as `cards,hr.*`. Include `connect-configs` to also record reads of connector
        /// settings.
        audit_reads: Vec<String> = Key::list("ottla.audit.reads", "").internal(),
        /// Time in milliseconds that the audit log keeps its events. -1 means no time limit.
        audit_retention_ms: i64 = Key::long("ottla.audit.retention.ms", 400 * 86_400_000).at_least(-1).internal(),
        /// Limits the total number of partitions of topics with a given name prefix, such as `payments.:100,shop.:20`. Set it for the whole cluster
        /// with `ottla team` or `ottla configs`.
        limit_partitions: String = Key::string(PARTITION_LIMITS, "").prefix_limits().cluster_wide().internal(),
        /// Limits the total bytes that topics with a given name prefix may store on each broker, as a comma-separated list of `PREFIX:BYTES`. Above the
        /// limit, the broker rejects new records for these topics.
        limit_bytes: String = Key::string(BYTE_LIMITS, "").prefix_limits().cluster_wide().internal(),
        /// The key file, created by `ottla secrets`, with which the node encrypts the settings of connectors and webhooks. If it is set, the node also
        /// makes its directories inaccessible to other operating system users.
        secrets_key_file: Option<String> = Key::optional(Type::String, "ottla.secrets.key.file").internal(),
    }
}

impl CompanyConfig {
    /// Whether users come from a directory or from SSO. Otherwise all logins with one name are one user, as in Apache Kafka.
    pub const fn separates_logins(&self) -> bool {
        !self.ldap_urls.is_empty() || self.console_oidc_issuer.is_some() || self.groups_claim.is_some()
    }
}

/// The key with the most partitions for prefixes.
pub const PARTITION_LIMITS: &str = "ottla.limit.partitions";

/// The key with the most bytes for prefixes.
pub const BYTE_LIMITS: &str = "ottla.limit.bytes";

/// The prefixes and limits in a value of these keys; none for a malformed pair.
pub fn prefix_limits(value: &str) -> impl Iterator<Item = Option<(&str, u64)>> {
    value.split(',').map(str::trim).filter(|pair| !pair.is_empty()).map(|pair| {
        let (prefix, limit) = pair.split_once(':')?;
        Some((prefix.trim(), limit.trim().parse().ok()?)).filter(|(prefix, _)| !prefix.is_empty())
    })
}
