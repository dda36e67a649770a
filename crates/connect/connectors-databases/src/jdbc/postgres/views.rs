//! Drops and recreates the views of a table, since PostgreSQL cannot change the type of a view's column.

use super::literal;
use crate::jdbc::dialect::Dialect;
use crate::jdbc::table::TableName;

/// The variables of the blocks below, besides `old`, the table.
pub(super) const VARIABLES: &str = "found record; step text; drops text[] := '{}'; creations text[] := '{}'; grants text[] := '{}'; names text[] := '{}';";

/// Notes the definition, owner, permissions and comments of each view. One with anything else stays, and so blocks the change.
pub(super) const SAVE: &str = "
    FOR found IN WITH RECURSIVE users(id, depth) AS (
            SELECT old::oid, 0 UNION
            SELECT r.ev_class, depth + 1 FROM users JOIN pg_depend d ON d.refobjid = id AND d.refclassid = 'pg_class'::regclass
            JOIN pg_rewrite r ON r.oid = d.objid AND d.classid = 'pg_rewrite'::regclass WHERE r.ev_class <> id AND depth < 100)
        SELECT v.oid::regclass AS name, v.relowner, v.reloptions, coalesce(v.relacl, acldefault('r', v.relowner)) AS acl
        FROM pg_class v JOIN (SELECT id, max(depth) AS depth FROM users GROUP BY id) u ON id = v.oid
        WHERE v.relkind = 'v' AND NOT v.relhastriggers AND NOT EXISTS (SELECT FROM pg_attrdef WHERE adrelid = v.oid)
            AND NOT EXISTS (SELECT FROM pg_rewrite WHERE ev_class = v.oid AND rulename <> '_RETURN')
            AND NOT EXISTS (SELECT FROM pg_seclabel WHERE objoid = v.oid) ORDER BY depth LOOP
        names := names || found.name::text;
        drops := format('DROP VIEW %s', found.name) || drops;
        creations := creations
            || format('CREATE VIEW %s %s AS %s', found.name, 'WITH (' || array_to_string(found.reloptions, ', ') || ')', pg_get_viewdef(found.name))
            || format('ALTER VIEW %s OWNER TO %s', found.name, found.relowner::regrole)
            || format('COMMENT ON VIEW %s IS %L', found.name, obj_description(found.name, 'pg_class'))
            || ARRAY(SELECT format('COMMENT ON COLUMN %s.%I IS %L', found.name, attname, col_description(attrelid, attnum))
                FROM pg_attribute WHERE attrelid = found.name AND attnum > 0);
        grants := grants || ARRAY(
            SELECT format('GRANT %s %s ON %s TO %s %s', privilege_type, part, found.name,
                CASE WHEN grantee = 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
            FROM (SELECT a.*, '' AS part FROM aclexplode(found.acl) a UNION ALL
                SELECT a.*, format('(%I)', attname) FROM pg_attribute, aclexplode(attacl) a WHERE attrelid = found.name) g);
    END LOOP;";

pub(super) const DROP: &str = "FOREACH step IN ARRAY drops LOOP EXECUTE step; END LOOP;";

/// Default privileges must grant nothing that the old view did not.
pub(super) const CREATE: &str = "
    FOREACH step IN ARRAY creations LOOP EXECUTE step; END LOOP;
    FOREACH step IN ARRAY ARRAY(
        SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', c.oid::regclass, CASE WHEN grantee = 0 THEN 'PUBLIC' ELSE grantee::regrole::text END)
        FROM pg_class c, aclexplode(c.relacl) WHERE c.oid = ANY (names::regclass[]) AND grantee <> c.relowner) || grants
    LOOP EXECUTE step; END LOOP;";

/// One transaction that alters a table while its views are gone.
pub(in crate::jdbc) fn without_views(table: &TableName, statement: &str) -> String {
    let block = format!(
        "DECLARE old regclass := {}; {VARIABLES} BEGIN {SAVE} IF drops = '{{}}' THEN RAISE 'no view'; END IF; {DROP} EXECUTE {}; {CREATE} END",
        literal(&Dialect::Postgres.table(table)),
        literal(statement)
    );
    format!("DO {}", literal(&block))
}
