//! The changes of views that wait for their transaction's `COMMIT`.
//!
//! A topic cannot be renamed, and so a view cannot. But dbt replaces a view by creating another one, swapping the names and dropping the old
//! one, all in one transaction. So only the outcome of a transaction is carried out, and that is a replacement.

use pgwire::api::Type;

use super::index_statement::IndexStatement;
use super::statement::{CreateView, ViewStatement, quoted};
use crate::dialect::Parameter;
use crate::error::{QueryError, Result, code};
use crate::relations::statement::{CreateRelation, Insert, RelationStatement};

/// What the inserts of one transaction may keep in the node's memory.
const RECORD_BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Default)]
pub(crate) struct PendingViews {
    statements: Vec<ViewStatement>,
    /// Each with the number of the statements before it.
    savepoints: Vec<(String, usize)>,
    record_bytes: usize,
}

/// A statement to run.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ViewChange {
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) text: String,
    /// If the view is too different to replace the old one, this statement comes first.
    pub(crate) drop: Option<String>,
}

pub(crate) fn no_rename(name: &str) -> QueryError {
    let message = format!(
        "{name} cannot be renamed, because topics cannot be renamed; create a view with the new name, and drop the old view"
    );
    QueryError::new(code::UNSUPPORTED, message)
}

fn drop_text(name: &str, if_exists: bool, cascades: bool) -> String {
    let (condition, cascade) =
        (if if_exists { "IF EXISTS " } else { "" }, if cascades { " CASCADE" } else { "" });
    format!("DROP MATERIALIZED VIEW {condition}{}{cascade}", quoted(name))
}

/// A view that is dropped and created again is `replaced`, and so still has its indexes. A new index takes the place of such a one.
fn index_changes(statements: Vec<IndexStatement>, replaced: &[String]) -> Vec<ViewChange> {
    let mut texts = Vec::new();
    for mut statement in statements {
        if let IndexStatement::Create(index) = &mut statement
            && replaced.contains(&index.view)
        {
            let former = |name| {
                IndexStatement::Drop { names: vec![name], view: Some(index.view.clone()), if_exists: true }
                    .text()
            };
            texts.extend(index.name.clone().map(former));
            index.if_not_exists |= index.name.is_none();
        }
        texts.push(statement.text());
    }
    texts.into_iter().map(|text| ViewChange { text, ..ViewChange::default() }).collect()
}

/// Two renames that put one plain view in the place of another become a swap, so that its readers always find a view.
fn relation_changes(mut statements: &[ViewStatement]) -> Vec<ViewChange> {
    use RelationStatement::Rename;
    let change = |statement: &RelationStatement| {
        let parameters = if let RelationStatement::Insert(insert) = statement {
            insert.parameters.clone()
        } else {
            Vec::new()
        };
        ViewChange { text: statement.text(), parameters, drop: None }
    };

    let mut changes = Vec::new();
    while let Some(ViewStatement::Relation(statement)) = statements.split_off_first() {
        match (statement, statements.first()) {
            (
                Rename { from: name, to: backup, swaps: false },
                Some(ViewStatement::Relation(Rename { from: new, to, swaps: false })),
            ) if to == name && new != backup => {
                changes.extend(
                    [(name, true), (backup, false)]
                        .map(|(to, swaps)| change(&Rename { from: new.clone(), to: to.clone(), swaps })),
                );
                statements = &statements[1..];
            }
            _ => changes.push(change(statement)),
        }
    }
    changes
}

impl PendingViews {
    pub(crate) const fn has_savepoints(&self) -> bool {
        !self.savepoints.is_empty()
    }

    pub(crate) fn add(&mut self, statement: ViewStatement) {
        self.statements.push(statement);
    }

    pub(crate) fn save(&mut self, name: String) {
        self.savepoints.push((name, self.statements.len()));
    }

    /// Forgets a savepoint and all later ones, and returns it.
    pub(crate) fn release(&mut self, name: &str) -> Option<(String, usize)> {
        let index = self.savepoints.iter().rposition(|(own, _)| own == name)?;
        self.savepoints.drain(index..).next()
    }

    pub(crate) fn roll_back_to(&mut self, name: &str) {
        let savepoint = self.release(name);
        self.statements.truncate(savepoint.as_ref().map_or(0, |(_, count)| *count));
        self.savepoints.extend(savepoint);
    }

    pub(crate) fn created(&self) -> impl Iterator<Item = &String> {
        self.statements.iter().filter_map(|statement| match statement {
            ViewStatement::Create(CreateView { name, .. })
            | ViewStatement::Relation(RelationStatement::Create(CreateRelation { name, .. })) => Some(name),
            _ => None,
        })
    }

    pub(crate) fn creates_model(&self) -> bool {
        self.statements.iter().any(|statement| {
            matches!(statement, ViewStatement::Relation(RelationStatement::Model { drops: false, .. }))
        })
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.statements.is_empty()
    }

    pub(crate) const fn has_records(&self) -> bool {
        self.record_bytes > 0
    }

    /// `texts` has the key and the value of each record.
    pub(crate) fn add_records(
        &mut self,
        table: &str,
        texts: impl Iterator<Item = Option<String>>,
    ) -> Result<()> {
        let mut parameters = Vec::from_iter(texts.map(|text| Parameter { postgres_type: Type::TEXT, text }));
        self.record_bytes += parameters
            .iter()
            .map(|value| size_of::<Parameter>() + value.text.as_ref().map_or(0, String::len))
            .sum::<usize>();
        if self.record_bytes > RECORD_BYTES_MAX {
            return Err(QueryError::new(
                code::LIMIT,
                format!(
                    "the transaction exceeds the maximum of {} MiB of inserted rows; commit more often",
                    RECORD_BYTES_MAX >> 20
                ),
            ));
        }

        let follows_savepoint =
            self.savepoints.last().is_some_and(|(_, count)| *count == self.statements.len());
        match self.statements.last_mut().filter(|_| !follows_savepoint) {
            Some(ViewStatement::Relation(RelationStatement::Insert(last))) if last.table == table => {
                last.parameters.append(&mut parameters)
            }
            _ => self.add(ViewStatement::Relation(RelationStatement::Insert(Insert {
                table: table.to_owned(),
                text: Insert::of_records(table),
                parameters,
            }))),
        }
        Ok(())
    }

    /// All statements but the inserts, if they leave the existing views alone.
    pub(crate) fn take_creations(&mut self) -> Option<Self> {
        let is_insert = |statement: &ViewStatement| {
            matches!(statement, ViewStatement::Relation(RelationStatement::Insert(_)))
        };
        let is_creation = |statement: &ViewStatement| match statement {
            ViewStatement::Create(CreateView { replaces, .. })
            | ViewStatement::Relation(RelationStatement::Create(CreateRelation { replaces, .. })) => {
                !replaces
            }
            ViewStatement::Relation(RelationStatement::Model { drops, .. }) => !drops,
            other => matches!(other, ViewStatement::Index(IndexStatement::Create(_))),
        };
        self.statements
            .iter()
            .all(|statement| is_insert(statement) || is_creation(statement))
            .then_some(())?;

        for (_, count) in &mut self.savepoints {
            *count = self.statements[..*count].iter().filter(|statement| is_insert(statement)).count();
        }
        Some(Self {
            statements: self.statements.extract_if(.., |statement| is_creation(statement)).collect(),
            ..Self::default()
        })
    }

    /// The statements about indexes, as they must be after all others have run.
    fn index_statements(&self) -> Vec<IndexStatement> {
        let mut changes = Vec::new();
        for statement in &self.statements {
            changes.retain_mut(|change| {
                match (change, statement) {
                    (IndexStatement::Create(index), ViewStatement::Rename { from, to })
                        if index.view == *from =>
                    {
                        index.view.clone_from(to)
                    }
                    (IndexStatement::Create(index), ViewStatement::Drop { names, .. }) => {
                        return !names.contains(&index.view);
                    }
                    // The index may have gone with its view or its column.
                    (
                        IndexStatement::Drop { if_exists, .. },
                        ViewStatement::Drop { .. } | ViewStatement::Create(_),
                    ) => *if_exists = true,
                    _ => {}
                }
                true
            });
            if let ViewStatement::Index(change) = statement {
                changes.push(change.clone());
            }
        }

        changes
    }

    /// What all statements amount to.
    pub(crate) fn outcome(self) -> Result<Vec<ViewChange>> {
        let is_relation = |statement: &ViewStatement| matches!(statement, ViewStatement::Relation(_));
        let mut changes = Vec::new();
        for run in self.statements.chunk_by(|one, next| is_relation(one) == is_relation(next)) {
            changes.extend(if is_relation(&run[0]) {
                relation_changes(run)
            } else {
                Self { statements: run.to_vec(), ..Self::default() }.view_changes()?
            });
        }
        Ok(changes)
    }

    fn view_changes(self) -> Result<Vec<ViewChange>> {
        let indexes = self.index_statements();
        // Existing views with their new names; and those that go, with whether a new view may take their place.
        let (mut moved, mut dropped) = (Vec::<(String, String)>::new(), Vec::<(String, String, bool)>::new());
        let mut created = Vec::<CreateView>::new();
        for statement in self.statements {
            match statement {
                ViewStatement::Create(view) => created.push(view),
                ViewStatement::Rename { from, to } => {
                    let new = created.iter_mut().map(|view| &mut view.name);
                    match new.chain(moved.iter_mut().map(|(_, now)| now)).find(|name| **name == from) {
                        Some(name) => *name = to,
                        None => moved.push((from, to)),
                    }
                }
                ViewStatement::Drop { names, if_exists, cascades } => {
                    for name in names {
                        let was_new = created.extract_if(.., |view| view.name == name).count() > 0;
                        let old = moved.extract_if(.., |(_, now)| *now == name).next().map(|(old, _)| old);
                        let (is_replaceable, name) = (old.is_some() || !cascades, old.unwrap_or(name));
                        dropped.push((
                            drop_text(&name, if_exists || was_new, cascades),
                            name,
                            is_replaceable,
                        ));
                    }
                }
                _ => {}
            }
        }
        if let Some((name, _)) = moved.iter().find(|(old, now)| old != now) {
            return Err(no_rename(name));
        }
        let mut creations = Vec::new();
        let mut replaced = Vec::new();
        for mut view in created {
            let drop = dropped
                .extract_if(.., |(_, name, is_replaceable)| *is_replaceable && *name == view.name)
                .last();
            if drop.is_some() {
                (view.replaces, view.if_not_exists) = (true, false);
                replaced.push(view.name.clone());
            }
            creations.push(ViewChange {
                text: view.text(),
                drop: drop.map(|(text, ..)| text),
                parameters: Vec::new(),
            });
        }
        Ok(dropped
            .into_iter()
            .map(|(text, ..)| ViewChange { text, ..ViewChange::default() })
            .chain(creations)
            .chain(index_changes(indexes, &replaced))
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::statement::Question;

    fn outcome(text: &str) -> String {
        let mut pending = PendingViews::default();
        Question::script(text)
            .unwrap()
            .iter()
            .for_each(|question| pending.add(question.view().unwrap().clone()));
        pending.outcome().map_or_else(
            |error| error.message,
            |all| all.iter().map(|change| format!("{}\n", change.text)).collect(),
        )
    }

    #[test]
    fn swapped_names_are_a_replacement() {
        expect![[r#"
            DROP MATERIALIZED VIEW IF EXISTS "v__backup" CASCADE
            DROP MATERIALIZED VIEW IF EXISTS "v__tmp" CASCADE
            CREATE OR REPLACE MATERIALIZED VIEW "v" ("N") WITH (key = 'N') AS select 1
        "#]]
        .assert_eq(&outcome(
            r#"drop materialized view if exists v__backup cascade; drop materialized view if exists v__tmp cascade;
            create materialized view if not exists "db"."public"."v__tmp" ("N") with (key = 'N') as select 1 with data;
            alter materialized view public.v rename to v__backup; alter materialized view v__tmp rename to v;
            drop materialized view if exists v__backup cascade"#,
        ));
    }

    #[test]
    fn indexes_follow_their_views() {
        expect![[r#"
            CREATE OR REPLACE MATERIALIZED VIEW "v" AS select 1
            DROP INDEX IF EXISTS "i" ON "v"
            CREATE INDEX "i" ON "v" ("b")
        "#]]
        .assert_eq(&outcome(
            "create index on v (a); drop materialized view v; create materialized view t as select 1;
            create index i on t (b); alter materialized view t rename to v",
        ));
    }

    #[test]
    fn lasting_rename_is_refused() {
        assert!(outcome("alter materialized view a rename to b").starts_with("a cannot be renamed"));
    }
}
