//! `SELECT`.

use std::time::Duration;

use super::ast::{
    Direction, Emit, Join, JoinKind, OrderKey, Query, Relation, SelectItem, Window, WindowKind, Within,
};
use super::cursor::Cursor;
use super::error::{Result, StatementError};
use super::expression::{Expr, ExprKind};

impl Cursor<'_> {
    pub(super) fn query(&mut self) -> Result<Query> {
        let at = self.at();
        self.word("SELECT")?;
        let is_distinct = self.is_distinct() && self.takes(&["DISTINCT"]);
        let select = self.list(Self::select_item)?;
        self.word("FROM")?;
        let (from, as_of) = self.relation()?;
        let mut joins = Vec::new();
        while let Some(join) = self.join()? {
            joins.push(join);
        }
        let window = if self.is_word("WINDOW") { Some(self.window()?) } else { None };
        let filter = if self.takes(&["WHERE"]) { Some(self.expression()?) } else { None };
        let mut query = Query {
            at,
            is_distinct,
            select,
            from,
            as_of: as_of.map(Box::new),
            joins,
            window,
            filter,
            group_by: Vec::new(),
            partition_by: None,
            having: None,
            order_by: Vec::new(),
            emit: Emit::Nothing,
            limit: None,
        };
        if self.takes(&["GROUP", "BY"]) {
            query.group_by = self.keys()?;
        }
        let at = self.at();
        if self.takes(&["PARTITION", "BY"]) {
            let keys = self.keys()?;
            if keys.is_empty() {
                return Err(StatementError::new(at, "PARTITION BY requires at least one expression"));
            }
            let is_null = keys.iter().any(|key| key.kind == ExprKind::Null);
            if is_null && keys.len() > 1 {
                return Err(StatementError::new(
                    at,
                    "PARTITION BY NULL removes the key: it cannot have other expressions",
                ));
            }
            query.partition_by = Some(if is_null { Vec::new() } else { keys });
        }
        if self.takes(&["HAVING"]) {
            query.having = Some(self.expression()?);
        }
        if self.takes(&["ORDER", "BY"]) {
            query.order_by = self.list(Self::order_key)?;
        }
        if self.takes(&["EMIT"]) {
            query.emit = if self.takes(&["CHANGES"]) {
                Emit::Changes
            } else if self.takes(&["FINAL"]) {
                Emit::Final
            } else if self.takes(&["ONCE"]) {
                Emit::Once
            } else {
                return self.expected("CHANGES, FINAL or ONCE");
            };
        }
        if self.takes(&["LIMIT"]) {
            query.limit = Some(self.whole_number("a number of rows")?);
        }
        match self.unsupported_clause() {
            Some(message) => Err(StatementError::new(self.at(), message)),
            None => Ok(query),
        }
    }

    fn order_key(&mut self) -> Result<OrderKey> {
        let expression = self.expression()?;
        let is_descending = !self.takes(&["ASC"]) && self.takes(&["DESC"]);
        // As in PostgreSQL, null counts as the highest value.
        let has_nulls_first = match self.takes(&["NULLS"]) {
            false => is_descending,
            true if self.takes(&["FIRST"]) => true,
            true if self.takes(&["LAST"]) => false,
            true => return self.expected("FIRST or LAST"),
        };
        Ok(OrderKey { expression, direction: Direction { is_descending, has_nulls_first } })
    }

    /// Whether the keyword `DISTINCT` comes next, and not a column of this name.
    pub(super) fn is_distinct(&self) -> bool {
        let names_a_column = || {
            let words = ["FROM", "AS", "IS", "IN", "LIKE", "BETWEEN", "NOT", "AND", "OR"];
            let is_star = self.is_symbol_ahead(1, "*")
                && (self.is_word_ahead(2, "FROM") || self.is_symbol_ahead(2, ","));
            words.iter().any(|word| self.is_word_ahead(1, word))
                || self.is_any_symbol_ahead(1) && !self.is_symbol_ahead(1, "(") && !is_star
                || self.is_end_ahead(1)
        };
        self.is_word("DISTINCT") && !names_a_column()
    }

    /// If a clause of other databases comes next that ksqlDB lacks, says what to use instead. Its first word may also be a name.
    fn unsupported_clause(&self) -> Option<&'static str> {
        let is_select = |ahead| self.is_word_ahead(ahead, "SELECT") || self.is_symbol_ahead(ahead, "(");
        let is_set = ["UNION", "INTERSECT", "EXCEPT", "MINUS"].iter().any(|word| self.is_word(word));
        if self.is_word("ORDER") && self.is_word_ahead(1, "BY") {
            return Some("ORDER BY must come before LIMIT, and is allowed only in a query without EMIT");
        }
        if self.is_word("OFFSET") && self.is_number_ahead(1) {
            return Some(
                "OFFSET is not supported: use WHERE ROWOFFSET >= 10 to skip the first records of each partition",
            );
        }
        if is_set
            && (is_select(1)
                || ["ALL", "DISTINCT"].iter().any(|word| self.is_word_ahead(1, word)) && is_select(2))
        {
            return Some(
                "UNION is not supported: use INSERT INTO stream SELECT … to add the rows of another \
                 query to a stream; for INTERSECT and EXCEPT, use joins",
            );
        }
        None
    }

    /// Expressions separated by commas, with optional parentheses around the list.
    fn keys(&mut self) -> Result<Vec<Expr>> {
        if !self.is_symbol("(") || !self.is_list_in_parentheses() {
            return self.list(Self::expression);
        }
        self.symbol("(")?;
        let keys = if self.is_symbol(")") { Vec::new() } else { self.list(Self::expression)? };
        self.symbol(")")?;
        Ok(keys)
    }

    /// Whether the next parentheses enclose a list, and not a part of the first expression.
    fn is_list_in_parentheses(&self) -> bool {
        let (mut depth, mut ahead, mut is_list) = (0_u32, 0, self.is_symbol_ahead(1, ")"));
        loop {
            if self.is_symbol_ahead(ahead, "(") || self.is_symbol_ahead(ahead, "[") {
                depth += 1;
            } else if self.is_symbol_ahead(ahead, ")") || self.is_symbol_ahead(ahead, "]") {
                depth -= 1;
            } else if depth == 1 && self.is_symbol_ahead(ahead, ",") {
                is_list = true;
            } else if self.is_end_ahead(ahead) {
                return false;
            }
            if depth == 0 {
                return is_list;
            }
            ahead += 1;
        }
    }

    fn select_item(&mut self) -> Result<SelectItem> {
        let at = self.at();
        if self.takes_symbol("*") {
            return Ok(SelectItem::All { source: None, at });
        }
        if self.is_symbol_ahead(1, ".") && self.is_symbol_ahead(2, "*") {
            let source = Some(self.name("the name of a source")?.text);
            self.advance();
            self.advance();
            return Ok(SelectItem::All { source, at });
        }
        let expression = self.expression()?;
        if self.takes_symbol("->") {
            self.symbol("*")?;
            return Ok(SelectItem::Fields(expression));
        }
        let alias = if self.takes(&["AS"]) {
            Some(self.any_name("a name for the column")?.text)
        } else if self.is_name() {
            Some(self.name("a name for the column")?.text)
        } else {
            None
        };
        Ok(SelectItem::One { expression, alias })
    }

    /// A source, with the time as of which it is read. That may come before or after the alias.
    fn relation(&mut self) -> Result<(Relation, Option<Expr>)> {
        if self.is_symbol("(") && self.is_word_ahead(1, "SELECT") {
            let message =
                "a query in FROM is not supported: use CREATE STREAM name AS SELECT … and query that stream";
            return Err(StatementError::new(self.at(), message));
        }
        let name = self.name("the name of a stream or table")?;
        let as_of = self.as_of()?;
        let has_alias = self.takes(&["AS"]) || self.is_name() && self.unsupported_clause().is_none();
        let alias = if has_alias { Some(self.name("an alias")?.text) } else { None };
        Ok((Relation { name, alias }, if as_of.is_some() { as_of } else { self.as_of()? }))
    }

    fn as_of(&mut self) -> Result<Option<Expr>> {
        if !self.takes(&["FOR", "SYSTEM_TIME"]) {
            return Ok(None);
        }
        self.word("AS")?;
        self.word("OF")?;
        self.expression().map(Some)
    }

    fn join(&mut self) -> Result<Option<Join>> {
        let at = self.at();
        let kinds: [(&[&str], JoinKind); 9] = [
            (&["JOIN"], JoinKind::Inner),
            (&["INNER", "JOIN"], JoinKind::Inner),
            (&["LEFT", "JOIN"], JoinKind::Left),
            (&["LEFT", "OUTER", "JOIN"], JoinKind::Left),
            (&["RIGHT", "JOIN"], JoinKind::Right),
            (&["RIGHT", "OUTER", "JOIN"], JoinKind::Right),
            (&["FULL", "JOIN"], JoinKind::Outer),
            (&["FULL", "OUTER", "JOIN"], JoinKind::Outer),
            (&["OUTER", "JOIN"], JoinKind::Outer),
        ];
        let Some((_, kind)) = kinds.into_iter().find(|(words, _)| self.takes(words)) else { return Ok(None) };
        let (right, as_of) = self.relation()?;
        let within = if self.takes(&["WITHIN"]) { Some(self.within()?) } else { None };
        self.word("ON")?;
        let on = self.expression()?;
        Ok(Some(Join { at, kind, right, as_of, within, on }))
    }

    fn within(&mut self) -> Result<Within> {
        let (before, after) = if self.takes_symbol("(") {
            let before = self.duration()?;
            self.symbol(",")?;
            let after = self.duration()?;
            self.symbol(")")?;
            (before, after)
        } else {
            let both = self.duration()?;
            (both, both)
        };
        let grace = if self.takes(&["GRACE", "PERIOD"]) { Some(self.duration()?) } else { None };
        Ok(Within { before, after, grace })
    }

    /// `WINDOW TUMBLING (SIZE 1 HOUR, RETENTION 2 DAYS, GRACE PERIOD 10 MINUTES)`
    fn window(&mut self) -> Result<Window> {
        let at = self.at();
        self.word("WINDOW")?;
        // A window may have a name, which nothing refers to.
        if self.is_name() && !["TUMBLING", "HOPPING", "SESSION"].iter().any(|word| self.is_word(word)) {
            self.advance();
        }
        let kind_at = self.at();
        let mut window =
            Window { at, kind: WindowKind::Tumbling { size: Duration::ZERO }, retention: None, grace: None };
        if self.takes(&["TUMBLING"]) {
            self.symbol("(")?;
            self.word("SIZE")?;
            window.kind = WindowKind::Tumbling { size: self.length()? };
        } else if self.takes(&["HOPPING"]) {
            self.symbol("(")?;
            self.word("SIZE")?;
            let size = self.length()?;
            self.symbol(",")?;
            if !self.takes(&["ADVANCE", "BY"]) {
                return self.expected("ADVANCE BY");
            }
            let advance = self.length()?;
            if advance > size {
                let message = "the windows leave gaps: ADVANCE BY must not be longer than SIZE";
                return Err(StatementError::new(kind_at, message));
            }
            window.kind = WindowKind::Hopping { size, advance };
        } else if self.takes(&["SESSION"]) {
            self.symbol("(")?;
            window.kind = WindowKind::Session { gap: self.length()? };
        } else {
            return self.expected("TUMBLING, HOPPING or SESSION");
        }
        while self.takes_symbol(",") {
            if self.takes(&["RETENTION"]) {
                window.retention = Some(self.duration()?);
            } else if self.takes(&["GRACE", "PERIOD"]) {
                window.grace = Some(self.duration()?);
            } else {
                return self.expected("RETENTION or GRACE PERIOD");
            }
        }
        self.symbol(")")?;
        Ok(window)
    }

    /// A duration that is not zero.
    fn length(&mut self) -> Result<Duration> {
        let at = self.at();
        let length = self.duration()?;
        if length.is_zero() {
            return Err(StatementError::new(at, "the size of a window must be more than 0"));
        }
        Ok(length)
    }
}
