//! How a status describes the progress of a snapshot. The figures are rounded, since each change of a status is a record.

use ottla_connect_core::rounded_rows;

pub(crate) fn expected_text(expected: Option<u64>) -> String {
    expected
        .filter(|rows| *rows >= 100)
        .map(|rows| format!(" of about {}", rounded_rows(rows)))
        .unwrap_or_default()
}

/// `rate` is in rows per second. An estimate that the snapshot has passed is left out.
pub(crate) fn progress_text(done: u64, expected: Option<u64>, rate: Option<f64>) -> String {
    let expected = expected.filter(|rows| *rows > done);
    let minutes = expected
        .zip(rate.filter(|rate| *rate > 0.0))
        .map(|(rows, rate)| ((rows - done) as f64 / rate / 60.0).ceil() as u64);
    let left = match minutes {
        None => String::new(),
        Some(minutes @ ..120) => format!(", {minutes} min left"),
        Some(minutes) => format!(", {} h left", minutes.div_ceil(60)),
    };

    format!("{} so far{}{left}", rounded_rows(done), expected_text(expected))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_has_rows_and_time() {
        assert_eq!(
            progress_text(12_345, Some(100_000), Some(1000.0)),
            "12000 rows so far of about 100000 rows, 2 min left"
        );
        assert_eq!(
            progress_text(200, Some(11_000), Some(1.0)),
            "200 rows so far of about 11000 rows, 3 h left"
        );
    }

    #[test]
    fn passed_estimate_is_left_out() {
        assert_eq!(progress_text(5000, Some(1000), Some(10.0)), "5000 rows so far");
    }
}
