//! Intended differences between the two nodes, each with its reason. A whole run fails if one of them no longer occurs.

use std::sync::LazyLock;

use ottla_rival::Release;

use crate::finding::Finding;

/// An intended difference, or several similar ones. In a path, `*` stands for one step and `**` for the rest. In the
/// other fields, `*` at the end stands for any ending, and then earlier ones for any text.
#[derive(Debug, Clone)]
pub(crate) struct Explained {
    /// The name of the script.
    pub(crate) script: &'static str,
    /// The name of the API.
    pub(crate) api: &'static str,
    pub(crate) path: &'static str,
    pub(crate) kafka: &'static str,
    pub(crate) ottla: &'static str,
    /// Why the difference is intended.
    pub(crate) why: &'static str,
}

/// Names for findings that do not come from a script.
pub(crate) const RANDOM: &str = "a random request";
pub(crate) const ALTERED: &str = "an altered request";

/// All intended differences from a release.
pub(crate) fn table(release: Release) -> &'static [Explained] {
    static OF_4_3: LazyLock<Vec<Explained>> = LazyLock::new(|| [FROM_BOTH, FROM_4_3].concat());
    static OF_4_4: LazyLock<Vec<Explained>> = LazyLock::new(|| [FROM_BOTH, FROM_4_4].concat());
    match release {
        Release::V4_3 => &OF_4_3,
        Release::V4_4 => &OF_4_4,
    }
}

/// Something that ours announces in ApiVersions since it speaks the protocol of 4.4.
const fn announced(path: &'static str, kafka: &'static str, ottla: &'static str) -> Explained {
    Explained { script: "*", api: "ApiVersions", path, kafka, ottla, why: "ours has the versions of 4.4" }
}

const FROM_4_3: &[Explained] = &[
    announced("/apiKeys/18/maxVersion", "4", "5"),
    announced("/apiKeys/28/maxVersion", "5", "6"),
    announced("/apiKeys/42/maxVersion", "2", "3"),
    announced("/apiKeys/88/maxVersion", "0", "1"),
    announced("/apiKeys/89/maxVersion", "0", "1"),
    announced("/apiKeys/93", "absent", "*"),
    announced("/apiKeys/94", "absent", "*"),
    announced("/supportedFeatures/metadata.version/maxVersion", "30", "33"),
    announced("/supportedFeatures/share.version/maxVersion", "1", "2"),
];

const FROM_4_4: &[Explained] = &[
    Explained {
        script: RANDOM,
        api: "StreamsGroupHeartbeat",
        path: "/errorCode",
        kafka: "69",
        ottla: "42",
        why: "in version 0, ours refuses static members and task offsets as 4.3 does, before it looks for the group",
    },
    Explained {
        script: RANDOM,
        api: "InitializeShareGroupState",
        path: "/results/*/partitions/*/errorCode",
        kafka: "42",
        ottla: "*",
        why: "4.4 refuses a negative state epoch, which 4.3 and ours accept",
    },
    Explained {
        script: "unknown tags",
        api: "*",
        path: "",
        kafka: "closed",
        ottla: "{*",
        why: NEGATIVE_TAGS,
    },
    Explained {
        script: "client ids",
        api: "Heartbeat",
        path: "",
        kafka: "closed",
        ottla: "{*",
        why: NEGATIVE_TAGS,
    },
    Explained {
        script: "*",
        api: "ShareGroupDescribe",
        path: "/groups/*/assignmentEpoch",
        kafka: "4",
        ottla: "3",
        why: EMPTY_GROUP,
    },
    Explained {
        script: "*",
        api: "StreamsGroupHeartbeat",
        path: "/taskOffsetIntervalMs",
        kafka: "60000",
        ottla: "0",
        why: "ours answers version 0 as 4.3 does, whose clients report no task offsets",
    },
    Explained {
        script: "*",
        api: "StreamsGroupDescribe",
        path: "/groups/*/assignmentEpoch",
        kafka: "*",
        ottla: "*",
        why: EMPTY_GROUP,
    },
    Explained {
        script: "*",
        api: "ConsumerGroupDescribe",
        path: "/groups/*/assignmentEpoch",
        kafka: "*",
        ottla: "*",
        why: EMPTY_GROUP,
    },
    Explained {
        script: "a static member of a streams group",
        api: "StreamsGroupDescribe",
        path: "/groups/*/topology/subtopologies/*/stateChangelogTopics/*/partitions",
        kafka: "0",
        ottla: "2",
        why: "ours names the partitions of an internal topic as soon as the topology can run",
    },
];

const NEGATIVE_TAGS: &str = "4.4 refuses a negative number of tagged fields, which 4.3 and ours read as none";

const EMPTY_GROUP: &str = "when the last member leaves, 4.4 raises the assignment epoch; 4.3 and ours leave that to the next member";

const FROM_BOTH: &[Explained] = &[
    Explained {
        script: "*",
        api: "ShareAcknowledge",
        path: "/responses/*/partitions/*/errorMessage",
        kafka: "null",
        ottla: "\"<text>\"",
        why: "ours explains every invalid acknowledgement, Apache Kafka only some",
    },
    Explained {
        script: "invalid batches",
        api: "Produce",
        path: "",
        kafka: "silence",
        ottla: "{\"responses\":[{*",
        why: "Apache Kafka never answers a request with null records",
    },
    Explained {
        script: RANDOM,
        api: "Produce",
        path: "",
        kafka: "silence",
        ottla: "{\"responses\":[{*\"errorCode\":87,*",
        why: "Apache Kafka never answers a request with null records",
    },
    Explained {
        script: ALTERED,
        api: "Produce",
        path: "",
        kafka: "silence",
        ottla: "{\"responses\":[{*\"errorCode\":87,*",
        why: "Apache Kafka never answers a request with null records",
    },
    Explained {
        script: "invalid batches",
        api: "Produce",
        path: "/responses/*/partitionResponses/*/errorCode",
        kafka: "-1",
        ottla: "87",
        why: "data that cannot be decompressed is an invalid record, not an unknown server error",
    },
    Explained {
        script: "invalid batches",
        api: "Fetch",
        path: "/responses/*/partitions/*/records/*/bytes",
        kafka: "\"JAAACAp*",
        ottla: "\"JAAAAAp*",
        why: "a record with the offset delta of another gets its own, so that no two records have the same offset",
    },
    Explained {
        script: "*",
        api: "AddPartitionsToTxn",
        path: "",
        kafka: "silence",
        ottla: "{\"throttleTimeMs\":0,\"errorCode\":0,\"resultsByTransaction\":[]}",
        why: "Apache Kafka never answers a request without transactions",
    },
    Explained {
        script: "a session with a deleted topic",
        api: "Fetch",
        path: "/responses/*/partitions/*/errorCode",
        kafka: "3",
        ottla: "100",
        why: "sessions do not keep names of topics that are fetched by id; clients refresh their metadata after either error",
    },
    Explained {
        script: "transactions aborted by an admin client",
        api: "WriteTxnMarkers",
        path: "/markers/*/topics/*/partitions/*/errorCode",
        kafka: "-1",
        ottla: "42",
        why: "a marker without an epoch is an invalid request, not an unknown server error",
    },
    Explained {
        script: RANDOM,
        api: "WriteTxnMarkers",
        path: "",
        kafka: "silence",
        ottla: "{\"markers\":[{*",
        why: "Apache Kafka never answers when the last of several markers is for no partition that it has",
    },
    Explained {
        script: "*",
        api: "AlterConfigs",
        path: "",
        kafka: "silence",
        ottla: "{\"throttleTimeMs\":0,\"responses\":[{\"errorCode\":42,*",
        why: "Apache Kafka never answers a request that names a resource twice",
    },
    Explained {
        script: RANDOM,
        api: "DescribeShareGroupOffsets",
        path: "",
        kafka: "silence",
        ottla: "{\"throttleTimeMs\":0,*",
        why: "Apache Kafka never answers for some partitions that are not there; ours returns no offset for them",
    },
    Explained {
        script: ALTERED,
        api: "DescribeShareGroupOffsets",
        path: "",
        kafka: "silence",
        ottla: "{\"throttleTimeMs\":0,*",
        why: "Apache Kafka never answers for some partitions that are not there; ours returns no offset for them",
    },
];

impl Explained {
    /// Whether it concerns random requests.
    pub(crate) fn is_of_random_requests(&self) -> bool {
        [RANDOM, ALTERED].contains(&self.script)
    }

    pub(crate) fn covers(&self, finding: &Finding) -> bool {
        matches(self.script, finding.script)
            && matches(self.api, finding.api.name())
            && path_matches(self.path, &finding.difference.path)
            && matches(self.kafka, &finding.difference.kafka)
            && matches(self.ottla, &finding.difference.other)
    }
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some(pattern) = pattern.strip_suffix('*') else { return pattern == text };
    let mut parts = pattern.split('*');
    let rest = parts.next().and_then(|first| text.strip_prefix(first));
    rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

fn path_matches(pattern: &str, path: &str) -> bool {
    let (mut pattern, mut path) = (pattern.split('/'), path.split('/'));
    loop {
        match (pattern.next(), path.next()) {
            (None, None) => return true,
            (Some("**"), _) => return true,
            (Some(step), Some(taken)) if step == "*" || step == taken => {}
            _ => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::api::ApiKey;

    use super::*;
    use crate::compare::Difference;

    #[test]
    fn silence_of_kafka_explains_only_a_refusal_of_random_records() {
        let is_explained = |code: i16| {
            let answer = format!(
                r#"{{"responses":[{{"partitionResponses":[{{"errorCode":{code},"baseOffset":-1}}]}}]}}"#
            );
            let finding = Finding {
                script: RANDOM,
                played_at: (ApiKey::Produce, 6),
                api: ApiKey::Produce,
                version: 6,
                difference: Difference::new("", "silence", answer),
            };
            FROM_BOTH.iter().any(|explained| explained.covers(&finding))
        };
        assert_eq!([87, 0].map(is_explained), [true, false]);
    }

    #[test]
    fn patterns_with_stars() {
        let explained = Explained {
            script: "frames*",
            api: "*",
            path: "/topics/*/errorCode",
            kafka: "3",
            ottla: "clo*",
            why: "",
        };
        let finding = |path: &str| Finding {
            script: "frames: cut",
            played_at: (ApiKey::Metadata, 1),
            api: ApiKey::Metadata,
            version: 1,
            difference: Difference::new(path, 3, "closed"),
        };
        assert!(explained.covers(&finding("/topics/0/errorCode")));
        assert!(!explained.covers(&finding("/topics/0/partitions/errorCode")));
        assert!(!explained.covers(&finding("/topics/0")));
    }
}
