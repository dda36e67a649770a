//! Durations, as Java's `Duration.parse` reads them.

use ottla_java::duration::parse;

#[test]
fn durations_are_parsed_as_in_java() {
    for good in ["PT1H", "P1D", "P2DT3H4M5.678S", "PT0S", "pt1h", "+PT1S", "PT-1H61M", "-PT-1S", "PT1.S"] {
        assert!(parse(good).is_some(), "{good}");
    }
    let malformed = ["", "P", "PT", "1H", "P1H", "PT1D", "P1Y", "PT1.1234567890S", "PT1S1H", "P1DT"];
    for bad in malformed.into_iter().chain(["PT-1S", "PT-0.5S", "-PT1S", "P99999999999999999D"]) {
        assert!(parse(bad).is_none(), "{bad}");
    }
}
