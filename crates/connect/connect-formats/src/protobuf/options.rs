//! The settings of a `ProtobufConverter`.

use ottla_connect_data::json::LongNumbers;

use super::super::options::{is_true, long_numbers};

/// How Connect's data becomes Protobuf and back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProtobufOptions {
    /// `ignore.default.for.nullables`: whether null stays null in a field with a default.
    pub(super) keeps_nulls: bool,
    /// `enhanced.protobuf.schema.support`: whether names in Connect have the package.
    pub(super) is_enhanced: bool,
    /// `scrub.invalid.names`: whether characters that Protobuf does not allow are replaced in names.
    pub(super) scrubs_names: bool,
    /// `int.for.enums`: whether enums are numbers in Connect.
    pub(super) has_int_enums: bool,
    /// `optional.for.nullables`: whether fields that may be null are `optional`.
    pub(super) has_optional: bool,
    /// `optional.for.proto2`: whether `optional` fields of proto2 may be null.
    pub(super) has_proto2_optional: bool,
    /// `wrapper.for.nullables`: whether fields that may be null have types such as `google.protobuf.StringValue`.
    pub(super) has_wrappers: bool,
    /// `wrapper.for.raw.primitives`: whether a message of such a type is read as its value.
    pub(super) unwraps: bool,
    /// `generate.struct.for.nulls`: whether missing fields are read as zeros and as structs of these.
    pub(super) fills_structs: bool,
    /// `generate.index.for.unions`: whether the name of a oneof has its number behind it.
    pub(super) numbers_unions: bool,
    /// `flatten.unions`: whether the fields of a oneof belong to the message.
    pub(super) flattens_unions: bool,
    /// `ottla.long.numbers=text`: whether unsigned numbers of 64 bits are read as text.
    pub(super) has_unsigned_text: bool,
}

impl ProtobufOptions {
    /// Reads the settings.
    ///
    /// # Errors
    ///
    /// One is wrong.
    pub(super) fn read<'a>(setting: &dyn Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        Ok(Self {
            keeps_nulls: is_true(setting, "ignore.default.for.nullables", false)?,
            is_enhanced: is_true(setting, "enhanced.protobuf.schema.support", false)?,
            scrubs_names: is_true(setting, "scrub.invalid.names", false)?,
            has_int_enums: is_true(setting, "int.for.enums", false)?,
            has_optional: is_true(setting, "optional.for.nullables", false)?,
            has_proto2_optional: is_true(setting, "optional.for.proto2", true)?,
            has_wrappers: is_true(setting, "wrapper.for.nullables", false)?,
            unwraps: is_true(setting, "wrapper.for.raw.primitives", true)?,
            fills_structs: is_true(setting, "generate.struct.for.nulls", false)?,
            numbers_unions: is_true(setting, "generate.index.for.unions", true)?,
            flattens_unions: is_true(setting, "flatten.unions", false)?,
            has_unsigned_text: long_numbers(setting, "text")? == LongNumbers::Text,
        })
    }
}
