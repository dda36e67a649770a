//! What the connector cannot handle rightly in the tables as they are now. Each warning lasts as long as its cause.

use std::collections::BTreeMap;

use ottla_debezium::shared_topics;

use super::pgoutput::{Identity, Relation};
use super::polling::may_poll;
use super::settings::{Settings, SnapshotMode};
use super::survey::{Channel, Listed, Survey};
use super::table::{KeyFlaw, Table};
use super::types::{Oid, Types};
use super::value::kind::VARYING_BITS;
use crate::databases::postgres::quoted;

const MONEY: Oid = Oid(790);

/// The texts of all warnings by their keys.
pub(super) fn conditions(survey: &Survey, types: &Types, settings: &Settings) -> BTreeMap<String, String> {
    let with_topics: Vec<_> = survey.captured().filter(|table| !survey.is_sent_by_root(table)).collect();
    let names = with_topics.iter().map(|table| [&*table.schema, &*table.name]);
    let mut all: BTreeMap<_, _> = shared_topics(&settings.events, names).into_iter().collect();
    for table in with_topics {
        let mut found = shape(survey, table, types, settings);
        if settings.streams() {
            found.extend(coverage(survey, table, settings));
        }
        all.extend(found.into_iter().map(|(kind, text)| (format!("{kind}:{}", table.full_name()), text)));
    }
    for table in survey.tables.values().filter(|table| refuses_changes(survey, table)) {
        let text = format!(
            "{} has no primary key or other replica identity, so PostgreSQL rejects the application's UPDATE and DELETE while the \
             publication {} includes the table: run ALTER TABLE {} REPLICA IDENTITY FULL, or use a publication without it",
            table.full_name(),
            settings.publication,
            table.quoted()
        );
        // The mark puts it before all others, of which a status shows only so many.
        all.insert(format!("!refused:{}", table.full_name()), text);
    }

    let captured = Vec::from_iter(survey.captured().map(Listed::full_name));
    all.extend(settings.events.unknown_tables(&settings.wanted.tables, &captured));
    if captured.is_empty() {
        all.insert("no-tables".to_owned(), "no table matches the include and exclude lists yet".to_owned());
    }
    all
}

/// Why a snapshot cannot read all rows of this table, if it cannot.
pub(super) fn unreadable(table: &Listed, settings: &Settings) -> Option<String> {
    let (name, role) = (table.full_name(), quoted(&settings.address.user));
    let remedy = if settings.snapshot_queries.contains_key(&name) {
        return None;
    } else if !table.may_select {
        format!(
            "the role {role} does not have permission to read {name}: run GRANT SELECT ON {} TO {role}",
            table.quoted()
        )
    } else if table.has_policies {
        format!(
            "row level security hides rows of {name} from the role {role}: run ALTER ROLE {role} BYPASSRLS"
        )
    } else {
        return None;
    };
    Some(format!("{remedy}, or add the table to table.exclude.list"))
}

/// Tells a verification of the columns that events lack, although no setting excludes them.
pub(super) fn report_missing_columns(
    listed: &Listed,
    relation: &Relation,
    table: &Table,
    settings: &Settings,
) {
    let name = listed.full_name();
    let unsent = listed
        .facts
        .columns
        .iter()
        .filter(|column| relation.columns.iter().all(|sent| sent.name != column.name));
    let missing = unsent.map(|column| &*column.name).chain(table.left_out(relation));

    for column in missing {
        settings.events.report_missing_column(&format!("{name}.{column}"), &settings.warnings);
    }
}

fn refuses_changes(survey: &Survey, table: &Listed) -> bool {
    let is_in_main =
        |table: &Listed| table.published.as_ref().is_some_and(|sent| sent.channel == Channel::Main);
    let skips =
        |operation| survey.publication.as_ref().is_none_or(|found| found.skipped.contains(&operation));
    let is_affected = !(table.has_identity || table.is_partitioned || table.is_unlogged);
    is_affected
        && !(skips("UPDATE") && skips("DELETE"))
        && (is_in_main(table) || survey.ancestors(table).any(is_in_main))
}

/// The changes of a table that do not reach its topic.
fn coverage(survey: &Survey, table: &Listed, settings: &Settings) -> Vec<(&'static str, String)> {
    let (name, publication, leaves) = (table.full_name(), &settings.publication, survey.leaves(table));
    let mut found = Vec::new();
    if let Some(unlogged) = leaves.iter().find(|leaf| leaf.is_unlogged) {
        let whose = if unlogged.id == table.id {
            table.full_name()
        } else {
            format!("the partition {} of {name}", unlogged.full_name())
        };
        let text = format!(
            "{whose} is unlogged or foreign, so its changes are not in the WAL: run ALTER TABLE {} SET LOGGED, or add the table to \
             table.exclude.list",
            unlogged.quoted()
        );
        found.push(("unlogged", text));
    }
    let is_via_root = survey.publication.as_ref().is_some_and(|found| found.is_via_root);
    match &table.published {
        None if table.is_unlogged => {}
        None if table.is_partitioned && !is_via_root => {
            if !(settings.is_consistent() && leaves.iter().all(|leaf| leaf.is_captured)) {
                let text = format!(
                    "{name} is partitioned, and its topic gets no changes, since they are published under the names of its partitions: set \
                     publish.via.partition.root=true, and run ALTER PUBLICATION {} SET (publish_via_partition_root = true)",
                    quoted(publication)
                );
                found.push(("partitioned", text));
            }
        }
        None => {
            let text = match survey.ancestors(table).find(|above| above.published.is_some()) {
                Some(root) => format!(
                    "{name} is a partition whose changes are published under the name {}, which is not captured: add that table to \
                     table.include.list",
                    root.full_name()
                ),
                None => format!(
                    "{name} is not in the publication {publication}, so its topic gets no changes: as the publication's owner, run ALTER \
                     PUBLICATION {} ADD TABLE {}, or add the table to table.exclude.list",
                    quoted(publication),
                    table.alone()
                ),
            };
            found.push(("unpublished", text));
        }
        Some(published) if published.channel == Channel::Inserts => {
            let keyless = leaves.iter().find(|leaf| !leaf.has_identity).unwrap_or(&table);
            let text = format!(
                "{name} has no replica identity, such as a primary key that is not deferrable, so its topic gets no updates and \
                 deletes: add a primary key, or run ALTER TABLE {} REPLICA IDENTITY FULL",
                keyless.quoted()
            );
            found.push(("no-identity", text));
        }
        Some(_) => {
            let skipped = survey.publication.iter().flat_map(|found| &found.skipped).copied();
            let is_wanted = |operation: &&str| {
                !settings.events.skipped.contains(&operation[..1].replace('I', "c").to_lowercase())
            };
            let skipped: Vec<_> = skipped.filter(is_wanted).collect();
            if !skipped.is_empty() {
                let text = format!(
                    "the publication {publication} does not publish {} for {name}: run ALTER PUBLICATION {} SET (publish = 'insert, update, \
                     delete, truncate'), or add the operations to skipped.operations",
                    skipped.join(", "),
                    quoted(publication)
                );
                found.push(("operations", text));
            }
        }
    }
    if may_poll(survey, table, settings) {
        for (_, text) in
            found.iter_mut().filter(|(kind, _)| ["unlogged", "partitioned", "unpublished"].contains(kind))
        {
            text.push_str(
                ". Until then, the table is re-snapshotted whenever it changes, unless another warning reports that this is not possible",
            );
        }
    }

    let mut heirs =
        table.children.iter().filter_map(|id| survey.tables.get(id)).filter(|_| !table.is_partitioned);
    if let Some(heir) = heirs.find(|heir| !heir.is_captured) {
        let heir = heir.full_name();
        let text = format!(
            "{heir} inherits from {name} and is not captured, so its rows are not in any topic: add it to table.include.list"
        );
        found.push(("inherited", text));
    }
    found
}

/// The columns and keys that events do not have as the table has them.
fn shape(
    survey: &Survey,
    listed: &Listed,
    types: &Types,
    settings: &Settings,
) -> Vec<(&'static str, String)> {
    let (name, facts) = (listed.full_name(), &listed.facts);
    let relation = survey.relation(listed, settings);
    let table = Table::new(&relation, facts, types, settings);
    let is_wanted = |column: &&str| settings.events.columns.wants(&format!("{name}.{column}"));
    let mut found = Vec::new();
    let mut add = |kind, columns: Vec<&str>, text: &str| {
        if !columns.is_empty() {
            found.push((kind, format!("{name} ({}): {text}", columns.join(", "))));
        }
    };
    let of_type = |id| {
        let columns = relation.columns.iter().filter(|column| types.root(column.type_id, -1).0 == id);
        columns.map(|column| &*column.name).filter(is_wanted).collect()
    };
    add(
        "unknown-type",
        table.left_out(&relation).filter(is_wanted).collect(),
        "events omit these columns, since Debezium's format does not support their types: set include.unknown.datatypes=true, or add them \
         to column.exclude.list",
    );
    let has_lengths = settings.events.has_originals && !table.events.key_places().is_empty();
    let is_in_key = |name: &&str| facts.key.iter().any(|key| key == name);
    let bits: Vec<_> = of_type(VARYING_BITS);
    add(
        "bits",
        bits.into_iter().filter(|name| !has_lengths || is_in_key(name)).collect(),
        "events do not include the length of bit varying values, so leading zeros are lost: use bit(n), bytea or text",
    );
    if settings.modes.rounds_money() {
        let digits = settings.modes.currency_digits;
        add(
            "money",
            of_type(MONEY),
            &format!(
                "money values are rounded in events, since this database uses {digits} fractional digits: set money.fraction.digits={digits}"
            ),
        );
    }
    add(
        "mask",
        table.events.unmasked().collect(),
        "masks and length limits apply only to text columns that are not part of the key, so these columns stay readable: add them to \
         column.exclude.list, and choose a key without them with message.key.columns",
    );
    let key: Vec<_> = table.events.key_places().iter().map(|place| &*relation.columns[*place].name).collect();
    let is_chosen =
        !settings.events.keys.find(&name, relation.columns.iter().map(|column| &*column.name)).is_empty();
    let natural: Vec<_> = facts.key.iter().map(|name| &**name).collect();
    let is_natural = key == natural;
    let choose = "choose a key with message.key.columns";
    if listed.identity == Identity::Index && !is_natural && !is_chosen {
        let text = "records use this key instead of the primary key, since the WAL identifies deleted rows by their replica identity: set \
         the replica identity to DEFAULT or FULL, or confirm the key with message.key.columns";
        add("key", key.clone(), text);
    } else if !is_natural && !is_chosen {
        add(
            "key",
            natural,
            &format!("events omit columns of this key, so rows can overwrite each other: {choose}"),
        );
    } else if is_natural
        && !settings.events.anew.is_on()
        && let Some(flaw) = facts.key_flaw
    {
        let text = match flaw {
            KeyFlaw::Deferrable => {
                "the key is deferrable, so two rows can temporarily have the same key, and deleting one removes the other from target \
                 tables: make it NOT DEFERRABLE"
            }
            KeyFlaw::NotUnique => {
                "the key is an index that is partial or allows NULL, so rows can overwrite each other: add a primary key"
            }
        };
        add("key", key.clone(), &format!("{text}, or {choose}"));
    }
    if settings.streams() {
        let generated =
            facts.columns.iter().filter(|column| column.is_generated && !survey.sends(listed, column));
        let effect = if settings.is_consistent() {
            "events lack them"
        } else {
            "snapshots include them, but change events do not"
        };
        let alternative = if settings.computes_generated() {
            ". The connector computes a column outside the key if its types and functions belong to a superuser or to the connector's \
             role, and if each function sets its search_path"
        } else {
            ""
        };
        add(
            "generated",
            generated.map(|column| &*column.name).filter(is_wanted).collect(),
            &format!(
                "PostgreSQL does not send generated columns, so {effect}: compute them downstream, and add them to column.exclude.list{alternative}"
            ),
        );
        if listed.has_identity && !table.has_logged_key {
            let text = format!(
                "the replica identity does not include all columns of this key, so deletes and key changes cannot be matched to their row: \
                 run ALTER TABLE {} REPLICA IDENTITY FULL",
                listed.quoted()
            );
            add("identity", key, &text);
        }
    }
    if settings.snapshot == SnapshotMode::WhenNeeded || settings.is_consistent() && settings.takes_snapshots()
    {
        found.extend(unreadable(listed, settings).map(|text| ("unreadable", text)));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::settings::{CONSISTENT, test_settings};
    use super::super::survey::Published;
    use super::super::survey::samples::*;
    use super::*;

    #[track_caller]
    fn check(tables: impl IntoIterator<Item = Listed>, more: &[(&str, &str)], expected: &[&str]) {
        let found = conditions(&survey(tables), &Types::default(), &test_settings(more));
        assert_eq!(found.keys().collect::<Vec<_>>(), expected);
        for (key, text) in found {
            assert!(text.contains(key.split_once(':').unwrap().1), "{text}");
        }
    }

    #[test]
    fn plain_tables_have_no_warning() {
        check([table(1, "t")], CONSISTENT, &[]);
        check(partitioned(true), &[], &[]);
        check(partitioned(false), CONSISTENT, &[]);
    }

    #[test]
    fn tables_without_changes_are_named() {
        check([unpublished(1, "t")], &[], &["unpublished:public.t"]);
        check([Listed { is_unlogged: true, ..unpublished(1, "t") }], &[], &["unlogged:public.t"]);
        check(partitioned(false), &[], &["partitioned:public.pay"]);
        let heir = Listed { is_captured: false, ..unpublished(2, "heir") };
        check([Listed { children: vec![heir.id], ..table(1, "t") }, heir], &[], &["inherited:public.t"]);
        check([unpublished(1, "t")], &[("snapshot.mode", "initial_only")], &[]);
    }

    #[test]
    fn table_without_identity_is_named() {
        let keyless = Listed { has_identity: false, ..table(2, "visits") };
        check(
            [table(1, "t"), Listed { is_captured: false, ..keyless.clone() }],
            &[],
            &["!refused:public.visits"],
        );
        let published = Some(Published { channel: Channel::Inserts, ..Published::default() });
        check([Listed { published, ..keyless }], &[], &["no-identity:public.visits"]);
    }

    #[test]
    fn doubtful_keys_and_columns_are_named() {
        let changed = |change: fn(&mut Listed)| {
            let mut table = table(1, "t");
            change(&mut table);
            [table]
        };
        check(changed(|table| table.facts.key_flaw = Some(KeyFlaw::Deferrable)), &[], &["key:public.t"]);
        check(changed(|table| table.facts.columns[1].is_generated = true), &[], &["generated:public.t"]);
        check(
            changed(|table| table.facts.columns[0].type_id = Oid(9)),
            &[],
            &["key:public.t", "unknown-type:public.t"],
        );
        check([table(1, "t")], &[("message.key.columns", "public.t:n")], &["identity:public.t"]);
        check([table(1, "t")], &[("column.mask.with.3.chars", "public.t.n")], &["mask:public.t"]);
    }

    #[test]
    fn row_level_security_is_refused() {
        let hidden = Listed { has_policies: true, ..table(1, "t") };
        assert!(
            unreadable(&hidden, &test_settings(&[])).unwrap().contains("ALTER ROLE \"postgres\" BYPASSRLS")
        );
    }
}
