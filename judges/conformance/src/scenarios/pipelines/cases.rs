//! What happens to tables in the life of a database.

/// The name of a table, what creates it, and what then happens, each step in a session of its own. `@` stands for the name.
pub(super) type Case = (&'static str, &'static str, &'static [&'static str]);

const PLAIN: &str = "create table @ (id int primary key, n int, name varchar(40)); insert into @ values (1, 10, 'a'), (2, 20, 'b')";
const ROW: &str = "insert into @ values (3, 30, 'c')";

/// Those whose SQL is the same in all databases.
pub(super) const SQL: &[Case] = &[
    ("changes", PLAIN, &[ROW, "update @ set n = 11 where id = 1", "delete from @ where id = 2"]),
    ("changed_id", PLAIN, &["update @ set id = 7 where id = 1"]),
    ("added_column", PLAIN, &["alter table @ add extra int", "insert into @ values (3, 30, 'c', 5)"]),
    (
        "added_default",
        PLAIN,
        &["alter table @ add extra int not null default 5", "alter table @ alter extra drop default"],
    ),
    ("dropped_column", PLAIN, &["alter table @ drop column name", "insert into @ values (3, 30)"]),
    ("readded_column", PLAIN, &["alter table @ drop column name", "alter table @ add name varchar(40)", ROW]),
    ("renamed_column", PLAIN, &["alter table @ rename column name to title", ROW]),
    ("changed_default", PLAIN, &["alter table @ alter n set default 4", "insert into @ (id) values (3)"]),
    ("truncated", PLAIN, &["truncate table @", ROW]),
    ("emptied", PLAIN, &["truncate table @"]),
    (
        "recreated",
        PLAIN,
        &["drop table @", "create table @ (id int primary key, n int, name varchar(40))", ROW],
    ),
    ("recreated_empty", PLAIN, &["drop table @", "create table @ (id int primary key, other int)"]),
    ("created_later", "", &[PLAIN]),
    ("without_rows", "create table @ (id int primary key, n int)", &[]),
    ("filled_later", "create table @ (id int primary key, n int, name varchar(40))", &[ROW]),
    (
        "renamed_table",
        "create table was_@ (id int primary key, n int, name varchar(40)); insert into was_@ values (1, 10, 'a')",
        &["alter table was_@ rename to @", ROW],
    ),
    (
        "join_table",
        "create table @ (post int not null, tag int not null, unique (post, tag)); insert into @ values (1, 1), (1, 2)",
        &["delete from @ where tag = 2"],
    ),
    (
        "keyless",
        "create table @ (post int, tag int); insert into @ values (1, 1), (1, 1), (1, 2), (2, 2)",
        &["delete from @ where post = 2", "update @ set tag = 3 where tag = 2"],
    ),
    (
        "keyless_log",
        "create table @ (line int); insert into @ values (1), (1)",
        &["insert into @ values (1), (2)"],
    ),
    (
        "gained_key",
        "create table @ (id int not null, n int); insert into @ values (1, 1), (2, 2)",
        &[
            "alter table @ add primary key (id)",
            "update @ set n = 5 where id = 1",
            "delete from @ where id = 2",
        ],
    ),
    (
        "cascade_child",
        "create table of_@ (id int primary key); insert into of_@ values (1), (2); \
         create table @ (id int primary key, owner int, foreign key (owner) references of_@ (id) on delete cascade); \
         insert into @ values (1, 1), (2, 2)",
        &["delete from of_@ where id = 1"],
    ),
];

const MONEY: &str = "create table @ (id int primary key, n decimal(10,2)); insert into @ values (1, 1.25)";
const DAY: &str = "create table @ (id int primary key, n date); insert into @ values (1, '2024-01-01')";
const PARTITIONED: &str = "create table @ (id int primary key) partition by range (id); \
    create table low_@ partition of @ for values from (0) to (10); create table high_@ partition of @ for values from (10) to (20); \
    insert into @ values (1), (11)";

pub(super) const POSTGRES: &[Case] = &[
    ("wider_id", PLAIN, &["alter table @ alter id type bigint", "insert into @ values (5000000000, 1, 'c')"]),
    ("wider_int", PLAIN, &["alter table @ alter n type bigint", "insert into @ values (3, 5000000000, 'c')"]),
    (
        "int_to_text",
        PLAIN,
        &["alter table @ alter n type text", "insert into @ values (3, '01234', 'c'), (4, 'SW1A', 'd')"],
    ),
    (
        "int_to_decimal",
        PLAIN,
        &["alter table @ alter n type numeric(12,2)", "insert into @ values (3, 1.25, 'c')"],
    ),
    (
        "wider_decimal",
        MONEY,
        &["alter table @ alter n type numeric(12,4)", "insert into @ values (2, 1.2345)"],
    ),
    (
        "date_to_time",
        DAY,
        &["alter table @ alter n type timestamp", "insert into @ values (2, '2024-01-02 10:30')"],
    ),
    ("rewritten", PLAIN, &["alter table @ alter n type bigint using n * 100"]),
    ("vacuumed", PLAIN, &["alter table @ alter n set default 1", "vacuum full @", ROW]),
    (
        "other_key",
        PLAIN,
        &[
            "alter table @ drop constraint @_pkey, add primary key (id, n)",
            "insert into @ values (1, 11, 'c')",
        ],
    ),
    (
        "swapped",
        PLAIN,
        &[
            "begin; create table new_@ (like @ including all); insert into new_@ values (1, 12, 'x'); drop table @; \
           alter table new_@ rename to @; commit",
            ROW,
        ],
    ),
    (
        "large_value",
        "create table @ (id int primary key, n int, body text); \
         insert into @ select 1, 0, string_agg(md5(g::text), ' ') from generate_series(1, 300) g",
        &["update @ set n = 1"],
    ),
    (
        "large_row",
        "create table @ (id int primary key, body text); insert into @ values (1, 'a')",
        &["insert into @ select 2, string_agg(md5(g::text), ' ') from generate_series(1, 45000) g"],
    ),
    (
        "partial_index",
        "create table @ (n int not null, name text); create unique index on @ (n) where name = 'a'; \
         insert into @ values (1, 'a'), (1, 'b')",
        &["insert into @ values (1, 'c')"],
    ),
    ("dropped_partition", PARTITIONED, &["drop table low_@"]),
    (
        "attached_partition",
        PARTITIONED,
        &["begin; create table top_@ (id int primary key); insert into top_@ values (21); \
           alter table @ attach partition top_@ for values from (20) to (30); commit"],
    ),
];

pub(super) const MYSQL: &[Case] = &[
    ("wider_id", PLAIN, &["alter table @ modify id bigint", "insert into @ values (5000000000, 1, 'c')"]),
    ("wider_int", PLAIN, &["alter table @ modify n bigint", "insert into @ values (3, 5000000000, 'c')"]),
    (
        "int_to_text",
        PLAIN,
        &["alter table @ modify n text", "insert into @ values (3, '01234', 'c'), (4, 'SW1A', 'd')"],
    ),
    (
        "int_to_decimal",
        PLAIN,
        &["alter table @ modify n decimal(12,2)", "insert into @ values (3, 1.25, 'c')"],
    ),
    ("wider_decimal", MONEY, &["alter table @ modify n decimal(12,4)", "insert into @ values (2, 1.2345)"]),
    (
        "date_to_time",
        DAY,
        &["alter table @ modify n datetime", "insert into @ values (2, '2024-01-02 10:30')"],
    ),
    ("rounded", MONEY, &["alter table @ modify n decimal(10,1)"]),
    ("optimized", PLAIN, &["optimize table @", ROW]),
    (
        "other_key",
        PLAIN,
        &["alter table @ drop primary key, add primary key (id, n)", "insert into @ values (1, 11, 'c')"],
    ),
    (
        "swapped",
        PLAIN,
        &[
            "create table new_@ like @; insert into new_@ values (1, 12, 'x')",
            "rename table @ to old_@, new_@ to @",
            "drop table old_@",
            ROW,
        ],
    ),
    (
        "large_row",
        "create table @ (id int primary key, body longtext); insert into @ values (1, 'a')",
        &["insert into @ values (2, repeat('ab', 750000))"],
    ),
    (
        "dropped_partition",
        "create table @ (id int primary key) partition by range (id) (partition low values less than (10), \
         partition high values less than (20)); insert into @ values (1), (11)",
        &["alter table @ drop partition low"],
    ),
];

const DOCUMENTS: &str =
    "db.@.insert_many([{'_id': 1, 'n': 10, 'name': 'a'}, {'_id': 2, 'n': 20, 'name': 'b'}])";
const DOCUMENT: &str = "db.@.insert_one({'_id': 3, 'n': 30, 'name': 'c'})";

/// In Python, with PyMongo.
pub(super) const MONGODB: &[Case] = &[
    (
        "changes",
        DOCUMENTS,
        &[DOCUMENT, "db.@.update_one({'_id': 1}, {'$inc': {'n': 1}})", "db.@.delete_one({'_id': 2})"],
    ),
    ("added_field", DOCUMENTS, &["db.@.update_one({'_id': 1}, {'$set': {'extra': 'x'}})"]),
    ("unset", DOCUMENTS, &["db.@.update_one({'_id': 1}, {'$unset': {'name': 1}})"]),
    ("renamed_field", DOCUMENTS, &["db.@.update_many({}, {'$rename': {'name': 'title'}})"]),
    ("replaced", DOCUMENTS, &["db.@.replace_one({'_id': 1}, {'other': 1})"]),
    ("fraction", DOCUMENTS, &["db.@.insert_many([{'_id': 3, 'n': 10.5}, {'_id': 4, 'n': 1 / 3000}])"]),
    ("mixed", DOCUMENTS, &["db.@.insert_many([{'_id': 3, 'n': '01234'}, {'_id': 4, 'n': 'SW1A'}])"]),
    ("wider_int", DOCUMENTS, &["db.@.insert_one({'_id': 5000000000, 'n': 5000000000})"]),
    ("large_document", DOCUMENTS, &["db.@.insert_one({'_id': 3, 'name': 'ab' * 750000})"]),
    ("recreated", DOCUMENTS, &["db.@.drop()", DOCUMENT]),
    (
        "swapped",
        DOCUMENTS,
        &["db.new_@.insert_one({'_id': 1, 'n': 12})", "db.new_@.rename('@', dropTarget=True)", DOCUMENT],
    ),
    ("renamed_table", "db.was_@.insert_one({'_id': 1, 'n': 10})", &["db.was_@.rename('@')", DOCUMENT]),
    ("created_later", "", &[DOCUMENTS]),
];
