//! Puts a fresh table in the place of another, with what users have added to that.

use super::views::{CREATE, DROP, SAVE, VARIABLES};
use super::{literal, quoted};
use crate::jdbc::dialect::Dialect;
use crate::jdbc::table::TableName;

/// Gives the table `new` the indexes, rights and policies of `old`. An index of a column that is gone goes with it.
const ADDITIONS: &str = "
FOR found IN SELECT c.relname, i.indisunique, pg_get_indexdef(i.indexrelid) AS definition
  FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid WHERE i.indrelid = old AND NOT i.indisprimary LOOP
  BEGIN
    EXECUTE format('CREATE %s INDEX %I ON %s %s', CASE WHEN found.indisunique THEN 'UNIQUE' END, '_ottla_' || md5(found.relname), new,
      substring(found.definition FROM ' USING .*'));
    afterwards := afterwards || format('ALTER INDEX %s.%I RENAME TO %I', place, '_ottla_' || md5(found.relname), found.relname);
  EXCEPTION WHEN undefined_column THEN NULL;
  END;
END LOOP;
FOR found IN SELECT a.*, '' AS part FROM pg_class c, aclexplode(c.relacl) a WHERE c.oid = old
  UNION ALL SELECT a.*, format('(%I)', c.attname) FROM pg_attribute c, aclexplode(c.attacl) a WHERE c.attrelid = old
  AND EXISTS (SELECT FROM pg_attribute n WHERE n.attrelid = new AND n.attname = c.attname AND NOT n.attisdropped) LOOP
  EXECUTE format('GRANT %s %s ON %s TO %s %s', found.privilege_type, found.part, new,
    CASE WHEN found.grantee = 0 THEN 'PUBLIC' ELSE found.grantee::regrole::text END, CASE WHEN found.is_grantable THEN 'WITH GRANT OPTION' END);
END LOOP;
IF (SELECT relrowsecurity FROM pg_class WHERE oid = old) THEN
  RAISE 'it has row level security, which a replacement table would not have: apply the policies to a view of the table instead';
END IF;
FOR found IN SELECT DISTINCT v.oid, v.reloptions FROM pg_depend d JOIN pg_rewrite r ON r.oid = d.objid JOIN pg_class v ON v.oid = r.ev_class
  WHERE d.classid = 'pg_rewrite'::regclass AND d.refobjid = old AND v.relkind = 'v' LOOP
  views := views || format('CREATE OR REPLACE VIEW %s %s AS %s', found.oid::regclass,
    'WITH (' || array_to_string(found.reloptions, ', ') || ')', pg_get_viewdef(found.oid));
END LOOP;";

/// Gives `new` an empty column for each one that the source has dropped and that a view still uses.
///
/// Views must only pass it on, for which a definition has a line of its own. A condition on an empty column could reveal rows.
const VIEWED_COLUMNS: &str = "
    FOR found IN SELECT DISTINCT a.attname, format_type(a.atttypid, a.atttypmod) AS kind FROM pg_attribute a
        JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.refobjid = old AND d.refobjsubid = a.attnum
        WHERE a.attrelid = old AND NOT EXISTS (SELECT FROM pg_attribute n WHERE n.attrelid = new AND n.attname = a.attname) LOOP
        FOR step IN WITH RECURSIVE users(id) AS (
                SELECT old::oid UNION SELECT r.ev_class FROM users JOIN pg_depend d ON d.refobjid = id AND d.refclassid = 'pg_class'::regclass
                JOIN pg_rewrite r ON r.oid = d.objid AND d.classid = 'pg_rewrite'::regclass)
            SELECT id::regclass FROM users, pg_get_viewdef(id) AS body WHERE body ~ '[.][*]|(FROM|JOIN) [^[:space:]]+ [^[:space:]]+[(]'
                OR strpos(body, quote_ident(found.attname)) > 0 AND body ~ 'SELECT.*SELECT'
                OR strpos(regexp_replace(body, '^ *(SELECT )?[^ (]+$', '', 'gn'), quote_ident(found.attname)) > 0 LOOP
            RAISE 'the source no longer has the column %, on which the view % may depend: change or drop that view', found.attname, step;
        END LOOP;
        EXECUTE format('ALTER TABLE %s ADD %I %s', new, found.attname, found.kind);
    END LOOP;";

/// Takes back what default privileges have granted on a fresh table, which is to have the rights of the old one alone.
pub(in crate::jdbc) fn revocation(fresh: &TableName) -> String {
    let block = format!(
        "DECLARE new regclass := {}; who oid; BEGIN FOR who IN SELECT DISTINCT a.grantee FROM pg_class c, aclexplode(c.relacl) a \
         WHERE c.oid = new AND a.grantee <> c.relowner LOOP EXECUTE format('REVOKE ALL ON %s FROM %s', new, \
         CASE WHEN who = 0 THEN 'PUBLIC' ELSE who::regrole::text END); END LOOP; END",
        literal(&Dialect::Postgres.table(fresh))
    );
    format!("DO {}", literal(&block))
}

/// One transaction. If anything else depends on the table, PostgreSQL refuses it, and names that.
pub(super) fn statement(old: Option<&TableName>, table: &TableName, fresh: &TableName) -> String {
    let [name, fresh] = [table, fresh].map(|name| Dialect::Postgres.table(name));
    let rename = format!("ALTER TABLE {fresh} RENAME TO {}", quoted(&table.name));
    let Some(old) = old else { return rename };
    let block = format!(
        "DECLARE old regclass := {}; new regclass := {}; {VARIABLES} views text[] := '{{}}'; afterwards text[] := '{{}}'; \
         place text := (SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = new); \
         BEGIN {VIEWED_COLUMNS} {ADDITIONS} {SAVE} ALTER TABLE {name} RENAME TO {}; {rename}; \
         BEGIN FOREACH step IN ARRAY views LOOP EXECUTE step; END LOOP; EXCEPTION WHEN invalid_table_definition THEN {DROP} {CREATE} END; \
         DROP TABLE {}; FOREACH step IN ARRAY afterwards LOOP EXECUTE step; END LOOP; END",
        literal(&name),
        literal(&fresh),
        quoted(&old.name),
        Dialect::Postgres.table(old),
    );
    format!("DO {}", literal(&block))
}
