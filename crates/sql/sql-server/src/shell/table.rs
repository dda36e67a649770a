//! Formats tables for the width of the terminal.

/// The minimum width of a column.
const WIDTH_MIN: usize = 4;

/// Formats rows, with a rule below the first one. Wide columns are cut to fit the terminal.
pub(super) fn table(rows: &[Vec<String>], window: usize) -> String {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width =
        |index: usize| rows.iter().filter_map(|row| row.get(index)).map(|cell| cell.chars().count()).max();
    let mut widths: Vec<usize> = (0..columns).map(|index| width(index).unwrap_or(0)).collect();
    fit(&mut widths, window);
    let mut text = String::new();
    for (index, row) in rows.iter().enumerate() {
        let cells: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| cut(cell, *width)).collect();
        text.push_str(&line(&cells, &widths));
        if index == 0 {
            let rule: Vec<String> = widths.iter().map(|width| "-".repeat(*width)).collect();
            text.push_str(&rule.join("  "));
            text.push('\n');
        }
    }
    text
}

/// Narrows the widest columns until all fit.
pub(super) fn fit(widths: &mut [usize], window: usize) {
    let between = 2 * widths.len().saturating_sub(1);
    while widths.iter().sum::<usize>() + between > window {
        match widths.iter_mut().max() {
            Some(widest) if *widest > WIDTH_MIN => *widest -= 1,
            _ => return,
        }
    }
}

/// A cell in one line, cut to a width.
fn cut(cell: &str, width: usize) -> String {
    let cell = cell.replace('\n', " ");
    if cell.chars().count() <= width {
        return cell;
    }
    cell.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}

/// Formats a row with columns of these widths. A longer cell moves the next ones to the right.
pub(super) fn line(row: &[String], widths: &[usize]) -> String {
    let mut text = String::new();
    for (cell, width) in row.iter().zip(widths) {
        text.push_str(cell);
        text.extend(std::iter::repeat_n(' ', width.saturating_sub(cell.chars().count()) + 2));
    }
    format!("{}\n", text.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_columns() {
        let rows = [["NAME", "TEXT"], ["a", "a long line of text"]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(table(&rows, 80), "NAME  TEXT\n----  -------------------\na     a long line of text\n");
        assert_eq!(table(&rows, 14), "NAME  TEXT\n----  --------\na     a long …\n");
    }
}
