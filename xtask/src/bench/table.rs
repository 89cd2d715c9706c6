//! Medians of measurements, with one column for each build, and their ratios to the first column.

use std::fmt;

pub(super) struct Table {
    builds: Vec<String>,
    /// A description, and the measurements of each build.
    rows: Vec<(String, Vec<Vec<f64>>)>,
}

impl Table {
    pub(super) fn new(builds: Vec<String>) -> Self {
        Table { builds, rows: Vec::new() }
    }

    pub(super) fn add(&mut self, what: &str, column: usize, figure: f64) {
        let row = self.rows.iter().position(|(name, _)| name == what).unwrap_or_else(|| {
            self.rows.push((what.to_owned(), vec![Vec::new(); self.builds.len()]));
            self.rows.len() - 1
        });
        self.rows[row].1[column].push(figure);
    }

    /// The medians without their ratios.
    pub(super) fn markdown(&self) -> String {
        let mut text = format!("| what | {} |\n|---|{}\n", self.builds.join(" | "), "--:|".repeat(self.builds.len()));
        for (what, columns) in &self.rows {
            let cells: Vec<String> = columns.iter().map(|figures| cell(median(figures))).collect();
            text += &format!("| {what} | {} |\n", cells.join(" | "));
        }
        text
    }
}

fn median(figures: &[f64]) -> Option<f64> {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    let last = sorted.len().checked_sub(1)?;
    Some(sorted[last / 2].midpoint(sorted[sorted.len() / 2]))
}

fn cell(figure: Option<f64>) -> String {
    match figure {
        Some(figure) if figure >= 1000.0 => format!("{figure:.0}"),
        Some(figure) => format!("{figure:.2}"),
        None => "-".to_owned(),
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left = self.rows.iter().map(|(what, _)| what.len()).max().unwrap_or(0);
        let width = self.builds.iter().map(String::len).fold(7, usize::max) + 2;
        write!(f, "{:left$}{:>width$}", "", self.builds[0])?;
        for build in &self.builds[1..] {
            write!(f, "{build:>width$}  ratio")?;
        }
        for (what, columns) in &self.rows {
            let base = median(&columns[0]);
            write!(f, "\n{what:left$}{:>width$}", cell(base))?;
            for figure in columns[1..].iter().map(|figures| median(figures)) {
                let ratio = figure.zip(base).map(|(figure, base)| figure / base);
                write!(f, "{:>width$}{:>7}", cell(figure), cell(ratio))?;
            }
        }
        writeln!(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratios_compare_medians_and_need_both_figures() {
        let mut table = Table::new(vec!["old".to_owned(), "new".to_owned()]);
        for (column, figure) in [(0, 90.0), (0, 3.0), (0, 4.0), (1, 1.0), (1, 3.0)] {
            table.add("time", column, figure);
        }
        table.add("rate", 1, 1234.4);
        let expected =
            ["          old      new  ratio", "time     4.00     2.00   0.50", "rate        -     1234      -"];
        assert_eq!(table.to_string().lines().collect::<Vec<_>>(), expected);
        assert_eq!(
            table.markdown(),
            "| what | old | new |\n|---|--:|--:|\n| time | 4.00 | 2.00 |\n| rate | - | 1234 |\n"
        );
    }
}
