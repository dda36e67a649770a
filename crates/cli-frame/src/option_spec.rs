//! An option as a tool declares it, once for parsing, help and documentation.

/// The option of every tool that prints its help.
pub const HELP: OptionSpec = OptionSpec::flag("help", "Print usage information.");
/// The option of most tools that prints the version.
pub const VERSION: OptionSpec = OptionSpec::flag("version", "Print the version.");

/// An option of a tool.
///
/// Created in constants by [`OptionSpec::flag`], [`OptionSpec::value`] or [`OptionSpec::optional_value`] and refined by
/// further methods: `OptionSpec::value("partition", "partition", "…").integer()`.
#[derive(Clone, Copy, Debug)]
pub struct OptionSpec {
    /// Name without dashes.
    pub name: &'static str,
    /// Another name without dashes, which the parsers accept and the help does not list.
    pub alias: Option<&'static str>,
    /// The short name, one letter without its dash.
    pub short: Option<char>,
    /// Whether Kafka's tool lacks the short name, so that error messages leave it out.
    pub is_own_letter: bool,
    /// Whether it takes a value.
    pub argument: Argument,
    /// The type of the value.
    pub kind: Kind,
    /// Whether the tool requires it.
    pub is_required: bool,
    /// The option is allowed only together with one of these; always if there are none.
    pub available_if: &'static [&'static str],
    /// The separator between several values in one argument.
    pub separator: Option<char>,
    /// Whether repeating the option adds values; otherwise the last one counts. Only with argparse4j's syntax.
    pub is_repeated: bool,
    /// The allowed values; any if there are none. Only with argparse4j's syntax.
    pub choices: &'static [&'static str],
    /// Whether its value may also stand by itself after the command. Only with argparse4j's syntax.
    pub is_operand: bool,
    /// For the help.
    pub description: &'static str,
}

/// The value that an option takes.
#[derive(Clone, Copy, Debug)]
pub enum Argument {
    /// None.
    None,
    /// One value. The label describes it in the help; the default applies if the option is not given.
    Required { label: &'static str, default: Option<&'static str> },
    /// An optional value. The default applies if the value or the whole option is missing.
    Optional { label: &'static str, default: Option<&'static str> },
    /// One value or more. Only with argparse4j's syntax.
    Several { label: &'static str },
}

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Text.
    Text,
    /// An integer of 16 bits.
    Short,
    /// An integer of 32 bits.
    Integer,
    /// An integer of 64 bits.
    Long,
    /// A floating-point number.
    Double,
}

impl Kind {
    /// Whether the text is a value of this type.
    pub(crate) fn accepts(self, text: &str) -> bool {
        match self {
            Self::Text => true,
            Self::Short => text.parse::<i16>().is_ok(),
            Self::Integer => text.parse::<i32>().is_ok(),
            Self::Long => text.parse::<i64>().is_ok(),
            Self::Double => text.trim().parse::<f64>().is_ok(),
        }
    }

    /// The type's name in Java.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Text => "String",
            Self::Short => "Short",
            Self::Integer => "Integer",
            Self::Long => "Long",
            Self::Double => "Double",
        }
    }
}

impl Argument {
    pub const fn default(&self) -> Option<&'static str> {
        match self {
            Self::None | Self::Several { .. } => None,
            Self::Required { default, .. } | Self::Optional { default, .. } => *default,
        }
    }
}

impl OptionSpec {
    /// The option `--version` of tools with argparse4j's syntax; those with jopt-simple's always have it.
    pub const VERSION: Self = VERSION.short('v');

    /// An option without value.
    pub const fn flag(name: &'static str, description: &'static str) -> Self {
        Self {
            name,
            alias: None,
            short: None,
            is_own_letter: false,
            argument: Argument::None,
            kind: Kind::Text,
            is_required: false,
            available_if: &[],
            separator: None,
            is_repeated: false,
            choices: &[],
            is_operand: false,
            description,
        }
    }

    /// An option with a value, which `label` describes.
    pub const fn value(name: &'static str, label: &'static str, description: &'static str) -> Self {
        let argument = Argument::Required { label, default: None };
        Self { argument, ..Self::flag(name, description) }
    }

    /// An option whose value may be left out.
    pub const fn optional_value(name: &'static str, label: &'static str, description: &'static str) -> Self {
        let argument = Argument::Optional { label, default: None };
        Self { argument, ..Self::flag(name, description) }
    }

    /// `-b`, the option of all tools that connect to brokers, with the label of its value in Kafka's tool. The default
    /// is localhost:9092, unless a properties file names servers.
    pub const fn bootstrap_server(label: &'static str) -> Self {
        let description =
            "The brokers to connect to, as HOST1:PORT1,HOST2:PORT2. Defaults to localhost:9092.";
        Self::value("bootstrap-server", label, description).own_short('b')
    }

    /// An option with one value or more.
    pub const fn several(name: &'static str, label: &'static str, description: &'static str) -> Self {
        Self { argument: Argument::Several { label }, ..Self::flag(name, description) }
    }

    /// Sets the value that applies if none is given.
    pub const fn with_default(self, default: &'static str) -> Self {
        let default = Some(default);
        let argument = match self.argument {
            Argument::Required { label, .. } => Argument::Required { label, default },
            Argument::Optional { label, .. } => Argument::Optional { label, default },
            other => other,
        };
        Self { argument, ..self }
    }

    /// The value is an integer of 16 bits.
    pub const fn short_integer(self) -> Self {
        Self { kind: Kind::Short, ..self }
    }

    /// The value is an integer of 32 bits.
    pub const fn integer(self) -> Self {
        Self { kind: Kind::Integer, ..self }
    }

    /// The value is an integer of 64 bits.
    pub const fn long(self) -> Self {
        Self { kind: Kind::Long, ..self }
    }

    /// The value is a floating-point number.
    pub const fn double(self) -> Self {
        Self { kind: Kind::Double, ..self }
    }

    /// The tool requires the option.
    pub const fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    /// The option is allowed only together with one of these.
    pub const fn available_if(self, names: &'static [&'static str]) -> Self {
        Self { available_if: names, ..self }
    }

    /// One argument can hold several values with this separator.
    pub const fn separated_by(self, separator: char) -> Self {
        Self { separator: Some(separator), ..self }
    }

    /// Also accepts this name, so that scripts keep working after the option is renamed.
    pub const fn with_alias(self, alias: &'static str) -> Self {
        Self { alias: Some(alias), ..self }
    }

    /// Whether this is the option's name or its alias.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        self.name == name || self.alias == Some(name)
    }

    /// Adds a short name.
    pub const fn short(self, letter: char) -> Self {
        Self { short: Some(letter), is_own_letter: false, ..self }
    }

    /// Adds a short name that Kafka's tool lacks.
    pub const fn own_short(self, letter: char) -> Self {
        Self { is_own_letter: true, ..self.short(letter) }
    }

    /// Allows only these values.
    pub const fn one_of(self, choices: &'static [&'static str]) -> Self {
        Self { choices, ..self }
    }

    /// Its value may also stand by itself after the command.
    pub const fn or_operand(self) -> Self {
        Self { is_operand: true, ..self }
    }

    /// Repeating the option adds values.
    pub const fn repeated(self) -> Self {
        Self { is_repeated: true, ..self }
    }
}
