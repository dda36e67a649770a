//! `SET ROLE`, by which a member acts as its team.
//!
//! The role is a setting, so it follows transactions and resets as the others do. After each of these, the session gets its logins.

use std::collections::BTreeSet;

use ottla_service::{Login, Logins};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::connection::Connection;
use crate::error::{QueryError, Result, code};
use crate::settings::{ROLE, Settings};

/// As whom a connection acts.
pub(super) struct Role {
    login: Login,
    /// The team whose logins the session has.
    team: Option<String>,
    /// All teams so far. The connection ends when the user leaves one, since a cursor may still read as it.
    watched: BTreeSet<Option<String>>,
    watchers: JoinSet<()>,
    ended: mpsc::Sender<&'static str>,
}

impl Role {
    /// The receiver gets the cause when the login has ended.
    pub(super) fn new(logins: &Logins, login: &Login) -> (Self, mpsc::Receiver<&'static str>) {
        let (ended, receiver) = mpsc::channel(1);
        let mut role = Self {
            login: login.clone(),
            team: None,
            watched: BTreeSet::new(),
            watchers: JoinSet::new(),
            ended,
        };
        role.watch(logins, login);
        (role, receiver)
    }

    fn watch(&mut self, logins: &Logins, login: &Login) {
        if self.watched.insert(self.team.clone()) {
            let cause = Box::pin(logins.ended(login));
            let ended = self.ended.clone();
            self.watchers.spawn(async move { _ = ended.try_send(cause.await) });
        }
    }

    fn login_for(&self, logins: &Logins, settings: &Settings) -> Result<Login> {
        let Some(team) = settings.team() else { return Ok(self.login.clone()) };
        let denied = |error| {
            QueryError::new(code::DENIED, format!("permission denied to set role \"{team}\": {error}"))
        };
        logins.as_team(self.login.clone(), team).map_err(denied)
    }
}

impl Connection<'_> {
    /// The team as which the session would act after a `SET` or a `RESET`.
    pub(super) fn team_after(&self, name: &str, value: Option<&str>) -> Result<Option<String>> {
        let mut settings = self.session.settings.clone();
        if name.eq_ignore_ascii_case(ROLE) {
            settings.change(ROLE, value, &self.first_settings)?;
        }
        Ok(settings.team().map(str::to_owned))
    }

    /// Checks a `SET` or a `RESET` before it changes any setting.
    pub(super) fn check_role(&self, name: &str, value: Option<&str>) -> Result<()> {
        if !name.eq_ignore_ascii_case(ROLE) {
            return Ok(());
        }

        let mut settings = self.session.settings.clone();
        settings.change(ROLE, value, &self.first_settings)?;
        if settings.team() != self.role.team.as_deref()
            && (!self.pending_views.is_empty() || self.pending_views.has_savepoints())
        {
            let message = "cannot change the role after the first change in a transaction or within a savepoint, because changes are applied at COMMIT";
            return Err(QueryError::new(code::UNSUPPORTED, message));
        }
        self.role.login_for(&self.service.0.context.logins, &settings).map(drop)
    }

    /// Gives the session the logins of the role in its settings.
    pub(super) fn follow_role(&mut self) -> Result<()> {
        if self.session.settings.team() == self.role.team.as_deref() {
            return Ok(());
        }

        let logins = &self.service.0.context.logins;
        let login = self.role.login_for(logins, &self.session.settings)?;
        let mut session = self.service.session(&login.caller)?;
        session.settings = self.session.settings.clone();

        self.role.team = session.settings.team().map(str::to_owned);
        self.role.watch(logins, &login);
        self.session = session;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ottla_service::LoginRules;
    use ottla_service::testing::{FakeNode, caller};

    use super::*;

    #[tokio::test]
    async fn role_is_the_user_or_one_of_its_teams() {
        let logins =
            Logins::new(FakeNode::with_acls(&["ann READ USER Group:pay"]).cluster(), LoginRules::default());
        let (role, _ended) = Role::new(&logins, &Login::lasting(caller("ann")));
        let acting = |name| {
            let mut settings = Settings::new("ann");
            settings.set(ROLE, name).unwrap();
            role.login_for(&logins, &settings)
                .map_or_else(|error| error.code.to_owned(), |login| login.caller.principal.to_string())
        };

        assert_eq!(
            ["pay", "NONE", "ann", "admin"].map(acting),
            ["Group:pay", "User:ann", "User:ann", code::DENIED]
        );
    }

    #[test]
    fn own_name_means_the_team_of_a_member_with_that_name() {
        let mut settings = Settings::new("pay");
        settings.has_namesake_team = true;

        settings.set(ROLE, "pay").unwrap();

        assert_eq!(settings.team(), Some("pay"));
    }
}
