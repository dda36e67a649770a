//! Queries at the edges of PostgreSQL's rules, with PostgreSQL's answers.

use super::Shop;

const TABLES: &str = r#"customers(id, city, boss, "user") as (values (1, 'Köln', null, 'ann'), (2, 'Rome', 1, 'bob'), (3, 'Rome', 2, 'cy')),
    orders(id, cid, coupon, status, at, addr, tags) as (values
        (11, 1, 5, 'new', timestamptz '2026-07-01 22:30:00.5Z', '{"city":"Köln","floor":10}'::jsonb, '["a","b"]'::jsonb),
        (12, 1, null, null, '2026-07-02 22:30:00.5Z', '{"city":"Rome","floor":3}', '[]'),
        (13, 2, 1, 'new', '2026-07-03 22:30:00.5Z', '{"city":"Köln","floor":1}', '["a"]'),
        (14, 9, null, 'new', '2026-07-04 22:30:00.5Z', '{"city":"Rome","floor":2}', '[]'))"#;

/// Rows have `;` between them, and columns `|`.
const CASES: &[(&str, &str)] = &[
    ("select count(c.*) from orders o left join customers c on o.cid = c.id", "3"),
    (
        "select count(distinct trunc(r)), count(distinct r::real * 0), avg(distinct trunc(r)) from (values (0.5::float8), (-0.5), (3)) t(r)",
        "2|1|1.5",
    ),
    ("select count(*) from customers where 7 not in (select coupon from orders)", "0"),
    (
        "select id from customers c where 'paid' not in (select status from orders o where o.cid = c.id) order by 1",
        "2;3",
    ),
    (
        "select id from customers c where exists (select 1 from orders o where o.cid = c.id having count(*) < 2) order by 1",
        "2;3",
    ),
    ("select id from customers c where 0 in (select count(*) from orders o where o.cid = c.id)", "3"),
    (
        "select id from customers c where exists (select 1 from orders o where o.cid = c.id offset 1) order by 1",
        "1",
    ),
    ("select id from orders where (coupon, id) < (5, 0) order by 1", "13"),
    ("select id from orders where (cid, coupon) not in ((1, 5)) order by 1", "13;14"),
    ("select count(*) from orders where (cid, coupon) is not null", "2"),
    ("select c.user from customers c where id = 1", "ann"),
    ("select id, -id as cid from orders order by cid + 0, id", "11|-11;12|-12;13|-13;14|-14"),
    (r#"select count(*) from orders where addr -> 'city' = '"Köln"'"#, "2"),
    ("select id from orders where addr -> 'floor' > '2' order by 1", "11;12"),
    (r#"select (addr || '{"x":1}') ->> 'x' from orders where id = 11"#, "1"),
    ("select array_remove(array_agg(status order by id), null) from orders", "{new,new,new}"),
    ("select array_remove(array_agg(status order by id), 'new') from orders", "{NULL}"),
    ("select array_replace(array[1, 2, 1], 1, 9)", "{9,2,9}"),
    ("select regexp_replace('price: X', 'X', 'US$5')", "price: US$5"),
    ("select encode('a'::bytea, 'base64')", "YQ=="),
    ("select 'abcdef'::char(3)", "abc"),
    ("select to_timestamp('2026-03-04 05', 'YYYY-MM-DD HH24')", "2026-03-04 05:00:00+00"),
    ("select date_part('second', at) from orders where id = 11", "0.5"),
    ("select sum(case when coupon > 0 then 1 else 0 end) / 4 = 0 from orders", "t"),
    (
        "with recursive t(n, x) as (select 1, 1.0 union all select n + 1, x * 1.05 from t where n < 3) select max(x)::float8 from t",
        "1.1025",
    ),
    ("select count(*) from orders where cid <> 1 and 10 / (cid - 1) > 2", "1"),
    ("with r as (select random() as x) select a.x = b.x from r a, r b", "t"),
    ("select try_cast('x' as numeric), try_cast('1.5' as numeric)::float8", "null|1.5"),
    (
        "select count(*)::text from orders union all select status from orders where id = 11 union all select 'end'",
        "4;new;end",
    ),
    ("select timestamptz '1969-12-31 00:00:00.5Z'::timestamptz(0)", "1969-12-31 00:00:00+00"),
    ("select id from customers where id in ((select 1), 3) order by 1", "1;3"),
    (
        "select k, sum(z) from (select 'a' k, 1 z union all select 'a', 2) x group by rollup(k) order by 1",
        "a|3;null|3",
    ),
    (
        "select id, row_number() over (), lag(id) over (), rank() over () from (select * from customers order by id desc) x",
        "3|1|null|1;2|2|3|1;1|3|2|1",
    ),
    (
        "select distinct on (city) id from (select * from customers order by city, id desc) x order by city",
        "1;3",
    ),
    (
        "(select id from customers order by id desc) union all (select id from orders order by id desc limit 2) union all select 0",
        "3;2;1;14;13;0",
    ),
    (
        "select stddev(v) over (order by i rows 2 preceding) = 0 from unnest(array[100, 7, 0, 0, 0]) with ordinality t(v, i) order by i desc limit 1",
        "t",
    ),
    (
        "select sum(v) over (order by i rows 1 preceding) from unnest('{1e18,1,1,NaN,1,1}'::float8[]) with ordinality t(v, i) order by i",
        "1e+18;1e+18;2;NaN;NaN;2",
    ),
    (
        "select corr(v, i) over (order by i rows 1 preceding) is null from unnest('{9.1,5,5}'::float8[]) with ordinality t(v, i) order by i",
        "t;f;t",
    ),
    (
        "select count(*) from generate_series(1, 200) where case floor(random() * 2) when 0 then true when 1 then true end",
        "200",
    ),
    (
        "select count(*) from generate_series(1, 200) where coalesce(nullif((random() * 2)::int, 1), 7) in (0, 2, 7)",
        "200",
    ),
    (
        "select 1>-1, 1<>-1, 2*-1, 1>=+1, '[1,2]'::jsonb->-1, '[1,2]'::jsonb->>-1, 1 isnull, ~1+1, @ -5+2, |/16+9",
        "t|t|-2|t|2|2|f|-3|3|5",
    ),
    (
        "select 1e-12::numeric, '{0.000000000001,2}'::numeric[], width_bucket(0.29, 0, 1, 100), width_bucket(-0.001, 0, 1, 9), width_bucket(2.5, 3, 1, 4), factorial(5) / 7 > 17",
        "0.000000000001|{0.000000000001,2}|30|0|2|t",
    ),
    (
        r"select 'EU'::char(3) = 'EU ', 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11', sha256('\x00') = sha256('\x00'::bytea)",
        "t|t|t",
    ),
    (
        "select regexp_replace('Köln', '[^[:print:]]', '', 'g'), 'a' ~ '[a&&b]', '-' ~ '[+--]', 'a b' ~ '[[:<:]]b', '[' ~ '[[]', ']' ~ '[][()]', '{a}' ~ '{a}', 'aa' ~ '^[a-c-]{2}$'",
        "Köln|t|t|t|t|t|t|t",
    ),
    ("select unnest(array[[1, 2], [3, 4]])", "1;2;3;4"),
    (
        "select '20260105'::date, '2026-1-5 10:00'::timestamp, to_char(1234.5, 'FM$999,990.00'), to_char(-5, '$990')",
        "2026-01-05|2026-01-05 10:00:00|$1,234.50|$  -5",
    ),
    ("select id from customers where 'Rome1' like any (array[city || '%', 'x']) order by 1", "2;3"),
    (
        r#"select id, a, b, c from customers left join lateral jsonb_to_recordset(case id when 1 then '[{"a":1,"b":"x","c":"y"},{"c":null}]'::jsonb end) as t(a int, b text, c jsonb) on true where id < 3 order by 1, 2"#,
        r#"1|1|x|"y";1|null|null|null;2|null|null|null"#,
    ),
    (
        "select city, floor from orders, jsonb_to_record(addr) as t(city text, floor int) where id = 11",
        "Köln|10",
    ),
    (
        "select max(id) filter (where id = 1) over (order by id rows 1 preceding) from customers order by id",
        "1;1;null",
    ),
    (
        "select max(1) over (order by id rows between 2 preceding and 1 preceding) from customers order by 1",
        "1;1;null",
    ),
    (
        "select 'a' from customers group by () union select min(city) over (partition by interval '0') from customers order by 1 desc",
        "a;Köln",
    ),
    (
        "select count(*) over (partition by k) from (select id, 0 k from customers) c full join orders o on c.id = o.coupon order by 1",
        "3;3;3;3;3;3",
    ),
];

#[tokio::test]
async fn answers_of_postgresql() {
    let (shop, mut wrong) = (Shop::with(&[]).await, Vec::new());
    for (query, expected) in CASES {
        let answer = shop.answer(&format!("with {TABLES} select * from ({query}) all_rows")).await;
        let answer =
            answer.map_or_else(|error| error.message, |lines| lines[1..].join(";").replace(" | ", "|"));
        if answer != *expected {
            wrong.push(format!("{query}: {answer} in place of {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn forms_without_an_equal_answer_are_refused() {
    let shop = Shop::with(&[]).await;
    for query in [
        "select 'x' k, count(*) group by rollup(k)",
        "select 'a'\n'b'",
        "select '1.567 seconds'::interval(1)",
        "select b'101'::int",
        r"select bit_length('\x01'::bytea)",
        "select to_char(now(), 'IDDD')",
    ] {
        assert!(shop.answer(query).await.is_err(), "{query}");
    }
}
