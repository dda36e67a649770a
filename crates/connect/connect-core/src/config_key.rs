//! Definitions of settings.

use ottla_connect_data::topics::Settings;

/// A setting of connectors, declared once: validation, help and documentation come from it.
#[derive(Debug, Clone, Copy)]
pub struct ConfigKey {
    /// Its name, such as `tasks.max`.
    pub name: &'static str,
    /// Its type.
    pub kind: ConfigType,
    /// What counts if it is absent.
    pub default: DefaultValue,
    /// Which values are valid.
    pub validator: Validator,
    /// How many users need it.
    pub importance: Importance,
    /// What it does.
    pub documentation: &'static str,
    /// The heading under which forms show it, and its place there.
    pub group: Option<(&'static str, u8)>,
    /// The width of its field in forms.
    pub width: Width,
    /// Its name in forms.
    pub display_name: &'static str,
    /// Values that a form offers.
    pub recommended: &'static [&'static str],
}

/// The types of Kafka's `ConfigDef`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigType {
    /// `true` or `false`.
    Boolean,
    /// Text.
    String,
    /// An integer of 16 bits.
    Short,
    /// An integer of 32 bits.
    Int,
    /// An integer of 64 bits.
    Long,
    /// A number.
    Double,
    /// Texts with commas between them.
    List,
    /// The name of a class.
    Class,
    /// Text that answers never show.
    Password,
}

/// What counts if a setting is absent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultValue {
    /// Nothing: the user must set it.
    Required,
    /// No value.
    None,
    /// This value.
    Value(&'static str),
}

/// Which values are valid, besides what the type says.
#[derive(Debug, Clone, Copy)]
pub enum Validator {
    /// All.
    Any,
    /// Numbers from this one on.
    AtLeast(i64),
    /// One of these texts.
    OneOf(&'static [&'static str]),
    /// One of these texts, in small or capital letters.
    OneOfAnyCase(&'static [&'static str]),
    /// Text with at least one character, none of which is a control character.
    NonEmpty,
    /// Those for which the function has no message.
    Checked(fn(&str) -> Option<String>),
}

/// How many users need a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Importance {
    /// Nearly all.
    High,
    /// Some.
    Medium,
    /// Few.
    Low,
}

/// The width of a field in forms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Width {
    /// No preference.
    None,
    /// A number.
    Short,
    /// A name.
    Medium,
    /// A list.
    Long,
}

impl ConfigKey {
    /// An optional setting of medium importance without a default.
    pub const fn new(name: &'static str, kind: ConfigType, documentation: &'static str) -> Self {
        Self {
            name,
            kind,
            default: DefaultValue::None,
            validator: Validator::Any,
            importance: Importance::Medium,
            documentation,
            group: None,
            width: Width::None,
            display_name: name,
            recommended: &[],
        }
    }

    /// That the user must set.
    #[must_use]
    pub const fn required(self) -> Self {
        Self { default: DefaultValue::Required, importance: Importance::High, ..self }
    }

    /// With this default.
    #[must_use]
    pub const fn with_default(self, value: &'static str) -> Self {
        Self { default: DefaultValue::Value(value), ..self }
    }

    /// With this validator.
    #[must_use]
    pub const fn valid_if(self, validator: Validator) -> Self {
        Self { validator, ..self }
    }

    /// With this importance.
    #[must_use]
    pub const fn importance(self, importance: Importance) -> Self {
        Self { importance, ..self }
    }

    /// At this place in a group of forms.
    #[must_use]
    pub const fn grouped(self, group: &'static str, order: u8) -> Self {
        Self { group: Some((group, order)), ..self }
    }

    /// With this name and width in forms.
    #[must_use]
    pub const fn shown(self, display_name: &'static str, width: Width) -> Self {
        Self { display_name, width, ..self }
    }

    /// The default, if there is one.
    pub const fn default_text(&self) -> Option<&'static str> {
        match self.default {
            DefaultValue::Value(value) => Some(value),
            DefaultValue::Required | DefaultValue::None => None,
        }
    }

    /// False for a key that is accepted and ignored, whose documentation begins with `No effect here`.
    pub fn has_effect(&self) -> bool {
        !self.documentation.starts_with("No effect here")
    }

    /// Why a text is no value of this setting.
    pub fn error(&self, value: &str) -> Option<String> {
        self.value_error(self.name, value)
    }

    /// Why this setting is missing or wrong among these, where it has this name.
    pub(crate) fn error_in(&self, settings: &Settings, name: &str) -> Option<String> {
        match settings.get(name) {
            Some(value) => self.value_error(name, value),
            None => (self.default == DefaultValue::Required)
                .then(|| format!("Missing required configuration \"{name}\" which has no default value.")),
        }
    }

    fn value_error(&self, name: &str, value: &str) -> Option<String> {
        let trimmed = value.trim();
        let cause = self.type_error(trimmed).or_else(|| self.validator.error(trimmed))?;
        let shown = if self.kind == ConfigType::Password { "[hidden]" } else { value };
        Some(format!("Invalid value {shown} for configuration {name}: {cause}"))
    }

    fn type_error(&self, value: &str) -> Option<String> {
        let is_valid = match self.kind {
            ConfigType::Boolean if !["true", "false"].iter().any(|word| value.eq_ignore_ascii_case(word)) => {
                return Some("Expected value to be either true or false".to_owned());
            }
            ConfigType::Short => value.parse::<i16>().is_ok(),
            ConfigType::Int => value.parse::<i32>().is_ok(),
            ConfigType::Long => value.parse::<i64>().is_ok(),
            ConfigType::Double => value.parse::<f64>().is_ok(),
            _ => true,
        };
        (!is_valid).then(|| format!("Not a number of type {}", self.kind.name()))
    }
}

impl ConfigType {
    /// The name in answers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::String => "STRING",
            Self::Short => "SHORT",
            Self::Int => "INT",
            Self::Long => "LONG",
            Self::Double => "DOUBLE",
            Self::List => "LIST",
            Self::Class => "CLASS",
            Self::Password => "PASSWORD",
        }
    }
}

impl Importance {
    /// The name in answers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::High => "HIGH",
            Self::Medium => "MEDIUM",
            Self::Low => "LOW",
        }
    }
}

impl Width {
    /// The name in answers.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::Short => "SHORT",
            Self::Medium => "MEDIUM",
            Self::Long => "LONG",
        }
    }
}

impl Validator {
    fn error(self, value: &str) -> Option<String> {
        match self {
            Self::Any => None,
            Self::AtLeast(least) => {
                let is_less = value.parse::<i64>().is_ok_and(|number| number < least);
                is_less.then(|| format!("Value must be at least {least}"))
            }
            Self::OneOf(valid) => {
                let is_valid = valid.contains(&value);
                (!is_valid).then(|| format!("String must be one of: {}", valid.join(", ")))
            }
            Self::OneOfAnyCase(valid) => {
                let is_valid = valid.iter().any(|word| word.eq_ignore_ascii_case(value));
                (!is_valid).then(|| format!("String must be one of (case insensitive): {}", valid.join(", ")))
            }
            Self::NonEmpty if value.is_empty() => Some("String may not be empty".to_owned()),
            Self::NonEmpty => value
                .contains(|letter: char| letter.is_ascii_control())
                .then(|| "String may not contain control sequences".to_owned()),
            Self::Checked(error) => error(value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_kafkas_messages() {
        let tasks = ConfigKey::new("tasks.max", ConfigType::Int, "").valid_if(Validator::AtLeast(1));
        let error = |value| tasks.error(value).unwrap_or_default();
        assert_eq!(error(" 2 "), "");
        assert_eq!(error("0"), "Invalid value 0 for configuration tasks.max: Value must be at least 1");
        assert_eq!(error("x"), "Invalid value x for configuration tasks.max: Not a number of type INT");
        let tolerance =
            ConfigKey::new("t", ConfigType::String, "").valid_if(Validator::OneOf(&["none", "all"]));
        assert_eq!(
            tolerance.error("some").unwrap(),
            "Invalid value some for configuration t: String must be one of: none, all"
        );
        let secret = ConfigKey::new("p", ConfigType::Password, "")
            .valid_if(Validator::Checked(|_| Some("no".to_owned())));
        assert_eq!(secret.error("secret").unwrap(), "Invalid value [hidden] for configuration p: no");
    }
}
