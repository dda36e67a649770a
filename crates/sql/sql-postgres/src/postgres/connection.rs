//! The simple and the extended protocol of a client that has logged in.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use bytes::BufMut;
use ottla_http::server::StallWatch;
use pgwire::api::Type;
use pgwire::messages::data::{FieldDescription, NoData, ParameterDescription, RowDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, CloseComplete, Parse, ParseComplete, PortalSuspended,
};
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse, ReadyForQuery, TransactionStatus};
use pgwire::messages::startup::{BackendKeyData, ParameterStatus, SecretKey};
use pgwire::messages::{PgWireBackendMessage as Backend, PgWireFrontendMessage as Frontend};
use tokio::sync::{Notify, mpsc};

use super::login::Admitted;
use super::role::Role;
use super::socket::{MESSAGE_BYTES_MAX, Socket};
use super::{QueryService, binary};
use crate::answer::{Answer, AnswerColumn, Rows};
use crate::cells::Cell;
use crate::dialect::Parameter;
use crate::error::{QueryError, Result, code};
use crate::relations::statement::{Insert, RelationStatement};
use crate::session::{Session, Task};
use crate::settings::Settings;
use crate::statement::{Question, Statement};
use crate::views::statement::ViewStatement;
use crate::views::transaction::PendingViews;

/// PostgreSQL's words, which drivers look for.
pub(super) const STALE_PLAN: &str = "cached plan must not change result type";

const STATEMENTS_MAX: usize = 1000;
const STATEMENT_BYTES_MAX: usize = 8 << 20;
const PORTALS_MAX: usize = 50;
const CURSORS_MAX: usize = 8;

pub(super) struct Connection<'a> {
    pub(super) service: &'a QueryService,
    pub(super) role: Role,
    pub(super) socket: Socket,
    pub(super) session: Session,
    /// The settings after the login.
    pub(super) first_settings: Settings,
    /// The values that the client was last told.
    reported: HashMap<&'static str, String>,
    pub(super) statements: HashMap<String, Prepared>,
    pub(super) portals: HashMap<String, Portal>,
    pub(super) transaction: TransactionStatus,
    /// The settings after a rollback of the open transaction, and those after its commit.
    pub(super) later_settings: Option<[Settings; 2]>,
    pub(super) pending_views: PendingViews,
    /// The kinds that the fields of topics had when this client could last learn them.
    field_kinds: HashMap<String, String>,
    /// A client is told only once that nested values are `jsonb`.
    knows_nested_type: bool,
    key: (i32, i32),
    cancel: Arc<Notify>,
}

pub(super) struct Prepared {
    /// `None` if the text was empty.
    statement: Option<Statement>,
    types: Vec<Option<Type>>,
    /// The columns that the client was last told.
    columns: Option<Vec<AnswerColumn>>,
    bytes: usize,
}

/// A statement with its parameters, or a cursor.
#[derive(Default)]
pub(super) struct Portal {
    pub(super) statement: Option<Statement>,
    pub(super) parameters: Vec<Parameter>,
    /// The name of the prepared statement.
    prepared: Option<String>,
    formats: Vec<i16>,
    pub(super) answer: Option<Answer>,
    /// Rows of which some are sent, and the index of the next one.
    rest: Option<(Rows, usize)>,
    /// Whether it outlives its transaction.
    pub(super) is_held: bool,
}

impl<'a> Connection<'a> {
    pub(super) fn new(
        service: &'a QueryService,
        Admitted { mut socket, session, .. }: Admitted,
        role: Role,
    ) -> Self {
        socket.stalls = Some(StallWatch::new(service.row_pressure()));

        let random = || i32::from_str_radix(&ottla_service::random_text::<4>()[1..], 16).unwrap_or_default();
        let (key, cancel) = ((random(), random()), Arc::new(Notify::new()));
        service.0.cancels.lock().insert(key, Arc::clone(&cancel));
        Self {
            service,
            role,
            socket,
            first_settings: session.settings.clone(),
            session,
            reported: HashMap::new(),
            statements: HashMap::new(),
            portals: HashMap::new(),
            transaction: TransactionStatus::Idle,
            later_settings: None,
            pending_views: PendingViews::default(),
            field_kinds: HashMap::new(),
            knows_nested_type: false,
            key,
            cancel,
        }
    }

    /// Serves the client until it leaves, or its login ends.
    pub(super) async fn run_until(mut self, mut ended: mpsc::Receiver<&'static str>) -> io::Result<()> {
        let cause = tokio::select! {
            served = Box::pin(self.run()) => return served,
            Some(cause) = ended.recv() => cause,
        };
        self.socket.send_error(
            "FATAL",
            &QueryError::new(code::LOGIN, format!("the login is no longer valid: {cause}")),
        );
        tokio::time::timeout(std::time::Duration::from_secs(1), self.socket.flush()).await?
    }

    async fn run(&mut self) -> io::Result<()> {
        if let Err(error) = self.follow_role() {
            self.socket.send_error("FATAL", &error);
            return self.socket.flush().await;
        }

        self.socket
            .send(Backend::BackendKeyData(BackendKeyData::new(self.key.0, SecretKey::I32(self.key.1))));
        self.ready().await?;
        // After an error of the extended protocol, messages are dropped up to the next Sync.
        let mut has_failed = false;
        loop {
            let message = match self.socket.read(MESSAGE_BYTES_MAX).await {
                Ok(Some(Frontend::Terminate(_)) | None) => return Ok(()),
                Ok(Some(message)) => message,
                Err(error) => {
                    self.socket.send_error("FATAL", &QueryError::new(code::PROTOCOL, error.to_string()));
                    return self.socket.flush().await;
                }
            };
            match message {
                Frontend::Sync(_) => {
                    has_failed = false;
                    self.ready().await?;
                }
                _ if has_failed => {}
                Frontend::Flush(_) => self.socket.flush().await?,
                Frontend::Query(query) => {
                    if let Err(error) = self.query(&query.query).await {
                        self.fail(&error);
                    }
                    self.ready().await?;
                }
                extended => {
                    if let Err(error) = self.extended(extended).await {
                        has_failed = true;
                        self.fail(&error);
                    }
                    if has_failed || self.socket.is_full() {
                        self.socket.flush().await?;
                    }
                }
            }
        }
    }

    fn fail(&mut self, error: &QueryError) {
        self.socket.send_error("ERROR", error);
        self.transaction = self.transaction.to_error_state();
    }

    async fn ready(&mut self) -> io::Result<()> {
        if self.transaction == TransactionStatus::Idle {
            self.portals.retain(|_, portal| portal.is_held);
        }
        for (name, value) in self.session.settings.reported() {
            if self.reported.insert(name, value.to_owned()).is_none_or(|before| before != value) {
                self.socket
                    .send(Backend::ParameterStatus(ParameterStatus::new(name.to_owned(), value.to_owned())));
            }
        }
        self.socket.send(Backend::ReadyForQuery(ReadyForQuery::new(self.transaction)));
        self.socket.flush().await
    }

    async fn query(&mut self, text: &str) -> Result<()> {
        let statements = Statement::split(text)?;
        if statements.is_empty() {
            self.socket.send(Backend::EmptyQueryResponse(EmptyQueryResponse::new()));
        }
        for statement in statements {
            let mut portal = Portal::of(statement, Vec::new());
            if let Some(columns) = self.start(&mut portal).await? {
                self.send_columns(Some(&columns), &[]);
            }
            self.execute(&mut portal, None).await?;
        }
        Ok(())
    }

    async fn extended(&mut self, message: Frontend) -> Result<()> {
        match message {
            Frontend::Parse(parse) => self.parse(parse),
            Frontend::Bind(bind) => self.bind(bind),
            Frontend::Describe(describe) if describe.target_type == b'S' => {
                self.describe_statement(&describe.name.unwrap_or_default()).await
            }
            Frontend::Describe(describe) => {
                let (name, mut portal) = self.take_portal(&describe.name.unwrap_or_default())?;
                let columns = self.start(&mut portal).await?;
                self.send_columns(columns.as_deref(), &portal.formats);
                if let Some(prepared) = portal.prepared.take().and_then(|name| self.statements.get_mut(&name))
                {
                    prepared.columns = columns;
                }
                self.keep_portal(name, portal)
            }
            Frontend::Execute(execute) => {
                let (name, mut portal) = self.take_portal(&execute.name.unwrap_or_default())?;
                let columns = self.start(&mut portal).await?;
                // The fields of a topic may have changed since the client has learnt the columns.
                let told =
                    portal.prepared.take().and_then(|name| self.statements.get(&name)?.columns.as_deref());
                let shape = |columns: &[AnswerColumn]| {
                    columns
                        .iter()
                        .map(|column| (column.name.clone(), column.postgres_type.oid()))
                        .collect::<Vec<_>>()
                };
                if told.is_some_and(|told| shape(told) != shape(columns.as_deref().unwrap_or_default())) {
                    return Err(QueryError::new(code::UNSUPPORTED, STALE_PLAN));
                }
                self.execute(&mut portal, usize::try_from(execute.max_rows).ok().filter(|count| *count > 0))
                    .await?;
                self.keep_portal(name, portal)
            }
            Frontend::Close(close) => {
                let name = close.name.unwrap_or_default();
                if close.target_type == b'S' {
                    drop(self.statements.remove(&name))
                } else {
                    drop(self.portals.remove(&name))
                }
                self.socket.send(Backend::CloseComplete(CloseComplete::new()));
                Ok(())
            }
            _ => Err(QueryError::new(code::PROTOCOL, "the client sent an unexpected protocol message")),
        }
    }

    fn parse(&mut self, parse: Parse) -> Result<()> {
        let mut statements = Statement::split(&parse.query)?;
        if statements.len() > 1 {
            return Err(QueryError::new(
                code::SYNTAX,
                "cannot insert multiple commands into a prepared statement",
            ));
        }
        let name = parse.name.unwrap_or_default();
        let bytes = name.len() + parse.query.len() + 4 * parse.type_oids.len();
        self.statements.remove(&name);
        if self.statements.len() >= STATEMENTS_MAX
            || bytes + self.statements.values().map(|prepared| prepared.bytes).sum::<usize>()
                > STATEMENT_BYTES_MAX
        {
            return Err(QueryError::new(
                code::LIMIT,
                format!(
                    "the session exceeds the maximum of {STATEMENTS_MAX} prepared statements, or of {STATEMENT_BYTES_MAX} bytes for all of them"
                ),
            ));
        }
        let types = parse
            .type_oids
            .into_iter()
            .map(|oid| Type::from_oid(oid).filter(|known| *known != Type::UNKNOWN))
            .collect();
        self.statements.insert(name, Prepared { statement: statements.pop(), types, columns: None, bytes });
        self.socket.send(Backend::ParseComplete(ParseComplete::new()));
        Ok(())
    }

    fn bind(&mut self, bind: Bind) -> Result<()> {
        let name = bind.statement_name.unwrap_or_default();
        let prepared = self.prepared(&name)?;
        let mut parameters = Vec::new();
        for (index, value) in bind.parameters.iter().enumerate() {
            let postgres_type = prepared.types.get(index).cloned().flatten().unwrap_or(Type::TEXT);
            let read = |bytes: &[u8]| match is_binary(&bind.parameter_format_codes, index) {
                true => binary::read(bytes, &postgres_type),
                false => String::from_utf8(bytes.to_vec()).ok(),
            };
            let wrong = || {
                QueryError::new(
                    code::DATA,
                    format!("the parameter ${} is not a valid {postgres_type}", index + 1),
                )
            };
            let text = value.as_deref().map(|bytes| read(bytes).ok_or_else(wrong)).transpose()?;
            parameters.push(Parameter { postgres_type, text });
        }
        let (statement, formats) = (prepared.statement.clone(), bind.result_column_format_codes);
        let portal = Portal { statement, parameters, prepared: Some(name), formats, ..Portal::default() };
        self.keep_portal(bind.portal_name.unwrap_or_default(), portal)?;
        self.socket.send(Backend::BindComplete(BindComplete::new()));
        Ok(())
    }

    async fn describe_statement(&mut self, name: &str) -> Result<()> {
        let Prepared { statement, types, .. } = self.prepared(name)?;
        let (statement, types) = (statement.clone(), types.clone());
        let (types, columns) = match statement {
            Some(Statement::Question(question)) => {
                Box::pin(self.make_views_for(&question)).await?;
                let answer = self.wait(self.session.start(&question, Task::Description(types))).await?;
                self.field_kinds.extend(answer.fields);
                (answer.parameters, Some(answer.columns))
            }
            Some(Statement::Declare { question, .. } | Statement::Copy(question, _)) => {
                (self.wait(self.session.start(&question, Task::Description(types))).await?.parameters, None)
            }
            Some(Statement::View(question)) if question.parameter_count > 0 => {
                Box::pin(self.make_views_for(&question)).await?;
                (self.wait(self.session.start(&question, Task::Description(types))).await?.parameters, None)
            }
            statement => (Vec::new(), self.start(&mut Portal { statement, ..Portal::default() }).await?),
        };
        self.socket.send(Backend::ParameterDescription(ParameterDescription::new(
            types.iter().map(Type::oid).collect(),
        )));
        self.send_columns(columns.as_deref(), &[]);
        let prepared = self.prepared(name)?;
        (prepared.types, prepared.columns) = (types.into_iter().map(Some).collect(), columns);
        Ok(())
    }

    /// Starts a statement that has rows, unless it runs already, and returns its columns.
    pub(super) async fn start(&mut self, portal: &mut Portal) -> Result<Option<Vec<AnswerColumn>>> {
        match &portal.statement {
            None | Some(Statement::End(_) | Statement::RollbackToSavepoint(_)) => {}
            _ if self.transaction == TransactionStatus::Error => {
                let message =
                    "current transaction is aborted, commands ignored until end of transaction block";
                return Err(QueryError::new(code::ABORTED, message));
            }
            _ if portal.answer.is_some() => {}
            Some(Statement::Question(question) | Statement::Copy(question, _)) => {
                Box::pin(self.make_views_for(question)).await?;
                let mut answer = self.answer(question, &portal.parameters).await?;
                let fields = std::mem::take(&mut answer.fields);
                match &portal.statement {
                    Some(Statement::Copy(_, options)) if options.is_binary() => self.check_kinds(&fields)?,
                    _ => self.field_kinds.extend(fields),
                }
                portal.answer = Some(answer);
            }
            Some(Statement::Show(name)) => portal.answer = Some(self.show(name)?),
            Some(Statement::Fetch(cursor, _)) => {
                let answer = self.portals.get(cursor).and_then(|cursor| cursor.answer.as_ref());
                return Ok(Some(answer.ok_or_else(|| no_portal(cursor))?.columns.clone()));
            }
            _ => {}
        }
        let is_copy = matches!(portal.statement, Some(Statement::Copy(..)));
        Ok(portal.answer.as_ref().filter(|_| !is_copy).map(|answer| answer.columns.clone()))
    }

    async fn answer(&mut self, question: &Question, parameters: &[Parameter]) -> Result<Answer> {
        if let Some(answer) = self.wait(self.session.look_up(question, parameters)).await? {
            return Ok(answer);
        }

        let answer = self.wait(self.session.start(question, Task::Rows(parameters.to_vec()))).await?;
        self.session.lookups.learn(question, &answer, self.session.settings.type_rules());
        Ok(answer)
    }

    /// A binary `COPY` names no types. The client would read the bytes of a widened column as the type that it knows.
    fn check_kinds(&self, fields: &[(String, String)]) -> Result<()> {
        let mut first = HashMap::new();
        for (field, kind) in fields {
            if self.field_kinds.get(field).unwrap_or_else(|| *first.entry(field).or_insert(kind)) != kind {
                let message = format!(
                    "the type of {field} has changed, because a record requires a wider type; reload the \
                     types in the client and retry the query (in DuckDB: CALL pg_clear_cache())"
                );
                return Err(QueryError::new(code::UNSUPPORTED, message));
            }
        }
        Ok(())
    }

    /// Runs a started statement, up to `rows_max` rows.
    async fn execute(&mut self, portal: &mut Portal, rows_max: Option<usize>) -> Result<()> {
        let tag = match portal.statement.clone() {
            None => {
                self.socket.send(Backend::EmptyQueryResponse(EmptyQueryResponse::new()));
                return Ok(());
            }
            Some(Statement::Question(question)) => {
                self.announce_nested_type(&question, portal);
                let count = self.send_rows(portal, rows_max).await?;
                if Some(count) == rows_max || question.is_endless() {
                    self.socket.send(Backend::PortalSuspended(PortalSuspended::new()));
                    return Ok(());
                }
                format!("SELECT {count}")
            }
            Some(Statement::Copy(_, options)) => {
                options.begin(&mut self.socket.output, portal.answer.as_ref().map_or(&[], Answer::columns));
                let count = self.send_rows(portal, None).await?;
                options.end(&mut self.socket.output, count);
                format!("COPY {count}")
            }
            Some(Statement::Show(_)) => self.send_rows(portal, None).await.map(|_| "SHOW".to_owned())?,
            Some(Statement::Fetch(name, count)) => {
                let (name, mut cursor) = self.take_portal(&name)?;
                cursor.formats.clone_from(&portal.formats);
                let count = self.send_rows(&mut cursor, count.or(Some(usize::MAX))).await?;
                self.keep_portal(name, cursor)?;
                format!("FETCH {count}")
            }
            Some(Statement::View(ref question))
                if let Some(ViewStatement::Relation(RelationStatement::Insert(insert))) = question.view() =>
            {
                let insert = Insert { parameters: portal.parameters.clone(), ..insert.clone() };
                format!("INSERT 0 {}", Box::pin(self.insert(insert)).await?)
            }
            Some(command) => {
                // A COMMIT that fails also ends its local role.
                let tag = Box::pin(self.command(command, portal.parameters.clone())).await;
                self.follow_role().and(tag)?.to_owned()
            }
        };
        self.socket.send(Backend::CommandComplete(CommandComplete::new(tag)));
        Ok(())
    }

    fn announce_nested_type(&mut self, question: &Question, portal: &Portal) {
        let answer = portal.answer.as_ref().filter(|_| !self.knows_nested_type);
        if let Some(notice) = answer.and_then(|answer| self.session.nested_values_notice(question, answer)) {
            self.socket.send_information(&notice);
            self.knows_nested_type = true;
        }
    }

    async fn send_rows(&mut self, portal: &mut Portal, rows_max: Option<usize>) -> Result<usize> {
        let Portal { answer: Some(answer), rest, formats, statement, .. } = portal else { return Ok(0) };
        let cancel = Arc::clone(&self.cancel);
        let mut cancelled = std::pin::pin!(cancel.notified());
        let broken = |error: io::Error| QueryError::new(code::CONNECTION, error.to_string());

        let mut count = 0;
        while Some(count) != rows_max {
            let Some((rows, next)) = rest.as_mut().filter(|(rows, next)| *next < rows.count()) else {
                // The next rows may need the room that these have.
                *rest = None;
                // The next change may take any time, so the client gets what there is.
                if matches!(statement, Some(Statement::Question(own) | Statement::Copy(own, _)) if own.is_endless())
                {
                    answer.take_notices().iter().for_each(|notice| self.socket.send_notice(notice));
                    if count > 0 && rows_max.is_some() {
                        break;
                    }
                    self.socket.flush().await.map_err(broken)?;
                }
                let rows = tokio::select! {
                    biased;
                    () = &mut cancelled => Err(cancellation()),
                    rows = answer.next() => rows,
                    () = self.socket.closed() => Err(cancellation()),
                };
                *rest = rows?.map(|rows| (rows, 0));
                if rest.is_some() { continue } else { break }
            };
            match statement {
                Some(Statement::Copy(_, options)) => {
                    options.row(
                        &mut self.socket.output,
                        rows.row(*next),
                        &answer.columns,
                        self.session.zone(),
                        count == 0,
                    );
                }
                _ => self.send_row(rows.row(*next), &answer.columns, formats),
            }
            (*next, count) = (*next + 1, count + 1);
            if self.socket.is_full() {
                self.socket.write().await.map_err(broken)?;
                rest.take_if(|(rows, next)| *next == rows.count());
                self.socket.flush().await.map_err(broken)?;
            }
        }
        rest.take_if(|(rows, next)| *next == rows.count());
        answer.take_notices().iter().for_each(|notice| self.socket.send_notice(notice));
        Ok(count)
    }

    fn send_row<'c>(
        &mut self,
        cells: impl Iterator<Item = Cell<'c>>,
        columns: &[AnswerColumn],
        formats: &[i16],
    ) {
        let (output, zone, mut text) = (&mut self.socket.output, self.session.zone(), String::new());
        output.put_u8(b'D');
        Socket::with_length(output, 4, |output| {
            output.put_u16(columns.len() as u16);
            for (index, (cell, column)) in cells.zip(columns).enumerate() {
                // A text has the same bytes in both formats.
                if is_binary(formats, index)
                    || cell.is_null()
                    || !cell.str().is_empty() && matches!(cell, Cell::Text(_))
                {
                    binary::write_field(output, &cell, &column.postgres_type, zone);
                } else {
                    text.clear();
                    cell.write(&mut text, zone);
                    Socket::with_length(output, 0, |output| output.put_slice(text.as_bytes()));
                }
            }
        });
    }

    fn send_columns(&mut self, columns: Option<&[AnswerColumn]>, formats: &[i16]) {
        let field = |(index, column): (usize, &AnswerColumn)| {
            let modifier = column.type_modifier();
            FieldDescription::new(
                column.name.replace('\0', ""),
                0,
                0,
                column.postgres_type.oid(),
                -1,
                modifier,
                is_binary(formats, index).into(),
            )
        };
        self.socket.send(match columns {
            Some(columns) => {
                Backend::RowDescription(RowDescription::new(columns.iter().enumerate().map(field).collect()))
            }
            None => Backend::NoData(NoData::new()),
        });
    }

    /// Gives up the work if the client cancels it, or goes away.
    pub(super) async fn wait<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            result = work => result,
            () = self.cancel.notified() => Err(cancellation()),
            () = self.socket.closed() => Err(cancellation()),
        }
    }

    fn prepared(&mut self, name: &str) -> Result<&mut Prepared> {
        self.statements.get_mut(name).ok_or_else(|| {
            QueryError::new(code::NO_STATEMENT, format!("prepared statement \"{name}\" does not exist"))
        })
    }

    /// A portal that fails is not put back, which ends its question.
    fn take_portal(&mut self, name: &str) -> Result<(String, Portal)> {
        self.portals.remove_entry(name).ok_or_else(|| no_portal(name))
    }

    pub(super) fn keep_portal(&mut self, name: String, portal: Portal) -> Result<()> {
        let is_open = |portal: &&Portal| portal.answer.as_ref().is_none_or(|answer| answer.work.is_some());
        if self.portals.len() >= PORTALS_MAX || self.portals.values().filter(is_open).count() > CURSORS_MAX {
            return Err(QueryError::new(
                code::LIMIT,
                format!(
                    "the session has reached the maximum of {CURSORS_MAX} open cursors; close unused cursors"
                ),
            ));
        }
        self.portals.insert(name, portal);
        Ok(())
    }
}

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        self.service.0.cancels.lock().remove(&self.key);
    }
}

impl Portal {
    pub(super) fn of(statement: Statement, parameters: Vec<Parameter>) -> Self {
        Self { statement: Some(statement), parameters, ..Self::default() }
    }
}

/// One code stands for all values.
fn is_binary(formats: &[i16], index: usize) -> bool {
    formats.get(if formats.len() == 1 { 0 } else { index }) == Some(&1)
}

fn no_portal(name: &str) -> QueryError {
    QueryError::new(code::NO_CURSOR, format!("cursor \"{name}\" does not exist"))
}

fn cancellation() -> QueryError {
    QueryError::new(code::CANCELLED, "canceling statement due to user request")
}
