//! Tables of the tools that Kafka does not have.

use std::io::{self, Write};

const GAP: &str = "  ";

/// A column: its header and its alignment.
#[derive(Clone, Copy)]
pub enum Column {
    /// Text, aligned to the left.
    Left(&'static str),
    /// Numbers, aligned to the right, so that their digits line up.
    Right(&'static str),
}

/// Writes columns as wide as their widest cell, without blanks after the last one.
pub fn write_columns<const N: usize>(
    out: &mut dyn Write,
    columns: [Column; N],
    rows: &[[String; N]],
) -> io::Result<()> {
    let headers = columns.map(|column| match column {
        Column::Left(header) | Column::Right(header) => header.to_owned(),
    });
    let all = || [&headers].into_iter().chain(rows);
    let widths: [usize; N] =
        std::array::from_fn(|i| all().map(|row| row[i].chars().count()).max().unwrap_or_default());
    for row in all() {
        let cells = row.iter().zip(columns).zip(widths).map(|((cell, column), width)| match column {
            Column::Left(_) => format!("{cell:width$}"),
            Column::Right(_) => format!("{cell:>width$}"),
        });
        writeln!(out, "{}", cells.collect::<Vec<_>>().join(GAP).trim_end())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_aligned_to_the_right() {
        let mut out = Vec::new();
        let rows = [["orders", "7"], ["a", "1234"]].map(|row| row.map(str::to_owned));
        write_columns(&mut out, [Column::Left("TOPIC"), Column::Right("LAG")], &rows).unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "TOPIC    LAG\norders     7\na       1234\n");
    }
}
