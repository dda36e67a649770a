//! Parses expressions by the precedence of their operators (a Pratt parser).

use super::cursor::{Cursor, DEPTH_MAX, too_deep};
use super::error::{Result, StatementError};
use super::expression::{Expr, ExprKind, Operator};
use super::lexer::Kind;

/// The levels of precedence, lowest first.
mod precedence {
    pub(super) const LAMBDA: u8 = 0;
    pub(super) const OR: u8 = 1;
    pub(super) const AND: u8 = 2;
    pub(super) const NOT: u8 = 3;
    pub(super) const COMPARE: u8 = 4;
    pub(super) const ADD: u8 = 5;
    pub(super) const MULTIPLY: u8 = 6;
    pub(super) const SIGN: u8 = 7;
}

const SYMBOLS: &[(&str, Operator, u8)] = &[
    ("=", Operator::Equal, precedence::COMPARE),
    ("<>", Operator::NotEqual, precedence::COMPARE),
    ("!=", Operator::NotEqual, precedence::COMPARE),
    ("<=", Operator::LessOrEqual, precedence::COMPARE),
    ("<", Operator::Less, precedence::COMPARE),
    (">=", Operator::GreaterOrEqual, precedence::COMPARE),
    (">", Operator::Greater, precedence::COMPARE),
    ("+", Operator::Add, precedence::ADD),
    ("-", Operator::Subtract, precedence::ADD),
    ("||", Operator::Concat, precedence::ADD),
    ("*", Operator::Multiply, precedence::MULTIPLY),
    ("/", Operator::Divide, precedence::MULTIPLY),
    ("%", Operator::Modulo, precedence::MULTIPLY),
];

/// The result of a search for an operator behind an expression.
enum Infix {
    /// The operator with both its sides.
    Taken(Expr),
    /// There is no operator; the expression is unchanged.
    None(Expr),
}

impl Cursor<'_> {
    /// An expression of any precedence.
    pub(super) fn expression(&mut self) -> Result<Expr> {
        self.expression_above(precedence::LAMBDA)
    }

    /// An expression whose operators have a higher precedence than `lower`.
    fn expression_above(&mut self, lower: u8) -> Result<Expr> {
        self.nested(|cursor| {
            let mut expression = cursor.prefix()?;
            loop {
                let grown = cursor.infix(expression, lower)?;
                expression = match grown {
                    Infix::Taken(next) if next.height > DEPTH_MAX => return Err(too_deep(next.at())),
                    Infix::Taken(next) => next,
                    Infix::None(expression) => return Ok(expression),
                };
            }
        })
    }

    fn boxed(&mut self, lower: u8) -> Result<Box<Expr>> {
        Ok(Box::new(self.expression_above(lower)?))
    }

    /// Takes the operator behind `left` and its right side, if the precedence is higher than `lower`.
    fn infix(&mut self, left: Expr, lower: u8) -> Result<Infix> {
        let at = left.at();
        let operator = SYMBOLS.iter().find(|(symbol, ..)| self.is_symbol(symbol));
        if let Some((_, operator, level)) = operator {
            if *level <= lower {
                return Ok(Infix::None(left));
            }
            self.advance();
            let right = self.boxed(*level)?;
            return Ok(Infix::Taken(Expr::new(ExprKind::Binary(*operator, Box::new(left), right), at)));
        }
        for (word, operator, level) in
            [("OR", Operator::Or, precedence::OR), ("AND", Operator::And, precedence::AND)]
        {
            if level > lower && self.takes(&[word]) {
                let right = self.boxed(level)?;
                return Ok(Infix::Taken(Expr::new(ExprKind::Binary(operator, Box::new(left), right), at)));
            }
        }
        if precedence::COMPARE <= lower { Ok(Infix::None(left)) } else { self.predicate(left) }
    }

    /// `IS NULL`, `BETWEEN`, `IN` and `LIKE`.
    fn predicate(&mut self, left: Expr) -> Result<Infix> {
        let at = left.at();
        let taken = |kind| Ok(Infix::Taken(Expr::new(kind, at)));
        if self.takes(&["IS"]) {
            let negated = self.takes(&["NOT"]);
            if self.takes(&["NULL"]) {
                return taken(ExprKind::IsNull { of: Box::new(left), negated });
            }
            if !self.takes(&["DISTINCT", "FROM"]) {
                return self.expected("NULL or DISTINCT FROM");
            }
            let operator = if negated { Operator::IsNotDistinct } else { Operator::IsDistinct };
            return taken(ExprKind::Binary(operator, Box::new(left), self.boxed(precedence::COMPARE)?));
        }
        let negated =
            self.is_word("NOT") && ["BETWEEN", "IN", "LIKE"].iter().any(|w| self.is_word_ahead(1, w));
        if negated {
            self.advance();
        }
        if self.takes(&["BETWEEN"]) {
            let low = self.boxed(precedence::COMPARE)?;
            self.word("AND")?;
            let high = self.boxed(precedence::COMPARE)?;
            return taken(ExprKind::Between { of: Box::new(left), low, high, negated });
        }
        if self.takes(&["IN"]) {
            self.symbol("(")?;
            let list = self.list(Self::expression)?;
            self.symbol(")")?;
            return taken(ExprKind::In { of: Box::new(left), list, negated });
        }
        if self.takes(&["LIKE"]) {
            let pattern = self.boxed(precedence::COMPARE)?;
            let escape = if self.takes(&["ESCAPE"]) { Some(self.escape()?) } else { None };
            return taken(ExprKind::Like { of: Box::new(left), pattern, escape, negated });
        }
        Ok(Infix::None(left))
    }

    fn escape(&mut self) -> Result<char> {
        let at = self.at();
        let text = self.string("a character in quotes")?;
        let mut characters = text.chars();
        match (characters.next(), characters.next()) {
            (Some(character), None) => Ok(character),
            _ => Err(StatementError::new(at, "ESCAPE must be one character")),
        }
    }

    fn prefix(&mut self) -> Result<Expr> {
        let at = self.at();
        if self.takes(&["NOT"]) {
            return Ok(Expr::new(ExprKind::Not(self.boxed(precedence::NOT)?), at));
        }
        if self.takes_symbol("-") {
            return Ok(match self.boxed(precedence::SIGN)?.kind {
                ExprKind::Integer(number) => Expr::new(ExprKind::Integer(number.wrapping_neg()), at),
                ExprKind::Double(number) => Expr::new(ExprKind::Double(-number), at),
                ExprKind::Decimal(number) => {
                    let number = format!("-{number}");
                    // The smallest BIGINT is one further from zero than the largest.
                    let whole = number.parse().map(ExprKind::Integer);
                    Expr::new(whole.unwrap_or(ExprKind::Decimal(number)), at)
                }
                kind => Expr::new(ExprKind::Negate(Box::new(Expr::new(kind, at))), at),
            });
        }
        if self.takes_symbol("+") {
            return self.expression_above(precedence::SIGN);
        }
        let mut expression = self.primary()?;
        loop {
            if self.is_symbol("->") && self.is_symbol_ahead(1, "*") {
                return Ok(expression);
            }
            let has_literal = matches!(self.kind_ahead(1), Kind::Text | Kind::Number);
            if self.is_symbol("->>") || self.is_symbol("->") && has_literal {
                let as_text = self.advance() == "->>";
                let (of, key) = (Box::new(expression), Box::new(self.nested(Self::primary)?));
                expression = Expr::new(ExprKind::Member { of, key, as_text }, at);
            } else if self.takes_symbol("::") {
                expression = Expr::new(ExprKind::Cast(Box::new(expression), self.cast_type()?), at);
            } else if self.takes_symbol("->") {
                let field = self.any_name("the name of a field")?.text;
                expression = Expr::new(ExprKind::Field(Box::new(expression), field), at);
            } else if self.takes_symbol("[") {
                let index = self.boxed(precedence::LAMBDA)?;
                self.symbol("]")?;
                expression = Expr::new(ExprKind::Index(Box::new(expression), index), at);
            } else {
                return Ok(expression);
            }
            if expression.height > DEPTH_MAX {
                return Err(too_deep(at));
            }
        }
    }

    fn primary(&mut self) -> Result<Expr> {
        let at = self.at();
        match self.kind() {
            Kind::Text => Ok(Expr::new(ExprKind::Text(self.string("a string")?), at)),
            Kind::Number => self.number(),
            Kind::Symbol if self.is_symbol("(") => self.parenthesis(),
            Kind::Word | Kind::QuotedName => self.named(),
            _ => self.expected("an expression"),
        }
    }

    fn number(&mut self) -> Result<Expr> {
        let at = self.at();
        let text = self.advance();
        let kind = if text.contains(['e', 'E']) {
            let number = text.parse().ok().filter(|number: &f64| number.is_finite());
            let beyond = || StatementError::new(at, format!("{text} is beyond the range of a DOUBLE"));
            ExprKind::Double(number.ok_or_else(beyond)?)
        } else if text.contains('.') {
            ExprKind::Decimal(text.to_owned())
        } else {
            text.parse().map_or_else(|_| ExprKind::Decimal(text.to_owned()), ExprKind::Integer)
        };
        Ok(Expr::new(kind, at))
    }

    /// `(expression)` or `(x, y) => expression`
    fn parenthesis(&mut self) -> Result<Expr> {
        let at = self.at();
        self.symbol("(")?;
        let first = self.expression()?;
        if self.is_symbol(",") {
            let mut names = vec![parameter(&first)?];
            while self.takes_symbol(",") {
                names.push(self.name("the name of a parameter")?.text);
            }
            self.symbol(")")?;
            self.symbol("=>")?;
            return Ok(Expr::new(ExprKind::Lambda(names, self.boxed(precedence::LAMBDA)?), at));
        }
        self.symbol(")")?;
        if self.takes_symbol("=>") {
            return Ok(Expr::new(
                ExprKind::Lambda(vec![parameter(&first)?], self.boxed(precedence::LAMBDA)?),
                at,
            ));
        }
        Ok(first)
    }

    fn named(&mut self) -> Result<Expr> {
        let at = self.at();
        let literal = [
            ("NULL", ExprKind::Null),
            ("TRUE", ExprKind::Boolean(true)),
            ("FALSE", ExprKind::Boolean(false)),
        ];
        for (word, kind) in literal {
            if self.takes(&[word]) {
                return Ok(Expr::new(kind, at));
            }
        }
        if self.takes(&["CASE"]) {
            return self.case(at);
        }
        if let Some(expression) = self.time_expression()? {
            return Ok(expression);
        }
        let is_call = self.is_symbol_ahead(1, "(");
        if is_call && self.takes(&["CAST"]) {
            self.symbol("(")?;
            let of = Box::new(self.expression()?);
            self.word("AS")?;
            // Stored statements may cast null to a type that CREATE TYPE has named TEXT.
            let sql_type = if of.kind == ExprKind::Null { self.sql_type()? } else { self.cast_type()? };
            self.symbol(")")?;
            return Ok(Expr::new(ExprKind::Cast(of, sql_type), at));
        }
        if self.is_symbol_ahead(1, "[") && self.takes(&["ARRAY"]) {
            self.symbol("[")?;
            let items = if self.is_symbol("]") { Vec::new() } else { self.list(Self::expression)? };
            self.symbol("]")?;
            return Ok(Expr::new(ExprKind::Array(items), at));
        }
        if is_call && self.is_word("MAP") && !self.is_symbol_ahead(2, ")")
            || is_call && self.is_word("STRUCT")
        {
            return self.constructor(at);
        }
        let name = if is_call { self.any_name("a function")? } else { self.name("an expression")? };
        if is_call {
            return self.call(name.text, at);
        }
        if self.takes_symbol("=>") {
            return Ok(Expr::new(ExprKind::Lambda(vec![name.text], self.boxed(precedence::LAMBDA)?), at));
        }
        if self.is_symbol(".") && !self.is_symbol_ahead(1, "*") {
            self.advance();
            let column = self.any_name("the name of a column")?.text;
            return Ok(Expr::new(ExprKind::Column { source: Some(name.text), name: column }, at));
        }
        Ok(Expr::column(name.text, at))
    }

    fn call(&mut self, name: String, at: usize) -> Result<Expr> {
        self.symbol("(")?;
        let distinct_at = self.at();
        let is_distinct = self.is_distinct() && self.takes(&["DISTINCT"]);
        let has_none = !is_distinct && (self.is_symbol(")") || name == "COUNT" && self.takes_symbol("*"));
        if !has_none && self.is_symbol("*") {
            return Err(StatementError::new(
                self.at(),
                format!("* cannot be an argument of {name}: specify the columns"),
            ));
        }
        let mut arguments = if has_none { Vec::new() } else { self.list(Self::expression)? };
        if is_distinct {
            let first = Box::new(arguments.remove(0));
            arguments.insert(0, Expr::new(ExprKind::Distinct(first), distinct_at));
        }
        self.symbol(")")?;
        Ok(Expr::new(ExprKind::Call { name, arguments }, at))
    }

    /// `MAP(key := value, …)` and `STRUCT(name := value, …)`
    fn constructor(&mut self, at: usize) -> Result<Expr> {
        let is_map = self.is_word("MAP");
        self.advance();
        self.symbol("(")?;
        let kind = if self.is_symbol(")") {
            ExprKind::Struct(Vec::new())
        } else if is_map {
            ExprKind::Map(self.list(|cursor| {
                let key = cursor.expression()?;
                cursor.symbol(":=")?;
                Ok((key, cursor.expression()?))
            })?)
        } else {
            ExprKind::Struct(self.list(|cursor| {
                let name = cursor.any_name("the name of a field")?.text;
                cursor.symbol(":=")?;
                Ok((name, cursor.expression()?))
            })?)
        };
        self.symbol(")")?;
        Ok(Expr::new(kind, at))
    }

    fn case(&mut self, at: usize) -> Result<Expr> {
        let operand = if self.is_word("WHEN") { None } else { Some(self.expression()?) };
        let mut when = Vec::new();
        while self.takes(&["WHEN"]) {
            let mut condition = self.expression()?;
            if let Some(operand) = &operand {
                let place = condition.at();
                let kind = ExprKind::Binary(Operator::Equal, Box::new(operand.clone()), Box::new(condition));
                condition = Expr::new(kind, place);
            }
            self.word("THEN")?;
            when.push((condition, self.expression()?));
        }
        if when.is_empty() {
            return self.expected("WHEN");
        }
        let otherwise = if self.takes(&["ELSE"]) { Some(self.boxed(precedence::LAMBDA)?) } else { None };
        self.word("END")?;
        Ok(Expr::new(ExprKind::Case { when, otherwise }, at))
    }
}

fn parameter(expression: &Expr) -> Result<String> {
    match &expression.kind {
        ExprKind::Column { source: None, name } => Ok(name.clone()),
        _ => Err(StatementError::new(expression.at(), "a lambda parameter must be an identifier")),
    }
}
