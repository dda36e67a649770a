//! Documents as the bytes of BSON.

use mongodb::bson::spec::ElementType;
use mongodb::bson::{Decimal128, RawDocumentBuf};
use ottla_connect_core::transforms::extended_json::{Bson, DEPTH_MAX, Document};

/// The subtype of binary values that have their length twice.
const OLD_BINARY: u8 = 2;

/// The bytes of a document.
///
/// # Errors
///
/// A name or a value that MongoDB cannot store.
pub(super) fn document(document: &Document<'_>) -> Result<RawDocumentBuf, String> {
    let mut out = Encoder { bytes: Vec::with_capacity(256), depth: 0 };
    out.document(document)?;
    RawDocumentBuf::from_bytes(out.bytes).map_err(|error| error.to_string())
}

pub(super) fn check_depth(depth: usize) -> Result<(), String> {
    if depth > DEPTH_MAX {
        return Err(format!("the document exceeds MongoDB's maximum nesting depth of {DEPTH_MAX}"));
    }
    Ok(())
}

struct Encoder {
    bytes: Vec<u8>,
    depth: usize,
}

impl Encoder {
    fn document(&mut self, document: &Document<'_>) -> Result<(), String> {
        self.elements(document.iter().map(|(name, value)| (name, value)))
    }

    fn elements<'a>(
        &mut self,
        elements: impl Iterator<Item = (impl AsRef<str>, &'a Bson<'a>)>,
    ) -> Result<(), String> {
        self.depth += 1;
        check_depth(self.depth)?;
        let start = self.begin();
        for (name, value) in elements {
            let at = self.bytes.len();
            self.bytes.push(0);
            self.name(name.as_ref())?;
            self.bytes[at] = self.value(name.as_ref(), value)? as u8;
        }
        self.bytes.push(0);
        self.end(start);
        self.depth -= 1;
        Ok(())
    }

    fn value(&mut self, name: &str, value: &Bson<'_>) -> Result<ElementType, String> {
        Ok(match value {
            Bson::Null => ElementType::Null,
            Bson::Undefined => ElementType::Undefined,
            Bson::MinKey => ElementType::MinKey,
            Bson::MaxKey => ElementType::MaxKey,
            Bson::Boolean(value) => self.fixed(ElementType::Boolean, &[u8::from(*value)]),
            Bson::Int32(number) => self.fixed(ElementType::Int32, &number.to_le_bytes()),
            Bson::Int64(number) => self.fixed(ElementType::Int64, &number.to_le_bytes()),
            Bson::Double(number) => self.fixed(ElementType::Double, &number.to_le_bytes()),
            Bson::Date(millis) => self.fixed(ElementType::DateTime, &millis.to_le_bytes()),
            Bson::ObjectId(id) => self.fixed(ElementType::ObjectId, id),
            Bson::Timestamp(seconds, order) => self
                .fixed(ElementType::Timestamp, [order.to_le_bytes(), seconds.to_le_bytes()].as_flattened()),
            Bson::Decimal(text) => {
                let problem =
                    |_| format!("'{name}' is not a decimal of at most 34 digits; write it as a string");
                self.fixed(ElementType::Decimal128, &text.parse::<Decimal128>().map_err(problem)?.bytes())
            }
            Bson::Text(text) => self.text(ElementType::String, text),
            Bson::Symbol(text) => self.text(ElementType::Symbol, text),
            Bson::Code(code, None) => self.text(ElementType::JavaScriptCode, code),
            Bson::Code(code, Some(scope)) => {
                let start = self.begin();
                self.text(ElementType::String, code);
                self.document(scope)?;
                self.end(start);
                ElementType::JavaScriptCodeWithScope
            }
            Bson::Pointer(collection, id) => {
                self.text(ElementType::String, collection);
                self.fixed(ElementType::DbPointer, id)
            }
            Bson::Binary(subtype, bytes) => {
                let inner = if *subtype == OLD_BINARY { &length(bytes.len())[..] } else { &[] };
                self.bytes.extend(length(inner.len() + bytes.len()).iter().chain([subtype]).chain(inner));
                self.fixed(ElementType::Binary, bytes)
            }
            Bson::Regex(pattern, options) => {
                self.name(pattern)?;
                self.name(options)?;
                ElementType::RegularExpression
            }
            Bson::Array(elements) => {
                self.elements(elements.iter().enumerate().map(|(at, element)| (at.to_string(), element)))?;
                ElementType::Array
            }
            Bson::Document(document) => {
                self.document(document)?;
                ElementType::EmbeddedDocument
            }
        })
    }

    fn fixed(&mut self, kind: ElementType, bytes: &[u8]) -> ElementType {
        self.bytes.extend_from_slice(bytes);
        kind
    }

    fn text(&mut self, kind: ElementType, text: &str) -> ElementType {
        self.bytes.extend(length(text.len() + 1));
        self.bytes.extend_from_slice(text.as_bytes());
        self.fixed(kind, &[0])
    }

    fn name(&mut self, name: &str) -> Result<(), String> {
        if name.contains('\0') {
            return Err(format!(
                "{name:?} contains a zero byte, which MongoDB does not allow in field names or regular expressions"
            ));
        }
        self.bytes.extend_from_slice(name.as_bytes());
        self.bytes.push(0);
        Ok(())
    }

    /// Leaves room for the length of what follows.
    fn begin(&mut self) -> usize {
        self.bytes.extend([0; 4]);
        self.bytes.len() - 4
    }

    fn end(&mut self, start: usize) {
        let length = length(self.bytes.len() - start);
        self.bytes[start..start + 4].copy_from_slice(&length);
    }
}

/// Too long a document gets a wrong length, and is refused as a whole.
fn length(bytes: usize) -> [u8; 4] {
    i32::try_from(bytes).unwrap_or(0).to_le_bytes()
}
