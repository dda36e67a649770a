//! The statements that change views and sources. Within a transaction they wait for its end.

use pgwire::messages::response::TransactionStatus;

use super::connection::Connection;
use crate::dialect::Parameter;
use crate::error::{QueryError, Result, code};
use crate::relations::statement::{Insert, RelationStatement};
use crate::session::Task;
use crate::statement::Question;
use crate::views::statement::ViewStatement;
use crate::views::transaction::{PendingViews, ViewChange};

impl Connection<'_> {
    fn check_may_write(&self, tag: &str) -> Result<()> {
        let refusal =
            || QueryError::new(code::READ_ONLY, format!("cannot execute {tag} in a read-only transaction"));
        (!self.session.settings.is_read_only()).then_some(()).ok_or_else(refusal)
    }

    /// Returns the number of rows. In a transaction, it computes their records, which wait for the `COMMIT`.
    pub(super) async fn insert(&mut self, insert: Insert) -> Result<i64> {
        self.check_may_write("INSERT")?;
        if self.transaction == TransactionStatus::Idle {
            return self.run_to_end(&insert.text, insert.parameters).await;
        }

        self.make_views_for(&Question::new(&insert.text)?).await?;
        let trial = Question::new(&format!("EXPLAIN {}", insert.text))?;
        let mut answer = self.wait(self.session.start(&trial, Task::Rows(insert.parameters))).await?;
        let mut count = 0;
        while let Some(rows) = self.wait(answer.next()).await? {
            let texts = (0..rows.count())
                .flat_map(|index| rows.row(index))
                .map(|cell| cell.text(self.session.zone()));
            self.pending_views.add_records(&insert.table, texts)?;
            count += rows.count() as i64;
        }
        answer.take_notices().iter().for_each(|notice| self.socket.send_notice(notice));
        Ok(count)
    }

    pub(super) async fn view_command(&mut self, question: &Question) -> Result<&'static str> {
        if let Some(ViewStatement::Relation(statement)) = question.view() {
            self.check_may_write(statement.tag())?;
        }

        match question.view().filter(|_| self.transaction != TransactionStatus::Idle) {
            Some(ViewStatement::Refresh(_)) | None => {
                self.make_views_for(question).await?;
                self.run_to_end(&question.text, Vec::new()).await?;
            }
            Some(statement) => {
                // A mistake in the query must fail its own statement, unless that needs a view which waits, too.
                let created = match statement {
                    ViewStatement::Create(view) => Some(&view.name),
                    ViewStatement::Relation(RelationStatement::Create(relation)) => Some(&relation.name),
                    _ => None,
                };
                if !self.pending_views.creates_model()
                    && created.is_some_and(|own| {
                        self.pending_views.created().all(|name| name == own || !question.may_name(name))
                    })
                {
                    let explain = Question::new(&format!("EXPLAIN {}", question.text))?;
                    self.wait(self.session.start(&explain, Task::Rows(Vec::new()))).await?;
                }
                self.pending_views.add(statement.clone());
            }
        }
        Ok(question.tag().unwrap_or_default())
    }

    /// Creates the waiting views if a question needs one of them. Nothing is dropped or replaced before the `COMMIT`.
    pub(super) async fn make_views_for(&mut self, question: &Question) -> Result<()> {
        if question.tag().is_none() && self.pending_views.has_records() {
            self.socket.send_notice("the rows of this transaction's INSERT are written at its COMMIT, so this query does not see them");
        }

        let model =
            (self.pending_views.creates_model() && question.calls_model()).then(|| "its model".to_owned());
        let Some(name) = self.pending_views.created().find(|name| question.may_name(name)).cloned().or(model)
        else {
            return Ok(());
        };
        let message =
            format!("this transaction drops or replaces a view, so {name} can be read only after COMMIT");
        let views =
            self.pending_views.take_creations().ok_or_else(|| QueryError::new(code::UNSUPPORTED, message))?;
        self.socket
            .send_notice("the views of this transaction are created now, and ROLLBACK will not remove them");
        self.make_views(views).await
    }

    pub(super) async fn make_views(&mut self, views: PendingViews) -> Result<()> {
        for ViewChange { text, parameters, drop } in views.outcome()? {
            match (self.run_to_end(&text, parameters).await, drop) {
                (Err(error), Some(drop))
                    if [code::OTHER_DEFINITION, code::DEPENDENTS].contains(&error.code) =>
                {
                    self.run_to_end(&drop, Vec::new()).await?;
                    self.run_to_end(&text, Vec::new()).await?;
                }
                (result, _) => _ = result?,
            }
        }
        Ok(())
    }

    /// Returns the number of inserted rows.
    async fn run_to_end(&mut self, text: &str, parameters: Vec<Parameter>) -> Result<i64> {
        let question = Question::new(text)?;
        let mut answer =
            self.wait(self.session.start(&question, Task::Rows(parameters))).await.map_err(|error| {
                match question.view() {
                    Some(statement) if error.code == code::CANCELLED => {
                        QueryError::new(error.code, statement.cancelled())
                    }
                    _ => error,
                }
            })?;
        let mut count = 0;
        while let Some(rows) = self.wait(answer.next()).await? {
            count += rows.row(0).map(|cell| cell.int()).sum::<i64>();
        }
        answer.take_notices().iter().for_each(|notice| self.socket.send_notice(notice));
        Ok(count)
    }
}
