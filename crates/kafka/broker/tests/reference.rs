//! The generated files about metrics match the code; `cargo xtask docs` writes them.

use expect_test::expect_file;

#[test]
fn page_is_up_to_date() {
    expect_file!["../../../../docs/reference/metrics.md"].assert_eq(&ottla_broker::metrics_reference_page());
}

#[test]
fn no_counter_repeats_its_suffix() {
    assert!(!ottla_broker::metrics_reference_page().contains("_total_total"));
}

#[test]
fn dashboard_and_alerts_are_up_to_date() {
    expect_file!["../../../../docs/metrics/grafana.json"].assert_eq(&ottla_broker::metrics_dashboard());
    expect_file!["../../../../docs/metrics/alerts.yml"].assert_eq(&ottla_broker::metrics_alert_rules());
}
