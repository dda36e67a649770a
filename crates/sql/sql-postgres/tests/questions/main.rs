//! Asks questions of a node in this process.

#![cfg(test)]

mod columns;
mod edges;
mod releases;

use std::time::Duration;

use expect_test::{Expect, expect};
use ottla_client::TopicPartition;
use ottla_client::producer::ProducerRecord;
use ottla_record::{Offset, Timestamp};
use ottla_service::KafkaLogin;
use ottla_sql_postgres::{Engine, Limits, QueryError, Question, Session, Source};
use ottla_testing::TestServer;

/// A record with its partition, its time in seconds, its key and its value. Empty texts are null.
type Record<'a> = (i32, i64, &'a str, &'a str);

struct Shop {
    _server: TestServer,
    login: KafkaLogin,
    session: Session,
}

impl Shop {
    /// The records are in the topic `shop.stock`, of two partitions.
    async fn with(records: &[Record<'_>]) -> Self {
        let server =
            TestServer::builder().config("log.retention.ms", "-1").topic("shop.stock", 2).start().unwrap();
        let login = KafkaLogin::plain(server.bootstrap_servers());
        let limits = Limits {
            memory_bytes: 64 << 20,
            spill_directory: None,
            spill_bytes: 1 << 30,
            timeout: Duration::MAX,
            niceness: 0,
        };
        let source = Source {
            user: "ann".to_owned(),
            login: login.clone(),
            registry: None,
            sql: None,
            own_login: None,
            masks: Default::default(),
        };
        let shop = Self { _server: server, login, session: Engine::new(limits).unwrap().session(source) };
        shop.produce(records).await;
        shop
    }

    async fn produce(&self, records: &[Record<'_>]) {
        let producer = self.login.producer(&[("linger.ms", "0")]).unwrap();
        for &(partition, seconds, key, value) in records {
            let [key, value] = [key, value].map(|text| (!text.is_empty()).then_some(text.as_bytes()));
            let (partition, timestamp) = (Some(partition), Some(Timestamp(seconds * 1000)));
            let record = ProducerRecord {
                partition,
                timestamp,
                key,
                value,
                ..ProducerRecord::value("shop.stock", b"")
            };
            producer.send(&record).await.unwrap().done().await.unwrap();
        }
    }

    async fn answer(&self, question: &str) -> Result<Vec<String>, QueryError> {
        let mut answer = self.session.ask(&Question::new(question)?).await?;
        let names: Vec<_> =
            answer.columns().iter().map(|column| format!("{} {}", column.name, column.type_name())).collect();
        let mut lines = vec![names.join(" | ")];
        while let Some(rows) = answer.next().await? {
            let line = |index| {
                rows.row(index)
                    .map(|cell| cell.text(self.session.zone()).unwrap_or_else(|| "null".to_owned()))
                    .collect::<Vec<_>>()
            };
            lines.extend((0..rows.count()).map(|index| line(index).join(" | ")));
        }
        Ok([lines, answer.take_notices()].concat())
    }

    /// Each line of `questions` is one.
    async fn check(&self, questions: &str, expected: Expect) {
        let mut text = String::new();
        for question in questions.lines() {
            text += &self
                .answer(question)
                .await
                .map_or_else(|error| format!("{}: {error}", error.code), |lines| lines.join("\n"));
            text += "\n\n";
        }
        expected.assert_eq(&text[..text.len() - 1]);
    }
}

#[tokio::test]
async fn fields_become_columns() {
    let shop = Shop::with(&[
        (0, 1, "a", r#"{"itemId":1,"price":2,"at":"2026-12-22T10:00:00Z","tags":[{"n":1},{"n":2}]}"#),
        (0, 2, "b", r#"{"itemId":2,"price":2.5,"day":"2026-12-22","_key":"own"}"#),
        (0, 3, "", "no JSON"),
    ])
    .await;
    shop.check(
        "select * from shop.stock
        select itemId, stock.itemId, _offset, _value from shop.stock where price > '2.2'
        select sum((tag->>'n')::int) from shop.stock s, jsonb_array_elements(s.tags) tag where _offset = 0
        select column_name, data_type from information_schema.columns where table_name = 'shop.stock' and ordinal_position < 3",
        expect![[r#"
            itemId int8 | price float8 | at timestamptz | tags jsonb | day date | _key_field text | _key text | _time timestamptz
            1 | 2 | 2026-12-22 10:00:00+00 | [{"n": 1}, {"n": 2}] | null | null | a | 1970-01-01 00:00:01+00
            2 | 2.5 | null | null | 2026-12-22 | own | b | 1970-01-01 00:00:02+00
            null | null | null | null | null | null | null | 1970-01-01 00:00:03+00
            values of shop.stock are not JSON objects, so their fields are null: 1 record, partition 0 at offset 2

            itemId int8 | itemId int8 | _offset int8 | _value text
            2 | 2 | 1 | {"itemId":2,"price":2.5,"day":"2026-12-22","_key":"own"}
            values of shop.stock are not JSON objects, so their fields are null: 1 record, partition 0 at offset 2

            sum int8
            3

            column_name text | data_type text
            itemId | bigint
            price | double precision
        "#]],
    )
    .await;
}

#[tokio::test]
async fn new_field_is_a_column_at_once() {
    let shop = Shop::with(&[(0, 1, "a", r#"{"n":1}"#)]).await;
    assert!(shop.answer("select *, n::text from shop.stock").await.unwrap()[0].ends_with("| n text"));
    assert_eq!(shop.answer("select extra from shop.stock").await.unwrap_err().code, "42703");
    shop.produce(&[(1, 2, "a", r#"{"extra":true}"#)]).await;
    assert_eq!(shop.answer("select count(extra) from shop.stock").await.unwrap()[1], "1");
}

#[tokio::test]
async fn latest_follows_offsets_tombstones_and_moved_keys() {
    let shop = Shop::with(&[
        (0, 20, "late", r#"{"n":1}"#),
        (0, 10, "late", r#"{"n":2}"#),
        (0, 21, "gone", r#"{"n":3}"#),
        (0, 22, "moved", r#"{"n":4}"#),
        (0, 30, "gone", ""),
        (1, 31, "moved", r#"{"n":5}"#),
        (1, 32, "", r#"{"n":6}"#),
    ])
    .await;
    shop.check(
        "select _key, n from latest('shop.stock') order by 1
        select _key, n from latest('shop.stock', to_timestamp(25)) order by 1
        select count(*) from latest('shop.stock', now()) where n < 3",
        expect![[r#"
            _key text | n int8
            late | 2
            moved | 5
            latest() leaves out records of shop.stock without a key: 1 record, partition 1 at offset 1

            _key text | n int8
            gone | 3
            late | 2
            moved | 4

            count int8
            1
            latest() leaves out records of shop.stock without a key: 1 record, partition 1 at offset 1
        "#]],
    )
    .await;
    let before = [(TopicPartition::new("shop.stock", 0), Offset(1))].into();
    assert!(shop.login.admin(&[]).unwrap().delete_records(before).await.values().all(Result::is_ok));
    shop.check(
        "select count(*) from latest('shop.stock')\nselect * from latest('shop.stock', '1970-01-02')",
        expect![[r#"
            count int8
            2
            retention has removed the first records of shop.stock, so keys without a later record are missing
            latest() leaves out records of shop.stock without a key: 1 record, partition 1 at offset 1

            72000: retention has removed the first records of shop.stock, so its state at that time is not known; SELECT DISTINCT ON (_key) * FROM history('shop.stock') WHERE _time <= … ORDER BY _key, _time DESC uses what is left
        "#]],
    )
    .await;
}

#[tokio::test]
async fn latest_unwraps_change_events() {
    let schema = r#"{"fields":[{"field":"after","fields":[{"field":"price","type":"bytes",
        "name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}]}]}"#;
    let event = |op, after| {
        format!(r#"{{"schema":{schema},"payload":{{"after":{after},"source":{{}},"op":"{op}"}}}}"#)
    };
    let events = [
        event("c", r#"{"price":"ZA=="}"#),
        event("u", r#"{"price":"/2o="}"#),
        event("d", "null"),
        event("t", "null"),
    ];
    let shop = Shop::with(&[
        (0, 1, "1", &events[0]),
        (0, 2, "1", &events[1]),
        (0, 3, "2", &events[0]),
        (0, 4, "2", &events[2]),
    ])
    .await;
    shop.check(
        "select _key, price from latest('shop.stock')",
        expect![[r#"
        _key text | price numeric
        1 | -1.50
    "#]],
    )
    .await;
    // The table's column has got two more digits.
    shop.produce(&[(1, 5, "3", &events[0].replace("\"2\"", "\"4\""))]).await;
    assert_eq!(
        shop.answer("select price from latest('shop.stock') order by 1").await.unwrap()[1..],
        ["-1.5000", "0.0100"]
    );
    shop.produce(&[(0, 5, "", &events[3])]).await;
    let answer = shop.answer("select _key from latest('shop.stock')").await.unwrap();
    assert!(
        answer[1] == "3" && answer[2].contains("the time of a TRUNCATE in another partition"),
        "{answer:?}"
    );
}

#[tokio::test]
async fn seek_by_time_keeps_records_out_of_order() {
    let shop = Shop::with(&[1, 2, 9, 3, 8, 4].map(|seconds| (0, seconds, "k", "{}"))).await;
    let condition = "from shop.stock where _time between to_timestamp(4) and to_timestamp(8)";
    assert_eq!(shop.answer(&format!("select _offset {condition}")).await.unwrap()[1..], ["4", "5"]);
    assert!(
        shop.answer(&format!("explain select 1 {condition}")).await.unwrap().concat().contains("offsets=4,")
    );
}

/// DataFusion alone gives other results for these, or none. The expected ones are PostgreSQL's, but for the number of digits.
#[tokio::test]
async fn results_of_postgresql() {
    let mut shop =
        Shop::with(&[(0, 1, "", r#"{"n":1}"#), (0, 1, "", r#"{"n":2}"#), (1, 1, "", r#"{"n":3}"#)]).await;
    shop.session.set("TimeZone", "-1").unwrap();
    shop.check(
        "select 2.5::int, 2.5::float8::int, 7 / 2, round(2 / 3.0, 6), 2 ^ 3, 1.0::float8::text, coalesce(1e30, 0.5)
        select sum(n), sum(n) / count(*), avg(n) from (values (9223372036854775807), (2)) as t(n)
        select 2147483647 * n::int from shop.stock
        select 1::float8 / 0
        select timestamp '2026-12-23 12:00' - timestamp '2026-12-22 10:00' > interval '1 day' as is_longer, 1.5 * interval '1 day'
        select t, t::date, t::timestamp, to_char(t, 'YYYY-MM-DD HH24:MI Dy \"Q\"Q') from (select timestamptz '2026-12-23 00:30Z' as t) s
        select d::date from generate_series(date '2026-01-31', (select date '2026-03-31'), '1 month') d
        select n, n >= all (select n from shop.stock where n > 1), n < any (select n from shop.stock), n in (select n + 1 from shop.stock), exists (select 1 from shop.stock u where u.n = stock.n + 1) from shop.stock order by 1
        select not 1 is distinct from 2 and false or true, 'red mug' similar to '(red|big) %', 'Mug' ilike any (array['x', 'm%']), substring('a=bc' from '=(.)')
        select age(date '2026-05-01', date '1990-07-15'), width_bucket(35, 0, 100, 10), to_char(1234.5, 'FM999,990.00'), to_char(-7, '000')
        select percentile_disc(0.5) within group (order by n), mode() within group (order by n / 2) from shop.stock
        select percentile_cont(array[0.3333333, 1]) within group (order by n), interval '1 day -6:30', 'P1M2D'::interval from shop.stock
        select n, (select n from shop.stock u where u.n = stock.n + 1), (select n from shop.stock u where u._partition = stock._partition order by n desc limit 1) from shop.stock order by 1
        select count(*), array_agg(distinct -n) from shop.stock where n = 1 or n not in (select nullif(n, 2) from shop.stock)
        select n from (select n from shop.stock order by n desc) s where (n, 1) in (select n, 1 from shop.stock) order by 1 limit 1
        select extract(hour from timestamp '2026-01-02 10:04' - timestamp '2026-01-01'), round(2.5::float8), 1.005::float8::numeric(4, 2), '12.5'::numeric, date '2026-01-31' + interval '12 hours'
        select j, t.item, number from (values ('[]'), ('[7]')) s(j) left join lateral jsonb_array_elements_text(j) with ordinality t(item, number) on true order by 1
        select n from (values (1), (3)) a(n) full join (values (2), (3)) b(n) using (n) order by n
        select a, count(*) from (select a, b, count(*) from (select distinct n / 9 as a from shop.stock) s, (select n as b from shop.stock) t group by 1, 2) u group by a, b
        select unnest(array[1, 1, 2]) except all select 1 order by 1
        select n from generate_series(1, 3) n where n = any('{2,3}') order by n desc fetch first 1 row only",
        expect![[r#"
            int4 int4 | int4 int4 | ?column? int4 | round numeric | ?column? float8 | text text | coalesce float8
            3 | 2 | 3 | 0.666667 | 8 | 1 | 1e+30

            sum numeric | ?column? numeric | avg numeric
            9223372036854775809 | 4611686018427387904.5000000000000000 | 4611686018427387904.5000000000000000

            22003: integer out of range; cast to a larger type, such as numeric

            22012: division by zero

            is_longer bool | ?column? interval
            t | 1 day 12:00:00

            t timestamptz | t date | t timestamp | to_char text
            2026-12-22 23:30:00-01 | 2026-12-22 | 2026-12-22 23:30:00 | 2026-12-22 23:30 Tue Q4

            d date
            2026-01-31
            2026-02-28
            2026-03-28

            n int8 | ?column? bool | ?column? bool | ?column? bool | exists bool
            1 | f | t | f | t
            2 | f | t | t | t
            3 | t | f | t | f

            ?column? bool | ?column? bool | ?column? bool | substring text
            t | t | t | b

            age interval | width_bucket int4 | to_char text | to_char text
            35 years 9 mons 17 days | 4 | 1,234.50 | -007

            percentile_disc int8 | mode int8
            2 | 1

            percentile_cont _float8 | interval interval | interval interval
            {1.6666666,3} | 1 day -06:30:00 | 1 mon 2 days

            n int8 | n int8 | n int8
            1 | 2 | 2
            2 | 3 | 2
            3 | null | 3

            count int8 | array_agg _int8
            1 | {-1}

            n int8
            1

            extract numeric | round float8 | numeric numeric | numeric numeric | ?column? timestamp
            10 | 2 | 1.01 | 12.5 | 2026-01-31 12:00:00

            j text | item text | number int8
            [7] | 7 | 1
            [] | null | null

            n int4
            1
            2
            3

            a int8 | count int8
            0 | 1
            0 | 1
            0 | 1

            unnest int4
            1
            2

            n int4
            3
        "#]],
    )
    .await;
}

#[tokio::test]
async fn quotes_in_texts_survive_translation() {
    let shop = Shop::with(&[(0, 1, r"x\' or true) > 0) --", "{}"), (0, 1, "a''b", "{}")]).await;
    for (literal, expected) in
        [(r"x\'' or true) > 0) --", "t"), (r"y\'' or true) > 0) --", "f"), ("a''''b", "t")]
    {
        let question = format!("select exists (select 1 from shop.stock where _key = '{literal}')");
        assert_eq!(shop.answer(&question).await.unwrap()[1], expected, "{literal}");
    }
}

#[tokio::test]
async fn no_question_writes_or_reads_a_file() {
    let (shop, file) = (Shop::with(&[]).await, tempfile::Builder::new().suffix(".csv").tempfile().unwrap());
    let path = file.path().display();
    for (question, code) in [
        (format!("select * from '{path}'"), "42P01"),
        (format!("select * from \"file://{path}\""), "42P01"),
        (format!("explain analyze copy (select 1) to '{path}'"), "25006"),
        ("with t as (select 1) insert into shop.stock select * from t".to_owned(), "25006"),
        ("select 1 into t".to_owned(), "25006"),
        ("select repeat('x', 2000000000)".to_owned(), "54000"),
        (format!("select 1{}", "+1".repeat(5000)), "54000"),
    ] {
        assert_eq!(shop.answer(&question).await.unwrap_err().code, code, "{question:.80}");
    }
    assert_eq!(file.as_file().metadata().unwrap().len(), 0);
}

#[tokio::test]
async fn conditions_after_joins_tell_columns_of_one_name_apart() {
    let shop = Shop::with(&[
        (0, 1, "", r#"{"id":1,"city":"Köln"}"#),
        (0, 1, "", r#"{"id":2,"city":"Rome","boss":1}"#),
        (1, 1, "", r#"{"id":3,"city":"Rome","boss":2}"#),
    ])
    .await;
    for (column, side, rest, expected) in [
        ("a.id", "left", "where a.city is distinct from b.city", "1 2"),
        ("count(*)", "left", "where b.id is null or a.id > 2", "2"),
        ("b.id", "right", "where a.id is null", "3"),
        ("count(*)", "full", "where a.id is null or b.id is null", "2"),
        (
            "a.id",
            "left",
            "left join shop.stock c on b.boss = c.id where c.id is null and coalesce(b.id, 9) < a.id",
            "2",
        ),
    ] {
        let question = format!(
            "select {column} from shop.stock a {side} join shop.stock b on a.boss = b.id {rest} order by 1"
        );
        assert_eq!(shop.answer(&question).await.unwrap()[1..].join(" "), expected, "{question}");
    }
}

async fn shop_with_long_text() -> Shop {
    Shop::with(&[(0, 1, "k", &format!(r#"{{"s":"{}"}}"#, "x".repeat(60_000)))]).await
}

#[tokio::test]
async fn long_values_are_built() {
    let shop = shop_with_long_text().await;
    for (question, expected) in [
        (
            "select length(replace(s || 'y', 'y', s)), length(regexp_replace(s || 'y', 'y', s, 'g')) from shop.stock",
            "120000 | 120000",
        ),
        (
            "select length(regexp_replace(s, 'x', s)), _key || null, 1 || _key from shop.stock",
            "119999 | null | 1k",
        ),
        (
            "select case when _key = 'k' then 'short' else repeat('x', 2000000000) end from shop.stock",
            "short",
        ),
        (
            "select upper(_key) || '!', count(*) filter (where _key || 'a' = 'ka') from shop.stock group by rollup(1) order by 1",
            "K! | 1",
        ),
        ("select arrow_cast('7', 'Int8'), arrow_try_cast(_key, 'Int64') from shop.stock", "7 | null"),
        ("select arrow_cast(_key, 'Dictionary(Int32, Utf8)') from shop.stock group by 1", "k"),
        ("select cardinality(arrow_cast(array[1, 2], 'FixedSizeList(2 x Int32)'))", "2"),
        ("select count(*) from range(ascii(upper('a')), strpos(repeat('x', 69) || 1, '1'))", "5"),
        ("select count(*) from range(now(), now() + interval '3 hours', interval '1 hour')", "3"),
        ("select sum(n) from shop.stock, lateral generate_series(1, sqrt(9)::bigint) g(n)", "6"),
        ("select length(string_agg(s, repeat('x', 60000))) from shop.stock", "60000"),
        (
            "select length(string_agg(distinct (n % 3)::text, repeat('-', 300))) from generate_series(1, 9) n",
            "603",
        ),
        (
            "select replace(string_agg(n::text, repeat('-', 300) order by n desc), repeat('-', 300), '+') from generate_series(1, 5) n group by n % 2 order by 1",
            "4+2",
        ),
        ("select sum(octet_length(n || repeat('x', 60000))) from generate_series(1000, 2999) n", "120008000"),
        ("select count(*) from shop.stock cross join lateral generate_series(1, least(3::int, 4)) g", "3"),
        (
            "select count(split_part((select 'a,b,' || s from shop.stock), ',', 1 + n % 2)) from generate_series(1, 2000) n",
            "2000",
        ),
        (
            "select max(octet_length(x)) from (select string_agg('a', ',') over (order by n) x from generate_series(1, 3000) n) t",
            "5999",
        ),
        (
            "select array_agg(n) over (order by n rows 1 preceding) from generate_series(1, 5000) n order by n desc limit 1",
            "{4999,5000}",
        ),
    ] {
        assert_eq!(shop.answer(question).await.expect(question)[1], expected, "{question}");
    }
}

#[tokio::test]
async fn nested_numbers_are_ordered_by_value_or_refused() {
    let shop = Shop::with(&[
        (0, 1, "a", r#"{"d":{"n":145}}"#),
        (0, 2, "b", r#"{"d":{"n":95.04}}"#),
        (0, 3, "c", r#"{"d":{"n":45}}"#),
    ])
    .await;
    for (query, expected) in [
        ("select _key from shop.stock order by d->'n'", "c b a"),
        ("select d->'n' from shop.stock group by 1 order by 1 desc limit 2", "145 95.04"),
        ("select n from (select distinct d->'n' as n from shop.stock) s order by n", "45 95.04 145"),
        ("select _key from shop.stock where d->'n' > 95 and d->'n' < 95.1", "b"),
        ("select _key from shop.stock where d->'n' > '100'", "a"),
        ("select rank() over (order by d->'n') from shop.stock order by _key", "3 2 1"),
        ("select least(d->'n', '100') from shop.stock order by _key", "100 95.04 45"),
        ("select min((d->>'n')::numeric)::int from shop.stock", "45"),
    ] {
        assert_eq!(shop.answer(query).await.unwrap()[1..].join(" "), expected, "{query}");
    }
    for item in ["min(d->'n')", "max(n)", "sum(n)", "avg(d->>'n')", "sum(true)"] {
        let error = shop
            .answer(&format!("select {item} from (select d, d->'n' as n from shop.stock) s"))
            .await
            .unwrap_err();
        assert_eq!(error.code, "42883", "{item}: {error}");
        assert!(
            error.message.contains("::numeric") && !error.message.contains("DataFusion"),
            "{item}: {error}"
        );
    }
}

#[tokio::test]
async fn like_takes_any_escape() {
    let query =
        r"select 'a_' like 'a/_' escape '/', 'ab' like 'a/_' escape '/', '/x\y' like '//_\_' escape '/'";
    assert_eq!(Shop::with(&[]).await.answer(query).await.unwrap()[1], "t | f | t");
}

#[tokio::test]
async fn dot_after_a_column_reads_its_field() {
    let shop = Shop::with(&[(0, 1, "", r#"{"addr":{"city":"Prague","geo":{"lat":50}}}"#)]).await;
    for (item, expected) in [
        ("addr.city", ["city text", "Prague"]),
        ("addr.geo.lat + 1 = 51 as is_number", ["is_number bool", "t"]),
        ("s.addr.city", ["city text", "Prague"]),
        ("addr -> 'geo' ->> 'lat' as lat", ["lat text", "50"]),
    ] {
        assert_eq!(shop.answer(&format!("select {item} from shop.stock s")).await.unwrap(), expected);
    }
}

#[tokio::test]
async fn mixed_spellings_go_by_value_or_have_a_warning() {
    let shop = Shop::with(&[
        (0, 1, "a", r#"{"n":1,"at":"2026-03-04T00:30:00+01:00","price":9,"size":9}"#),
        (0, 2, "b", r#"{"n":2,"at":"2026-03-03 23:45","price":100,"size":100}"#),
        (0, 3, "c", r#"{"n":4,"at":"2026-03-01","price":"20.50","size":"n/a"}"#),
        (0, 4, "d", r#"{"n":8,"at":""}"#),
    ])
    .await;
    shop.check(
        "select sum(n) as n, max(at) as at from shop.stock where at < '2026-03-04T00:00:00Z'
        select max(price) as price, count(size) as sizes from shop.stock
        select min(s) as s from (select size as s from latest('shop.stock')) renamed
        select n from shop.stock order by size limit 1
        select max(CASE WHEN \"size\" ~ '^-?[0-9.]+$' THEN \"size\"::numeric END)::int as s from shop.stock",
        expect![[r#"
            n numeric | at timestamptz
            7 | 2026-03-03 23:45:00+00
            values of shop.stock.at are not valid timestamptz and are read as null; use _value ->> 'at' to get their text: 1 record, "" in partition 0 at offset 3

            price float8 | sizes int8
            100 | 3

            s text
            100
            shop.stock.size has numbers among other values, so it is ordered as text; to order it by value, write CASE WHEN "size" ~ '^-?[0-9.]+$' THEN "size"::numeric END

            n int8
            2
            shop.stock.size has numbers among other values, so it is ordered as text; to order it by value, write CASE WHEN "size" ~ '^-?[0-9.]+$' THEN "size"::numeric END

            s int4
            100
        "#]],
    )
    .await;
}
