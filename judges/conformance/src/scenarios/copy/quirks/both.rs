//! The quirks whose SQL is the same in both databases.

use super::super::table::{Column, Role};
use super::super::types::{NOTE, NUMBER, column};
use super::{CHANGED_COLUMN, CREATE, NONE, Publication, Quirk, extra};

const SHARED_NAME: &[&str] = &["share", "too long", "bytes", "characters"];

pub(super) const QUIRKS: &[Quirk] = &[
    Quirk { name: "truncate", words: &["truncat"], event: "truncate table $table;", ..NONE },
    Quirk {
        name: "required column dropped",
        words: CHANGED_COLUMN,
        columns: &[("extra", NOTE, Role::Required)],
        event: "alter table $table drop column extra;",
        follow: |table| drop(table.columns.pop()),
        ..NONE
    },
    Quirk {
        name: "column renamed",
        words: CHANGED_COLUMN,
        columns: &[("extra", NOTE, Role::Required)],
        harms: Some("extra_renamed"),
        event: "alter table $table rename column extra to extra_renamed;",
        follow: |table| "extra_renamed".clone_into(&mut extra(table).name),
        ..NONE
    },
    Quirk {
        name: "column added with a default",
        words: CHANGED_COLUMN,
        harms: Some("extra"),
        event: "alter table $table add column extra varchar(40) not null default 'old';",
        follow: |table| table.columns.push(Column::new("extra", NOTE, Role::Required)),
        ..NONE
    },
    Quirk {
        name: "column dropped and added again",
        words: CHANGED_COLUMN,
        columns: &[("extra", NOTE, Role::Nullable)],
        harms: Some("extra"),
        event: "alter table $table drop column extra;\nupdate $table set note = 'between' where id < 3;\n\
                alter table $table add column extra varchar(40);",
        ..NONE
    },
    Quirk {
        name: "generated column",
        words: &["generated"],
        columns: &[
            ("price", column("int", NUMBER, &["10", "25", "$n"]), Role::Required),
            ("total", column("int generated always as (price * 2) stored", NUMBER, &[]), Role::Nullable),
        ],
        harms: Some("total"),
        event: "update $table set price = price + 1;",
        ..NONE
    },
    Quirk {
        name: "long names",
        words: SHARED_NAME,
        names: &[
            "measurements_of_the_sensors_in_all_halls_and_yards_of_y2025",
            "measurements_of_the_sensors_in_all_halls_and_yards_of_y2026",
        ],
        ..NONE
    },
    Quirk { name: "Chinese names", words: SHARED_NAME, names: &["订单", "客户"], ..NONE },
    Quirk { name: "names that differ in case", words: SHARED_NAME, names: &["Twins", "twins"], ..NONE },
    Quirk {
        name: "table created later",
        words: &["publication", "from now on"],
        create: "",
        event: CREATE,
        publication: Publication::Impossible,
        ..NONE
    },
    Quirk {
        name: "table renamed",
        words: &["renam"],
        event: "alter table $table rename to $mention_new;",
        follow: |table| table.name = format!("{}_new", table.mention),
        ..NONE
    },
    Quirk {
        name: "table dropped and created again",
        words: &["drop", "created again", "publication"],
        event: "drop table $table;\ncreate table $table ($columns, primary key ($key));",
        ..NONE
    },
];
