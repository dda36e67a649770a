//! The event trigger that keeps a published table writable when a migration drops its primary key.
//!
//! PostgreSQL refuses `UPDATE` and `DELETE` on a published table without a replica identity. The watch sets one within seconds, but only
//! while the connector runs. The trigger sets it in the migration's own transaction, with the permissions of the migration's role.

use super::settings::Settings;
use crate::databases::postgres::{Connection, ConnectionError, literal, quoted};

/// A failure must not end the migration. If the same session gives the table a key again, it gets its former identity back.
const BODY: &str = "
DECLARE found record;
BEGIN
  FOR found IN WITH RECURSIVE
      altered(id) AS (SELECT objid FROM pg_event_trigger_ddl_commands() WHERE classid = 'pg_class'::regclass
        UNION SELECT inhrelid FROM altered JOIN pg_inherits ON inhparent = id),
      above(id, root) AS (SELECT id, id FROM altered
        UNION SELECT id, inhparent FROM above JOIN pg_inherits ON inhrelid = root JOIN pg_class c ON c.oid = root AND c.relispartition)
    SELECT c.oid::regclass AS name, c.relreplident AS identity, 'ottla.identity_' || c.oid AS flag,
      EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisprimary AND i.indimmediate AND i.indisvalid) AS has_key
    FROM pg_class c WHERE c.relkind = 'r' AND c.oid IN (SELECT id FROM above JOIN pg_publication_rel r ON r.prrelid = root
      JOIN pg_publication p ON p.oid = r.prpubid WHERE p.pubname = $PUBLICATION)
  LOOP
    IF found.identity = 'd' AND NOT found.has_key THEN
      EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', found.name);
      PERFORM set_config(found.flag, 'set', false);
    ELSIF found.identity = 'f' AND found.has_key AND current_setting(found.flag, true) = 'set' THEN
      PERFORM set_config(found.flag, '', false);
      EXECUTE format('ALTER TABLE %s REPLICA IDENTITY DEFAULT', found.name);
    END IF;
  END LOOP;
EXCEPTION WHEN OTHERS THEN
  RAISE WARNING 'Ottla could not set a replica identity: %', SQLERRM;
END";

/// The name of the trigger, and of the schema for its function.
fn name(settings: &Settings) -> String {
    format!("_ottla_{}", &ottla_connect_data::name_uuid(settings.slot.as_bytes())[..8])
}

fn creation(settings: &Settings) -> String {
    let name = quoted(&name(settings));
    let body = literal(&BODY.replace("$PUBLICATION", &literal(&settings.publication)));
    let comment = literal(&format!("Ottla keeps this trigger for the replication slot {}", settings.slot));

    // A schema that exists already may be another role's, so the statement fails then.
    format!(
        "CREATE SCHEMA {name}; \
         CREATE FUNCTION {name}.keep_identity() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS {body}; \
         CREATE EVENT TRIGGER {name} ON ddl_command_end WHEN TAG IN ('ALTER TABLE', 'CREATE TABLE') EXECUTE FUNCTION {name}.keep_identity(); \
         COMMENT ON EVENT TRIGGER {name} IS {comment}"
    )
}

async fn exists(queries: &mut Connection, settings: &Settings) -> Result<bool, ConnectionError> {
    let query =
        format!("SELECT FROM pg_catalog.pg_event_trigger WHERE evtname = {}", literal(&name(settings)));
    Ok(!queries.query(&query).await?.is_empty())
}

/// Creates or drops the trigger as the settings ask. Without the permission, the watch alone sets identities.
pub(super) async fn apply(queries: &mut Connection, settings: &Settings) -> Result<(), ConnectionError> {
    let outcome = match (settings.has_identity_trigger, exists(queries, settings).await?) {
        (true, false) => queries.query(&creation(settings)).await.map(drop),
        (false, true) => remove(queries, settings).await.map(drop),
        _ => Ok(()),
    };

    match outcome {
        Err(ConnectionError::Server(error)) => {
            tracing::info!(%error, "the event trigger for replica identities was not changed");
            Ok(())
        }
        outcome => outcome,
    }
}

/// Drops the trigger, and returns its name if it existed.
pub(super) async fn remove(
    queries: &mut Connection,
    settings: &Settings,
) -> Result<Option<String>, ConnectionError> {
    if !exists(queries, settings).await? {
        return Ok(None);
    }

    let name = name(settings);
    let statements =
        format!("DROP EVENT TRIGGER {0}; DROP FUNCTION {0}.keep_identity(); DROP SCHEMA {0}", quoted(&name));
    queries.query(&statements).await?;
    Ok(Some(name))
}

#[cfg(test)]
mod tests {
    use super::super::settings::test_settings;
    use super::*;

    #[test]
    fn each_slot_has_its_own_trigger_for_its_publication() {
        let [one, other] =
            ["a", "b"].map(|slot| test_settings(&[("slot.name", slot), ("publication.name", "own")]));

        assert_ne!(name(&one), name(&other));
        assert!(creation(&one).contains("''own''") && !creation(&one).contains("$PUBLICATION"));
    }
}
