//! MariaDB's quirks.

use super::super::table::Role;
use super::super::types::{NOTE, NUMBER, PRINTED, ROW_NUMBER, column};
use super::{CHANGED_COLUMN, NONE, Quirk, Time, extra};

const PARTITIONED: &str = "\
create table $table ($columns, primary key ($key))
  partition by range (id) (partition low values less than (4), partition high values less than maxvalue);";

const SHAPE: &str = "concat(st_srid($c), ' ', st_astext($c))";

pub(super) const QUIRKS: &[Quirk] = &[
    Quirk {
        name: "decimal widened",
        words: CHANGED_COLUMN,
        columns: &[("extra", column("decimal(10,2)", NUMBER, &["1.25"]), Role::Required)],
        event: "alter table $table modify extra decimal(14,4) not null;",
        follow: |table| extra(table).kind.values = &["1.2345", "1234567890.1"],
        ..NONE
    },
    Quirk {
        name: "integer widened",
        words: CHANGED_COLUMN,
        columns: &[("extra", ROW_NUMBER, Role::Required)],
        event: "alter table $table modify extra bigint not null;",
        follow: |table| extra(table).kind.values = &["5000000000"],
        ..NONE
    },
    Quirk {
        name: "column made nullable",
        words: CHANGED_COLUMN,
        columns: &[("extra", NOTE, Role::Required)],
        event: "alter table $table modify extra varchar(40) null;\nupdate $table set extra = null where id < 5;",
        ..NONE
    },
    Quirk {
        name: "label added to an enum",
        words: CHANGED_COLUMN,
        columns: &[("extra", column("enum('a','b')", PRINTED, &["'a'", "'b'"]), Role::Required)],
        event: "alter table $table modify extra enum('a','b','c') not null;",
        follow: |table| extra(table).kind.values = &["'c'"],
        ..NONE
    },
    Quirk {
        name: "table rewritten during the snapshot",
        words: &["definition", "alter"],
        columns: &[("extra", ROW_NUMBER, Role::Required)],
        event: "alter table $table modify extra bigint not null;",
        time: Time::Snapshot,
        ..NONE
    },
    Quirk {
        name: "no key",
        words: &["primary key", "no key"],
        create: "create table $table ($columns);",
        ..NONE
    },
    Quirk {
        name: "keys that differ in case",
        words: &["collation", "case"],
        columns: &[("code", column("varchar(10) collate utf8mb4_bin", PRINTED, &["'k'"]), Role::Key)],
        event: "insert into $table (id, $tag, code) values (1001, 1001, 'a'), (1001, 1002, 'A');",
        ..NONE
    },
    Quirk { name: "partitions", words: &["partition"], create: PARTITIONED, ..NONE },
    Quirk {
        name: "partition truncated",
        words: &["partition"],
        create: PARTITIONED,
        event: "alter table $table truncate partition low;",
        ..NONE
    },
    Quirk {
        name: "cascade",
        words: &["cascade"],
        columns: &[("owner", column("int", PRINTED, &["1", "2", "3"]), Role::Required)],
        create: "create table owners (id int primary key);\ninsert into owners values (1), (2), (3);\n\
                 create table $table ($columns, primary key ($key),\n  \
                 foreign key (owner) references owners (id) on delete cascade on update cascade);",
        event: "delete from owners where id = 1;\nupdate owners set id = 4 where id = 2;\n\
                insert into owners values (1), (2);",
        ..NONE
    },
    Quirk {
        name: "system versioning",
        words: &["versioning", "versioned"],
        create: "create table $table ($columns, primary key ($key)) with system versioning;",
        event: "delete from $table where id in (2, 3);",
        ..NONE
    },
    Quirk {
        name: "session that logs statements",
        words: &["binlog_format"],
        event: "set binlog_format = statement;\nupdate $table set note = 'by a statement';\nset binlog_format = row;",
        ..NONE
    },
    Quirk {
        name: "session that logs parts of rows",
        words: &["binlog_row_image"],
        columns: &[("extra", NOTE, Role::Required)],
        event: "set binlog_row_image = minimal;\nupdate $table set note = 'in part';\nset binlog_row_image = full;",
        ..NONE
    },
    Quirk {
        name: "XA rollback",
        words: &["xa "],
        event: "xa start 'undone';\ninsert into $table (id, $tag) values (1001, 1001);\n\
                delete from $table where id < 3;\nxa end 'undone';\nxa prepare 'undone';\nxa rollback 'undone';",
        ..NONE
    },
    Quirk {
        name: "XA prepared before a blow",
        words: &["xa "],
        event: "xa start 'open';\ninsert into $table (id, $tag) values (1001, 1001);\nxa end 'open';\nxa prepare 'open';",
        time: Time::BeforeBlow(&["xa commit 'open';", "xa rollback 'open';"]),
        ..NONE
    },
    Quirk {
        name: "savepoint beside a table without transactions",
        words: &["savepoint", "rollback"],
        create: "create table $table ($columns, primary key ($key));\n\
                 create table elsewhere.journal (n int) engine = Aria;",
        event: "begin;\ninsert into $table (id, $tag) values (1001, 1001);\nsavepoint s;\n\
                insert into $table (id, $tag) values (1002, 1002);\ninsert into elsewhere.journal values (1);\n\
                rollback to s;\ncommit;",
        ..NONE
    },
    Quirk {
        name: "compressed column",
        words: &["compress"],
        columns: &[(
            "extra",
            column("text compressed", PRINTED, &["'short'", "repeat('ab', 500)", "repeat(md5($n), 9)"]),
            Role::Nullable,
        )],
        harms: Some("extra"),
        ..NONE
    },
    Quirk {
        name: "spatial columns",
        words: &["spatial", "geometry"],
        columns: &[
            (
                "place",
                column("point", SHAPE, &["point(1, $n)", "st_geomfromtext('point(-0.1 2)', 4326)"]),
                Role::Nullable,
            ),
            ("label", NOTE, Role::Required),
            (
                "area",
                column("geometry", SHAPE, &["st_geomfromtext('polygon((0 0,1 1,2 0,0 0))')"]),
                Role::Nullable,
            ),
        ],
        ..NONE
    },
    Quirk {
        name: "invisible and virtual columns",
        words: &["invisible", "virtual"],
        columns: &[
            ("hidden", column("int invisible", PRINTED, &["$n"]), Role::Nullable),
            ("doubled", column("int as (id * 2) virtual", PRINTED, &[]), Role::Nullable),
        ],
        ..NONE
    },
];
