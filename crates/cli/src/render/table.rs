//! Lays out rows as a table that fits a width, or as one block per row.

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use unicode_width::UnicodeWidthStr as _;

use crate::text;

/// Columns are hidden rather than made narrower than this.
const WIDTH_MIN: usize = 8;
/// Other rows are not padded further to match one long value.
const PADDING_MAX: usize = 4_096;

pub(super) struct Table {
    columns: Vec<Column>,
    rows_before: usize,
    pub(super) rows: usize,
    pub(super) bytes: usize,
}

struct Column {
    name: String,
    cells: Vec<Option<String>>,
    width: usize,
    /// A shortened number or time would be misread.
    may_shorten: bool,
}

impl Column {
    fn width_within(&self, limit: usize) -> usize {
        if self.may_shorten {
            self.width.min(limit)
        } else {
            self.width
        }
    }
}

impl Table {
    pub(super) fn new(schema: &Schema, rows_before: usize) -> Self {
        let columns = schema.fields().iter().map(|field| {
            let name = text::plain(field.name());
            let may_shorten = !field.data_type().is_primitive();
            Column {
                width: name.width(),
                name,
                cells: Vec::new(),
                may_shorten,
            }
        });
        Self {
            columns: columns.collect(),
            rows_before,
            rows: 0,
            bytes: 0,
        }
    }

    pub(super) fn push(&mut self, batch: &RecordBatch) -> arrow::error::Result<()> {
        let options = FormatOptions::default();
        for (column, values) in self.columns.iter_mut().zip(batch.columns()) {
            let formatter = ArrayFormatter::try_new(values, &options)?;
            for row in 0..values.len() {
                let cell = text::plain(&formatter.value(row).to_string());
                column.width = column.width.max(cell.width().min(PADDING_MAX));
                self.bytes += cell.len();
                column.cells.push(values.is_valid(row).then_some(cell));
            }
        }
        self.rows += batch.num_rows();
        Ok(())
    }

    pub(super) fn vertical(&self) -> String {
        let mut output = String::new();
        for row in 0..self.rows {
            let cells = self
                .columns
                .iter()
                .filter_map(|column| Some((&column.name, column.cells[row].as_ref()?)));
            let width = cells
                .clone()
                .map(|(name, _)| name.width())
                .max()
                .unwrap_or(0);
            output += &format!("-[ row {} ]-\n", self.rows_before + row + 1);
            output
                .extend(cells.map(|(name, cell)| format!("{} | {cell}\n", text::fit(name, width))));
        }
        output
    }

    pub(super) fn horizontal(mut self, width: Option<usize>) -> String {
        let all = self.columns.len();
        let narrower = width.filter(|width| self.width(usize::MAX) > *width);
        if let Some(width) = narrower {
            self.fit(width);
        }
        let line = |row: Option<usize>| {
            let cells = self.columns.iter().map(|column| {
                let cell = row.map_or(Some(&column.name), |row| column.cells[row].as_ref());
                let cell = cell.map_or("", String::as_str);
                let least = if width.is_some() { 0 } else { cell.width() };
                format!("| {} ", text::fit(cell, column.width.max(least)))
            });
            cells.collect::<String>() + "|\n"
        };
        let dashes = self
            .columns
            .iter()
            .map(|column| format!("+{}", "-".repeat(column.width + 2)));
        let rule = dashes.collect::<String>() + "+\n";
        let body: String = (0..self.rows).map(Some).map(line).collect();
        let mut output = format!("{rule}{}{rule}{body}{rule}", line(None));
        if narrower.is_some() {
            let shown = self.columns.len();
            output += &format!(
                "{shown} of {all} columns, shortened; see --wide, --columns, --format vertical\n"
            );
        }
        output
    }

    /// Hides empty columns, then columns from the right, and shortens the widest of the rest.
    fn fit(&mut self, width: usize) {
        let has_values = |column: &Column| column.cells.iter().any(Option::is_some);
        if self.width(WIDTH_MIN) > width && self.columns.iter().any(has_values) {
            self.columns.retain(has_values);
        }
        while self.columns.len() > 1 && self.width(WIDTH_MIN) > width {
            self.columns.pop();
        }
        let limit = (1..width)
            .rfind(|limit| self.width(*limit) <= width)
            .unwrap_or(1);
        for column in &mut self.columns {
            column.width = column.width_within(limit);
        }
    }

    fn width(&self, column_limit: usize) -> usize {
        1 + self
            .columns
            .iter()
            .map(|column| column.width_within(column_limit) + 3)
            .sum::<usize>()
    }
}
