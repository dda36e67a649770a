//! `FileDescriptorProto`, the compiled form of a file, in which Python's clients send and fetch schemas.
//!
//! Options of extensions are lost: a descriptor has their bytes, but not their names.

mod decode;
mod encode;

pub(crate) use decode::decode;
pub(crate) use encode::encode;

/// Types of fields by their numbers in a descriptor, which begin at 1.
const TYPES: [&str; 18] = [
    "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "group", "",
    "bytes", "uint32", "", "sfixed32", "sfixed64", "sint32", "sint64",
];
const GROUP: u64 = 10;
const MESSAGE: u64 = 11;
const ENUM: u64 = 14;

/// How deeply messages may be nested.
const NESTING_MAX: usize = 100;

/// Options by number. The letter says whether the value is text, a boolean or the number of a constant.
type Known = &'static [(u32, &'static str, char)];

const FILE_OPTIONS: Known = &[
    (1, "java_package", 't'),
    (8, "java_outer_classname", 't'),
    (10, "java_multiple_files", 'b'),
    (11, "go_package", 't'),
    (16, "cc_generic_services", 'b'),
    (17, "java_generic_services", 'b'),
    (18, "py_generic_services", 'b'),
    (23, "deprecated", 'b'),
    (27, "java_string_check_utf8", 'b'),
    (31, "cc_enable_arenas", 'b'),
    (36, "objc_class_prefix", 't'),
    (37, "csharp_namespace", 't'),
    (39, "swift_prefix", 't'),
    (40, "php_class_prefix", 't'),
    (41, "php_namespace", 't'),
    (44, "php_metadata_namespace", 't'),
    (45, "ruby_package", 't'),
];
const MESSAGE_OPTIONS: Known = &[
    (1, "message_set_wire_format", 'b'),
    (2, "no_standard_descriptor_accessor", 'b'),
    (3, "deprecated", 'b'),
];
const FIELD_OPTIONS: Known =
    &[(2, "packed", 'b'), (3, "deprecated", 'b'), (5, "lazy", 'b'), (10, "weak", 'b')];
const ENUM_OPTIONS: Known = &[(2, "allow_alias", 'b'), (3, "deprecated", 'b')];
const CONSTANT_OPTIONS: Known = &[(1, "deprecated", 'b')];
const SERVICE_OPTIONS: Known = &[(33, "deprecated", 'b')];

/// The default name of a field in JSON.
pub(crate) fn json_name_of(name: &str) -> String {
    let mut words = name.split('_');
    let mut result = words.next().unwrap_or_default().to_owned();
    for word in words {
        let mut letters = word.chars();
        result.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        result.extend(letters);
    }
    result
}
