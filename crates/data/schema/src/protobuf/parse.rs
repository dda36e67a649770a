//! Parses the declarations of a `.proto` file.

use std::collections::HashSet;

use super::lex::{Lexer, Token};
use super::{
    Call, Constant, Enum, Extend, Field, FieldType, File, Import, Label, Message, OneOf, Range, Service,
    Setting, Value,
};
use crate::schema::InvalidSchema;

type Result<T> = std::result::Result<T, InvalidSchema>;

/// How deeply messages and the values of options may be nested.
const NESTING_MAX: usize = 100;

/// The largest field number.
const NUMBER_MAX: i32 = 536_870_911;

pub(crate) fn file(text: &str) -> Result<File> {
    let mut lexer = Lexer::new(text);
    let token = lexer.next()?;
    let mut parser = Parser { lexer, token, depth: 0 };
    let mut file = File::default();
    while parser.token != Token::End {
        parser.declaration(&mut file)?;
    }
    Ok(file)
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    /// The next token.
    token: Token<'a>,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn declaration(&mut self, file: &mut File) -> Result<()> {
        if self.take(';')? {
            return Ok(());
        }
        let word = self.name("a declaration such as 'message'")?;
        match word {
            "syntax" | "edition" => {
                self.expect('=')?;
                let value = self.text()?;
                if word == "edition" {
                    file.edition = Some(value);
                } else if value == "proto2" || value == "proto3" {
                    file.syntax = Some(value);
                } else {
                    return Err(self
                        .lexer
                        .error(format!("the syntax \"{value}\" is neither proto2 nor proto3")));
                }
                self.expect(';')
            }
            "package" => {
                file.package = Some(self.name("a package's name")?.to_owned());
                self.expect(';')
            }
            "import" => {
                let is_public = self.take_word("public")?;
                if !is_public {
                    self.take_word("weak")?;
                }
                let path = self.text()?;
                file.imports.push(Import { path, is_public });
                self.expect(';')
            }
            "option" => {
                file.options.push(self.option()?);
                self.expect(';')
            }
            "message" => {
                let message = self.message()?;
                file.messages.push(message);
                Ok(())
            }
            "enum" => {
                file.enums.push(self.enumeration()?);
                Ok(())
            }
            "extend" => {
                let extend = self.extend(&mut file.messages)?;
                file.extends.push(extend);
                Ok(())
            }
            "service" => {
                file.services.push(self.service()?);
                Ok(())
            }
            other => Err(self.lexer.error(format!(
                "'{other}' is not one of syntax, package, import, option, message, enum, extend, service"
            ))),
        }
    }

    fn message(&mut self) -> Result<Message> {
        let name = self.name("a message's name")?.to_owned();
        self.message_body(name)
    }

    fn message_body(&mut self, name: String) -> Result<Message> {
        self.deeper()?;
        self.expect('{')?;
        let mut message = Message { name, ..Message::default() };
        while !self.take('}')? {
            self.member(&mut message)?;
        }
        self.depth -= 1;
        let mut numbers = HashSet::new();
        let mut names = HashSet::new();
        for (field, _) in message.all_fields() {
            if !numbers.insert(field.number) {
                let problem =
                    format!("the field number {} is used twice in message '{}'", field.number, message.name);
                return Err(self.lexer.error(problem));
            }
            if !names.insert(&field.name) {
                let problem =
                    format!("the field '{}' is defined twice in message '{}'", field.name, message.name);
                return Err(self.lexer.error(problem));
            }
        }
        Ok(message)
    }

    fn member(&mut self, message: &mut Message) -> Result<()> {
        if self.take(';')? {
            return Ok(());
        }
        let word = self.name("a field's type")?;
        match word {
            "message" if matches!(self.token, Token::Name(_)) => {
                let inner = self.message()?;
                message.messages.push(inner);
            }
            "enum" if matches!(self.token, Token::Name(_)) => message.enums.push(self.enumeration()?),
            "extend" if matches!(self.token, Token::Name(_)) => {
                let extend = self.extend(&mut message.messages)?;
                message.extends.push(extend);
            }
            "oneof" if matches!(self.token, Token::Name(_)) => {
                let oneof = self.oneof(&mut message.messages)?;
                message.oneofs.push(oneof);
            }
            "option" => {
                message.options.push(self.option()?);
                self.expect(';')?;
            }
            "reserved" => message.reserved.push(self.range()?),
            "extensions" if matches!(self.token, Token::Number(_)) => {
                let range = self.range_numbers()?;
                self.field_options()?;
                self.expect(';')?;
                message.extensions.push(range);
            }
            _ => {
                let field = self.field(word, &mut message.messages)?;
                message.fields.push(field);
            }
        }
        Ok(())
    }

    /// Parses a field after its first name, which is `word`.
    fn field(&mut self, word: &'a str, groups: &mut Vec<Message>) -> Result<Field> {
        let label = match word {
            "optional" => Some(Label::Optional),
            "required" => Some(Label::Required),
            "repeated" => Some(Label::Repeated),
            _ => None,
        };
        let ty = if label.is_some() { self.name("a field's type")? } else { word };
        if ty == "map" && self.take('<')? {
            let key = self.name("the type of the map's keys")?.to_owned();
            self.expect(',')?;
            let value = self.name("the type of the map's values")?.to_owned();
            self.expect('>')?;
            return self.rest_of_field(label, FieldType::Map(key, value));
        }
        if ty != "group" {
            return self.rest_of_field(label, FieldType::Named(ty.to_owned()));
        }
        let name = self.name("a group's name")?.to_owned();
        let number = self.tag()?;
        let options = self.field_options()?;
        groups.push(self.message_body(name.clone())?);
        Ok(Field { label, name: name.to_lowercase(), ty: FieldType::Group(name), number, options })
    }

    fn rest_of_field(&mut self, label: Option<Label>, ty: FieldType) -> Result<Field> {
        let name = self.name("a field's name")?.to_owned();
        let number = self.tag()?;
        let options = self.field_options()?;
        self.expect(';')?;
        Ok(Field { label, ty, name, number, options })
    }

    fn tag(&mut self) -> Result<i32> {
        self.expect('=')?;
        let number = self.integer()?;
        if !(1..=NUMBER_MAX).contains(&number) || (19_000..20_000).contains(&number) {
            let problem = format!(
                "a field number must be from 1 to {NUMBER_MAX}, excluding 19000 to 19999, not {number}"
            );
            return Err(self.lexer.error(problem));
        }
        Ok(number)
    }

    fn oneof(&mut self, groups: &mut Vec<Message>) -> Result<OneOf> {
        let name = self.name("a oneof's name")?.to_owned();
        self.expect('{')?;
        let mut oneof = OneOf { name, options: Vec::new(), fields: Vec::new() };
        while !self.take('}')? {
            if self.take(';')? {
                continue;
            }
            let word = self.name("a field's type")?;
            if word == "option" {
                oneof.options.push(self.option()?);
                self.expect(';')?;
            } else {
                oneof.fields.push(self.field(word, groups)?);
            }
        }
        Ok(oneof)
    }

    fn extend(&mut self, groups: &mut Vec<Message>) -> Result<Extend> {
        let name = self.name("the name of the message to extend")?.to_owned();
        self.expect('{')?;
        let mut fields = Vec::new();
        while !self.take('}')? {
            if !self.take(';')? {
                let word = self.name("a field's type")?;
                fields.push(self.field(word, groups)?);
            }
        }
        Ok(Extend { name, fields })
    }

    fn enumeration(&mut self) -> Result<Enum> {
        let mut enumeration = Enum { name: self.name("an enum's name")?.to_owned(), ..Enum::default() };
        self.expect('{')?;
        while !self.take('}')? {
            if self.take(';')? {
                continue;
            }
            let name = self.name("a constant's name")?;
            if name == "option" && self.token != Token::Symbol('=') {
                enumeration.options.push(self.option()?);
                self.expect(';')?;
            } else if name == "reserved" && self.token != Token::Symbol('=') {
                enumeration.reserved.push(self.range()?);
            } else {
                self.expect('=')?;
                let number = self.integer()?;
                let options = self.field_options()?;
                self.expect(';')?;
                enumeration.constants.push(Constant { name: name.to_owned(), number, options });
            }
        }
        Ok(enumeration)
    }

    fn service(&mut self) -> Result<Service> {
        let name = self.name("a service's name")?.to_owned();
        let mut service = Service { name, options: Vec::new(), calls: Vec::new() };
        self.expect('{')?;
        while !self.take('}')? {
            if self.take(';')? {
                continue;
            }
            match self.name("'rpc' or 'option'")? {
                "option" => {
                    service.options.push(self.option()?);
                    self.expect(';')?;
                }
                "rpc" => service.calls.push(self.call()?),
                other => return Err(self.lexer.error(format!("'{other}' is neither rpc nor option"))),
            }
        }
        Ok(service)
    }

    fn call(&mut self) -> Result<Call> {
        let name = self.name("the name of an rpc")?.to_owned();
        let request = self.call_type()?;
        if !self.take_word("returns")? {
            return Err(self.lexer.error("expected 'returns' after the request type"));
        }
        let response = self.call_type()?;
        let mut options = Vec::new();
        if self.take('{')? {
            while !self.take('}')? {
                if !self.take(';')? {
                    self.name("an option")?;
                    options.push(self.option()?);
                    self.expect(';')?;
                }
            }
            self.take(';')?;
        } else {
            self.expect(';')?;
        }
        Ok(Call { name, request, response, options })
    }

    fn call_type(&mut self) -> Result<(bool, String)> {
        self.expect('(')?;
        let mut name = self.name("a message's name")?;
        let is_stream = name == "stream" && self.token != Token::Symbol(')');
        if is_stream {
            name = self.name("a message's name")?;
        }
        self.expect(')')?;
        Ok((is_stream, name.to_owned()))
    }

    fn range(&mut self) -> Result<Range> {
        let range = if matches!(self.token, Token::Number(_) | Token::Symbol('-')) {
            self.range_numbers()?
        } else {
            let mut names = Vec::new();
            loop {
                names.push(match self.token {
                    Token::Name(_) => self.name("a reserved name")?.to_owned(),
                    Token::Text(_) => self.text()?,
                    _ => return Err(self.lexer.error("expected names or numbers after 'reserved'")),
                });
                if !self.take(',')? {
                    break Range::Names(names);
                }
            }
        };
        self.expect(';')?;
        Ok(range)
    }

    fn range_numbers(&mut self) -> Result<Range> {
        let mut numbers = Vec::new();
        loop {
            let first = self.integer()?;
            let last = if !self.take_word("to")? {
                first
            } else if self.take_word("max")? {
                i32::MAX
            } else {
                self.integer()?
            };
            numbers.push((first, last));
            if !self.take(',')? {
                return Ok(Range::Numbers(numbers));
            }
        }
    }

    fn field_options(&mut self) -> Result<Vec<Setting>> {
        let mut options = Vec::new();
        if self.take('[')? && !self.take(']')? {
            loop {
                options.push(self.option()?);
                if self.take(']')? {
                    break;
                }
                self.expect(',')?;
            }
        }
        Ok(options)
    }

    fn option(&mut self) -> Result<Setting> {
        let mut name = String::new();
        while self.token != Token::Symbol('=') {
            if self.take('(')? {
                name.push('(');
                name.push_str(self.name("an option's name")?);
                self.expect(')')?;
                name.push(')');
            } else {
                name.push_str(self.name("an option's name")?);
            }
        }
        self.expect('=')?;
        Ok(Setting { name, value: self.value()? })
    }

    fn value(&mut self) -> Result<Value> {
        if self.take('{')? {
            return self.message_value('}');
        }
        if self.take('<')? {
            return self.message_value('>');
        }
        if self.take('[')? {
            self.deeper()?;
            let mut values = Vec::new();
            while !self.take(']')? {
                values.push(self.value()?);
                self.take(',')?;
            }
            self.depth -= 1;
            return Ok(Value::List(values));
        }
        let sign = if self.take('-')? { "-" } else { "" };
        self.take('+')?;
        let value = match &self.token {
            Token::Name(word) | Token::Number(word) => Value::Word(format!("{sign}{word}")),
            Token::Text(_) => {
                let text = String::from_utf8(self.string()?);
                return Ok(text.map_or_else(|error| Value::Bytes(error.into_bytes()), Value::Text));
            }
            _ => return Err(self.lexer.error("expected a value")),
        };
        self.advance()?;
        Ok(value)
    }

    fn message_value(&mut self, end: char) -> Result<Value> {
        self.deeper()?;
        let mut entries = Vec::new();
        while !self.take(end)? {
            let name = if self.take('[')? {
                let name = self.name("an extension's name")?.to_owned();
                self.expect(']')?;
                format!("[{name}]")
            } else {
                self.name("a field's name")?.to_owned()
            };
            self.take(':')?;
            entries.push((name, self.value()?));
            let _ = self.take(',')? || self.take(';')?;
        }
        self.depth -= 1;
        Ok(Value::Message(entries))
    }

    fn deeper(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > NESTING_MAX {
            return Err(self
                .lexer
                .error(format!("declarations are nested more than {NESTING_MAX} levels deep")));
        }
        Ok(())
    }

    fn advance(&mut self) -> Result<Token<'a>> {
        let next = self.lexer.next()?;
        Ok(std::mem::replace(&mut self.token, next))
    }

    fn name(&mut self, what: &str) -> Result<&'a str> {
        let Token::Name(name) = self.token else {
            return Err(self.lexer.error(format!("expected {what}")));
        };
        self.advance()?;
        Ok(name)
    }

    fn text(&mut self) -> Result<String> {
        let bytes = self.string()?;
        String::from_utf8(bytes).map_err(|_| self.lexer.error("the string's escapes are not UTF-8"))
    }

    /// The bytes of a string. Adjacent strings are joined.
    fn string(&mut self) -> Result<Vec<u8>> {
        let mut all = Vec::new();
        if !matches!(self.token, Token::Text(_)) {
            return Err(self.lexer.error("expected a string in quotes"));
        }
        while let Token::Text(bytes) = &self.token {
            all.extend_from_slice(bytes);
            self.advance()?;
        }
        Ok(all)
    }

    fn integer(&mut self) -> Result<i32> {
        let is_negative = self.take('-')?;
        let Token::Number(text) = self.token else { return Err(self.lexer.error("expected a number")) };
        let value = match text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
            Some(digits) => i64::from_str_radix(digits, 16),
            None if text.len() > 1 && text.starts_with('0') => i64::from_str_radix(text, 8),
            None => text.parse(),
        };
        let value = value.ok().map(|value| if is_negative { -value } else { value });
        let value = value.and_then(|value| i32::try_from(value).ok());
        let value = value.ok_or_else(|| self.lexer.error(format!("'{text}' is not a 32-bit integer")))?;
        self.advance()?;
        Ok(value)
    }

    fn take(&mut self, symbol: char) -> Result<bool> {
        let found = self.token == Token::Symbol(symbol);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    fn take_word(&mut self, word: &str) -> Result<bool> {
        let found = self.token == Token::Name(word);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    fn expect(&mut self, symbol: char) -> Result<()> {
        if self.take(symbol)? { Ok(()) } else { Err(self.lexer.error(format!("expected '{symbol}'"))) }
    }
}
