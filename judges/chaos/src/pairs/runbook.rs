//! What the person on call knows from `docs/operating`. Each step that no output spells is one of these entries.

/// A command or a sentence, as a page has it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    pub(super) page: &'static str,
    pub(super) words: &'static str,
}

macro_rules! entries {
    ($($name:ident: $page:literal, $words:literal;)*) => {
        $(pub(super) const $name: Entry = Entry { page: $page, words: $words };)*

        #[cfg(test)]
        const ALL: &[Entry] = &[$($name),*];
    };
}

entries! {
    TOP: "incidents.md", "ottla top";
    START: "incidents.md", "ottla server server.properties";
    ELECT: "disks.md", "ottla leader-election --election-type unclean --all-topic-partitions";
    DISK: "incidents.md", "ottla disk";
    SHORTEN_RETENTION: "incidents.md", "ottla configs --alter --topic orders --add-config retention.ms=3600000";
    JOIN: "disks.md", "ottla join one.example:9092 --config server.properties";
    NEW_POD: "kubernetes.md", "The new pod formats its empty volume";
    NEW_CLUSTER: "cluster.md", "ottla storage format --cluster-id ID --config server.properties";
    RENEW: "security.md", "replace the file";
    STOP_CLIENTS: "restore.md", "Start producers only after the restore";
    RESTORE: "restore.md", "ottla restore URL";
    VERIFY: "backup.md", "ottla backup verify";
    FULL_RUN: "backup.md", "ottla backup URL --full";
    RECOVER_QUORUM: "recover.md", "ottla recover quorum --config";
    RECOVER_REJOIN: "recover.md", "ottla recover rejoin --config";
    RECOVER_TIERS: "recover-tiers.md", "ottla recover tiers --config";
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::install::SOURCES;

    #[test]
    fn pages_have_what_is_cited() {
        let pages = Path::new(SOURCES).join("../../docs/operating");
        let is_there = |entry: &Entry| {
            fs::read_to_string(pages.join(entry.page)).is_ok_and(|page| page.contains(entry.words))
        };
        let missing: Vec<_> = ALL.iter().filter(|entry| !is_there(entry)).collect();
        assert!(missing.is_empty(), "{missing:#?}");
    }
}
