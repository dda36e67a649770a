//! `ssl.principal.mapping.rules`: maps the names of certificates to users.
//!
//! ```text
//! RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, DEFAULT
//! ```

use std::str::FromStr;

use ottla_java::regex::{JavaRegex, Replacement, UnknownGroup};

/// The first rule that matches the whole name decides.
#[derive(Debug, Clone)]
pub struct PrincipalRules {
    rules: Vec<Rule>,
}

/// A syntax error in a rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the rule {rule:?} is not valid: {reason}")]
pub struct PrincipalRulesError {
    /// The rule and the text after it.
    pub rule: String,
    /// What is wrong and what is expected.
    pub reason: String,
}

/// No rule matches the certificate's name, so the client is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("none of ssl.principal.mapping.rules applies to {0:?}")]
pub struct NoRuleApplies(pub String);

#[derive(Debug, Clone)]
enum Rule {
    /// The name itself.
    Default,
    Replace {
        pattern: Box<Pattern>,
        replacement: Replacement,
        letters: Letters,
    },
}

#[derive(Debug, Clone)]
struct Pattern {
    /// Matches the whole name.
    whole: JavaRegex,
    /// The same pattern without anchors. Once the whole name has matched, Java replaces all matches of it, and there may be
    /// several.
    anywhere: JavaRegex,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Letters {
    AsTheyAre,
    Lower,
    Upper,
}

impl PrincipalRules {
    /// Maps the name of a certificate, in the form of RFC 2253, to a user: `CN=alice,OU=dev`.
    ///
    /// # Errors
    /// If no rule matches.
    pub fn apply(&self, distinguished_name: &str) -> Result<String, NoRuleApplies> {
        let user = self.rules.iter().find_map(|rule| rule.apply(distinguished_name));
        user.ok_or_else(|| NoRuleApplies(distinguished_name.to_owned()))
    }
}

/// Uses the name itself.
impl Default for PrincipalRules {
    fn default() -> Self {
        Self { rules: vec![Rule::Default] }
    }
}

/// Rules are separated by commas, but patterns may contain commas, too.
impl FromStr for PrincipalRules {
    type Err = PrincipalRulesError;

    fn from_str(text: &str) -> Result<Self, PrincipalRulesError> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let invalid = |reason: String| PrincipalRulesError { rule: rest.to_owned(), reason };
            let (rule, after) = if let Some(after) = rest.strip_prefix("DEFAULT") {
                (Some(Rule::Default), after)
            } else if let Some(after) = rest.strip_prefix("RULE:") {
                let (rule, after) = Rule::read(after).map_err(invalid)?;
                (Some(rule), after)
            } else {
                (None, rest)
            };
            let after = after.trim_start();
            if !after.is_empty() && !after.starts_with(',') {
                let reason = "expected DEFAULT or RULE:pattern/replacement/[LU], and a comma before the next";
                return Err(invalid(reason.to_owned()));
            }
            rules.extend(rule);
            rest = after.strip_prefix(',').unwrap_or_default().trim_start();
        }
        Ok(Self { rules })
    }
}

impl Rule {
    /// Parses `pattern/replacement/[LU]` and returns the rest of the text.
    fn read(text: &str) -> Result<(Self, &str), String> {
        const SLASHES: &str = "expected RULE:pattern/replacement/[LU], with \\/ for a slash in it";
        let (pattern, rest) = split_at_slash(text).ok_or(SLASHES)?;
        let (replacement, rest) = split_at_slash(rest).ok_or(SLASHES)?;
        let compile = |pattern: &str| JavaRegex::new(pattern).map_err(|error| error.to_string());
        let anywhere = compile(pattern)?;
        // The pattern compiles by itself, so it cannot close this group.
        let whole = compile(&format!("\\A(?:{pattern})\\z"))?;
        let replacement = Replacement::new(replacement, &anywhere, UnknownGroup::Literal);
        let replacement = replacement.map_err(|error| error.to_string())?;
        let (letters, rest) = match rest.as_bytes() {
            [b'L', ..] => (Letters::Lower, &rest[1..]),
            [b'U', ..] => (Letters::Upper, &rest[1..]),
            _ => (Letters::AsTheyAre, rest),
        };
        Ok((Self::Replace { pattern: Box::new(Pattern { whole, anywhere }), replacement, letters }, rest))
    }

    fn apply(&self, name: &str) -> Option<String> {
        let Self::Replace { pattern, replacement, letters } = self else { return Some(name.to_owned()) };
        // A match that takes too long counts as no match.
        if !pattern.whole.is_match(name).unwrap_or(false) {
            return None;
        }
        let replaced = pattern.anywhere.replace_all(name, replacement).ok()?;
        Some(match letters {
            Letters::AsTheyAre => replaced,
            Letters::Lower => replaced.to_lowercase(),
            Letters::Upper => replaced.to_uppercase(),
        })
    }
}

/// Splits the text at the first slash without a backslash before it.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    for (index, character) in text.char_indices() {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '/' => return Some((&text[..index], &text[index + 1..])),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(rules: &str, name: &str, user: &str) {
        assert_eq!(rules.parse::<PrincipalRules>().unwrap().apply(name).as_deref(), Ok(user));
    }

    #[test]
    fn first_matching_rule_applies() {
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, \
                     RULE:^CN=(.*?), *OU=(.*?), *O=(.*?), *L=(.*?), *ST=(.*?), *C=(.*?)$/$1@$2/L,\
                     RULE:^cn=(.*?),ou=(.*?),dc=(.*?),dc=(.*?)$/$1@$2/U, DEFAULT";
        check(rules, "CN=Duke,OU=ServiceUsers,O=Org,C=US", "Duke");
        check(rules, "CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme");
        check(rules, "cn=duke,ou=JavaSoft,dc=sun,dc=com", "DUKE@JAVASOFT");
        check(rules, "OU=JavaSoft", "OU=JavaSoft");
    }

    #[test]
    fn patterns_match_whole_names() {
        let rules: PrincipalRules = "RULE:CN=a/x/".parse().unwrap();
        let error = rules.apply("CN=a,OU=b").unwrap_err();
        assert_eq!(error.to_string(), "none of ssl.principal.mapping.rules applies to \"CN=a,OU=b\"");
        assert!("".parse::<PrincipalRules>().unwrap().apply("CN=a").is_err());
    }

    #[test]
    fn replacements_follow_java() {
        check("RULE:^CN=(.*)$/a\\/b\\$1$1/", "CN=x", "a/b$1x");
        check("RULE:^CN=(?<name>.*)$/${name}/", "CN=x", "x");
        // The pattern has neither a group 4 nor a group 12.
        check("RULE:^CN=(.*)$/$1@$4/", "CN=x", "x@$4");
        check("RULE:^CN=(.*)$/$12/", "CN=x", "x2");
        check("RULE:^CN=(a)?.*$/<$1>/", "CN=x", "<>");
        // Java finds an empty match at the end.
        check("RULE:.*/x/", "CN=a", "xx");
        check("RULE:^.*$/x/", "CN=a", "x");
    }

    #[test]
    fn patterns_may_contain_commas_and_slashes() {
        check("RULE:^CN=a\\/b,OU=(.*)$/$1/U,DEFAULT", "CN=a/b,OU=c", "C");
        // In Java, \\w does not match letters beyond ASCII.
        check("RULE:^CN=(\\w+).*$/$1/,DEFAULT", "CN=b\u{e4},OU=c", "b");
        check("RULE:^CN=(\\w+).*$/$1/,DEFAULT", "CN=\u{e4}b,OU=c", "CN=\u{e4}b,OU=c");
        check(" DEFAULT , ", "CN=a", "CN=a");
        check(",,DEFAULT", "CN=a", "CN=a");
    }

    #[test]
    fn syntax_errors_are_reported() {
        for rules in [
            "deault",
            "DEFAULTS",
            "RULE:a",
            "RULE:a/b",
            "RULE:a/b/X",
            "RULE:a/b/LU",
            "RULE:(/b/",
            "RULE:a)(b/c/",
            "RULE:a/$/",
            "RULE:a/${b/",
            "DEFAULT RULE:a/b/",
        ] {
            assert!(rules.parse::<PrincipalRules>().is_err(), "{rules}");
        }
    }
}
