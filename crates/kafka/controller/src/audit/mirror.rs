//! The objects that a mirror or a restore changes. Its requests carry the whole state of the source, so only the records tell them.

use std::collections::BTreeMap;

use ottla_mirror::messages::Action;
use ottla_security::ChangeKind::{self, Create, Delete, Update};
use ottla_wire::metadata::MetadataRecord;
use ottla_wire::metadata::access_control_entry::AccessControlEntryRecord;

use super::{Change, TOPIC, acl_text, list, settings_text};
use crate::image::MetadataImage;
use crate::outcome::VersionedRecord;

/// Whether the request changes only the objects that it copies, and not the mirror.
pub(super) const fn is_copying(action: Action) -> bool {
    matches!(action, Action::SyncTopics | Action::SyncAcls | Action::AddUsers)
}

pub(super) fn changes(image: &MetadataImage, mirror: &str, records: &[VersionedRecord]) -> Vec<Change> {
    let change = |kind: ChangeKind, resource_type, name: &str, detail: String| {
        let texts = [detail, format!("copied by {mirror}")].into_iter().filter(|text| !text.is_empty());
        Change {
            kind,
            resource_type,
            name: name.to_owned(),
            detail: list(texts),
            error_code: 0,
            is_log_level: false,
        }
    };
    let of_acl = |kind, acl: &AccessControlEntryRecord| {
        let codes = [acl.permission_type, acl.operation, acl.pattern_type, acl.resource_type];
        change(kind, "ACL", &acl.resource_name, acl_text(&acl.principal, &acl.host, codes))
    };

    let mut changes = Vec::new();
    let mut settings = BTreeMap::<_, Vec<_>>::new();
    let mut partitions = BTreeMap::new();
    for record in records {
        match &record.record {
            MetadataRecord::AccessControlEntry(acl) => changes.push(of_acl(Create, acl)),
            MetadataRecord::RemoveAccessControlEntry(removed) => {
                changes.extend(image.acls().entries.get(&removed.id).map(|acl| of_acl(Delete, acl)));
            }
            MetadataRecord::Topic(topic) => changes.push(change(Create, "TOPIC", &topic.name, String::new())),
            MetadataRecord::RemoveTopic(removed) => {
                let topic = image.topics().topic(removed.topic_id);
                changes.extend(topic.map(|topic| change(Delete, "TOPIC", &topic.name, String::new())));
            }
            MetadataRecord::Partition(added) if let Some(topic) = image.topics().topic(added.topic_id) => {
                *partitions.entry(&topic.name).or_insert(0) += 1;
            }
            MetadataRecord::UserScramCredential(user) => {
                changes.push(change(Update, "USER", &user.name, "a new password".to_owned()));
            }
            // The settings of a new topic are a part of its creation.
            MetadataRecord::Config(config)
                if config.resource_type == TOPIC
                    && image.topics().topic_id(&config.resource_name).is_some() =>
            {
                settings
                    .entry(&config.resource_name)
                    .or_default()
                    .push((&config.name, config.value.as_ref()));
            }
            _ => {}
        }
    }

    let of_settings = |(topic, settings): (&_, Vec<_>)| {
        change(
            Update,
            "TOPIC",
            ottla_wire::KafkaString::as_str(topic),
            settings_text(TOPIC, settings.into_iter()),
        )
    };
    changes.extend(
        partitions
            .into_iter()
            .map(|(topic, count)| change(Update, "TOPIC", topic, format!("{count} more partitions"))),
    );
    changes.extend(settings.into_iter().map(of_settings));
    changes
}

#[cfg(test)]
mod tests {
    use ottla_security::{AccessRule, Principal};
    use ottla_wire::Uuid;
    use ottla_wire::metadata::remove_access_control_entry::RemoveAccessControlEntryRecord;

    use super::*;

    #[test]
    fn copied_and_removed_acls_are_named() {
        let member = |user| {
            AccessRule::membership(&Principal::user(user), &Principal::group("pay")).to_record(Uuid::ZERO)
        };
        let mut image = MetadataImage::default();
        image.replay(&member("ann").into()).unwrap();
        let records = [
            VersionedRecord::new(RemoveAccessControlEntryRecord::default(), 0),
            VersionedRecord::new(member("bob"), 0),
        ];

        let found = changes(&image, "old", &records);

        assert_eq!(
            Vec::from_iter(found.iter().map(|change| (change.kind, change.detail.as_str()))),
            [
                (Delete, "ALLOW User:ann from *: READ on LITERAL USER, copied by old"),
                (Create, "ALLOW User:bob from *: READ on LITERAL USER, copied by old"),
            ]
        );
    }
}
