//! Steps as statements, with their values in them.

use super::literal::quoted;
use crate::databases::mysql::Product;
use crate::jdbc::batch::{Step, Verb};
use crate::jdbc::database::{Failure, FailureKind};
use crate::jdbc::dialect::Dialect;
use crate::jdbc::settings::InsertMode;

/// The length of a statement after which another one begins.
const LENGTH: usize = 1 << 20;
/// More alternatives in one condition would take the server's optimizer long.
const ALTERNATIVES: usize = 500;

/// Builds the statements of a step.
struct Builder<'a> {
    step: &'a Step<'a>,
    table: String,
    /// What the server accepts, `max_allowed_packet`.
    length_max: usize,
    statements: Vec<String>,
}

/// The statements of a step, none of them longer than the server accepts.
///
/// # Errors
///
/// A row is too long, or the table cannot tell the rows that are written from others.
pub(super) fn statements(step: &Step<'_>, length_max: usize) -> Result<Vec<String>, Failure> {
    // All products have the same names.
    let table = Dialect::MySql(Product::MySql).table(&step.table.name);
    let mut builder = Builder { step, table, length_max, statements: Vec::new() };
    match step.verb {
        // TRUNCATE would end the transaction.
        Verb::Truncate => builder.push(format!("DELETE FROM {}", builder.table))?,
        Verb::Delete => builder.delete()?,
        Verb::Write(InsertMode::Update) => builder.update()?,
        Verb::Write(InsertMode::Upsert) => builder.upsert()?,
        Verb::Write(InsertMode::Insert) => builder.insert("")?,
    }
    Ok(builder.statements)
}

impl Builder<'_> {
    fn rows(&self) -> usize {
        self.step.columns.first().map_or(0, Vec::len)
    }

    fn name(&self, place: usize) -> String {
        quoted(&self.step.table.columns[place].name)
    }

    fn push(&mut self, statement: String) -> Result<(), Failure> {
        if statement.len() >= self.length_max {
            return Err(Failure {
                kind: FailureKind::Row,
                cause: format!(
                    "the row requires a statement of {} bytes, and the server accepts at most {}: increase max_allowed_packet",
                    statement.len(),
                    self.length_max
                ),
            });
        }
        self.statements.push(statement);
        Ok(())
    }

    /// Puts parts between `head` and `tail`, as many as one statement may have.
    fn push_parts(
        &mut self,
        parts: impl Iterator<Item = String>,
        [head, separator, tail]: [&str; 3],
        count_max: usize,
    ) -> Result<(), Failure> {
        let (mut statement, mut count) = (head.to_owned(), 0);
        let length_max = LENGTH.min(self.length_max.saturating_sub(1));
        for part in parts {
            let length = statement.len() + separator.len() + part.len() + tail.len();
            if count > 0 && (length > length_max || count == count_max) {
                self.push(std::mem::replace(&mut statement, head.to_owned()) + tail)?;
                count = 0;
            }
            statement += if count > 0 { separator } else { "" };
            statement += &part;
            count += 1;
        }
        if count > 0 { self.push(statement + tail) } else { Ok(()) }
    }

    fn insert(&mut self, tail: &str) -> Result<(), Failure> {
        let step = self.step;
        let names: Vec<_> = step.places.iter().map(|place| self.name(*place)).collect();
        let head = format!("INSERT INTO {} ({}) VALUES ", self.table, names.join(", "));
        let row = |row: usize| {
            let values: Vec<_> = step.columns.iter().map(|column| value(column[row])).collect();
            format!("({})", values.join(","))
        };
        self.push_parts((0..self.rows()).map(row), [&head, ",", tail], usize::MAX)
    }

    fn upsert(&mut self) -> Result<(), Failure> {
        let step = self.step;
        if !step.table.unique.iter().any(|unique| unique == step.key) {
            // The server would add the rows again and again.
            return Err(Failure::other(format!(
                "{} has no primary key or unique index with exactly the columns of the record's key: {}",
                step.table.name,
                step.key.iter().map(|place| &*step.table.columns[*place].name).collect::<Vec<_>>().join(", ")
            )));
        }
        let rest: Vec<usize> =
            step.places.iter().copied().filter(|place| !step.key.contains(place)).collect();
        let changed = if rest.is_empty() { step.key } else { &rest };
        let set = |place: &usize| format!("{0}=VALUES({0})", self.name(*place));
        let set: Vec<_> = self.guard().into_iter().chain(changed.iter().map(set)).collect();
        let tail = format!(" ON DUPLICATE KEY UPDATE {}", set.join(","));
        // The server checks that a new row has these before it looks for the old one.
        let is_left_out =
            |place: &usize| step.table.columns[*place].is_required && !step.places.contains(place);
        let left_out: Vec<usize> = (0..step.table.columns.len()).filter(is_left_out).collect();
        if left_out.is_empty() { self.insert(&tail) } else { self.upsert_joined(&left_out, &tail) }
    }

    /// The server changes the row that any unique index finds. This assignment changes nothing, but overflows if that row has another
    /// key: a statement has no other way to raise an error.
    fn guard(&self) -> Option<String> {
        let name = self.name(*self.step.key.first().filter(|_| self.step.table.is_ambiguous)?);
        let same: Vec<_> =
            self.step.key.iter().map(|place| format!("{0}<=>VALUES({0})", self.name(*place))).collect();
        Some(format!("{name}=IF(~0+(NOT({})),{name},{name})", same.join(" AND ")))
    }

    /// Takes the columns that are left out from the old row. They get other names there, so that none is ambiguous.
    fn upsert_joined(&mut self, left_out: &[usize], tail: &str) -> Result<(), Failure> {
        let names: Vec<_> = self.step.places.iter().chain(left_out).map(|place| self.name(*place)).collect();
        let old = (0..left_out.len()).map(|number| format!("old.c{number}")).collect::<Vec<_>>().join(",");
        let renamed = |(number, place): (usize, &usize)| format!("{} AS c{number}", self.name(*place));
        let renamed = left_out.iter().enumerate().map(renamed).collect::<Vec<_>>().join(",");
        for row in 0..self.rows() {
            let values: Vec<_> = self.step.columns.iter().map(|column| value(column[row])).collect();
            self.push(format!(
                "INSERT INTO {0} ({1}) SELECT {2},{old} FROM (SELECT 1) AS new LEFT JOIN (SELECT {renamed} FROM {0} WHERE {3}) AS old ON TRUE{tail}",
                self.table,
                names.join(", "),
                values.join(","),
                self.condition(row),
            ))?;
        }
        Ok(())
    }

    fn update(&mut self) -> Result<(), Failure> {
        let step = self.step;
        let rest: Vec<_> =
            step.places.iter().zip(&step.columns).filter(|(place, _)| !step.key.contains(place)).collect();
        for row in 0..self.rows() {
            if rest.is_empty() {
                break;
            }
            let set = |(place, column): &(&usize, &Vec<Option<&str>>)| {
                format!("{}={}", self.name(**place), value(column[row]))
            };
            let set: Vec<_> = rest.iter().map(set).collect();
            self.push(format!("UPDATE {} SET {} WHERE {}", self.table, set.join(","), self.condition(row)))?;
        }
        Ok(())
    }

    fn delete(&mut self) -> Result<(), Failure> {
        let head = format!("DELETE FROM {} WHERE ", self.table);
        let conditions: Vec<_> = (0..self.rows()).map(|row| self.condition(row)).collect();
        self.push_parts(conditions.into_iter(), [&head, " OR ", ""], ALTERNATIVES)
    }

    /// Whether a row of the table has the key of this one.
    fn condition(&self, row: usize) -> String {
        let is_key = |(place, _): &(&usize, _)| self.step.key.contains(place);
        let columns = self.step.places.iter().zip(&self.step.columns).filter(is_key);
        let equal = |(place, column): (&usize, &Vec<Option<&str>>)| {
            format!("{}={}", self.name(*place), value(column[row]))
        };
        columns.map(equal).collect::<Vec<_>>().join(" AND ")
    }
}

fn value(cell: Option<&str>) -> &str {
    cell.unwrap_or("NULL")
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;
    use crate::jdbc::table::{Table, test_table};
    use crate::jdbc::text::Form;

    fn table() -> Table {
        let columns = [
            ("id", "", Form::Number(None), true),
            ("na`me", "", Form::Text, true),
            ("price", "", Form::Number(None), false),
        ];
        let mut table = test_table(&columns);
        table.unique = vec![vec![0]];
        table
    }

    fn step<'a>(table: &'a Table, verb: Verb, key: &'a [usize], places: &[usize]) -> Step<'a> {
        let values = [["1", "2"], ["'a'", "'b'"], ["1.5", ""]];
        let cell = |text: &'a str| (!text.is_empty()).then_some(text);
        let columns = places.iter().map(|place| values[*place].map(cell).to_vec()).collect();
        Step { table, verb, key, places: places.to_vec(), columns }
    }

    #[track_caller]
    fn check(verb: Verb, key: &[usize], places: &[usize], expected: &Expect) {
        let table = table();
        expected.assert_eq(&statements(&step(&table, verb, key, places), LENGTH).unwrap().join("\n"));
    }

    #[test]
    fn rows_are_written_by_mode() {
        let all = &[0, 1, 2];
        check(
            Verb::Write(InsertMode::Insert),
            &[],
            all,
            &expect!["INSERT INTO `orders` (`id`, `na``me`, `price`) VALUES (1,'a',1.5),(2,'b',NULL)"],
        );
        check(
            Verb::Write(InsertMode::Upsert),
            &[0],
            all,
            &expect![
                "INSERT INTO `orders` (`id`, `na``me`, `price`) VALUES (1,'a',1.5),(2,'b',NULL) ON DUPLICATE KEY UPDATE `na``me`=VALUES(`na``me`),`price`=VALUES(`price`)"
            ],
        );
        check(
            Verb::Write(InsertMode::Update),
            &[0],
            all,
            &expect![[r#"
            UPDATE `orders` SET `na``me`='a',`price`=1.5 WHERE `id`=1
            UPDATE `orders` SET `na``me`='b',`price`=NULL WHERE `id`=2"#]],
        );
        check(Verb::Write(InsertMode::Update), &[0], &[0], &expect![""]);
    }

    #[test]
    fn column_that_is_left_out_keeps_its_value() {
        check(
            Verb::Write(InsertMode::Upsert),
            &[0],
            &[0, 2],
            &expect![[r#"
                INSERT INTO `orders` (`id`, `price`, `na``me`) SELECT 1,1.5,old.c0 FROM (SELECT 1) AS new LEFT JOIN (SELECT `na``me` AS c0 FROM `orders` WHERE `id`=1) AS old ON TRUE ON DUPLICATE KEY UPDATE `price`=VALUES(`price`)
                INSERT INTO `orders` (`id`, `price`, `na``me`) SELECT 2,NULL,old.c0 FROM (SELECT 1) AS new LEFT JOIN (SELECT `na``me` AS c0 FROM `orders` WHERE `id`=2) AS old ON TRUE ON DUPLICATE KEY UPDATE `price`=VALUES(`price`)"#]],
        );
    }

    #[test]
    fn rows_are_deleted_by_key() {
        check(
            Verb::Delete,
            &[0, 1],
            &[0, 1],
            &expect!["DELETE FROM `orders` WHERE `id`=1 AND `na``me`='a' OR `id`=2 AND `na``me`='b'"],
        );
        check(Verb::Truncate, &[], &[], &expect!["DELETE FROM `orders`"]);
    }

    #[test]
    fn upsert_leaves_rows_with_other_keys_alone() {
        let mut table = table();
        table.is_ambiguous = true;
        let step = step(&table, Verb::Write(InsertMode::Upsert), &[0], &[0, 1]);
        let statement = statements(&step, LENGTH).unwrap().remove(0);
        assert!(
            statement.contains(" UPDATE `id`=IF(~0+(NOT(`id`<=>VALUES(`id`))),`id`,`id`),`na``me`="),
            "{statement}"
        );
    }

    #[test]
    fn upsert_needs_a_unique_index() {
        let mut table = table();
        table.unique = vec![vec![0, 1]];
        let step = step(&table, Verb::Write(InsertMode::Upsert), &[0], &[0, 1, 2]);
        let failure = statements(&step, LENGTH).unwrap_err();
        assert_eq!(
            (failure.kind, &*failure.cause),
            (
                FailureKind::Other,
                "orders has no primary key or unique index with exactly the columns of the record's key: id"
            )
        );
    }

    #[test]
    fn statements_stay_below_the_limit_of_the_server() {
        let table = table();
        let step = step(&table, Verb::Write(InsertMode::Insert), &[], &[0]);
        assert_eq!(statements(&step, 41).unwrap().len(), 2);
        assert_eq!(statements(&step, 42).unwrap().len(), 2);
        assert_eq!(statements(&step, 45).unwrap().len(), 1);
        let failure = statements(&step, 30).unwrap_err();
        assert!(failure.is_about_rows() && failure.cause.contains("max_allowed_packet"), "{failure:?}");
    }
}
