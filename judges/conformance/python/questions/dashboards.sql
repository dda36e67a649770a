/* Statements with the functions, catalogs and shapes that Grafana and Metabase use, over the tables of clients.py. */

-- Grafana: the release of the server
select current_setting('server_version_num')::int / 100 >= 1500 as is_recent;

-- Grafana: nothing says that it is TimescaleDB
select extname, extversion from pg_extension where extname in ('timescaledb');

-- Grafana: schemas
select schema_name as "schema" from information_schema.schemata where schema_name not in ('pg_toast', 'pg_catalog', 'information_schema') order by schema_name;

-- Grafana: tables, with their schema unless it is on the search path
select case
    when quote_ident(table_schema) in (
      select case when trim(path[n]) = '"$user"' then user else trim(path[n]) end
      from generate_series(array_lower(string_to_array(current_setting('search_path'), ','), 1), array_upper(string_to_array(current_setting('search_path'), ','), 1)) as n,
        string_to_array(current_setting('search_path'), ',') path
    ) then quote_ident(table_name)
    else quote_ident(table_schema) || '.' || quote_ident(table_name)
  end as "table"
from information_schema.tables where quote_ident(table_schema) not in ('pg_catalog', 'information_schema')
order by case
    when quote_ident(table_schema) in (
      select case when trim(path[n]) = '"$user"' then user else trim(path[n]) end
      from generate_series(array_lower(string_to_array(current_setting('search_path'), ','), 1), array_upper(string_to_array(current_setting('search_path'), ','), 1)) as n,
        string_to_array(current_setting('search_path'), ',') path
    ) then 1 else 2
  end, 1;

-- Grafana: columns of a table on the search path
select quote_ident(column_name) as "column", data_type as "kind" from information_schema.columns
where case
    when array_length(parse_ident('"page-views"'), 1) = 2
      then quote_ident(table_name) = (parse_ident('"page-views"'))[2] and quote_ident(table_schema) = (parse_ident('"page-views"'))[1]
    else quote_ident(table_name) = '"page-views"' and quote_ident(table_schema) in (
      select case when trim(path[n]) = '"$user"' then user else trim(path[n]) end
      from generate_series(array_lower(string_to_array(current_setting('search_path'), ','), 1), array_upper(string_to_array(current_setting('search_path'), ','), 1)) as n,
        string_to_array(current_setting('search_path'), ',') path
    )
  end;

-- Grafana: columns of a table with its schema
select quote_ident(column_name) as "column", data_type as "kind" from information_schema.columns
where quote_ident(table_schema) = (parse_ident('public.things'))[1] and quote_ident(table_name) = (parse_ident('public.things'))[2];

-- Grafana: a time series
select floor(extract(epoch from _time)/3600)*3600 AS "time", page as metric, avg(ms) as "ms" from "page-views"
where _time BETWEEN '2026-03-28T10:15:00.123Z' AND '2026-03-30T00:00:00Z' group by 1, 2 order by 1, 2;

-- Grafana: a time series with steps below a second
select floor(extract(epoch from seen)/0.2)*0.2 AS "time", count(*) from things where seen > '2026-03-30T20:00:00Z' group by time order by time;

-- Grafana: times as numbers, and a variable with several values
select extract(epoch from _time) as "time", ms from "page-views" where "userId" in ('1','2') and page in ('/cart') order by 1, 2 limit 50;

-- Grafana: the values of a variable
select distinct name as __text, length(name) as __value from things;

-- Metabase: the time zone
SET SESSION TIMEZONE TO 'Europe/Berlin';
show timezone;

-- Metabase: nothing is an enum
select n.nspname, typname from pg_namespace n join pg_type t on t.typnamespace = n.oid where t.oid in (select distinct enumtypid from pg_enum);

-- Metabase: tables
select "s"."nspname" as "schema", "r"."relname" as "name", case "r"."relkind" when 'r' then 'TABLE' when 'v' then 'VIEW' else null end as "type",
  "note"."description", nullif("use"."n_live_tup", 0) < 0 is true as "is_negative"
from "pg_catalog"."pg_class" as "r" inner join "pg_catalog"."pg_namespace" as "s" on "s"."oid" = "r"."relnamespace"
left join "pg_catalog"."pg_description" as "note" on ("note"."objoid" = "r"."oid") and ("note"."classoid" = 'pg_class'::regclass) and ("note"."objsubid" = 0)
left join "pg_stat_user_tables" as "use" on ("use"."relname" = "r"."relname") and ("use"."schemaname" = "s"."nspname")
where r.relkind in ('r', 'v', 'm', 'p', 'f') and ("s"."nspname" !~ '^pg_') and ("s"."nspname" in ('public')) order by "type" asc, "schema" asc, "name" asc;

-- Metabase: rights on tables
with rights as (
  select null as role, o.schemaname as schema, o.name as table,
    pg_catalog.has_any_column_privilege(current_user, '"' || o.schemaname || '"."' || replace(o.name, '"', '""') || '"', 'select') as select,
    pg_catalog.has_table_privilege(current_user, '"' || o.schemaname || '"."' || replace(o.name, '"', '""') || '"', 'delete') is not null as delete
  from (
    select schemaname, tablename as name from pg_catalog.pg_tables
    union select schemaname, matviewname from pg_catalog.pg_matviews
    union select schemaname, viewname from pg_catalog.pg_views
  ) o
  where pg_catalog.has_schema_privilege(current_user, o.schemaname, 'usage') and o.schemaname <> 'information_schema' and o.schemaname !~ '^pg_'
)
select r.* from rights r;

-- Metabase: nothing comes of its test whether a table can be read
select true as "_" from "public"."things" where 1 <> 1 limit 0;

-- Metabase: fields
select "f"."table_name" as "table-name", "f"."column_name" as "name", "f"."ordinal_position" - 1 as "position",
  case when "f"."udt_schema" in ('pg_catalog', 'public') then format('%s', "f"."udt_name") else format('"%s"."%s"', "f"."udt_schema", "f"."udt_name") end as "type",
  "keys"."column_name" is not null as "key?",
  col_description(cast(cast(format('%I.%I', cast("f"."table_schema" as text), cast("f"."table_name" as text)) as regclass) as oid), "f"."ordinal_position") as "comment",
  ("is_nullable" = 'NO') and (("column_default" is null) or (lower("column_default") = 'null')) as "required",
  ("is_identity" <> 'NO') or (("column_default" is not null) and ("column_default" like '%nextval(%')) as "counts", "is_generated" = 'ALWAYS' as "generated", "column_default" as "default"
from "information_schema"."columns" as "f"
left join (
  select "u"."table_schema", "u"."table_name", "u"."column_name" from "information_schema"."key_column_usage" as "u"
  inner join "information_schema"."table_constraints" as "t" on ("t"."constraint_name" = "u"."constraint_name") and ("t"."table_name" = "u"."table_name")
  where "t"."constraint_type" = 'PRIMARY KEY'
) as "keys" on ("keys"."table_schema" = "f"."table_schema") and ("keys"."table_name" = "f"."table_name") and ("keys"."column_name" = "f"."column_name")
where f.table_schema !~ '^pg_|information_schema'
union all
select "r"."relname", "a"."attname", "a"."attnum" - 1, format('%s', "y"."typname"), false, col_description("r"."oid", "a"."attnum"), false, false, false, null
from "pg_catalog"."pg_attribute" as "a" inner join "pg_catalog"."pg_class" as "r" on "r"."oid" = "a"."attrelid" inner join "pg_catalog"."pg_type" as "y" on "y"."oid" = "a"."atttypid"
where ("a"."attnum" >= 1) and ("r"."relkind" = 'm') order by "table-name" asc, "position" asc;

-- Metabase: nothing is a foreign key
select "s"."nspname" as "from-schema", "here"."attname" as "from-column", "there"."attname" as "to-column" from "pg_constraint" as "k"
inner join "pg_namespace" as "s" on "s"."oid" = "k"."connamespace"
inner join "pg_attribute" as "here" on "here"."attrelid" = "k"."conrelid" inner join "pg_attribute" as "there" on "there"."attrelid" = "k"."confrelid"
where ("k"."contype" = 'f'::char) and ("here"."attnum" = ANY(k.conkey)) and ("there"."attnum" = ANY(k.confkey)) and s.nspname !~ '^pg_' order by "from-schema" asc;

-- Metabase: nothing has an index
select trim(both '"' from pg_catalog.pg_get_indexdef("x"."index", "x"."place", false)) as "field" from (
  select "i"."indexrelid" as "index", (information_schema._pg_expandarray("i"."indkey"))."n" as "place"
  from "pg_catalog"."pg_index" as "i" inner join "pg_catalog"."pg_class" as "r" on "r"."oid" = "i"."indrelid"
  where (pg_catalog.pg_get_expr("i"."indpred", "i"."indrelid") is null) and ("r"."relname" in ('things'))
) as "x" where "x"."place" = 1;

-- Metabase: a sample of values
/* Metabase */ select substring("public"."things"."name", 1, 1234) as "substring1", "public"."things"."price" as "price" from "public"."things" limit 10000;

-- Metabase: counts by week, which begins on Sunday
SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;
BEGIN READ ONLY;
select (date_trunc('week', ("public"."things"."seen" + interval '1 day')) + interval '-1 day') as "seen", count(*) as "count" from "public"."things"
where "public"."things"."seen" >= cast((now() + interval '-36500 day') as date)
group by (date_trunc('week', ("public"."things"."seen" + interval '1 day')) + interval '-1 day')
order by (date_trunc('week', ("public"."things"."seen" + interval '1 day')) + interval '-1 day') asc;

-- Metabase: a question with a join, bins and a share
select (floor((("public"."page-views"."ms" - 0.0) / 12.5)) * 12.5) + 0.0 as "ms", cast(extract(dow from "Things"."day") as integer) + 1 as "day",
  cast(sum(case when "Things"."is_new" = true then 1 else 0.0 end) as double precision) / nullif(cast(count(*) as double precision), 0.0) as "share",
  percentile_cont(0.5) within group (order by "Things"."price") as "median", max(timezone('Asia/Tokyo', "Things"."seen")) as "max"
from "public"."page-views" left join "public"."things" as "Things" on "public"."page-views"."userId" = "Things"."id"
where (lower("Things"."name") like '%m%') or ("Things"."name" is null) or ("Things"."name" <> 'mug') group by 1, 2 order by 1 asc, 2 asc;
