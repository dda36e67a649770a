//! The publication: what it is, and the statements that create it and keep it right.
//!
//! With `ottla.events=consistent` a connector creates a publication of its own, which a comment marks. It lists the captured tables
//! alone. Those without a replica identity are in a companion that sends no updates and deletes, since PostgreSQL would refuse these
//! to the application. Both are created together, before the slot: the server reads old changes with the catalogue of their time.

use std::collections::HashMap;

use ottla_debezium::anew::AnewMode;

use super::catalog::{is_true, text};
use super::pgoutput::Identity;
use super::settings::{PublicationMode, Settings};
use super::start::ServerFacts;
use super::survey::{Channel, Listed, Published, Survey};
use super::types::Oid;
use crate::databases::postgres::{Connection, ConnectionError, literal, quoted};

/// Debezium's default, which connectors share.
pub(super) const SHARED: &str = "dbz_publication";

/// The comment on a connector's own publications, before the name of its slot.
const MARK: &str = "Ottla keeps this publication for the replication slot ";

/// What the server says of a publication.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Publication {
    pub(super) has_all_tables: bool,
    pub(super) is_via_root: bool,
    /// The operations that it does not send, such as `DELETE`.
    pub(super) skipped: Vec<&'static str>,
    /// The slot of the connector that has created it as its own.
    pub(super) slot: Option<String>,
    /// Our role may change it.
    pub(super) is_owned: bool,
}

impl Publication {
    pub(super) async fn read(queries: &mut Connection, name: &str) -> Result<Option<Self>, ConnectionError> {
        let question = format!(
            "SELECT pubinsert, pubupdate, pubdelete, pubtruncate, puballtables, (pg_catalog.to_jsonb(p) ->> 'pubviaroot')::boolean, \
             pg_catalog.obj_description(oid, 'pg_publication'), pg_catalog.pg_has_role(pubowner, 'USAGE') \
             FROM pg_catalog.pg_publication p WHERE pubname = {}",
            literal(name)
        );
        Ok(queries.query(&question).await?.first().map(|row| {
            let operations = ["INSERT", "UPDATE", "DELETE", "TRUNCATE"].into_iter().enumerate();
            Self {
                skipped: operations
                    .filter(|(place, _)| !is_true(row, *place))
                    .map(|(_, name)| name)
                    .collect(),
                has_all_tables: is_true(row, 4),
                is_via_root: is_true(row, 5),
                slot: text(row, 6).strip_prefix(MARK).map(str::to_owned),
                is_owned: is_true(row, 7),
            }
        }))
    }

    /// Whether this connector has created it as its own.
    pub(super) fn is_own(&self, settings: &Settings) -> bool {
        self.slot.as_ref() == Some(&settings.slot)
    }
}

/// The name of the companion. PostgreSQL's names have at most 63 bytes.
pub(super) fn inserts_name(name: &str) -> String {
    let end = (0..=name.len().min(59)).rfind(|end| name.is_char_boundary(*end)).unwrap_or_default();
    format!("{}_ins", &name[..end])
}

/// The publications to read, as the decoder takes them.
pub(super) fn names(settings: &Settings, has_inserts: bool) -> String {
    let main = quoted(&settings.publication);
    literal(&if has_inserts {
        format!("{main},{}", quoted(&inserts_name(&settings.publication)))
    } else {
        main
    })
}

/// Whether our role can create the publication for the captured tables.
pub(super) fn may_create(survey: &Survey, server: &ServerFacts) -> bool {
    server.may_create && !server.is_standby && members(survey).iter().all(|(table, _)| table.is_owned)
}

/// The statements that a start needs, and the survey as it is after them. A publication that others may share only gains tables.
///
/// # Errors
///
/// The sentence for the user.
pub(super) fn prepare(
    survey: &Survey,
    settings: &Settings,
    server: &ServerFacts,
) -> Result<(Option<String>, Survey), String> {
    let (name, mut after) = (quoted(&settings.publication), survey.clone());
    let mut members = members(survey);
    let is_filtered = settings.publication_mode == PublicationMode::Filtered;
    if let Some(publication) = &survey.publication {
        if is_kept(survey, settings, server) {
            assume(
                &mut after,
                members
                    .iter()
                    .filter(|(table, _)| table.is_owned)
                    .map(|(table, channel)| (table.id, *channel)),
            );
            return Ok((None, after));
        }
        let is_published = |table: &Listed| {
            survey
                .leaves(table)
                .into_iter()
                .chain([table])
                .chain(survey.ancestors(table))
                .any(|table| table.published.is_some())
        };
        let has_none = !members.iter().any(|(table, _)| is_published(table));
        members.retain(|(table, _)| table.member.is_none() && !is_published(table));
        if members.is_empty() || publication.has_all_tables {
            return Ok((None, after));
        }
        let add =
            format!("ALTER PUBLICATION {name} ADD TABLE {}", list(members.iter().map(|(table, _)| *table)));
        if is_filtered
            && publication.is_owned
            && !server.is_standby
            && members.iter().all(|(table, _)| table.is_owned)
        {
            assume(&mut after, members.iter().map(|(table, _)| (table.id, Channel::Main)));
            return Ok((Some(add), after));
        }
        if has_none && settings.publication_mode != PublicationMode::NoTables {
            return Err(format!("the publication {name} includes none of the tables to read: run {add}"));
        }
        return Ok((None, after));
    }
    let is_via_root = settings.publishes_root && server.version >= 130_000;
    let is_own = is_filtered && settings.is_consistent() && settings.publication != SHARED;
    let create = |name: &str, tables: &str, only_inserts: bool| {
        let options = [
            (only_inserts, "publish = 'insert, truncate'"),
            (is_via_root, "publish_via_partition_root = true"),
        ];
        let options: Vec<_> =
            options.iter().filter(|(is_set, _)| *is_set).map(|(_, option)| *option).collect();
        let options =
            if options.is_empty() { String::new() } else { format!(" WITH ({})", options.join(", ")) };
        format!("CREATE PUBLICATION {}{tables}{options}", quoted(name))
    };
    if !is_own {
        members.iter_mut().for_each(|(_, channel)| *channel = Channel::Main);
    }
    let tables = |channel| {
        let tables = list(members.iter().filter(|(_, of)| *of == channel).map(|(table, _)| *table));
        if tables.is_empty() { tables } else { format!(" FOR TABLE {tables}") }
    };
    let has_all_tables = settings.publication_mode == PublicationMode::AllTables;
    after.publication = Some(Publication { has_all_tables, is_via_root, ..Publication::default() });
    let mut statement = match settings.publication_mode {
        PublicationMode::Disabled => {
            let create = create(&settings.publication, &tables(Channel::Main), false);
            return Err(format!(
                "the publication {name} is missing and publication.autocreate.mode=disabled: run {create}"
            ));
        }
        PublicationMode::AllTables => {
            let roots = survey.tables.values().filter(|table| table.parent.is_none());
            assume(&mut after, roots.map(|table| (table.id, Channel::Main)));
            create(&settings.publication, " FOR ALL TABLES", false)
        }
        PublicationMode::Filtered => {
            assume(&mut after, members.iter().map(|(table, channel)| (table.id, *channel)));
            create(&settings.publication, &tables(Channel::Main), false)
        }
        PublicationMode::NoTables => create(&settings.publication, "", false),
    };
    if is_own {
        let (inserts, mark) =
            (inserts_name(&settings.publication), literal(&format!("{MARK}{}", settings.slot)));
        if survey.is_inserts_taken {
            return Err(format!(
                "the publication {inserts} exists, and does not belong to this connector: choose another publication.name"
            ));
        }
        // A user who has dropped the publication may have missed its companion.
        let companion = format!(
            "DROP PUBLICATION IF EXISTS {}; {}",
            quoted(&inserts),
            create(&inserts, &tables(Channel::Inserts), true)
        );
        let comments =
            [name, quoted(&inserts)].map(|name| format!("COMMENT ON PUBLICATION {name} IS {mark}"));
        statement = format!("{statement}; {companion}; {}", comments.join("; "));
    }
    if server.is_standby {
        return Err(format!(
            "the server is a standby and cannot create a publication: run on its primary: {statement}"
        ));
    }
    if is_filtered && !may_create(survey, server) {
        let lack = match members.iter().find(|(table, _)| !table.is_owned) {
            Some((table, _)) => format!("does not own {}", table.full_name()),
            None => "does not have the CREATE privilege on the database".to_owned(),
        };
        return Err(format!(
            "the role {} cannot create the publication, since it {lack}: choose tables with table.include.list, specify an existing \
             publication in publication.name, or as a superuser, run {statement}",
            settings.address.user
        ));
    }
    Ok((Some(statement), after))
}

/// Whether the connector keeps the publication right while it runs.
pub(super) fn is_kept(survey: &Survey, settings: &Settings, server: &ServerFacts) -> bool {
    let is_own = survey.publication.as_ref().is_some_and(|found| found.is_own(settings) && found.is_owned);
    is_own
        && survey.has_inserts
        && settings.publication_mode == PublicationMode::Filtered
        && !server.is_standby
}

/// The transactions that make the connector's own publications list the right tables. Each may fail by itself.
pub(super) fn corrections(survey: &Survey, settings: &Settings, server: &ServerFacts) -> Vec<String> {
    if !is_kept(survey, settings, server) {
        return Vec::new();
    }
    let alter = |channel| match channel {
        Channel::Main => format!("ALTER PUBLICATION {}", quoted(&settings.publication)),
        Channel::Inserts => format!("ALTER PUBLICATION {}", quoted(&inserts_name(&settings.publication))),
    };
    let mut transactions = Vec::new();
    let is_via_root = settings.publishes_root;
    if server.version >= 130_000
        && survey.publication.as_ref().is_some_and(|found| found.is_via_root != is_via_root)
    {
        let set = |channel| format!("{} SET (publish_via_partition_root = {is_via_root})", alter(channel));
        transactions.push([Channel::Main, Channel::Inserts].map(set).join("; "));
    }
    let members: HashMap<_, _> =
        members(survey).into_iter().map(|(table, channel)| (table.id, channel)).collect();
    for table in survey.tables.values() {
        let wanted = members.get(&table.id).copied();
        if wanted == table.member || wanted.is_some() && !table.is_owned {
            continue;
        }
        let name = table.alone();
        // The lock waits for open transactions. Their earlier changes would be neither in the log nor visible to a query.
        let lock = wanted.map(|_| format!("LOCK TABLE {name} IN SHARE MODE"));
        let drop = table.member.map(|channel| format!("{} DROP TABLE {name}", alter(channel)));
        let add = wanted.map(|channel| format!("{} ADD TABLE {name}", alter(channel)));
        transactions.push([lock, drop, add].into_iter().flatten().collect::<Vec<_>>().join("; "));
    }
    transactions
}

/// The statements after which the log has the updates and deletes of tables without a primary key. They change no row, and unlike
/// the choice of an index they hold whatever the application drops later.
pub(super) fn identities(survey: &Survey, settings: &Settings, server: &ServerFacts) -> Vec<String> {
    let statement = |table: &Listed| format!("ALTER TABLE {} REPLICA IDENTITY FULL", table.quoted());
    without_identity(survey, settings, server).into_iter().map(statement).collect()
}

/// The tables that get those statements.
pub(super) fn without_identity<'a>(
    survey: &'a Survey,
    settings: &Settings,
    server: &ServerFacts,
) -> Vec<&'a Listed> {
    let will_keep = survey.publication.is_none()
        && settings.is_consistent()
        && settings.publication_mode == PublicationMode::Filtered
        && settings.publication != SHARED
        && !server.is_standby;
    if settings.events.anew.mode != AnewMode::Auto
        || settings.is_read_only
        || !(will_keep || is_kept(survey, settings, server))
    {
        return Vec::new();
    }
    let tables = members(survey)
        .into_iter()
        .filter(|(table, channel)| *channel == Channel::Inserts && table.is_captured);
    let tables = tables
        .flat_map(|(table, _)| survey.leaves(table).into_iter().chain(table.is_partitioned.then_some(table)));
    let lacks = |table: &&Listed| {
        let is_chosen =
            table.identity != Identity::Default || settings.identities.wanted(&table.full_name()).is_some();
        !table.has_identity && !table.is_unlogged && table.is_owned && !is_chosen
    };
    tables.filter(lacks).collect()
}

/// The tables that a publication must list, and which of the two. A partitioned table brings its partitions along.
fn members(survey: &Survey) -> Vec<(&Listed, Channel)> {
    let is_member = |table: &&Listed| {
        table.is_wanted && !table.is_unlogged && !survey.ancestors(table).any(|above| above.is_wanted)
    };
    let channel = |table| {
        let has_identity = survey.leaves(table).iter().all(|leaf| leaf.has_identity || leaf.is_unlogged);
        (table, if has_identity { Channel::Main } else { Channel::Inserts })
    };
    survey.tables.values().filter(is_member).map(channel).collect()
}

fn list<'a>(tables: impl Iterator<Item = &'a Listed>) -> String {
    tables.map(Listed::alone).collect::<Vec<_>>().join(", ")
}

/// Changes the survey as if these tables were added.
fn assume(survey: &mut Survey, added: impl Iterator<Item = (Oid, Channel)>) {
    let is_via_root = survey.publication.as_ref().is_some_and(|publication| publication.is_via_root);
    for (id, channel) in added {
        let Some(table) = survey.tables.get(&id) else { continue };
        let sent = if is_via_root { vec![table] } else { survey.leaves(table) };
        let sent: Vec<_> = sent.iter().filter(|table| !table.is_unlogged).map(|table| table.id).collect();
        for id in sent {
            if let Some(table) = survey.tables.get_mut(&id) {
                table.published.get_or_insert_with(Published::default).channel = channel;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::settings::{CONSISTENT, test_settings};
    use super::super::survey::samples::*;
    use super::*;

    const FILTERED: &[(&str, &str)] = &[("publication.autocreate.mode", "filtered")];

    fn server() -> ServerFacts {
        ServerFacts { version: 150_018, may_create: true, ..ServerFacts::default() }
    }

    fn statement(survey: &Survey, more: &[(&str, &str)]) -> Result<Option<String>, String> {
        prepare(survey, &test_settings(more), &server()).map(|(statement, _)| statement)
    }

    fn shared(tables: impl IntoIterator<Item = Listed>) -> Survey {
        let publication = Some(Publication { is_owned: true, ..Publication::default() });
        Survey { publication, has_inserts: false, ..survey(tables) }
    }

    #[test]
    fn own_publication_leaves_the_application_alone() {
        let visits = Listed { has_identity: false, ..unpublished(2, "visits") };
        let other = Listed { is_wanted: false, ..unpublished(3, "other") };
        let empty = Survey { publication: None, ..survey([unpublished(1, "orders"), visits, other]) };
        let created = statement(&empty, CONSISTENT).unwrap().unwrap();
        assert!(
            created.starts_with(r#"CREATE PUBLICATION "own" FOR TABLE ONLY "public"."orders";"#),
            "{created}"
        );
        let inserts = r#"CREATE PUBLICATION "own_ins" FOR TABLE ONLY "public"."visits" WITH (publish = 'insert, truncate');"#;
        assert!(created.contains(inserts) && !created.contains("other"), "{created}");
        assert_eq!(
            statement(&empty, &[]).unwrap().unwrap(),
            r#"CREATE PUBLICATION "dbz_publication" FOR ALL TABLES"#
        );
    }

    #[test]
    fn shared_publication_keeps_the_tables_of_others() {
        let survey = shared([Listed { is_wanted: false, ..table(1, "a") }, unpublished(2, "b")]);
        let add = r#"ALTER PUBLICATION "dbz_publication" ADD TABLE ONLY "public"."b""#;
        assert_eq!(statement(&survey, FILTERED).unwrap().unwrap(), add);
        assert_eq!(corrections(&survey, &test_settings(FILTERED), &server()), [""; 0]);
        assert!(statement(&survey, &[]).unwrap_err().ends_with(add));
    }

    #[test]
    fn own_publication_follows_the_tables() {
        let keyless = Listed { has_identity: false, ..table(2, "b") };
        let survey = survey([
            unpublished(1, "a"),
            keyless,
            Listed { is_wanted: false, ..table(3, "c") },
            table(4, "d"),
        ]);
        let corrections = corrections(&survey, &test_settings(CONSISTENT), &server());
        let corrections: Vec<_> =
            corrections.iter().map(|text| text.replace('"', "").replace("ONLY public.", "")).collect();
        assert_eq!(
            corrections,
            [
                "LOCK TABLE a IN SHARE MODE; ALTER PUBLICATION own ADD TABLE a",
                "LOCK TABLE b IN SHARE MODE; ALTER PUBLICATION own DROP TABLE b; ALTER PUBLICATION own_ins ADD TABLE b",
                "ALTER PUBLICATION own DROP TABLE c",
            ]
        );
    }

    #[test]
    fn table_of_another_owner_is_named() {
        let empty =
            Survey { publication: None, ..survey([Listed { is_owned: false, ..unpublished(1, "orders") }]) };
        let error = statement(&empty, CONSISTENT).unwrap_err();
        assert!(
            error.contains("does not own public.orders") && error.contains("run CREATE PUBLICATION"),
            "{error}"
        );
    }

    #[test]
    fn publication_with_the_companions_name_is_not_dropped() {
        let taken =
            Survey { publication: None, is_inserts_taken: true, ..survey([unpublished(1, "orders")]) };
        assert!(statement(&taken, CONSISTENT).unwrap_err().contains("own_ins exists"));
    }

    #[test]
    fn name_of_the_companion_fits() {
        assert_eq!(inserts_name(&"ä".repeat(31)).len(), 62);
    }
}
