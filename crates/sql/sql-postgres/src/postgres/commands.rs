//! The statements that change only the session.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use pgwire::messages::response::TransactionStatus;

use super::connection::{Connection, Portal};
use crate::answer::Answer;
use crate::dialect::Parameter;
use crate::error::{QueryError, Result, code};
use crate::settings::{READ_ONLY, ROLE};
use crate::statement::Statement;

impl Connection<'_> {
    /// Runs a statement without rows, and returns the tag that confirms it.
    pub(super) async fn command(
        &mut self,
        command: Statement,
        parameters: Vec<Parameter>,
    ) -> Result<&'static str> {
        Ok(match command {
            Statement::Set(name, value) => {
                self.check_role(&name, value.as_deref())?;
                let committed = self.later_settings.iter_mut().map(|[_, committed]| committed);
                for settings in committed.chain([&mut self.session.settings]) {
                    settings.change(&name, value.as_deref(), &self.first_settings)?;
                }
                "SET"
            }
            Statement::Local(set) => {
                if let Statement::Set(name, value) = *set {
                    if self.later_settings.is_some() {
                        self.check_role(&name, value.as_deref())?;
                        self.session.settings.change(&name, value.as_deref(), &self.first_settings)?;
                    } else if self.team_after(&name, value.as_deref())?.as_deref()
                        != self.session.settings.team()
                    {
                        // PostgreSQL would keep the role for the rest of the message, so ignoring it gives a view the wrong owner.
                        let message = "SET LOCAL ROLE needs a transaction: send BEGIN first, or use SET ROLE";
                        return Err(QueryError::new(code::UNSUPPORTED, message));
                    }
                }
                "SET"
            }
            Statement::ResetAll => {
                // As in PostgreSQL, the role stays.
                let before = std::mem::replace(&mut self.session.settings, self.first_settings.clone());
                self.session.settings.set(ROLE, before.get(ROLE)?)?;
                "RESET"
            }
            Statement::Begin { wants_snapshot, read_only } => {
                if wants_snapshot {
                    self.socket.send_notice(
                        "each query sees the records committed before it started, as with READ COMMITTED",
                    );
                }
                self.transaction = TransactionStatus::Transaction;
                self.later_settings.get_or_insert_with(|| [(); 2].map(|()| self.session.settings.clone()));
                read_only.map_or(Ok(()), |value| self.session.settings.set(READ_ONLY[0], &value))?;
                "BEGIN"
            }
            Statement::End(tag) => {
                self.portals.retain(|_, portal| portal.is_held);
                let has_failed = std::mem::replace(&mut self.transaction, TransactionStatus::Idle)
                    == TransactionStatus::Error;
                let tag = if has_failed { "ROLLBACK" } else { tag };
                let views = std::mem::take(&mut self.pending_views);
                let made = if tag == "COMMIT" { self.make_views(views).await } else { Ok(()) };
                if let Some([rolled_back, committed]) = self.later_settings.take() {
                    self.session.settings =
                        if tag == "COMMIT" && made.is_ok() { committed } else { rolled_back };
                }
                made.map(|()| tag)?
            }
            Statement::View(question) => self.view_command(&question).await?,
            Statement::Savepoint(name) => {
                self.pending_views.save(name);
                "SAVEPOINT"
            }
            Statement::Release(name) => {
                self.pending_views.release(&name);
                "RELEASE"
            }
            Statement::RollbackToSavepoint(name) => {
                self.pending_views.roll_back_to(&name);
                self.transaction = TransactionStatus::Transaction;
                "ROLLBACK"
            }
            Statement::Declare { cursor, question, is_held } => {
                let mut portal = Portal::of(Statement::Question(question), parameters);
                portal.is_held = is_held;
                self.start(&mut portal).await?;
                self.keep_portal(cursor, portal).map(|()| "DECLARE CURSOR")?
            }
            Statement::Close(closed) => {
                self.portals.retain(|name, _| closed.as_ref().is_some_and(|closed| closed != name));
                "CLOSE CURSOR"
            }
            Statement::Deallocate(removed) => {
                self.statements.retain(|name, _| removed.as_ref().is_some_and(|removed| removed != name));
                if removed.is_some() { "DEALLOCATE" } else { "DEALLOCATE ALL" }
            }
            Statement::DiscardAll => {
                self.check_role(ROLE, None)?;
                self.session.settings = self.first_settings.clone();
                self.statements.clear();
                self.portals.clear();
                "DISCARD ALL"
            }
            Statement::Ignored(tag) => tag,
            Statement::Question(_) | Statement::Copy(..) | Statement::Show(_) | Statement::Fetch(..) => {
                unreachable!("these have rows")
            }
        })
    }

    pub(super) fn show(&self, name: &str) -> Result<Answer> {
        let column = |texts: Vec<&str>| Arc::new(StringArray::from(texts)) as ArrayRef;
        let settings = &self.session.settings;
        let columns = if name == "all" {
            let (names, values) = settings.all().unzip();
            vec![("name", column(names)), ("setting", column(values))]
        } else {
            vec![(
                settings
                    .all()
                    .map(|(known, _)| known)
                    .find(|known| known.eq_ignore_ascii_case(name))
                    .unwrap_or(name),
                column(vec![settings.get(name)?]),
            )]
        };
        Answer::of_batch(&RecordBatch::try_from_iter(columns)?)
    }
}
