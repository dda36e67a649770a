CREATE SOURCE page_views (request STRUCT<path text>, visitor text, seen_at timestamptz);

CREATE MATERIALIZED VIEW pages AS SELECT request.path AS page, count(*) AS views FROM page_views GROUP BY 1;
