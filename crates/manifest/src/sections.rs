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
        "The name of the project, which must be unique in the cluster. Only in ottla.yaml.",
    ),
    Field::optional("variables", Mapping(&Any), "The variables with their defaults. Only in ottla.yaml."),
    Field::optional(
        "environments",
        Mapping(&Mapping(&Any)),
        "For each environment, the values of the variables that differ. Only in ottla.yaml.",
    ),
];

static SECTIONS: [Field; 9] = [
    Field::optional("topics", List(&Object(TOPIC)), "Topics, with their contracts as settings."),
    Field::optional("schemas", List(&Object(SCHEMA)), "Subjects of the schema registry."),
    Field::optional("connectors", List(&Object(CONNECTOR)), "Connectors."),
    Field::optional("pipelines", List(&Object(PIPELINE)), "Copies of databases."),
    Field::optional("webhooks", List(&Object(WEBHOOK)), "Incoming and outgoing webhooks."),
    Field::optional("boards", List(&Object(BOARD)), "Boards of the console."),
    Field::optional("teams", List(&Object(TEAM)), "Teams, with their prefixes, members and limits."),
    Field::optional("acls", List(&Object(ACL)), "ACLs."),
    Field::optional("quotas", List(&Object(QUOTA)), "Quotas of users, clients and addresses."),
];

const NAME: Field = Field::required("name", Text, "Its name.");
const OWNER: Field =
    Field::optional("team", Text, "The team that owns it. By default, the user who applies the folder.");
const SECRET_SETTINGS: Shape = Mapping(&Setting(Secrets::Allowed));

const TOPIC: &[Field] = &[
    NAME,
    Field::optional("partitions", Count, "The number of partitions. By default, that of the cluster."),
    Field::optional("replication-factor", Count, "The number of replicas. By default, that of the cluster."),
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
const FILE: Field = Field::optional("file", Text, "The file with the schema, relative to this file.");
const TYPE: Field = Field::optional(
    "type",
    Choice(&["AVRO", "JSON", "PROTOBUF"]),
    "By default, the file's extension decides.",
);
const REFERENCES: Field =
    Field::optional("references", List(&Object(REFERENCE)), "The schemas that it uses.");
const METADATA: Field = Field::optional("metadata", Any, "The tags and properties of the version.");
const RULES: Field = Field::optional("rule-set", Any, "The rules of the version.");

const SCHEMA: &[Field] = &[
    Field::required("subject", Text, "The subject, such as orders-value."),
    Field::optional("compatibility", LEVELS, "The compatibility level. By default, that of the registry."),
    Field::optional("settings", Mapping(&Any), "Further settings of the subject, such as normalize."),
    FILE,
    TYPE,
    REFERENCES,
    METADATA,
    RULES,
    Field::optional(
        "versions",
        List(&Object(VERSION)),
        "In place of file: several versions, the oldest first.",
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
    Field::required("name", Text, "The name by which the schema refers to it."),
    Field::required("subject", Text, "Its subject."),
    Field::optional(
        "version",
        Count,
        "Its position among the versions in this folder, or for another subject its version. By default, the last.",
    ),
];

const CONNECTOR: &[Field] = &[
    NAME,
    Field::optional(
        "preset",
        Text,
        "A connector of ottla connect list. Without one, the settings need connector.class.",
    ),
    OWNER,
    Field::optional("settings", SECRET_SETTINGS, "Its settings."),
];

const PIPELINE: &[Field] = &[
    NAME,
    Field::required("from", Secret, "The source, such as postgres://USER:${secret.NAME}@HOST/DATABASE."),
    Field::required("to", Secret, "The target, such as clickhouse://USER:${secret.NAME}@HOST/DATABASE."),
    Field::optional(
        "tables",
        List(&Text),
        "The tables to copy, as names or regular expressions. By default, all.",
    ),
    Field::optional("format", Choice(&["json", "avro"]), "The format of the topics. By default, json."),
    OWNER,
    Field::optional("source", SECRET_SETTINGS, "Further settings of the source connector."),
    Field::optional("sink", SECRET_SETTINGS, "Further settings of the sink connector."),
];

const WEBHOOK: &[Field] = &[
    NAME,
    Field::required("topic", Text, "The topic that gets the events, or whose records are sent."),
    Field::optional("to", Secret, "The URL that gets the records. Without it, the webhook receives events."),
    OWNER,
    Field::optional("secret", Secret, "The secret, as ${secret.NAME}."),
    Field::optional("secret-env", Text, "An environment variable of the nodes with the secret."),
    Field::optional("secret-file", Text, "Incoming: a file on each node with the secret."),
    Field::optional(
        "preset",
        Text,
        "Incoming: the sender, such as stripe or github. By default, the webhook's name.",
    ),
    Field::optional("public-url", Text, "Incoming: the URL as the sender calls it."),
    Field::optional("verify-token", Secret, "Incoming: the token that Meta sends when it checks the URL."),
    Field::optional(
        "key",
        Text,
        "Incoming: the record's key, as a JSON path, header:NAME, form:NAME or none.",
    ),
    Field::optional("id", Text, "Incoming: the event's id, by which repeats are recognized."),
    Field::optional("max-bytes", Count, "Incoming: the size limit of an event."),
    Field::optional("rate", Count, "Incoming: the limit of events per second."),
    Field::optional(
        "signature",
        Text,
        "Incoming, without a preset: the header with the signature, as header:NAME.",
    ),
    Field::optional("prefix", Text, "Incoming: the text before the signature."),
    Field::optional("signed", Text, "Incoming: the signed text, with {body}, {url} and {header:NAME}."),
    Field::optional(
        "hash",
        Choice(&["sha1", "sha256", "sha512"]),
        "Incoming: the hash function of the HMAC.",
    ),
    Field::optional("encoding", Choice(&["hex", "base64"]), "Incoming: the encoding of the signature."),
    Field::optional("time", Text, "Incoming: the header with the time of the signature."),
    Field::optional("tolerance", Text, "Incoming: how old a signature may be, such as 300s."),
    Field::optional("bearer", Boolean, "Incoming: the sender sends the secret as a bearer token."),
    Field::optional(
        "basic",
        Boolean,
        "Incoming: the sender logs in with the secret, which is USER:PASSWORD.",
    ),
    Field::optional("unsigned", Boolean, "Incoming: accepts all requests."),
    Field::optional("give-up", Text, "Outgoing: how long a record is retried. By default, 24h."),
    Field::optional("from-beginning", Boolean, "Outgoing: a new webhook also sends the records that exist."),
    Field::optional("no-key", Boolean, "Outgoing: leaves out the header with the record's key."),
    Field::optional(
        "format",
        Choice(&["avro", "protobuf", "json-schema"]),
        "Outgoing: the format of values with a schema.",
    ),
    Field::optional("settings", SECRET_SETTINGS, "Outgoing: further settings of its connector."),
];

const BOARD: &[Field] = &[
    Field::required("name", Text, "Its name in the address, as in /#/boards/NAME."),
    Field::optional("title", Text, "Its title. By default, its name."),
    OWNER,
    Field::optional("tiles", List(&Object(TILE)), "Its tiles."),
];

const TILE: &[Field] = &[
    Field::required("title", Text, "Its title."),
    Field::required("sql", Text, "Its query."),
    Field::optional(
        "dialect",
        Choice(&["postgres", "ksqldb"]),
        "The dialect of the query. By default, postgres.",
    ),
    Field::optional(
        "view",
        Choice(&["table", "number", "line", "bars", "map"]),
        "How it shows the rows. By default, table.",
    ),
    Field::optional("seconds", Count, "The pause before the query runs again. By default, 10."),
    Field::optional("wide", Boolean, "Whether it is twice as wide."),
];

const TEAM: &[Field] = &[
    NAME,
    Field::optional(
        "prefixes",
        List(&Text),
        "The team owns the topics, groups and subjects that begin with these.",
    ),
    Field::optional("users", List(&Text), "The users who are members."),
    Field::optional(
        "groups",
        List(&Text),
        "The groups of the directory or of tokens whose users are members.",
    ),
    Field::optional(
        "exclude-namesake",
        Boolean,
        "Keeps the group with the team's name out of it. By default, true if groups lists only others.",
    ),
    Field::optional(
        "produce-rate",
        Text,
        "The bytes per second that all members may write to a broker, such as 10MiB.",
    ),
    Field::optional("consume-rate", Text, "The bytes per second that they may read from it."),
    Field::optional("partitions", Mapping(&Count), "For each prefix, its limit of partitions."),
    Field::optional(
        "bytes",
        Mapping(&Text),
        "For each prefix, its limit of bytes on a broker, such as 50GiB.",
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
    Field::required("principal", Text, "Who it is for, such as User:ann or Group:payments."),
    Field::optional("allow", OPERATIONS, "The operations that it allows."),
    Field::optional("deny", OPERATIONS, "The operations that it denies."),
    Field::optional("topic", List(&Text), "Its topics; '*' stands for all."),
    Field::optional("group", List(&Text), "Its groups."),
    Field::optional("transactional-id", List(&Text), "Its transactional ids."),
    Field::optional("delegation-token", List(&Text), "Its delegation tokens."),
    Field::optional("user", List(&Text), "The users whose tokens it is about."),
    Field::optional("cluster", Boolean, "Whether it is about the cluster."),
    Field::optional("pattern", Choice(&["literal", "prefixed"]), "How its names match. By default, literal."),
    Field::optional("host", Text, "The address of the clients. By default, any."),
];

const QUOTA: &[Field] = &[
    Field::optional("user", Text, "The user, or <default> for each user without a quota."),
    Field::optional("client-id", Text, "The client id, or <default>."),
    Field::optional("ip", Text, "The address, or <default>."),
    Field::optional("producer_byte_rate", Text, "Bytes per second and broker, such as 10MiB."),
    Field::optional("consumer_byte_rate", Text, "Bytes per second and broker."),
    Field::optional("request_percentage", Text, "The share of one thread of a broker."),
    Field::optional("controller_mutation_rate", Text, "Created or deleted partitions per second."),
    Field::optional("connection_creation_rate", Text, "New connections per second, for an address."),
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
