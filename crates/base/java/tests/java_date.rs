//! Dates as Java prints them.

use ottla_java::date::{civil_date, day_of, text};

#[test]
fn dates_have_javas_format() {
    for (time_ms, expected) in [
        (0, "Thu Jan 01 00:00:00 UTC 1970"),
        (-1, "Wed Dec 31 23:59:59 UTC 1969"),
        (951_782_400_000, "Tue Feb 29 00:00:00 UTC 2000"),
        (4_107_542_399_000, "Sun Feb 28 23:59:59 UTC 2100"),
        (1_709_251_199_000, "Thu Feb 29 23:59:59 UTC 2024"),
    ] {
        assert_eq!(text(time_ms), expected);
    }
}

#[test]
fn days_and_dates_agree() {
    for day in (-1_000_000..1_000_000).step_by(97) {
        let (year, month, of_month) = civil_date(day);
        assert_eq!(day_of(year, month as i64, of_month), Some(day));
    }
    assert_eq!(day_of(5_874_897, 12, 31), Some(2_145_042_905));
    assert!((1..=12).contains(&civil_date(i64::MAX).1));
    let wrong = [(2023, 2, 29), (2024, 13, 1), (2024, 0, 1), (2024, 4, 31), (2024, 1, 0), (i64::MIN, 1, 1)];
    for (year, month, day) in wrong {
        assert_eq!(day_of(year, month, day), None);
    }
}
