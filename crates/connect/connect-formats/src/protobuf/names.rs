//! Names in Protobuf schemas, and what Confluent's converter writes beside them.

use std::borrow::Cow;

use ottla_connect_data::{Kind, Schema};
use ottla_schema::protobuf::Scalar;

use super::options::ProtobufOptions;

/// The name of structs and maps without a name, with a number behind it.
pub(super) const DEFAULT_NAME: &str = "ConnectDefault";
/// The parameter with the name of an enum, and the beginning of those with its constants.
pub(super) const ENUM: &str = "io.confluent.connect.protobuf.Enum";
/// The beginning of the names of structs that stand for a oneof.
pub(super) const UNION: &str = "io.confluent.connect.protobuf.Union";
/// The parameter with the number of a field.
pub(super) const TAG: &str = "io.confluent.connect.protobuf.Tag";
/// The parameter with a scalar type that Connect does not have.
pub(super) const TYPE: &str = "io.confluent.connect.protobuf.Type";
/// The parameter of members of a oneof whose type is a wrapper.
pub(super) const WRAPPER: &str = "io.confluent.connect.protobuf.Wrapper";
/// The parameter with the precision of a decimal.
pub(super) const PRECISION: &str = "connect.decimal.precision";
/// A struct with any JSON in a binary form.
pub(super) const VARIANT: &str = "org.apache.kafka.connect.data.Variant";
/// The end of the names of messages that are a map's entries.
pub(super) const ENTRY: &str = "Entry";

/// Messages that hold one value.
pub(super) const WRAPPERS: [(&str, Scalar); 9] = [
    ("google.protobuf.DoubleValue", Scalar::Double),
    ("google.protobuf.FloatValue", Scalar::Float),
    ("google.protobuf.Int64Value", Scalar::Int64),
    ("google.protobuf.UInt64Value", Scalar::Uint64),
    ("google.protobuf.Int32Value", Scalar::Int32),
    ("google.protobuf.UInt32Value", Scalar::Uint32),
    ("google.protobuf.BoolValue", Scalar::Bool),
    ("google.protobuf.StringValue", Scalar::String),
    ("google.protobuf.BytesValue", Scalar::Bytes),
];

/// The value's type, if this is the name of a wrapper.
pub(super) fn wrapped(name: &str) -> Option<Scalar> {
    WRAPPERS.iter().find(|(wrapper, _)| *wrapper == name).map(|(_, scalar)| *scalar)
}

impl ProtobufOptions {
    /// A name without a dot, as Protobuf allows it if the settings say so.
    pub(super) fn name<'a>(&self, name: &'a str) -> Cow<'a, str> {
        let is_good = |character: char| character.is_ascii_alphanumeric() || character == '_';
        let is_bad_start =
            |text: &str| text.starts_with(|first: char| first.is_ascii_digit() || first == '_');
        if !self.scrubs_names || name.chars().all(is_good) && !is_bad_start(name) {
            return name.into();
        }
        let mut scrubbed = String::with_capacity(name.len() + 8);
        for character in name.chars() {
            match character {
                _ if is_good(character) => scrubbed.push(character),
                ' ' | '.' | '-' | '*' => scrubbed.push('_'),
                _ => {
                    let mut bytes = [0; 4];
                    let bytes = character.encode_utf8(&mut bytes).bytes();
                    scrubbed.extend(bytes.map(|byte| format!("_{byte:02X}")));
                }
            }
        }
        // Java looks at the first character before it replaces those that `URLEncoder` leaves, such as a point.
        if is_bad_start(name) {
            scrubbed.insert(0, 'x');
        }
        scrubbed.into()
    }
}

/// The name of the message of a map's entries.
pub(super) fn entry_name(map: &str) -> String {
    if !map.contains('_') {
        return format!("{map}{ENTRY}");
    }
    let words = map.split('_').map(|word| {
        let mut letters = word.chars().map(|letter| letter.to_ascii_lowercase());
        let first = letters.next().map(|first| first.to_ascii_uppercase());
        first.into_iter().chain(letters).collect::<String>()
    });
    words.chain([ENTRY.to_owned()]).collect()
}

/// The name of a map, by that of its entries' message.
pub(super) fn map_name(entry: &str) -> String {
    let (outer, short) = entry.rsplit_once('.').map_or(("", entry), |(outer, short)| (outer, short));
    let short = short.strip_suffix(ENTRY).unwrap_or(short);
    let mut name = String::with_capacity(entry.len() + 8);
    if !outer.is_empty() {
        name.push_str(outer);
        name.push('.');
    }
    for (place, letter) in short.chars().enumerate() {
        if place > 0 && letter.is_ascii_uppercase() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

/// Whether a struct stands for a oneof.
pub(super) fn is_union(schema: &Schema) -> bool {
    matches!(schema.kind(), Kind::Struct(_)) && schema.name().is_some_and(|name| name.starts_with(UNION))
}

/// The last part of a name.
pub(super) fn short(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_made_valid() {
        let mut options =
            ProtobufOptions::read(&|key| (key == "scrub.invalid.names").then_some("true")).unwrap();
        for (name, expected) in
            [("good_1", "good_1"), ("2nd", "x2nd"), ("_z", "x_z"), ("a-b", "a_b"), ("tä ble", "t_C3_A4_ble")]
        {
            assert_eq!(options.name(name), expected);
        }
        options.scrubs_names = false;
        assert_eq!(options.name("a-b"), "a-b");
    }

    #[test]
    fn names_of_maps_and_their_entries() {
        for (map, entry, back) in [
            ("my_HTTP_map", "MyHttpMapEntry", "my_http_map"),
            ("HTTPCodes", "HTTPCodesEntry", "h_t_t_p_codes"),
            ("ConnectDefault1", "ConnectDefault1Entry", "connect_default1"),
        ] {
            assert_eq!(entry_name(map), entry);
            assert_eq!(map_name(&format!("a.B.{entry}")), format!("a.B.{back}"));
        }
    }
}
