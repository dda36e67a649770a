//! Keeps the values of variables such as `${env:PASSWORD}` out of what users and logs see.

use std::cmp::Reverse;

use ottla_connect_data::topics::Settings;

/// Shorter values are no secrets, and occur in any sentence.
const SECRET_BYTES_MIN: usize = 4;

/// The variables in the settings of a connector, each with its value.
#[derive(Clone, Default)]
pub struct Variables(Vec<(String, String)>);

impl std::fmt::Debug for Variables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(variable, _)| variable)).finish()
    }
}

impl Variables {
    /// Finds the variables. `resolve` returns the value of one.
    pub fn of(settings: &Settings, resolve: impl Fn(&str) -> Option<String>) -> Self {
        let mut found = Vec::new();
        for text in settings.values() {
            for (start, _) in text.match_indices("${") {
                let Some(length) = text[start..].find('}') else { continue };
                let variable = &text[start..=start + length];
                let Some(value) = resolve(variable).filter(|value| value != variable) else { continue };
                if value.trim().len() >= SECRET_BYTES_MIN {
                    found.push((variable.to_owned(), value.trim().to_owned()));
                }
            }
        }
        // One value may contain another.
        found.sort_by_key(|(_, value)| Reverse(value.len()));
        Self(found)
    }

    /// The text with each value replaced by its variable.
    pub fn hide(&self, text: &str) -> String {
        let (mut hidden, mut rest) = (String::with_capacity(text.len()), text);
        while let Some(letter) = rest.chars().next() {
            // A text may pass here twice, and the name of a variable may contain its value.
            let found = self.0.iter().find_map(|(variable, value)| {
                let behind =
                    rest.strip_prefix(variable.as_str()).or_else(|| rest.strip_prefix(value.as_str()));
                Some((variable, behind?))
            });
            match found {
                Some((variable, behind)) => {
                    hidden.push_str(variable);
                    rest = behind;
                }
                None => {
                    hidden.push(letter);
                    rest = &rest[letter.len_utf8()..];
                }
            }
        }
        hidden
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugins::tests::settings;

    #[test]
    fn values_become_their_variables() {
        let written = settings([("url", "${env:HOST}/${env:PATH}?${topic}"), ("a", "${env:N} ${")]);
        let variables = Variables::of(&written, |variable| match variable {
            "${env:HOST}" => Some("HOST".to_owned()),
            "${env:PATH}" => Some("HOST-sëcret\n".to_owned()),
            "${env:N}" => Some("4".to_owned()),
            other => Some(other.to_owned()),
        });
        let hidden = variables.hide("HOST/HOST-sëcret answers 404 for ${topic}");
        assert_eq!(hidden, "${env:HOST}/${env:PATH} answers 404 for ${topic}");
        assert_eq!(variables.hide(&hidden), hidden);
    }
}
