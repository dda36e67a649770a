//! Statements that create and change tables and columns.

use super::dialect::{ColumnType, Dialect};
use super::table::{Table, TableName};
use super::{mysql, postgres};

/// A column that is created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NewColumn {
    pub(super) name: String,
    pub(super) kind: ColumnType,
    /// As the statement has it.
    pub(super) default: Option<String>,
    pub(super) is_nullable: bool,
}

/// A change of the column at a place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Alteration {
    pub(super) place: usize,
    /// Without a new type, the column may be null from now on.
    pub(super) kind: Option<NewType>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NewType {
    pub(super) sql: String,
    /// Whether values are converted by way of their text, since the types are of different kinds.
    pub(super) is_by_text: bool,
}

impl NewColumn {
    fn sql(&self, dialect: Dialect) -> String {
        let default = self.default.as_deref().map(|text| format!(" DEFAULT {text}"));
        let constraint = match (self.is_nullable, dialect) {
            (false, _) => " NOT NULL",
            // Older servers would make a column of timestamps NOT NULL by themselves.
            (true, Dialect::MySql(_)) => " NULL",
            (true, Dialect::Postgres) => "",
        };
        format!("{} {}{}{constraint}", dialect.quoted(&self.name), self.kind.sql, default.unwrap_or_default())
    }
}

/// Makes a table whose primary key has the first columns.
pub(super) fn create_table(
    dialect: Dialect,
    name: &TableName,
    columns: &[NewColumn],
    key_length: usize,
    comment: &str,
) -> String {
    let mut parts: Vec<_> = columns.iter().map(|column| column.sql(dialect)).collect();
    if key_length > 0 {
        let key: Vec<_> = columns[..key_length].iter().map(|column| dialect.quoted(&column.name)).collect();
        parts.push(format!("PRIMARY KEY ({})", key.join(", ")));
    }
    let (name, parts) = (dialect.table(name), parts.join(", "));
    match dialect {
        Dialect::Postgres => {
            format!(
                "CREATE TABLE {name} ({parts}); COMMENT ON TABLE {name} IS {}",
                postgres::literal(comment)
            )
        }
        // The database's own character set may lack most letters.
        Dialect::MySql(_) => {
            format!(
                "CREATE TABLE {name} ({parts}) CHARACTER SET utf8mb4 COMMENT {}",
                mysql::text_literal(comment)
            )
        }
    }
}

pub(super) fn add_columns(dialect: Dialect, name: &TableName, columns: &[NewColumn]) -> String {
    let columns: Vec<_> =
        columns.iter().map(|column| format!("ADD COLUMN {}", column.sql(dialect))).collect();
    format!("ALTER TABLE {} {}", dialect.table(name), columns.join(", "))
}

/// Changes columns, each of which is named once.
pub(super) fn alter_columns(dialect: Dialect, table: &Table, alterations: &[Alteration]) -> String {
    let part = |Alteration { place, kind }: &Alteration| {
        let column = &table.columns[*place];
        let (name, attributes) =
            (dialect.quoted(&column.name), column.attributes.as_deref().unwrap_or_default());
        match (dialect, kind) {
            (Dialect::Postgres, None) => format!("ALTER COLUMN {name} DROP NOT NULL"),
            (Dialect::Postgres, Some(NewType { sql, is_by_text })) => {
                let using = if *is_by_text { format!(" USING {name}::text::{sql}") } else { String::new() };
                format!("ALTER COLUMN {name} TYPE {sql}{using}")
            }
            (Dialect::MySql(_), None) => {
                format!("MODIFY {name} {}{}", column.kind, attributes.replacen(" NOT NULL", " NULL", 1))
            }
            (Dialect::MySql(_), Some(NewType { sql, .. })) => format!("MODIFY {name} {sql}{attributes}"),
        }
    };
    let parts: Vec<_> = alterations.iter().map(part).collect();
    format!("ALTER TABLE {} {}", dialect.table(&table.name), parts.join(", "))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::databases::mysql::Product;
    use crate::jdbc::table::test_table;
    use crate::jdbc::text::Form;

    #[test]
    fn tables_are_created_and_grow() {
        let column = |name: &str, sql: &str, default: Option<&str>, is_nullable| NewColumn {
            name: name.to_owned(),
            kind: ColumnType::new(sql, Form::Text),
            default: default.map(str::to_owned),
            is_nullable,
        };
        let columns =
            [column("id", "integer", None, false), column("na\"`me", "text", Some("'it''s'"), true)];
        let name = TableName::read("Orders", true).unwrap();
        let created = expect![[
            r#"CREATE TABLE "Orders" ("id" integer NOT NULL, "na""`me" text DEFAULT 'it''s', PRIMARY KEY ("id")); COMMENT ON TABLE "Orders" IS 'a''b'"#
        ]];
        created.assert_eq(&create_table(Dialect::Postgres, &name, &columns, 1, "a'b"));
        let altered = expect![[
            r#"ALTER TABLE `Orders` ADD COLUMN `id` integer NOT NULL, ADD COLUMN `na"``me` text DEFAULT 'it''s' NULL"#
        ]];
        altered.assert_eq(&add_columns(Dialect::MySql(Product::MariaDb), &name, &columns));
    }

    #[test]
    fn altered_columns_keep_their_attributes() {
        let mut table = test_table(&[("a", "int", Form::Text, true), ("b", "int", Form::Text, true)]);
        for column in &mut table.columns {
            column.attributes = Some(" NOT NULL COMMENT ' NOT NULL'".to_owned());
        }
        let kind = Some(NewType { sql: "text".to_owned(), is_by_text: true });
        let alterations = [Alteration { place: 0, kind: None }, Alteration { place: 1, kind }];
        assert_eq!(
            alter_columns(Dialect::Postgres, &table, &alterations),
            r#"ALTER TABLE "orders" ALTER COLUMN "a" DROP NOT NULL, ALTER COLUMN "b" TYPE text USING "b"::text::text"#
        );
        assert_eq!(
            alter_columns(Dialect::MySql(Product::MySql), &table, &alterations),
            "ALTER TABLE `orders` MODIFY `a` int NULL COMMENT ' NOT NULL', MODIFY `b` text NOT NULL COMMENT ' NOT NULL'"
        );
    }
}
