//! Lays out rows in columns. A table that is too wide for the terminal loses no text.

use unicode_width::UnicodeWidthStr;

use super::text::on_a_line;
use super::width::wrap;

/// Maximum width of a column in a pipe. A longer cell extends beyond its column.
const COLUMN_CHARS_MAX: usize = 200;
/// Number of spaces between two columns.
const GAP: usize = 2;
/// A table with more columns has short cells, such as numbers and addresses, so it is split instead of wrapped.
const WRAPPED_COLUMNS_MAX: usize = 6;
/// A column of this width, such as an id or a time, is wrapped only after the longer ones have become [`NARROW`].
const SHORT: usize = 20;
const NARROW: usize = 12;

type Column = Vec<String>;

/// Formats rows for a terminal of this width, or else for a pipe. Control characters in cells are escaped.
pub(super) fn format(rows: &[Vec<String>], width: Option<usize>) -> String {
    let cell =
        |row: &Vec<String>, index: usize| on_a_line(row.get(index).map_or("", |it| it), usize::MAX);
    let column = |index| rows.iter().map(|row| cell(row, index)).collect();
    let columns: Vec<Column> =
        (0..rows.iter().map(Vec::len).max().unwrap_or(0)).map(column).collect();
    let Some(width) = width else { return for_pipe(&columns, rows.len()) };
    split(&columns, width).iter().map(|part| wrapped(part, width)).collect::<Vec<_>>().join("\n")
}

fn for_pipe(columns: &[Column], rows: usize) -> String {
    let mut lines = vec![String::new(); rows];
    for cells in columns {
        let lengths = cells.iter().map(|cell| cell.chars().count());
        let width = lengths.filter(|length| *length <= COLUMN_CHARS_MAX).max().unwrap_or(0);
        for (line, cell) in lines.iter_mut().zip(cells) {
            line.push_str(&format!("{cell:width$}  "));
        }
    }
    lines.iter().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Distributes many columns over several tables, which all start with the first column.
fn split(columns: &[Column], width: usize) -> Vec<Vec<&Column>> {
    let mut parts: Vec<Vec<&Column>> = Vec::new();
    let fits = |part: &[&Column], next| total(&full_widths(&[part, &[next]].concat())) <= width;
    for column in columns {
        match parts.last_mut() {
            None => parts.push(vec![column]),
            Some(part)
                if columns.len() <= WRAPPED_COLUMNS_MAX
                    || part.len() == 1
                    || fits(part, column) =>
            {
                part.push(column)
            }
            Some(_) => parts.push(vec![&columns[0], column]),
        }
    }
    parts
}

fn full_widths(columns: &[&Column]) -> Vec<usize> {
    columns.iter().map(|cells| cells.iter().map(|cell| cell.width()).max().unwrap_or(0)).collect()
}

fn total(widths: &[usize]) -> usize {
    widths.iter().sum::<usize>() + GAP * (widths.len() - 1)
}

/// Narrows the widest columns until the table fits.
fn fitted_widths(full: &[usize], width: usize) -> Vec<usize> {
    let mut widths: Vec<usize> = full.iter().map(|full| width.min(*full)).collect();
    for _ in width..total(&widths) {
        let columns = widths.iter_mut().zip(full);
        if let Some((widest, _)) =
            columns.max_by_key(|(now, full)| (**full > SHORT && **now > NARROW, **now))
        {
            *widest = widest.saturating_sub(1);
        }
    }
    widths
}

fn wrapped(columns: &[&Column], width: usize) -> String {
    let (widths, mut text) = (fitted_widths(&full_widths(columns), width), String::new());
    for row in 0..columns[0].len() {
        let cells: Vec<_> =
            columns.iter().zip(&widths).map(|(cells, width)| wrap(&cells[row], *width)).collect();
        for line in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            for (cell, width) in cells.iter().zip(&widths) {
                let part = cell.get(line).copied().unwrap_or_default();
                text.extend([part, &" ".repeat(width.saturating_sub(part.width()) + GAP)]);
            }
            text.truncate(text.trim_end_matches(' ').len());
            text.push('\n');
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(rows: &[&str], width: Option<usize>) -> String {
        let rows = rows.iter().map(|row| row.split('|').map(str::to_owned).collect());
        format(&rows.collect::<Vec<_>>(), width)
    }

    #[test]
    fn columns_are_aligned_without_trailing_spaces() {
        assert_eq!(table(&["KEY|V", "ü/long|"], None), "KEY     V\nü/long\n");
        assert_eq!(table(&["K|V", "设置|1"], Some(80)), "K     V\n设置  1\n");
    }

    #[test]
    fn pipe_gets_one_line_for_each_row() {
        let long = "x".repeat(70_000);
        let text = table(&["K|V", &format!("{long}|1"), "a\nb  2|3"], None);
        assert_eq!(text, format!("K        V\n{long}  1\na\\nb  2  3\n"));
    }

    #[test]
    fn long_cells_continue_on_the_next_line() {
        let text =
            table(&["2026-12-24 18:00:00|shop/payment/provider|one field has changed"], Some(50));
        let expected = [
            "2026-12-24 18:00:00  shop/payment/   one field has",
            "                     provider        changed",
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn many_columns_become_several_tables() {
        assert_eq!(table(&["n|1|2|3|4|5|6"], Some(13)), "n  1  2  3  4\n\nn  5  6\n");
    }

    #[test]
    fn any_table_fits_and_keeps_its_text() {
        for seed in 0..300 {
            let mut random = fastrand::Rng::with_seed(seed);
            let row: String = (0..random.usize(..200))
                .filter_map(|_| random.choice(['a', 'a', 'a', '设', '/', ' ', '|']))
                .collect();
            let width = random.usize(40..100);
            let text = table(&[&format!("n|{row}")], Some(width));
            assert!(text.lines().all(|line| line.width() <= width), "seed {seed}");
            assert_eq!(
                text.matches(['a', '设', '/']).count(),
                row.matches(['a', '设', '/']).count()
            );
        }
    }
}
