//! Writes the text of a Protobuf schema as Confluent's registry stores it. Schemas with equal texts have the same id.

use std::borrow::Cow;

use super::settings::normalized;
use super::types::{Types, scope_of};
use super::{
    Call, Enum, Extend, Field, FieldType, File, Message, OneOf, Protobuf, Range, Service, Setting, Value,
};

/// The form of the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// In the order of the file.
    Canonical,
    /// Sorted by field numbers where these identify the parts, with full names of types.
    Normalized,
}

pub(crate) fn write(schema: &Protobuf, form: Form) -> String {
    let is_sorted = form == Form::Normalized;
    let mut writer = Writer { types: is_sorted.then(|| Types::new(schema)), out: String::new(), depth: 0 };
    writer.file(&schema.file);
    writer.out
}

struct Writer<'a> {
    /// Only for the normalized form.
    types: Option<Types<'a>>,
    out: String,
    depth: usize,
}

impl<'a> Writer<'a> {
    fn is_sorted(&self) -> bool {
        self.types.is_some()
    }

    fn file(&mut self, file: &'a File) {
        if let Some(syntax) = file.syntax.as_ref().filter(|syntax| !self.is_sorted() || *syntax == "proto3") {
            self.line(&format!("syntax = \"{syntax}\";"));
        }
        if let Some(edition) = &file.edition {
            self.line(&format!("edition = \"{edition}\";"));
        }
        if let Some(package) = &file.package {
            self.line(&format!("package {package};"));
        }
        if !file.imports.is_empty() {
            self.blank();
            for is_public in [false, true] {
                let paths = file.imports.iter().filter(|import| import.is_public == is_public);
                let mut paths: Vec<&str> = paths.map(|import| import.path.as_str()).collect();
                if self.is_sorted() {
                    paths.sort_unstable();
                    paths.dedup();
                }
                for path in paths {
                    self.line(&format!("import {}\"{path}\";", if is_public { "public " } else { "" }));
                }
            }
        }
        let scope = scope_of(file);
        self.options(&file.options, &scope);
        self.types_of(&file.messages, &file.enums, &[], &scope);
        self.extends(&file.extends, &scope);
        if !file.services.is_empty() {
            self.blank();
            for service in &file.services {
                self.service(service, &scope);
            }
        }
    }

    fn types_of(&mut self, messages: &'a [Message], enums: &'a [Enum], groups: &[&str], scope: &str) {
        let mut messages =
            messages.iter().filter(|message| !groups.contains(&message.name.as_str())).peekable();
        if messages.peek().is_none() && enums.is_empty() {
            return;
        }
        self.blank();
        for message in messages {
            self.open(&format!("message {}", message.name));
            self.message(message, scope);
        }
        for enumeration in enums {
            self.enumeration(enumeration, scope);
        }
    }

    /// Writes the body of a message and its closing brace.
    fn message(&mut self, message: &'a Message, scope: &str) {
        let scope = format!("{scope}{}.", message.name);
        let start = self.out.len();
        self.ranges("reserved", &message.reserved);
        self.options(&message.options, &scope);
        let (groups, fields): (Vec<&Field>, Vec<&Field>) =
            message.fields.iter().partition(|field| matches!(field.ty, FieldType::Group(_)));
        self.fields(fields, &scope);
        if !message.oneofs.is_empty() {
            self.blank();
            let mut oneofs: Vec<&OneOf> = message.oneofs.iter().collect();
            if self.is_sorted() {
                oneofs.sort_by_key(|oneof| oneof.fields.iter().map(|field| field.number).min());
            }
            for oneof in oneofs {
                self.open(&format!("oneof {}", oneof.name));
                let start = self.out.len();
                self.options(&oneof.options, &scope);
                self.fields(oneof.fields.iter().collect(), &scope);
                self.close(start);
            }
        }
        let mut names = Vec::new();
        for group in groups {
            let FieldType::Group(name) = &group.ty else { continue };
            names.push(name.as_str());
            let label = group.label.map_or(String::new(), |label| format!("{} ", label.word()));
            self.blank();
            self.open(&format!("{label}group {name} = {}", group.number));
            if let Some(body) = message.messages.iter().find(|message| message.name == *name) {
                self.message(body, &scope);
            }
        }
        self.ranges("extensions", &message.extensions);
        self.extends(&message.extends, &scope);
        self.types_of(&message.messages, &message.enums, &names, &scope);
        self.close(start);
    }

    fn extends(&mut self, extends: &'a [Extend], scope: &str) {
        if extends.is_empty() {
            return;
        }
        self.blank();
        for extend in extends {
            let name = self.type_name(&extend.name, scope).into_owned();
            self.open(&format!("extend {name}"));
            let start = self.out.len();
            self.fields(extend.fields.iter().collect(), scope);
            self.close(start);
        }
    }

    fn fields(&mut self, mut fields: Vec<&'a Field>, scope: &str) {
        if fields.is_empty() {
            return;
        }
        self.blank();
        if self.is_sorted() {
            fields.sort_by_key(|field| field.number);
        }
        for field in fields {
            let label = field.label.map_or(String::new(), |label| format!("{} ", label.word()));
            let ty = match &field.ty {
                FieldType::Named(name) | FieldType::Group(name) => self.type_name(name, scope),
                FieldType::Map(key, value) => format!("map<{key}, {}>", self.type_name(value, scope)).into(),
            };
            let declaration = format!("{label}{ty} {} = {}", field.name, field.number);
            self.with_options(&declaration, &field.options, scope);
        }
    }

    fn enumeration(&mut self, enumeration: &Enum, scope: &str) {
        let scope = format!("{scope}{}.", enumeration.name);
        if enumeration.constants.is_empty()
            && enumeration.options.is_empty()
            && enumeration.reserved.is_empty()
        {
            self.line(&format!("enum {} {{}}", enumeration.name));
            return;
        }
        self.line(&format!("enum {} {{", enumeration.name));
        self.depth += 1;
        for range in &enumeration.reserved {
            self.range("reserved", range);
        }
        for option in self.ordered(&enumeration.options, &scope) {
            self.option(&option);
        }
        let mut constants: Vec<_> = enumeration.constants.iter().collect();
        if self.is_sorted() {
            constants.sort_by_key(|constant| constant.number);
        }
        for constant in constants {
            self.with_options(&format!("{} = {}", constant.name, constant.number), &constant.options, &scope);
        }
        self.depth -= 1;
        self.line("}");
    }

    fn service(&mut self, service: &'a Service, scope: &str) {
        self.open(&format!("service {}", service.name));
        let start = self.out.len();
        self.options(&service.options, scope);
        if !service.calls.is_empty() {
            self.blank();
        }
        for Call { name, request, response, options } in &service.calls {
            let ty = |(is_stream, name): &'a (bool, String)| {
                format!("({}{})", if *is_stream { "stream " } else { "" }, self.type_name(name, scope))
            };
            let call = format!("rpc {name} {} returns {}", ty(request), ty(response));
            if options.is_empty() {
                self.line(&format!("{call};"));
                continue;
            }
            self.line(&format!("{call} {{"));
            self.depth += 1;
            for option in self.ordered(options, scope) {
                self.option(&option);
            }
            self.depth -= 1;
            self.line("};");
        }
        self.close(start);
    }

    fn type_name(&self, name: &'a str, scope: &str) -> Cow<'a, str> {
        let resolved = self.types.as_ref().and_then(|types| types.resolve(name, scope));
        resolved.map_or(Cow::Borrowed(name), |ty| Cow::Owned(ty.absolute()))
    }

    fn ranges(&mut self, word: &str, ranges: &[Range]) {
        if ranges.is_empty() {
            return;
        }
        self.blank();
        let mut ranges = ranges.to_vec();
        if self.is_sorted() {
            ranges.sort_by_key(|range| match range {
                Range::Numbers(numbers) => (0, numbers.iter().min().copied(), String::new()),
                Range::Names(names) => (1, None, names.iter().min().cloned().unwrap_or_default()),
            });
        }
        for range in &ranges {
            self.range(word, range);
        }
    }

    fn range(&mut self, word: &str, range: &Range) {
        let mut parts: Vec<String> = match range {
            Range::Names(names) => names.iter().map(|name| format!("\"{name}\"")).collect(),
            Range::Numbers(numbers) => {
                let mut numbers = numbers.clone();
                if self.is_sorted() {
                    numbers.sort_unstable();
                }
                let number = |(first, last): &(i32, i32)| match last {
                    last if first == last => first.to_string(),
                    &i32::MAX => format!("{first} to max"),
                    last => format!("{first} to {last}"),
                };
                numbers.iter().map(number).collect()
            }
        };
        if self.is_sorted() && matches!(range, Range::Names(_)) {
            parts.sort_unstable();
        }
        self.line(&format!("{word} {};", parts.join(", ")));
    }

    fn options(&mut self, options: &[Setting], scope: &str) {
        if options.is_empty() {
            return;
        }
        self.blank();
        for option in self.ordered(options, scope) {
            self.option(&option);
        }
    }

    fn option(&mut self, option: &Setting) {
        let text = setting(option);
        let text = text.replace('\n', &format!("\n{}", "  ".repeat(self.depth)));
        self.line(&format!("option {text};"));
    }

    /// The options to write: normalized, or in the order of the file, but with `default` and `json_name` last, which are no real options.
    fn ordered(&self, options: &[Setting], scope: &str) -> Vec<Setting> {
        if let Some(types) = &self.types {
            return normalized(options, types, scope);
        }
        let mut options = options.to_vec();
        let last = ["default", "json_name"];
        options
            .sort_by_key(|option| last.iter().position(|name| *name == option.name).map_or(0, |at| at + 1));
        options
    }

    /// Writes a declaration with its options in brackets.
    fn with_options(&mut self, declaration: &str, options: &[Setting], scope: &str) {
        let options: Vec<String> = self.ordered(options, scope).iter().map(setting).collect();
        match &options[..] {
            [] => self.line(&format!("{declaration};")),
            [option] => {
                let option = option.replace('\n', &format!("\n{}", "  ".repeat(self.depth)));
                self.line(&format!("{declaration} [{option}];"));
            }
            options => {
                self.line(&format!("{declaration} ["));
                self.depth += 1;
                for (index, option) in options.iter().enumerate() {
                    let comma = if index + 1 < options.len() { "," } else { "" };
                    let option = option.replace('\n', &format!("\n{}", "  ".repeat(self.depth)));
                    self.line(&format!("{option}{comma}"));
                }
                self.depth -= 1;
                self.line("];");
            }
        }
    }

    /// Opens a block. The first part of the block ends this line.
    fn open(&mut self, head: &str) {
        self.indent();
        self.out.push_str(head);
        self.out.push_str(" {");
        self.depth += 1;
    }

    fn close(&mut self, start: usize) {
        self.depth -= 1;
        if self.out.len() > start {
            self.indent();
        }
        self.out.push_str("}\n");
    }

    /// Separates the parts of a block or file: ends the line of an opening brace, or writes an empty line.
    fn blank(&mut self) {
        if self.out.ends_with('\n') {
            // Empty lines have the indent of the block's first line.
            self.out.push_str(&"  ".repeat(self.depth.saturating_sub(1)));
        }
        if !self.out.is_empty() {
            self.out.push('\n');
        }
    }

    fn line(&mut self, text: &str) {
        self.indent();
        self.out.push_str(text);
        self.out.push('\n');
    }

    fn indent(&mut self) {
        for _ in 0..self.depth {
            self.out.push_str("  ");
        }
    }
}

fn setting(option: &Setting) -> String {
    let mut text = format!("{} = ", option.name);
    value(&option.value, 0, &mut text);
    text
}

fn value(value_: &Value, depth: usize, out: &mut String) {
    let indent = "  ".repeat(depth + 1);
    match value_ {
        Value::Word(word) => out.push_str(word),
        Value::Text(text) => quote(text, out),
        Value::Bytes(bytes) => {
            out.push('"');
            out.push_str(&escaped(bytes));
            out.push('"');
        }
        Value::List(values) => {
            out.push_str("[\n");
            for (index, item) in values.iter().enumerate() {
                out.push_str(&indent);
                value(item, depth + 1, out);
                out.push_str(if index + 1 < values.len() { ",\n" } else { "\n" });
            }
            out.push_str(&indent[2..]);
            out.push(']');
        }
        Value::Message(entries) => {
            out.push_str("{\n");
            for (index, (name, item)) in entries.iter().enumerate() {
                out.push_str(&indent);
                out.push_str(name);
                out.push_str(": ");
                value(item, depth + 1, out);
                out.push_str(if index + 1 < entries.len() { ",\n" } else { "\n" });
            }
            out.push_str(&indent[2..]);
            out.push('}');
        }
    }
}

fn quote(text: &str, out: &mut String) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            control if control.is_ascii_control() => out.push_str(&format!("\\{:03o}", u32::from(control))),
            other => out.push(other),
        }
    }
    out.push('"');
}

/// Escapes bytes within quotes as protoc does.
pub(super) fn escaped(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for &byte in bytes {
        match byte {
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            b'"' | b'\'' | b'\\' => out.extend(['\\', char::from(byte)]),
            b' '..=b'~' => out.push(char::from(byte)),
            _ => out.push_str(&format!("\\{byte:03o}")),
        }
    }
    out
}
