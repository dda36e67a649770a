//! Writes the objects of both SQL dialects as scripts.

use std::collections::BTreeSet;

use ottla_cli_frame::{Service, Stop};
use ottla_manifest::{Place, escaped};
use ottla_sql_postgres::declarations::{DEFAULT_ZONE, Declaration};
use ottla_sql_server::declarations::TEAM;

use super::super::export::{Export, KSQL_FILE, SQL_FILE};
use super::sql::{self, Form, Object};

/// A new query must not miss the records that arrive while a folder is applied.
const KSQL_START: &str = "SET 'auto.offset.reset' = 'earliest';\n";

pub(super) async fn export(export: &mut Export<'_>) -> Result<(), Stop> {
    if !export.has(Service::SQL, "SQL objects", &[SQL_FILE, KSQL_FILE]).await? {
        return Ok(());
    }
    let (mut objects, hidden) = Box::pin(sql::stored(export.cluster)).await?;
    for name in hidden {
        if export.selects(&name) {
            export.leave_out(
                &[SQL_FILE, KSQL_FILE],
                format!("{name} is not exported, since you do not have permission to see its statement"),
            );
        }
    }

    export.generated.tables.extend(objects.iter().filter_map(Object::table_topic));
    export.generated.results.extend(objects.iter().filter_map(Object::view_topic));
    let declared: BTreeSet<String> = objects
        .iter()
        .flat_map(|object| [object.key.name.to_lowercase()])
        .chain(ksql_topics(&objects))
        .collect();
    objects.retain(|object| {
        export.selects(&object.key.name) || object.topic().is_some_and(|topic| export.selects(&topic))
    });
    objects.extend(Box::pin(inferred_sources(export, &objects, &declared)).await?);

    let objects = sql::by_kind_and_name(objects);
    for object in &objects {
        export.count("SQL object");
        if matches!(&object.form, Form::Ksql(own) if own.is_inferred) {
            export.notes.push(format!(
                "the columns of {} were inferred from records; check their types in {KSQL_FILE}",
                object.key
            ));
        }
    }

    let (of_ksql, of_postgres): (Vec<&Object>, Vec<&Object>) =
        objects.iter().partition(|object| matches!(object.form, Form::Ksql(_)) && object.key.kind != "model");
    export
        .files
        .extend((!of_postgres.is_empty()).then(|| (SQL_FILE.to_owned(), postgres_script(&of_postgres))));
    export.files.extend((!of_ksql.is_empty()).then(|| (KSQL_FILE.to_owned(), ksql_script(&of_ksql))));
    Ok(())
}

/// A stream or table also gives its columns to the queries of its topic.
fn ksql_topics(objects: &[Object]) -> impl Iterator<Item = String> {
    let of_ksql = objects.iter().filter(|object| matches!(object.form, Form::Ksql(_)));
    of_ksql.filter_map(Object::topic).map(|topic| topic.to_lowercase())
}

/// Sources for the topics that views read without a declaration. `declared` are the names that have one, in lowercase.
async fn inferred_sources(
    export: &mut Export<'_>,
    objects: &[Object],
    declared: &BTreeSet<String>,
) -> Result<Vec<Object>, Stop> {
    let own = objects.iter().filter_map(|object| {
        if let Form::Postgres(own) = &object.form { Some((**own).clone()) } else { None }
    });
    let views: Vec<Declaration> = own.filter(|own| own.kind().ends_with("view")).collect();
    // Only a materialized view knows what it reads.
    let reader_of = |topic: &str| {
        let name = topic.to_lowercase();
        views.iter().find(|view| {
            view.mentions.contains(&name) && (view.reads.contains(&name) || !view.writes_topic())
        })
    };

    let topics = export.cluster.admin.list_topics().await?.into_iter().map(|topic| topic.name.to_string());
    let is_plain = |topic: &String| {
        export.selects(topic)
            && !declared.contains(&topic.to_lowercase())
            && !export.generated.contains(topic)
    };
    let topics: Vec<String> = topics.filter(|topic| is_plain(topic) && reader_of(topic).is_some()).collect();

    let queries = views.iter().map(|view| view.text() + "\n").collect::<String>() + &export.queries;
    let session = export.cluster.session(None, DEFAULT_ZONE).await?;
    let mut sources = Vec::new();
    for mut source in session.inferred_sources(topics, &views, queries).await.map_err(anyhow::Error::from)? {
        let name = source.name();
        export.notes.push(format!("{SQL_FILE} declares the source {name} with the columns that were inferred from its records; check their types"));
        source.team = reader_of(&name).and_then(|view| view.team.clone());
        sources.push(Object::of_postgres(source, Place::default()));
    }
    Ok(sources)
}

fn postgres_script(objects: &[&Object]) -> String {
    let mut statements = Vec::new();
    let mut team = None;
    let mut zone = DEFAULT_ZONE;
    for object in objects {
        if std::mem::replace(&mut team, object.team()) != team {
            statements.push(team.map_or_else(
                || "RESET ROLE".to_owned(),
                |team| format!("SET ROLE \"{}\"", team.replace('"', "\"\"")),
            ));
        }
        if let Form::Postgres(own) = &object.form
            && own.kind() == "materialized view"
            && std::mem::replace(&mut zone, &own.zone) != zone
        {
            statements.push(format!("SET TIME ZONE '{zone}'"));
        }
        statements.push(object.text());
    }
    joined(&statements)
}

fn ksql_script(objects: &[&Object]) -> String {
    let mut statements = Vec::new();
    let mut team = None;
    for object in objects {
        if std::mem::replace(&mut team, object.team()) != team {
            statements.push(team.map_or_else(
                || format!("UNSET '{TEAM}'"),
                |team| format!("SET '{TEAM}' = '{}'", team.replace('\'', "''")),
            ));
        }
        statements.push(object.text());
    }
    format!("{KSQL_START}\n{}", joined(&statements))
}

fn joined(statements: &[String]) -> String {
    escaped(&(statements.join(";\n\n") + ";\n"))
}

#[cfg(test)]
mod tests {
    use ottla_sql_postgres::declarations::Scripted;

    use super::*;

    #[test]
    fn script_reads_back_with_its_teams_and_zones() {
        let script = "SET ROLE \"pay\";\n\nSET TIME ZONE 'Asia/Tokyo';\n\nCREATE MATERIALIZED VIEW \"a\" AS select 1 from t;\n\n\
                      RESET ROLE;\n\nCREATE VIEW \"b\" AS select '${var.x}';\n";
        let object = |(_, read)| match read {
            Ok(Scripted::Object(own)) => Object::of_postgres(*own, Place::default()),
            other => panic!("{other:?}"),
        };
        let objects: Vec<Object> = Declaration::read_all(script).into_iter().map(object).collect();

        assert_eq!(postgres_script(&Vec::from_iter(&objects)), script.replace('$', "$$"));
    }
}
