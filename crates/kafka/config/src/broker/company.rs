//! Company logins, groups, the audit log, limits of teams and keys for secrets. Kafka has none of these keys.

use ottla_sasl::Secret;

use crate::key::{Key, Type};
use crate::section::section;

section! {
    /// Company logins, groups, the audit log, limits of teams and keys for secrets.
    pub struct CompanyConfig {
        /// Servers of an LDAP directory, as `ldaps://HOST` or `ldap://HOST`, separated by commas. Empty: there is none.
        ldap_urls: Vec<String> = Key::list("ottla.ldap.urls", "").internal(),
        /// Whether a connection to `ldap://` must switch to TLS. Without that, passwords go over the network as they are.
        ldap_starttls: bool = Key::boolean("ottla.ldap.starttls", true).internal(),
        /// A PEM file with the authorities of the directory's servers. Not set: those of the machine.
        ldap_ca_file: Option<String> = Key::optional(Type::String, "ottla.ldap.ca.file").internal(),
        /// The name as which nodes search the directory. Not set: they search anonymously.
        ldap_bind_dn: Option<String> = Key::optional(Type::String, "ottla.ldap.bind.dn").internal(),
        /// The password of that name.
        ldap_bind_password: Option<Secret> = Key::optional(Type::Password, "ottla.ldap.bind.password").internal(),
        /// The entry below which the users are, such as `ou=people,dc=example`.
        ldap_user_base: Option<String> = Key::optional(Type::String, "ottla.ldap.user.base").internal(),
        /// The filter for users that may log in.
        ldap_user_filter: String = Key::string("ottla.ldap.user.filter", "(objectClass=person)").internal(),
        /// The attribute with a user's name; `sAMAccountName` in Active Directory.
        ldap_user_attribute: String = Key::string("ottla.ldap.user.attribute", "uid").internal(),
        /// Whether the directory's passwords count, for `PLAIN` and at the ports of the services.
        ldap_passwords: bool = Key::boolean("ottla.ldap.passwords", true).internal(),
        /// The entry below which the groups are. Not set: the directory's groups do not count.
        ldap_group_base: Option<String> = Key::optional(Type::String, "ottla.ldap.group.base").internal(),
        /// The filter for groups.
        ldap_group_filter: String =
            Key::string("ottla.ldap.group.filter", "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup)(objectClass=group))")
            .internal(),
        /// The attribute with a group's name.
        ldap_group_attribute: String = Key::string("ottla.ldap.group.attribute", "cn").internal(),
        /// How often a node reads the groups that ACLs name, and checks that users still exist and are not disabled.
        ldap_refresh_ms: i64 = Key::long("ottla.ldap.refresh.ms", 20_000).at_least(100).internal(),
        /// How long a connection to the directory, or a request, may take.
        ldap_timeout_ms: i64 = Key::long("ottla.ldap.timeout.ms", 5000).at_least(100).internal(),
        /// Users of the cluster, and super users, whose names the directory, Kerberos and tokens may use, too; `*` for all but super users.
        identity_shared_users: Vec<String> = Key::list("ottla.identity.shared.users", "").internal(),
        /// Names that belong to the cluster although they have no password there, such as those of client certificates.
        identity_local_users: Vec<String> = Key::list("ottla.identity.local.users", "").internal(),
        /// Names of deleted or renamed accounts that new accounts of the directory may take, with their ACLs and jobs; `*` for all. It can be
        /// set for the whole cluster by `ottla configs`.
        identity_reused_names: Vec<String> = Key::list("ottla.identity.reused.names", "").cluster_wide().internal(),
        /// The claim of tokens that lists their user's groups, such as `groups` or `realm_access.roles`. Not set: tokens name none.
        groups_claim: Option<String> = Key::optional(Type::String, "ottla.groups.claim").internal(),
        /// The OpenID Connect provider at which users sign in to the console, by its issuer. Not set: there is none.
        console_oidc_issuer: Option<String> = Key::optional(Type::String, "ottla.console.oidc.issuer").internal(),
        /// The console's client id at that provider.
        console_oidc_client_id: Option<String> = Key::optional(Type::String, "ottla.console.oidc.client.id").internal(),
        /// Its secret. Not set: the client is a public one.
        console_oidc_client_secret: Option<Secret> = Key::optional(Type::Password, "ottla.console.oidc.client.secret").internal(),
        /// The scopes that the console asks for.
        console_oidc_scope: String = Key::string("ottla.console.oidc.scope", "openid").internal(),
        /// The claim of ID tokens that names the user. Users must not be able to choose its value.
        console_oidc_user_claim: String = Key::string("ottla.console.oidc.user.claim", "sub").internal(),
        /// The console's address for browsers, such as `https://kafka.example`. Not set: the one that the browser has called.
        console_oidc_console_url: Option<String> = Key::optional(Type::String, "ottla.console.oidc.console.url").internal(),
        /// A PEM file with the authorities of the provider. Not set: those of the machine.
        console_oidc_ca_file: Option<String> = Key::optional(Type::String, "ottla.console.oidc.ca.file").internal(),
        /// Whether logins, denials and changes are written to the topic `_ottla_audit`, which no user can change. It needs an authorizer.
        audit_enable: bool = Key::boolean("ottla.audit.enable", false).internal(),
        /// Topics whose reads are audited, such as `cards,hr.*`. With `connect-configs`, reads of connectors' settings are, too.
        audit_reads: Vec<String> = Key::list("ottla.audit.reads", "").internal(),
        /// How long the audit log keeps its events; -1 for ever.
        audit_retention_ms: i64 = Key::long("ottla.audit.retention.ms", 400 * 86_400_000).at_least(-1).internal(),
        /// The most partitions of all topics with a prefix, such as `payments.:100,shop.:20`. It is set for the whole cluster, by
        /// `ottla team` or `ottla configs`.
        limit_partitions: String = Key::string(PARTITION_LIMITS, "").prefix_limits().cluster_wide().internal(),
        /// The most bytes of all topics with a prefix on each broker, in the same form. Beyond them the broker refuses their records.
        limit_bytes: String = Key::string(BYTE_LIMITS, "").prefix_limits().cluster_wide().internal(),
        /// A file of `ottla secrets`, with the keys that encrypt the settings of connectors and webhooks. With it, the node also closes
        /// its directories to other users of the machine.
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
