/* Questions over the tables of shop.py. A comment line is the title of the statements below it. Each outermost ORDER BY leaves no ties. */

-- a first look at JSON records
select * from orders order by id limit 25;

-- a first look at Avro records
select * from products order by sku;

-- a first look at records with Connect's schemas
select * from payments order by id limit 25;

-- a first look at a topic with a hyphen
select * from "page-events" e where e."deviceType" = 'iOS' order by id desc limit 10;

-- the ten best customers
select c.id, c.name, count(*), sum(o.total) from orders o join customers c on c.id = o.customer_id
where o.status not in ('cancelled', 'returned') group by 1, 2 order by 4 desc, 1 limit 10;

-- the ten most viewed pages of a week, by the time of the records
select split_part(url, '?', 1) as page, count(*) as views from "page-events"
where _time >= '2026-01-05' and _time < date '2026-01-05' + interval '1 week' group by page order by views desc, page limit 10;

-- totals without names
select count(*), count(coupon), count(distinct customer_id), sum(quantity), avg(quantity), min(placed_at), max(total) from orders;

-- names of columns that have none
select id, id + 1, upper(status), total::int, coalesce(coupon, '-'), case when total > 500 then 'large' end, 'x', placed_at::date,
  extract(year from placed_at), shipping ->> 'method', (select max(id) from customers), exists (select 1 from products)
from orders order by 1 limit 3;

-- two columns with one name
select o.id, c.id, o.status from orders o join customers c on c.id = o.customer_id order by o.id limit 10;

-- a join with all columns of both sides
select * from payments p join orders o on o.id = p.order_id order by p.id limit 5;

-- the second page of a list
select id, total from orders order by total desc, id offset 20 rows fetch next 10 rows only;

-- all that tie for the last place
select quantity from orders order by quantity desc fetch first 3 rows with ties;

-- each channel's share of the revenue
select channel, round((100 * sum(total) / sum(sum(total)) over ())::numeric, 2) as percent from orders group by channel order by channel;

-- a percentage of counts
select status, round(100.0 * count(*) / (select count(*) from orders), 1) as percent, count(*) * 1.0 / sum(count(*)) over () as share
from orders group by status order by status;

-- whole numbers divide without a rest
select quantity, quantity / 4 as boxes, quantity % 4 as rest, quantity / 4.0 as exact, -quantity / 4 as negative from orders group by quantity order by quantity;

-- a sum of whole numbers divides with a rest
select channel, sum(quantity) / count(*) as mean from orders group by channel order by channel;

-- the rate of returns
select channel, count(*) filter (where status = 'returned')::float / nullif(count(*), 0) as rate,
  avg(case when status = 'cancelled' then 1 else 0 end) as cancelled, avg((coupon is not null)::int) as with_coupon
from orders group by 1 order by 1;

-- exact money
select method, sum(amount), avg(amount), round(avg(amount), 2) as rounded, sum(amount) / sum(attempts) as per_attempt, sum(amount * 0.19) as tax
from payments group by method order by method;

-- margins
select sku, price - cost as margin, (price - cost) / price as rate, round((price - cost) / price * 100, 1) as percent, stock * cost as value
from products order by sku;

-- rounding
select id, round(amount), round(amount, 1), round(amount, -1), trunc(amount, 1), ceil(amount), floor(amount), amount::int as whole, abs(amount), sign(amount)
from payments order by id limit 300;

-- rounding of fractions from JSON
select id, round(total), total::bigint as whole, round(total::numeric, 1) as tenths, (total * 1.19)::numeric(10, 2) as gross from orders order by id limit 300;

-- growth and logarithms
select id, power(1.05, quantity) as growth, sqrt(total), ln(total), log(total), quantity ^ 2 as square, mod(quantity, 3), exp(discount) from orders order by id limit 20;

-- a running total by day
select placed_at::date as day, sum(total) as revenue, sum(sum(total)) over (order by placed_at::date) as running from orders group by 1 order by 1;

-- a moving average of seven days
with daily as (select date(placed_at) as day, count(*) as orders from orders group by 1)
select day, avg(orders) over (order by day rows between 6 preceding and current row) as by_rows,
  sum(orders) over (order by day range between interval '6 days' preceding and current row) as by_days
from daily order by day;

-- ranks
select sku, stock, rank() over w, dense_rank() over w, percent_rank() over w, cume_dist() over w from products window w as (order by stock desc) order by sku;

-- the three largest orders of each country
select country, id, total from (
  select c.country, o.id, o.total, row_number() over (partition by c.country order by o.total desc, o.id) as place
  from orders o join customers c on c.id = o.customer_id
) ranked where place <= 3 order by country, place;

-- quartiles of customers
with spent as (select customer_id, sum(quantity) as pieces from orders where customer_id is not null group by 1)
select quartile, count(*), min(pieces), max(pieces)
from (select pieces, ntile(4) over (order by pieces, customer_id) as quartile from spent) q group by 1 order by 1;

-- growth from month to month
with monthly as (select date_trunc('month', placed_at) as month, sum(total) as revenue from orders group by 1)
select month, revenue - lag(revenue) over (order by month) as change, revenue / lag(revenue, 1) over (order by month) - 1 as growth,
  lead(revenue, 2, 0.0) over (order by month) as later
from monthly order by month;

-- the time between a customer's orders
select id, placed_at - lag(placed_at) over (partition by customer_id order by placed_at, id) as pause from orders where customer_id < 6 order by id;

-- first and last channel of each customer
select distinct customer_id, first_value(channel) over w as first, last_value(channel) over w as last, nth_value(channel, 2) over w as second from orders
window w as (partition by customer_id order by placed_at, id rows between unbounded preceding and unbounded following) order by customer_id;

-- the customers who make 80 % of the revenue
with spent as (select order_id % 50 as bucket, sum(amount) as amount from payments group by 1),
shares as (select bucket, sum(amount) over (order by amount desc, bucket) / sum(amount) over () as share from spent)
select bucket, share from shares where share <= 0.8 order by share, bucket;

-- sessions that end after half an hour
with marked as (
  select id, user_id, happened,
    case when happened - lag(happened) over (partition by user_id order by happened, id) <= interval '30 minutes' then 0 else 1 end as is_new
  from "page-events"
), numbered as (select *, sum(is_new) over (partition by user_id order by happened, id) as session from marked)
select user_id, session, count(*) as events, max(happened) - min(happened) as length from numbered group by 1, 2 order by 1, 2 limit 200;

-- streaks of days with orders
with days as (select distinct placed_at::date as day from orders where channel = 'app'),
islands as (select day, day - (row_number() over (order by day))::int as island from days)
select min(day) as first, max(day) as last, count(*) as days from islands group by island order by days desc, first limit 5;

-- monthly cohorts
with firsts as (select customer_id, date_trunc('month', min(placed_at)) as cohort from orders group by 1)
select to_char(cohort, 'YYYY-MM') as cohort,
  (extract(year from age(date_trunc('month', placed_at), cohort)) * 12 + extract(month from age(date_trunc('month', placed_at), cohort)))::int as months,
  count(distinct customer_id) as customers
from orders join firsts using (customer_id) group by 1, 2 order by 1, 2;

-- retention by week
with activity as (select distinct user_id, date_trunc('week', happened)::date as week from "page-events")
select a.week, count(*) as active, count(b.user_id) as retained, round(count(b.user_id)::numeric / count(*), 3) as rate
from activity a left join activity b on b.user_id = a.user_id and b.week = a.week + 7 group by a.week order by a.week;

-- new and returning customers
select date_trunc('quarter', placed_at)::date as quarter, count(*) filter (where number = 1) as new, count(*) filter (where number > 1) as "returning"
from (select placed_at, row_number() over (partition by customer_id order by placed_at, id) as number from orders) o group by 1 order by 1;

-- a funnel by device
select "deviceType", count(distinct user_id) filter (where step = 'visit') as visited, count(distinct user_id) filter (where step = 'cart') as carted,
  count(distinct case when step = 'purchase' then user_id end) as bought
from "page-events" group by 1 order by 1;

-- a funnel in which order and time count
select count(distinct v.id) as visits, count(distinct c.id) as carts, count(distinct p.id) as purchases from "page-events" v
left join "page-events" c on c.user_id = v.user_id and c.step = 'cart' and c.happened between v.happened and v.happened + interval '1 hour'
left join "page-events" p on p.user_id = c.user_id and p.step = 'purchase' and p.happened > c.happened and p.happened < c.happened + '45 min'::interval
where v.step = 'visit';

-- percentiles of latency
select step, percentile_cont(0.5) within group (order by latency_ms) as p50, percentile_cont(0.99) within group (order by latency_ms) as p99
from "page-events" group by step order by step;

-- the median as a value that occurs
select method, percentile_disc(0.5) within group (order by amount) from payments group by 1 order by 1;

-- several percentiles at once
select percentile_cont(array[0.25, 0.5, 0.75]) within group (order by total) as quartiles from orders;

-- the most frequent value
select channel, mode() within group (order by status) from orders group by 1 order by 1;

-- spread and correlation
select stddev(total), stddev_pop(quantity), variance(total), corr(total, quantity), regr_slope(total, quantity), covar_samp(total, discount) from orders;

-- outliers
select id, (total - avg(total) over ()) / stddev(total) over () as z from orders order by z desc, id limit 5;

-- a histogram by floor
select floor(total / 250) * 250 as bucket, count(*), repeat('#', (count(*) / 10)::int) as bar from orders group by 1 order by 1;

-- a histogram by width_bucket
select width_bucket(latency_ms, 0, 1000, 10) as bucket, count(*) from "page-events" group by 1 order by 1;

-- a pivot table
select status, sum(total) filter (where channel = 'web') as web, sum(total) filter (where channel = 'app') as app,
  bool_or(discount > 0.2) as any_large, bool_and(shipped_at is not null) as all_shipped, every(quantity > 0)
from orders group by status order by status;

-- the last order of each customer
select distinct on (customer_id) customer_id, id, placed_at, total from orders order by customer_id, placed_at desc, id;

-- lists in a cell
select category, string_agg(sku, ', ' order by price desc, sku), array_agg(stock order by sku), string_agg(distinct left(title, 3), '/' order by left(title, 3)) as starts
from products group by 1 order by 1;

-- the first element of a sorted list
select customer_id, (array_agg(status order by placed_at desc, id))[1] as last_status, cardinality(array_agg(distinct channel)) as channels from orders group by 1 order by 1 limit 30;

-- duplicates
select lower(name) as name, count(*) from customers group by lower(name) having count(*) > 1 order by count(*) desc, 1;

-- distinct pairs
select count(distinct (customer_id, channel)) as pairs from orders;

-- chains of referrals
with recursive chain as (
  select id, id as root, 0 as depth from customers where referrer_id is null
  union all
  select c.id, chain.root, depth + 1 from customers c join chain on c.referrer_id = chain.id
)
select root, count(*) as people, max(depth) as depth from chain group by root order by people desc, root limit 10;

-- a table of targets in the question
with targets (channel, target) as (values ('web', 100000), ('app', 60000.5), ('mail', 10))
select channel, coalesce(sum(total), 0) / target as reached from targets left join orders using (channel) group by channel, target order by channel;

-- products that cost more than their category's average
select sku, price from products p where price > (select avg(price) from products where category = p.category) order by sku;

-- counts by subqueries
select id, (select count(*) from orders o where o.customer_id = c.id) as orders, (select max(placed_at) from orders o where o.customer_id = c.id) as last
from customers c order by id desc limit 100;

-- the last order by a subquery with a limit
select id, (select status from orders o where o.customer_id = c.id order by placed_at desc, o.id limit 1) as status from customers c order by id limit 30;

-- a rank by a subquery that compares
select sku, (select count(*) from products q where q.price > p.price) as dearer from products p order by sku;

-- the two last orders by a lateral join
select c.id, o.id as order_id from customers c
left join lateral (select id from orders where customer_id = c.id order by placed_at desc, id limit 2) o on true where c.id % 10 = 0 order by 1, 2;

-- customers without orders
select id from customers c where not exists (select 1 from orders o where o.customer_id = c.id) order by id;

-- a flag by EXISTS
select id, exists (select 1 from payments p where p.order_id = o.id) as is_paid, id in (select order_id from payments where attempts > 2) as was_hard
from orders o order by id limit 50;

-- nothing: NOT IN with a null among the values
select id from customers where id not in (select customer_id from orders);

-- ANY and ALL
select sku from products where price >= all (select price from products where category = 'toys') or category = any (array['home', 'garden']) order by sku;

-- unpaid orders by an outer join
select o.status, count(*) as orders, count(p.id) as payments, sum(o.total) filter (where p.id is null) as unpaid
from orders o left join payments p on p.order_id = o.id and p.amount > 0 group by 1 order by 1;

-- orders and payments that do not match
select coalesce(o.id, p.order_id) as id, o.total, p.paid from orders o
full join (select order_id, sum(amount) as paid from payments group by 1) p on p.order_id = o.id
where o.id is null or p.order_id is null or abs(o.total - p.paid) > 0.05 order by 1;

-- all combinations, also those without orders
select s.status, c.coupon, count(o.id) from (select distinct status from orders) s cross join (select distinct coupon from orders) c
left join orders o on o.status = s.status and o.coupon is not distinct from c.coupon and o.quantity > 14 group by 1, 2 order by 1, 2;

-- set operations
(select customer_id from orders where channel = 'app' intersect select user_id from "page-events" where step = 'purchase')
except select id from customers where is_business union select 0 order by 1;

-- set operations that keep duplicates
select quantity from orders where channel = 'web' except all select quantity from orders where channel = 'app';

-- a line of totals below the others
select channel, count(*) as orders, sum(total) as revenue from orders group by 1 union all select 'total', count(*), sum(total) from orders order by 2, 1;

-- subtotals by ROLLUP
select channel, coupon, grouping(channel, coupon) as level, count(*), sum(total) from orders group by rollup (channel, coupon) order by level, channel, coupon;

-- CUBE with labels
select case when grouping(method) = 1 then 'all' else method end as method, attempts, sum(amount) from payments group by cube (method, attempts);

-- grouping sets
select country, is_business, count(*) from customers group by grouping sets ((country), (is_business), ());

-- days without orders count as 0
select day::date, count(o.id) as orders from generate_series('2025-09-25'::date, '2025-10-20'::date, interval '1 day') as day
left join orders o on o.placed_at::date = day::date group by 1 order by 1;

-- months from the first order to the last
with months as (select generate_series(date_trunc('month', min(placed_at)), max(placed_at), '1 month') as month from orders)
select month, coalesce(sum(total), 0) as returned from months left join orders on date_trunc('month', placed_at) = month and status = 'returned' group by 1 order by 1;

-- all hours of the day
select h.hour, count(e.id) from generate_series(0, 23) as h(hour) left join "page-events" e on extract(hour from e.happened) = h.hour and e.step = 'purchase'
group by h.hour order by h.hour;

-- parts of dates
select id, extract(dow from placed_at) as dow, extract(isodow from placed_at) as isodow, extract(week from placed_at) as week, extract(isoyear from placed_at) as isoyear,
  date_part('doy', placed_at) as doy, extract(quarter from placed_at) as quarter, extract(second from placed_at) as second, extract(epoch from placed_at) as epoch
from orders order by id limit 200;

-- labels of dates
select id, to_char(placed_at, 'YYYY-MM-DD HH24:MI:SS') as iso, to_char(placed_at, 'Dy, DD Mon YY') as short, to_char(placed_at, 'FMDay, FMMonth FMDD') as long,
  to_char(placed_at, 'IYYY-"W"IW') as week, to_char(placed_at, 'YYYY "Q"Q') as quarter, to_char(placed_at, 'HH12:MI am') as clock, to_char(placed_at::date, 'Month') as padded
from orders order by id limit 100;

-- labels of numbers
select id, to_char(amount, 'FM999,990.00') as money, to_char(amount, '99990.9') as padded, to_char(attempts, '000') as code, round(amount / 7, 1) || ' %' as text
from payments order by id limit 100;

-- dates from text and numbers
select to_date('24.12.2025', 'DD.MM.YYYY'), to_timestamp('2026-01-31 17:05', 'YYYY-MM-DD HH24:MI'), to_timestamp(1767225600 + id) as epoch, make_date(2026, 2, id::int)
from orders where id < 4 order by id;

-- the time to ship
select channel, avg(extract(epoch from shipped_at - placed_at)) / 3600 as hours, max(shipped_at - placed_at) as longest,
  count(*) filter (where shipped_at > placed_at + interval '2 days 12 hours') as late
from orders group by 1 order by 1;

-- the average of intervals
select channel, date_trunc('minute', avg(shipped_at - placed_at)) as mean from orders group by 1 order by 1;

-- days overdue
select id, paid_at::date - due as days, due + 14 as reminder, due + attempts * interval '1 day' as retry, extract(day from paid_at - due) as whole_days,
  (date_trunc('month', due) + interval '1 month - 1 day')::date as month_end, due - interval '1 month' as before
from payments order by id limit 100;

-- age groups
select (date_part('year', age(date '2026-05-01', born)) / 10)::int * 10 as decade, count(*), min(age(signed_up, born)) as youngest from customers group by 1 order by 1;

-- quarters of an hour
select date_bin('15 minutes', happened, timestamp '2025-01-01') as slot, count(*) from "page-events" group by 1 order by 2 desc, 1 limit 20;

-- office hours
select count(*) from "page-events" where happened::time between '09:00' and '17:30' and extract(isodow from happened) < 6;

-- relative to today
select count(*) filter (where placed_at > now() - interval '100 years') as recent, count(*) filter (where placed_at::date > current_date + 36500) as future,
  count(*) filter (where placed_at >= date_trunc('year', current_timestamp) - interval '50 years') as since
from orders;

-- days in another time zone
select (placed_at at time zone 'America/New_York')::date as day, count(*), min(placed_at at time zone 'Asia/Kolkata') as first from orders group by 1 order by 1;

-- local times as instants
select id, happened at time zone 'Asia/Tokyo' as instant, happened at time zone 'UTC' at time zone 'Europe/Berlin' as berlin from "page-events" order by id limit 200;

-- the time zone of the session
set time zone 'Europe/Berlin';
select date_trunc('day', placed_at) as day, min(placed_at)::date as date, to_char(min(placed_at), 'HH24:MI') as first, extract(hour from max(placed_at)) as last_hour,
  date_trunc('day', placed_at) + interval '1 day' as next, count(*)
from orders where placed_at >= '2025-10-20' group by 1 order by 1;

-- times as text
select id, placed_at::text, placed_at::date::text as day, total::text, (quantity > 5)::text as is_large, 'order ' || id || ' of ' || placed_at::date as label
from orders order by id limit 50;

-- cleaning of text
select id, lower(trim(email)) as email, initcap(name), upper(city), length(city), split_part(trim(email), '@', 2) as domain, left(name, 1) || '.' as initial,
  position(' ' in name), substring(name from 2 for 3), replace(name, ' ', '_'), lpad(id::text, 6, '0'), reverse(city), right(name, -2), md5(name)
from customers order by id limit 100;

-- joining of text with nulls
select id, name || ' <' || email || '>' as strict, concat(name, ', ', country, id) as loose, concat_ws('/', country, city, referrer_id), format('%s (%s)', name, country)
from customers order by id limit 100;

-- patterns
select count(*) filter (where title like '%mug') as mugs, count(*) filter (where title ilike 'blue%') as blue, count(*) filter (where title like '%100\%%') as wool,
  count(*) filter (where title ~ '^[a-z]+ [A-Z]') as mixed, count(*) filter (where title !~* 'LAMP|hat') as others, count(*) filter (where title similar to '(red|large) %') as similar
from products;

-- any of several patterns
select sku from products where title ilike any (array['%MUG%', '%lamp']) order by sku;

-- sources of visits by a regular expression
select substring(url from 'utm_source=([a-z]+)') as source, count(*), max((regexp_match(url, 'page=(\d+)'))[1]::int) as last_page from "page-events" group by 1 order by 1;

-- paths without their numbers
select regexp_replace(regexp_replace(url, '^https?://[^/]+(/[^?]*).*$', '\1'), '\d', 'N', 'g') as path, count(*) from "page-events" group by 1 order by 1;

-- the most frequent words
select word, count(*) from products, unnest(string_to_array(lower(title), ' ')) as word group by 1 order by 2 desc, 1;

-- words by a regular expression
select regexp_split_to_table(name, '[ -]') as word from customers where id < 20;

-- the order of text
select distinct name, city from customers order by name desc, city;

-- members of JSON objects
select shipping ->> 'method' as method, shipping -> 'address' ->> 'city' as city, count(*), sum((shipping ->> 'fee')::numeric) as fees,
  count(*) filter (where (shipping ->> 'gift')::boolean) as gifts
from orders group by 1, 2 order by 1, 2;

-- paths into JSON
select id, items -> 0 ->> 'sku' as first, items -> -1 -> 'qty' as last, shipping #>> '{address,zip}' as zip, jsonb_array_length(items), shipping -> 'address' as address,
  jsonb_typeof(shipping -> 'fee'), jsonb_extract_path_text(shipping, 'address', 'city') as city
from orders order by id limit 50;

-- the best selling products from arrays in JSON
select p.sku, p.title, sum((item ->> 'qty')::int) as pieces, sum((item ->> 'qty')::int * (p.price - p.cost)) as margin
from orders o cross join lateral jsonb_array_elements(o.items) as item join products p on p.sku = item ->> 'sku' group by 1, 2 order by pieces desc, 1 limit 10;

-- products that are bought together
with lines as (select id, jsonb_array_elements(items) ->> 'sku' as sku from orders)
select a.sku, b.sku as other, count(*) from lines a join lines b on a.id = b.id and a.sku < b.sku group by 1, 2 order by 3 desc, 1, 2 limit 10;

-- tags
select tag, count(*) from customers, jsonb_array_elements_text(tags) as t(tag) group by tag order by tag;

-- JSON that contains something
select count(*) filter (where shipping @> '{"method": "express"}') as express, count(*) filter (where shipping ? 'gift') as gifts,
  count(*) filter (where items @> '[{"sku": "SKU-001"}]') as with_first
from orders;

-- which members occur
select key, count(*) from orders, jsonb_object_keys(shipping) as key group by 1 order by 1;

-- an answer as JSON
select category, jsonb_agg(jsonb_build_object('sku', sku, 'stock', stock) order by sku) as products from products group by 1 order by 1;

-- nulls in sums and comparisons
select count(*) filter (where coupon <> 'VIP_5') as other, count(*) filter (where coupon is distinct from 'VIP_5') as distinct_from, avg(discount),
  sum(total * (1 - coalesce(discount, 0))) as net, sum(total * discount) as given, count(*) filter (where (discount > 0.07) is not true) as small,
  max(greatest(discount, 0.07)) as greatest, min(least(shipped_at, placed_at)) as least
from orders;

-- nulls sort as the largest
select coupon, discount, count(*) from orders group by 1, 2 order by coupon desc, discount;

-- missing and empty addresses
select coalesce(nullif(trim(email), ''), 'none') = 'none' as lacks_email, country, count(*) from customers group by 1, 2 order by 1, 2 nulls first;

-- totals of no rows
select count(*), sum(total), max(status), coalesce(avg(quantity), 0) as mean, array_agg(id), string_agg(status, ',') from orders where total < 0;

-- an order of one's own
select status, count(*) from orders group by status order by case status when 'open' then 1 when 'shipped' then 2 else 3 end, array_position(array['returned', 'delivered'], status);

-- a guard against division by zero
select sku, case when stock > 0 then 1000 / stock end as days, price / nullif(stock, 0) as ratio from products order by sku;

-- paging by a pair
select id from orders where (quantity, id) > (12, 100) and id < '500' order by quantity, id limit 20;

-- the first rows of a sorted subquery, as tools wrap a question
select * from (select id, total from orders order by total desc, id) as question limit 5;

-- a list from a sorted subquery
with largest as (select id from orders where id < 30 order by total desc, id) select array_agg(id) from largest;

-- a sorted list from a subquery
with largest as (select id, total from orders where id < 30 order by total desc, id) select array_agg(id order by total desc, id) from largest;

-- lists of distinct values
select string_agg(distinct status, ', '), array_agg(distinct channel) from orders;

-- days, hours and minutes of a duration
select id, extract(day from shipped_at - placed_at) as days, extract(hour from shipped_at - placed_at) as hours, extract(minute from shipped_at - placed_at) as minutes
from orders order by id limit 30;

-- dates that become times
select id, due + interval '12 hours' as noon, date_trunc('month', due) as month from payments order by id limit 30;

-- halves of fractions round to even numbers
select quantity, round(quantity / 2::float) from orders group by 1 order by 1;

-- fractions as exact numbers in text
select id, total::numeric || ' EUR' as label, (shipping ->> 'fee')::numeric::text as fee from orders order by id limit 30;

-- fractions with a given scale in text
select id, total::numeric(12, 2) || ' EUR' as label, (shipping ->> 'fee')::numeric(6, 2)::text as fee from orders order by id limit 30;

-- names of casts, and a column twice
select 1::int, 't'::boolean, 2.25::numeric(6, 1), (id / 3)::numeric::text, substr(status, 2), status, status from orders where id = 3;

-- NOT IN with a null, beside another condition
select id from customers where id < 3 or id not in (select customer_id from orders) order by id;

-- a lookup by a subquery
select id, (select status from orders o where o.id = p.order_id) from payments p order by id limit 30;

-- the last order by a pair in a subquery
select id from orders where (customer_id, placed_at) in (select customer_id, max(placed_at) from orders group by 1) order by id;

-- tags, also of customers who have none
select id, tag from customers left join lateral jsonb_array_elements_text(tags) as tag on true order by id, tag limit 100;

-- the lines of orders with their numbers
select id, line.number, line.item ->> 'sku' as sku from orders, jsonb_array_elements(items) with ordinality as line (item, number) order by 1, 2 limit 100;

-- a full join with USING has the keys of both sides
select order_id, total, paid from (select id as order_id, total from orders) o
full join (select order_id, sum(amount) as paid from payments group by 1) p using (order_id) order by order_id desc limit 40;

-- parts of dates divide with a rest
select extract(month from placed_at) / 2 as half, count(*) from orders group by 1 order by 1;

-- the states of orders of regular customers
select r.customer_id, o.status, count(*) from (select customer_id from orders group by 1 having count(*) > 10) r join orders o on o.customer_id = r.customer_id
group by 1, 2 order by 1, 2;

-- ROLLUP by positions
select channel, status, count(*) from orders group by rollup (1, 2) order by 1, 2;

-- mistake: division by zero
select 1000 / (stock - stock) from products;

-- mistake: division of a fraction by zero
select total / (quantity - quantity) from orders;

-- mistake: text that is no number
select coupon::int from orders;

-- mistake: a product beyond bigint
select max(quantity * 9000000000000000000) from orders;

-- mistake: a column that is not grouped
select status, channel, count(*) from orders group by status;

-- mistake: a column that does not exist
select totl from orders;

-- mistake: a column of two tables
select id from orders join customers on customers.id = customer_id;

-- mistake: a subquery with several rows
select (select id from customers) from orders;
