//! Collects the figures of all rounds for each product, and prints their medians and ranges as Markdown.

use ottla_rival::Product;

use crate::spread::Spread;

/// Which of two values is better.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Better {
    Less,
    More,
    /// The figure describes the circumstances, and gets no ratio.
    Neither,
}

#[derive(Debug, Default)]
pub(crate) struct Figures {
    lines: Vec<Line>,
}

#[derive(Debug)]
struct Line {
    what: String,
    unit: &'static str,
    better: Better,
    kafka: Spread,
    ottla: Spread,
}

impl Figures {
    /// Adds the value of a round.
    pub(crate) fn note(
        &mut self,
        product: Product,
        what: &str,
        unit: &'static str,
        better: Better,
        value: f64,
    ) {
        let index = self.lines.iter().position(|line| line.what == what).unwrap_or_else(|| {
            let (kafka, ottla) = Default::default();
            self.lines.push(Line { what: what.to_owned(), unit, better, kafka, ottla });
            self.lines.len() - 1
        });
        match product {
            Product::Kafka => self.lines[index].kafka.add(value),
            Product::Ottla => self.lines[index].ottla.add(value),
        }
    }

    /// The median of a figure, if it was measured.
    pub(crate) fn median(&self, product: Product, what: &str) -> Option<f64> {
        let line = self.lines.iter().find(|line| line.what == what)?;
        match product {
            Product::Kafka => line.kafka.median(),
            Product::Ottla => line.ottla.median(),
        }
    }

    /// Prints a line for each figure: Kafka's values, ours, and how many times better our median is.
    pub(crate) fn print(&self) {
        print!("\n{}", self.table());
    }

    fn table(&self) -> String {
        let rows = self.lines.iter().map(|Line { what, unit, better, kafka, ottla }| {
            let ratio = match better {
                Better::Less => kafka.ratio_to(ottla),
                Better::More => ottla.ratio_to(kafka),
                Better::Neither => None,
            };
            [what.clone(), (*unit).to_owned(), kafka.to_string(), ottla.to_string(), ratio_cell(ratio)]
        });
        markdown(["median (range)", "unit", "Kafka", "Ottla", "times better"], rows)
    }
}

/// A ratio for a table; empty if there is none.
pub(crate) fn ratio_cell(ratio: Option<f64>) -> String {
    ratio.map(|ratio| format!("{ratio:.2}")).unwrap_or_default()
}

/// A table whose columns are aligned, so that it can be read in a terminal too.
pub(crate) fn markdown<const N: usize>(
    header: [&str; N],
    body: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut rows = vec![header.map(str::to_owned), ["---"; N].map(str::to_owned)];
    rows.extend(body);
    let widths: [usize; N] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].chars().count()).fold(0, usize::max));
    let mut table = String::new();
    for row in &rows {
        table.extend(row.iter().zip(widths).map(|(cell, width)| format!("| {cell:<width$} ")));
        table.push_str("|\n");
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratio_is_that_of_the_medians() {
        let mut figures = Figures::default();
        for (kafka, ottla) in [(9.0, 2.0), (6.0, 1.0), (5.0, 4.0)] {
            figures.note(Product::Kafka, "CPU", "s", Better::Less, kafka);
            figures.note(Product::Ottla, "CPU", "s", Better::Less, ottla);
        }
        figures.note(Product::Ottla, "rate", "1/s", Better::More, 500.0);
        assert_eq!(
            figures.table(),
            "\
| median (range) | unit | Kafka               | Ottla               | times better |
| ---            | ---  | ---                 | ---                 | ---          |
| CPU            | s    | 6.00 (5.00 to 9.00) | 2.00 (1.00 to 4.00) | 3.00         |
| rate           | 1/s  | -                   | 500                 |              |
"
        );
    }
}
