//! The keys of the YAML files.

use serde_json::{Value, json};

use crate::shape::Field;
use crate::shape::Shape::{self, Any, Boolean, Choice, Count, List, Mapping, Object, Secret, Setting, Text};
use crate::variables::Secrets;

/// A key at the top of a file, whose value lists objects of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "each is named after its key")]
pub enum Section {
    Topics,
    Schemas,
    Connectors,
    Pipelines,
    Webhooks,
    Boards,
    Teams,
    Acls,
    Quotas,
}

impl Section {
    /// All of them.
    pub const ALL: [Self; 9] = [
        Self::Topics,
        Self::Schemas,
        Self::Connectors,
        Self::Pipelines,
        Self::Webhooks,
        Self::Boards,
        Self::Teams,
        Self::Acls,
        Self::Quotas,
    ];

    /// Its key.
    pub const fn key(self) -> &'static str {
        self.field().name
    }

    pub(crate) const fn field(self) -> &'static Field {
        &SECTIONS[self as usize]
    }
}

/// The JSON Schema of all YAML files of a folder, for editors.
pub fn json_schema() -> Value {
    let properties: Value =
        PROJECT.iter().chain(&SECTIONS).map(|field| (field.name, field.json_schema())).collect();
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "A file for ottla apply",
        "type": "object",
        "properties": properties,
        "additionalProperties": false,
    })
}

/// The keys that only `ottla.yaml` has.
pub(crate) static PROJECT: [Field; 3] = [
    Field::optional(
        "name",
        Text,
        "The name of the project, which must be unique in the cluster. Allowed only in ottla.yaml.",
    ),
    Field::optional(
        "variables",
        Mapping(&Any),
        "The variables and their default values. Allowed only in ottla.yaml.",
    ),
    Field::optional(
        "environments",
        Mapping(&Mapping(&Any)),
        "The variable values that each environment overrides. Allowed only in ottla.yaml.",
    ),
];

static SECTIONS: [Field; 9] = [
    Field::optional("topics", List(&Object(TOPIC)), "Topics and their settings, including data contracts."),
    Field::optional("schemas", List(&Object(SCHEMA)), "Subjects of the schema registry."),
    Field::optional("connectors", List(&Object(CONNECTOR)), "Connectors."),
    Field::optional("pipelines", List(&Object(PIPELINE)), "Pipelines that replicate databases."),
    Field::optional("webhooks", List(&Object(WEBHOOK)), "Incoming and outgoing webhooks."),
    Field::optional("boards", List(&Object(BOARD)), "Boards (dashboards) of the console."),
    Field::optional("teams", List(&Object(TEAM)), "Teams, with their prefixes, members and limits."),
    Field::optional("acls", List(&Object(ACL)), "ACLs."),
    Field::optional("quotas", List(&Object(QUOTA)), "Quotas for users, client ids and IP addresses."),
];

const NAME: Field = Field::required("name", Text, "The name of this object.");
const OWNER: Field = Field::optional(
    "team",
    Text,
    "The team that owns this object. By default, the owner is the user who applies the folder.",
);
const SECRET_SETTINGS: Shape = Mapping(&Setting(Secrets::Allowed));

const TOPIC: &[Field] = &[
    NAME,
    Field::optional("partitions", Count, "The number of partitions. Defaults to the cluster's setting."),
    Field::optional(
        "replication-factor",
        Count,
        "The number of replicas of each partition. Defaults to the cluster's setting.",
    ),
    Field::optional(
        "settings",
        Mapping(&Setting(Secrets::Refused)),
        "Kafka's topic settings, such as retention.ms: 7d or ottla.value.contract: enforce.",
    ),
];

const LEVELS: Shape = Choice(&[
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
]);
const FILE: Field = Field::optional("file", Text, "The path of the schema file, relative to this file.");
const TYPE: Field = Field::optional(
    "type",
    Choice(&["AVRO", "JSON", "PROTOBUF"]),
    "The schema type. By default, it is derived from the file extension.",
);
const REFERENCES: Field =
    Field::optional("references", List(&Object(REFERENCE)), "The other schemas that this schema references.");
const METADATA: Field =
    Field::optional("metadata", Any, "The metadata (tags and properties) of this schema version.");
const RULES: Field = Field::optional("rule-set", Any, "The rule set of this schema version.");

const SCHEMA: &[Field] = &[
    Field::required("subject", Text, "The subject, such as orders-value."),
    Field::optional(
        "compatibility",
        LEVELS,
        "The compatibility level. Defaults to the registry's global level.",
    ),
    Field::optional("settings", Mapping(&Any), "Additional settings of the subject, such as normalize."),
    FILE,
    TYPE,
    REFERENCES,
    METADATA,
    RULES,
    Field::optional(
        "versions",
        List(&Object(VERSION)),
        "Several versions of the schema, oldest first. Use instead of file.",
    ),
];

const VERSION: &[Field] = &[
    Field::required(FILE.name, Text, FILE.description),
    TYPE,
    REFERENCES,
    METADATA,
    RULES,
    Field::optional(
        "incompatible",
        Boolean,
        "Registers this version even if it breaks the compatibility level.",
    ),
];

const REFERENCE: &[Field] = &[
    Field::required("name", Text, "The name that the schema uses for the reference."),
    Field::required("subject", Text, "The subject of the referenced schema."),
    Field::optional(
        "version",
        Count,
        "The referenced version: its position among the versions in this folder, or its version number if \
         the folder does not declare the subject. Defaults to the latest.",
    ),
];

const CONNECTOR: &[Field] = &[
    NAME,
    Field::optional(
        "preset",
        Text,
        "A connector preset, as shown by ottla connect list. Without a preset, settings must include connector.class.",
    ),
    OWNER,
    Field::optional("settings", SECRET_SETTINGS, "The connector's settings."),
];

const PIPELINE: &[Field] = &[
    NAME,
    Field::required(
        "from",
        Secret,
        "The URL of the source database, such as postgres://USER:${secret.NAME}@HOST/DATABASE.",
    ),
    Field::required(
        "to",
        Secret,
        "The URL of the target, such as clickhouse://USER:${secret.NAME}@HOST/DATABASE.",
    ),
    Field::optional(
        "tables",
        List(&Text),
        "The tables to copy, as names or regular expressions. By default, all tables.",
    ),
    Field::optional(
        "format",
        Choice(&["json", "avro"]),
        "The record format of the topics. Defaults to json.",
    ),
    OWNER,
    Field::optional("source", SECRET_SETTINGS, "Additional settings of the source connector."),
    Field::optional("sink", SECRET_SETTINGS, "Additional settings of the sink connector."),
];

const WEBHOOK: &[Field] = &[
    NAME,
    Field::required(
        "topic",
        Text,
        "The topic that stores incoming events, or whose records an outgoing webhook sends.",
    ),
    Field::optional(
        "to",
        Secret,
        "The URL that an outgoing webhook sends records to. Without it, the webhook is incoming.",
    ),
    OWNER,
    Field::optional("secret", Secret, "The webhook's secret, as ${secret.NAME}."),
    Field::optional("secret-env", Text, "The environment variable on the nodes that contains the secret."),
    Field::optional(
        "secret-file",
        Text,
        "Incoming: the path of a file on each node that contains the secret.",
    ),
    Field::optional(
        "preset",
        Text,
        "Incoming: the preset for the sender, such as stripe or github. Defaults to the webhook's name.",
    ),
    Field::optional("public-url", Text, "Incoming: the public URL that the sender calls."),
    Field::optional("verify-token", Secret, "Incoming: the token that Meta sends when it verifies the URL."),
    Field::optional(
        "key",
        Text,
        "Incoming: the record's key, as a JSON path, header:NAME, form:NAME or none.",
    ),
    Field::optional(
        "id",
        Text,
        "Incoming: the location of the event id, which is used to detect duplicates.",
    ),
    Field::optional("max-bytes", Count, "Incoming: the maximum size of an event."),
    Field::optional("rate", Count, "Incoming: the maximum number of events per second."),
    Field::optional(
        "signature",
        Text,
        "Incoming, without a preset: the header that contains the signature, as header:NAME.",
    ),
    Field::optional("prefix", Text, "Incoming: the prefix that precedes the signature in the header."),
    Field::optional(
        "signed",
        Text,
        "Incoming: the template of the signed text, with the placeholders {body}, {url} and {header:NAME}.",
    ),
    Field::optional(
        "hash",
        Choice(&["sha1", "sha256", "sha512"]),
        "Incoming: the hash function of the HMAC.",
    ),
    Field::optional("encoding", Choice(&["hex", "base64"]), "Incoming: the encoding of the signature."),
    Field::optional("time", Text, "Incoming: the header that contains the signature's timestamp."),
    Field::optional("tolerance", Text, "Incoming: the maximum age of a signature, such as 300s."),
    Field::optional("bearer", Boolean, "Incoming: the sender sends the secret as a bearer token."),
    Field::optional(
        "basic",
        Boolean,
        "Incoming: the sender uses HTTP Basic authentication, and the secret is USER:PASSWORD.",
    ),
    Field::optional("unsigned", Boolean, "Incoming: accepts requests without verifying a signature."),
    Field::optional("give-up", Text, "Outgoing: how long a record is retried. Defaults to 24h."),
    Field::optional(
        "from-beginning",
        Boolean,
        "Outgoing: a new webhook also sends the topic's existing records.",
    ),
    Field::optional("no-key", Boolean, "Outgoing: omits the header that contains the record's key."),
    Field::optional(
        "format",
        Choice(&["avro", "protobuf", "json-schema"]),
        "Outgoing: the format of record values that use the schema registry.",
    ),
    Field::optional("settings", SECRET_SETTINGS, "Outgoing: additional settings of the webhook's connector."),
];

const BOARD: &[Field] = &[
    Field::required("name", Text, "The board's name in its URL, as in /#/boards/NAME."),
    Field::optional("title", Text, "The board's title. Defaults to its name."),
    OWNER,
    Field::optional("tiles", List(&Object(TILE)), "The board's tiles."),
];

const TILE: &[Field] = &[
    Field::required("title", Text, "The tile's title."),
    Field::required("sql", Text, "The tile's SQL query."),
    Field::optional(
        "dialect",
        Choice(&["postgres", "ksqldb"]),
        "The SQL dialect of the query. Defaults to postgres.",
    ),
    Field::optional(
        "view",
        Choice(&["table", "number", "line", "bars", "map"]),
        "How the tile displays the rows. Defaults to table.",
    ),
    Field::optional(
        "seconds",
        Count,
        "The number of seconds between refreshes of the query. Defaults to 10.",
    ),
    Field::optional("wide", Boolean, "Whether the tile has double width."),
];

const TEAM: &[Field] = &[
    NAME,
    Field::optional(
        "prefixes",
        List(&Text),
        "The team owns the topics, groups and subjects whose names begin with these prefixes.",
    ),
    Field::optional("users", List(&Text), "The users who are members of the team."),
    Field::optional(
        "groups",
        List(&Text),
        "The LDAP groups or token groups whose users are members of the team.",
    ),
    Field::optional(
        "exclude-namesake",
        Boolean,
        "Excludes the group that has the same name as the team from its members. Defaults to true if \
         groups lists only other groups.",
    ),
    Field::optional(
        "produce-rate",
        Text,
        "The bytes per second that all members together may produce to each broker, such as 10MiB.",
    ),
    Field::optional(
        "consume-rate",
        Text,
        "The bytes per second that all members together may consume from each broker.",
    ),
    Field::optional("partitions", Mapping(&Count), "The maximum number of partitions for each prefix."),
    Field::optional(
        "bytes",
        Mapping(&Text),
        "The maximum storage per broker for each prefix, such as 50GiB.",
    ),
];

const OPERATIONS: Shape = List(&Choice(&[
    "All",
    "Read",
    "Write",
    "Create",
    "Delete",
    "Alter",
    "Describe",
    "ClusterAction",
    "DescribeConfigs",
    "AlterConfigs",
    "IdempotentWrite",
    "CreateTokens",
    "DescribeTokens",
    "TwoPhaseCommit",
]));

const ACL: &[Field] = &[
    Field::required(
        "principal",
        Text,
        "The principal that the ACL applies to, such as User:ann or Group:payments.",
    ),
    Field::optional("allow", OPERATIONS, "The operations that the ACL allows."),
    Field::optional("deny", OPERATIONS, "The operations that the ACL denies."),
    Field::optional("topic", List(&Text), "The topics that the ACL applies to; '*' matches all topics."),
    Field::optional("group", List(&Text), "The consumer groups that the ACL applies to."),
    Field::optional("transactional-id", List(&Text), "The transactional ids that the ACL applies to."),
    Field::optional("delegation-token", List(&Text), "The delegation tokens that the ACL applies to."),
    Field::optional("user", List(&Text), "The users whose delegation tokens the ACL applies to."),
    Field::optional("cluster", Boolean, "Whether the ACL applies to the cluster resource."),
    Field::optional(
        "pattern",
        Choice(&["literal", "prefixed"]),
        "How resource names are matched. Defaults to literal.",
    ),
    Field::optional("host", Text, "The client IP address that the ACL applies to. By default, any address."),
];

const QUOTA: &[Field] = &[
    Field::optional("user", Text, "The user, or <default> for each user without a quota."),
    Field::optional("client-id", Text, "The client id, or <default>."),
    Field::optional("ip", Text, "The client IP address, or <default>."),
    Field::optional(
        "producer_byte_rate",
        Text,
        "The produce limit in bytes per second on each broker, such as 10MiB.",
    ),
    Field::optional("consumer_byte_rate", Text, "The fetch limit in bytes per second on each broker."),
    Field::optional(
        "request_percentage",
        Text,
        "The limit on request processing time, as a percentage of one broker thread.",
    ),
    Field::optional(
        "controller_mutation_rate",
        Text,
        "The maximum number of partitions created or deleted per second.",
    ),
    Field::optional(
        "connection_creation_rate",
        Text,
        "The maximum number of new connections per second from an IP address.",
    ),
];

#[cfg(test)]
mod tests {
    use expect_test::expect_file;

    use super::*;

    #[test]
    fn sections_have_their_own_keys() {
        for section in Section::ALL {
            assert_eq!(section.key(), format!("{section:?}").to_lowercase());
        }
    }

    /// `UPDATE_EXPECT=1` writes the file.
    #[test]
    fn examples_have_the_current_json_schema() {
        expect_file!["../../../examples/ottla.schema.json"].assert_eq(&format!("{:#}\n", json_schema()));
    }
}
