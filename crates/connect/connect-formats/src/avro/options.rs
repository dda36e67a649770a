//! The settings of an `AvroConverter`.

use super::super::options::is_true;

/// How Connect's data becomes Avro and back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AvroOptions {
    /// `connect.meta.data`: whether schemas have attributes such as `connect.name`.
    pub(super) has_meta_data: bool,
    /// `enhanced.avro.schema.support`: whether enums stay enums, and members of unions have full names.
    pub(super) is_enhanced: bool,
    /// `scrub.invalid.names`: whether characters that Avro does not allow are replaced in names.
    pub(super) scrubs_names: bool,
    /// `ottla.keep.names`: the same, and a field has its original name in an attribute, from which sinks restore it.
    pub(super) keeps_names: bool,
    /// `ignore.default.for.nullables`: whether null stays null in a field with a default.
    pub(super) keeps_nulls: bool,
}

impl AvroOptions {
    /// Reads the settings.
    ///
    /// # Errors
    ///
    /// One is neither true nor false.
    pub(super) fn read<'a>(setting: &dyn Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        let keeps_names = is_true(setting, "ottla.keep.names", false)?;
        Ok(Self {
            has_meta_data: is_true(setting, "connect.meta.data", true)?,
            is_enhanced: is_true(setting, "enhanced.avro.schema.support", false)?,
            scrubs_names: is_true(setting, "scrub.invalid.names", false)? || keeps_names,
            keeps_names,
            keeps_nulls: is_true(setting, "ignore.default.for.nullables", false)?,
        })
    }
}
