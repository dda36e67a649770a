//! Settings whose values are a few words.

/// The values that users may write for a key. [`choices!`](crate::choices) declares them.
pub trait Choice: Copy + Default + 'static {
    /// The texts alone.
    const NAMES: &'static [&'static str];
    /// Texts and their meaning.
    const CHOICES: &'static [(&'static str, Self)];

    /// The choice with this text, in small or capital letters.
    ///
    /// # Errors
    ///
    /// None has it. The message lists all.
    fn named(name: &str) -> Result<Self, String> {
        let found = Self::CHOICES.iter().find(|(text, _)| text.eq_ignore_ascii_case(name.trim()));
        found
            .map(|(_, choice)| *choice)
            .ok_or_else(|| format!("'{name}' is not one of {}", Self::NAMES.join(", ")))
    }
}

/// Declares an enum that is a [`Choice`]. Its `Default` is the first variant; the default of a key stands in its table.
#[macro_export]
macro_rules! choices {
    ($(#[$doc:meta])* $name:ident { $(#[$variant_doc:meta] $text:literal => $variant:ident,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        pub enum $name { #[default] $(#[$variant_doc] $variant,)+ }

        impl $crate::Choice for $name {
            const NAMES: &'static [&'static str] = &[$($text),+];
            const CHOICES: &'static [(&'static str, Self)] = &[$(($text, Self::$variant)),+];
        }
    };
}
