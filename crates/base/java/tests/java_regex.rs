//! Regular expressions: the results are those of Java.

use ottla_java::regex::{JavaRegex, Replacement, UnknownGroup};

/// The expected results are those of Java's `String.replaceAll`.
#[track_caller]
fn check(text: &str, pattern: &str, replacement: &str, expected: &str) {
    let pattern = JavaRegex::new(pattern).expect("valid");
    let replacement = Replacement::new(replacement, &pattern, UnknownGroup::Refused).expect("valid");
    assert_eq!(pattern.replace_all(text, &replacement).expect("quick"), expected);
}

#[test]
fn groups_end_where_no_group_has_the_number() {
    check("ada lovelace", r"(\w+) (\w+)", "$2_$1", "lovelace_ada");
    check("ab", "(a)(b)", "$12", "a2");
    check("5", r"\d", r"\$$0\\", r"$5\");
    check("ab", "(?<first>a)b", "${first}!", "a!");
    check("ab", "a(x)?b", "<$1>", "<>");
}

#[test]
fn classes_match_ascii_alone() {
    check("zürich ٣3", r"\w", "x", "xüxxxx ٣x");
    check("zürich ٣3", r"\d", "x", "zürich ٣x");
    check("a\u{a0}b c", r"\s", "_", "a\u{a0}b_c");
    check("a\u{a0}b c", r"\h", "_", "a_b_c");
    check("ä-b.c", r"[^\w-.]", "_", "_-b.c");
    check("ä-b", r"[\W]", "_", "__b");
    check("äb", r"\p{Alpha}", "x", "äx");
    check("äb", r"\P{Alpha}", "x", "xb");
}

#[test]
fn quoted_parts_are_literal() {
    check("a.b a+b", r"\Qa.b\E", "x", "x a+b");
    check("[1]", r"\Q[1", "x", "x]");
}

#[test]
fn empty_matches_are_found_where_java_finds_them() {
    check("ab", ".*", "x", "xx");
    check("äb", "", "-", "-ä-b-");
}

#[test]
fn unknown_groups_are_refused_or_literal() {
    let pattern = JavaRegex::new("(a)").unwrap();
    for wrong in ["$2", "$", "${b}", "${a", "\\"] {
        assert!(Replacement::new(wrong, &pattern, UnknownGroup::Refused).is_err(), "{wrong}");
    }
    let literal = Replacement::new("$2", &pattern, UnknownGroup::Literal).unwrap();
    assert_eq!(pattern.replace_all("a", &literal).unwrap(), "$2");
}

#[test]
fn only_the_first_match_is_replaced() {
    let pattern = JavaRegex::new("a|ab").unwrap();
    let replacement = Replacement::new("<$0>", &pattern, UnknownGroup::Refused).unwrap();
    assert_eq!(pattern.replace_first("cabab", &replacement).unwrap(), "c<a>bab");
}
