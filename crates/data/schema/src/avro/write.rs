//! Writes the canonical text of an Avro schema: the output of Avro's Java library, by which Confluent's registry compares schemas.

use indexmap::IndexMap;
use ottla_java::json::write_string;

use super::{Avro, Field, Kind, Name, Named};
use crate::json::Json;

/// The form of the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// With the names of referenced types, and with other attributes in their original order.
    Canonical,
    /// As canonical, but everything is sorted whose order has no meaning.
    Normalized,
    /// As normalized, but with the definitions of referenced types. Equivalent schemas have the same text.
    Complete,
}

/// Attributes that come first when attributes are sorted.
const LOGICAL: &[&str] = &["logicalType", "precision", "scale"];

pub(crate) fn write(schema: &Avro, form: Form) -> String {
    let mut written = vec![false; schema.types.len()];
    if form != Form::Complete {
        written[..schema.referenced].fill(true);
    }
    // If the root is a type of a reference, only its name is written.
    let mut writer = Writer { schema, form, written, out: String::new() };
    writer.schema(schema.root, None);
    writer.out
}

struct Writer<'a> {
    schema: &'a Avro,
    form: Form,
    written: Vec<bool>,
    out: String,
}

impl Writer<'_> {
    fn schema(&mut self, id: usize, enclosing: Option<&str>) {
        let schema = self.schema;
        let ty = &schema.types[id];
        if let Some(named) = ty.kind.named() {
            if self.written[id] {
                write_string(&mut self.out, &named.name.within(enclosing));
                return;
            }
            self.written[id] = true;
        }
        if let Kind::Union(branches) = &ty.kind {
            self.out.push('[');
            for (index, branch) in branches.iter().enumerate() {
                self.comma(index);
                self.schema(*branch, enclosing);
            }
            self.out.push(']');
            return;
        }
        let is_bare = !matches!(ty.kind, Kind::Array(_) | Kind::Map(_)) && ty.kind.named().is_none();
        if is_bare && ty.own.is_empty() {
            write_string(&mut self.out, ty.kind.word());
            return;
        }
        self.out.push_str("{\"type\":");
        write_string(&mut self.out, ty.kind.word());
        match &ty.kind {
            Kind::Array(items) => {
                self.key("items");
                self.schema(*items, enclosing);
            }
            Kind::Map(values) => {
                self.key("values");
                self.schema(*values, enclosing);
            }
            Kind::Record { named, fields, .. } => {
                self.head(named, enclosing);
                self.key("fields");
                self.fields(fields, named.name.namespace.as_deref());
            }
            Kind::Enum { named, symbols, default } => {
                self.head(named, enclosing);
                self.key("symbols");
                self.texts(symbols);
                self.text("default", default.as_deref());
            }
            Kind::Fixed { named, size } => {
                self.head(named, enclosing);
                self.key("size");
                self.out.push_str(&size.to_string());
            }
            _ => {}
        }
        self.own(&ty.own);
        if let Some(named) = ty.kind.named().filter(|named| !named.aliases.is_empty()) {
            let within = |alias: &Name| alias.within(named.name.namespace.as_deref());
            self.aliases(named.aliases.iter().map(within).collect());
        }
        self.out.push('}');
    }

    /// Name, namespace and documentation.
    fn head(&mut self, named: &Named, enclosing: Option<&str>) {
        self.text("name", Some(&named.name.short));
        let namespace = named.name.namespace.as_deref();
        if namespace != enclosing {
            self.text("namespace", Some(namespace.unwrap_or_default()));
        }
        self.text("doc", named.doc.as_deref());
    }

    fn fields(&mut self, fields: &[Field], namespace: Option<&str>) {
        self.out.push('[');
        for (index, field) in fields.iter().enumerate() {
            self.comma(index);
            self.out.push_str("{\"name\":");
            write_string(&mut self.out, &field.name);
            self.key("type");
            self.schema(field.schema, namespace);
            self.text("doc", field.doc.as_deref());
            if let Some(default) = &field.default {
                self.key("default");
                self.value(default);
            }
            self.text("order", field.order);
            if !field.aliases.is_empty() {
                self.aliases(field.aliases.clone());
            }
            self.own(&field.own);
            self.out.push('}');
        }
        self.out.push(']');
    }

    fn aliases(&mut self, mut aliases: Vec<String>) {
        if self.form != Form::Canonical {
            aliases.sort_unstable();
        }
        self.key("aliases");
        self.texts(&aliases);
    }

    fn own(&mut self, own: &IndexMap<String, Json>) {
        let mut entries: Vec<(&String, &Json)> = own.iter().collect();
        if self.form != Form::Canonical {
            let rank =
                |key: &str| LOGICAL.iter().position(|logical| *logical == key).unwrap_or(LOGICAL.len());
            entries.sort_by_key(|(key, _)| (rank(key), *key));
        }
        for (key, value) in entries {
            self.key(key);
            self.value(value);
        }
    }

    fn value(&mut self, value: &Json) {
        if self.form == Form::Canonical {
            value.write(&mut self.out)
        } else {
            value.sorted().write(&mut self.out)
        }
    }

    fn texts(&mut self, texts: &[String]) {
        self.out.push('[');
        for (index, text) in texts.iter().enumerate() {
            self.comma(index);
            write_string(&mut self.out, text);
        }
        self.out.push(']');
    }

    fn text(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.key(key);
            write_string(&mut self.out, text);
        }
    }

    fn key(&mut self, key: &str) {
        self.out.push(',');
        write_string(&mut self.out, key);
        self.out.push(':');
    }

    fn comma(&mut self, index: usize) {
        if index > 0 {
            self.out.push(',');
        }
    }
}
