CREATE MATERIALIZED VIEW "demo_minutes" WITH (partitions = 1) AS select window_start as minute, status, sum(amount) as amount from tumble(demo_payments, _time, interval '1 minute') where _time > now() - interval '2 hours' group by 1, 2;

CREATE MATERIALIZED VIEW "demo_suspects" WITH (partitions = 1) AS select window_start as minute, card, count(*) as attempts from tumble(demo_payments, _time, interval '1 minute') where status = 'declined' and _time > now() - interval '2 hours' group by 1, 2 having count(*) >= 3;

CREATE MATERIALIZED VIEW "demo_top_pages" WITH (partitions = 1) AS select page, count(*) as views from demo_page_views where _time > now() - interval '1 hour' group by page order by views desc, page limit 10;
