//! `sasl.kerberos.principal.to.local.rules`: maps Kerberos principals to users.
//!
//! ```text
//! RULE:[1:$1@$0](.*@CORP)s/@.*///L, DEFAULT
//! ```

use ottla_java::regex::{JavaRegex, Replacement, UnknownGroup};

use crate::PrincipalRulesError;

/// The first rule that applies decides.
#[derive(Debug, Clone)]
pub struct KerberosRules {
    rules: Vec<Option<Rule>>,
    /// `DEFAULT`, which is none in the list, applies to this realm alone.
    default_realm: Option<String>,
}

#[derive(Debug, Clone)]
struct Rule {
    /// The number of parts before the realm.
    parts: usize,
    /// With `$0` for the realm, and `$1` and `$2` for the parts.
    format: String,
    condition: Option<JavaRegex>,
    /// With whether all matches are replaced.
    substitution: Option<(JavaRegex, Replacement, bool)>,
    letters: fn(&str) -> String,
}

impl KerberosRules {
    /// Reads the rules.
    ///
    /// # Errors
    /// If one is malformed.
    pub fn new(rules: &[String], default_realm: Option<String>) -> Result<Self, PrincipalRulesError> {
        let read = |text: &String| match text.trim() {
            "DEFAULT" => Ok(None),
            rule => Rule::read(rule)
                .map(Some)
                .map_err(|reason| PrincipalRulesError { rule: text.clone(), reason }),
        };
        Ok(Self { rules: rules.iter().map(read).collect::<Result<_, _>>()?, default_realm })
    }

    /// The user of a principal such as `kafka/node1@CORP`.
    ///
    /// # Errors
    /// If no rule makes a simple name of it.
    pub fn apply(&self, principal: &str) -> Result<String, String> {
        let (name, realm) = principal
            .split_once('@')
            .unwrap_or_else(|| (principal, self.default_realm.as_deref().unwrap_or_default()));
        let parts: Vec<&str> = [realm].into_iter().chain(name.split('/')).collect();
        let apply = |rule: &Option<Rule>| match rule {
            None => (self.default_realm.as_deref() == Some(realm)).then(|| parts[1].to_owned()),
            Some(rule) => rule.apply(&parts),
        };
        let is_well_formed = parts.len() <= 3 && !realm.contains(['@', '/']);
        match self.rules.iter().find_map(apply).filter(|_| is_well_formed) {
            Some(user) if !user.contains(['/', '@']) => Ok(user),
            Some(user) => Err(format!(
                "sasl.kerberos.principal.to.local.rules produce the name {user:?}, which still contains / or @"
            )),
            None => Err(format!("none of sasl.kerberos.principal.to.local.rules applies to {principal:?}")),
        }
    }
}

impl Rule {
    fn read(text: &str) -> Result<Self, String> {
        const FORM: &str = "expected DEFAULT or RULE:[n:format](pattern)s/pattern/replacement/g/L";
        let compile = |pattern: &str| JavaRegex::new(pattern).map_err(|error| error.to_string());
        let (head, mut rest) =
            text.strip_prefix("RULE:[").and_then(|rest| rest.split_once(']')).ok_or(FORM)?;
        let (parts, format) = head.split_once(':').ok_or(FORM)?;
        let mut condition = None;
        if let Some((pattern, after)) = rest.strip_prefix('(').and_then(|rest| rest.split_once(')')) {
            (condition, rest) = (Some(compile(&format!("\\A(?:{pattern})\\z"))?), after);
        }
        let mut substitution = None;
        if let Some(after) = rest.strip_prefix("s/") {
            let [pattern, replacement, after] = after.splitn(3, '/').collect::<Vec<_>>()[..] else {
                return Err(FORM.to_owned());
            };
            let pattern = compile(pattern)?;
            let replacement = Replacement::new(replacement, &pattern, UnknownGroup::Literal)
                .map_err(|error| error.to_string())?;
            substitution = Some((pattern, replacement, after.starts_with('g')));
            rest = after.strip_prefix('g').unwrap_or(after);
        }
        let letters = match rest.strip_prefix('/').unwrap_or(rest) {
            "" => str::to_owned,
            "L" => str::to_lowercase,
            "U" => str::to_uppercase,
            _ => return Err(FORM.to_owned()),
        };
        Ok(Self {
            parts: parts.parse().map_err(|_| FORM)?,
            format: format.to_owned(),
            condition,
            substitution,
            letters,
        })
    }

    fn apply(&self, parts: &[&str]) -> Option<String> {
        if parts.len() != self.parts + 1 {
            return None;
        }
        let mut pieces = self.format.split('$');
        let mut name = pieces.next()?.to_owned();
        for piece in pieces {
            let (number, rest) =
                piece.split_at(piece.find(|sign: char| !sign.is_ascii_digit()).unwrap_or(piece.len()));
            name.extend([*parts.get(number.parse::<usize>().ok()?)?, rest]);
        }
        if self.condition.as_ref().is_some_and(|condition| !condition.is_match(&name).unwrap_or(false)) {
            return None;
        }
        let name = match &self.substitution {
            Some((pattern, replacement, true)) => pattern.replace_all(&name, replacement).ok()?,
            Some((pattern, replacement, false)) => pattern.replace_first(&name, replacement).ok()?,
            None => name,
        };
        Some((self.letters)(&name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(rules: &str, principal: &str) -> Option<String> {
        let rules: Vec<_> = rules.split(',').map(str::to_owned).collect();
        KerberosRules::new(&rules, Some("CORP".to_owned())).unwrap().apply(principal).ok()
    }

    #[test]
    fn default_is_for_the_own_realm() {
        assert_eq!(user("DEFAULT", "kafka/node1@CORP").as_deref(), Some("kafka"));
        assert_eq!(user("DEFAULT", "kafka@PARTNER"), None);
        assert_eq!(user("DEFAULT", r"ann\@PARTNER@CORP"), None);
    }

    #[test]
    fn rule_formats_matches_and_replaces() {
        let rules = "RULE:[1:$1@$0](.*@AD)s/@.*///L,RULE:[2:$2-$1]s/o/0/g/U,DEFAULT";
        assert_eq!(user(rules, "Ann@AD").as_deref(), Some("ann"));
        assert_eq!(user(rules, "job/foo@AD").as_deref(), Some("F00-J0B"));
        assert_eq!(user(rules, "Bob@CORP").as_deref(), Some("Bob"));
        assert_eq!(user("RULE:[1:$1]/L", "Ann@AD").as_deref(), Some("ann"));
    }

    #[test]
    fn name_with_a_realm_is_refused() {
        assert_eq!(user("RULE:[1:$1@$0],DEFAULT", "ann@CORP"), None);
    }

    #[test]
    fn malformed_rules() {
        for rule in ["RULE:[1:$1", "RULE:[x:$1]", "RULE:[1:$1]s/a", "RULE:[1:$1]/X", "default"] {
            assert!(KerberosRules::new(&[rule.to_owned()], None).is_err(), "{rule}");
        }
    }
}
