//! Prints query results as they arrive, in the selected format.

mod convert;
mod pager;
mod table;

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use clap::{Args, ValueEnum};
use watershed_protocols::Csv;

use crate::out::{self, Failure};
use crate::{hint, text};
use pager::Output;

/// A long result is printed as several tables, so that it is never in memory as a whole.
const TABLE_ROWS: usize = 10_000;
const TABLE_BYTES: usize = 64 << 20;

#[derive(Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Aligned columns, fitted to the terminal.
    #[default]
    Table,
    /// One line per column; NULL columns are left out.
    Vertical,
    /// One array of objects.
    Json,
    /// One object per line.
    Ndjson,
    /// Exact values.
    Csv,
    /// CSV with ' before text that a spreadsheet would run as a formula.
    CsvSpreadsheet,
}

#[derive(Args, Clone, Default)]
#[command(next_help_heading = "Output")]
pub(crate) struct Layout {
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
    /// Print only these columns.
    #[arg(long, value_delimiter = ',', value_name = "A,B")]
    pub(crate) columns: Vec<String>,
    /// Do not shorten or hide columns to fit the terminal.
    #[arg(long)]
    pub(crate) wide: bool,
    /// Do not show long output in $PAGER.
    #[arg(long)]
    pub(crate) no_pager: bool,
}

impl Layout {
    pub(crate) fn is_for_people(&self) -> bool {
        matches!(self.format, Format::Table | Format::Vertical)
    }
}

pub(crate) struct Printer {
    layout: Layout,
    output: Output,
    table: Option<table::Table>,
    has_header: bool,
    pub(crate) rows: usize,
}

impl Printer {
    pub(crate) fn new(layout: Layout) -> Self {
        let output = Output::new(layout.is_for_people() && !layout.no_pager);
        Self {
            layout,
            output,
            table: None,
            has_header: false,
            rows: 0,
        }
    }

    /// Whether the user has quit the pager.
    pub(crate) fn is_closed(&self) -> bool {
        self.output.is_closed
    }

    pub(crate) fn batch(&mut self, batch: &RecordBatch) -> Result<(), Failure> {
        let batch = self.select(batch)?;
        let text = self.format(batch.clone())?;
        self.rows += batch.num_rows();
        Ok(self.output.write(&text)?)
    }

    /// Prints the rest. Tables and lines may continue afterwards.
    pub(crate) fn end(&mut self) -> Result<(), Failure> {
        let rest = match self.layout.format {
            Format::Json if self.rows == 0 => "[]\n".to_owned(),
            Format::Json => "]\n".to_owned(),
            _ => self.take_table(),
        };
        Ok(self.output.write(&rest)?)
    }

    fn select(&self, batch: &RecordBatch) -> Result<RecordBatch, Failure> {
        if self.layout.columns.is_empty() {
            return Ok(batch.clone());
        }
        let schema = batch.schema();
        let index = |name: &String| {
            schema.index_of(name).map_err(|_unknown| {
                let suggestion = hint::did_you_mean(
                    name,
                    schema.fields().iter().map(|field| field.name().as_str()),
                );
                Failure::usage(&format!(
                    "--columns: the result has no column {name}{suggestion}"
                ))
            })
        };
        let indexes = self
            .layout
            .columns
            .iter()
            .map(index)
            .collect::<Result<Vec<_>, _>>()?;
        Ok(batch.project(&indexes).map_err(anyhow::Error::from)?)
    }

    fn format(&mut self, batch: RecordBatch) -> anyhow::Result<String> {
        let batch = convert::local_times(batch)?;
        match self.layout.format {
            Format::Table | Format::Vertical => {
                let table = self
                    .table
                    .get_or_insert_with(|| table::Table::new(batch.schema_ref(), self.rows));
                table.push(&batch)?;
                let is_full = table.rows >= TABLE_ROWS || table.bytes >= TABLE_BYTES;
                Ok(if is_full {
                    self.take_table()
                } else {
                    String::new()
                })
            }
            Format::Csv => self.csv(Csv::Exact, &batch),
            Format::CsvSpreadsheet => self.csv(Csv::Spreadsheet, &batch),
            Format::Ndjson => json_lines(&batch),
            Format::Json => Ok((json_lines(&batch)?.lines().zip(self.rows..))
                .flat_map(|(line, row)| [if row == 0 { "[" } else { ",\n " }, line])
                .collect()),
        }
    }

    fn take_table(&mut self) -> String {
        let width = pager::terminal_size()
            .filter(|_| !self.layout.wide)
            .map(|size| size.ws_col.into());
        match self.table.take() {
            Some(table) if self.layout.format == Format::Vertical => table.vertical(),
            Some(table) => table.horizontal(width),
            None => String::new(),
        }
    }

    fn csv(&mut self, kind: Csv, batch: &RecordBatch) -> anyhow::Result<String> {
        let needs_header = !std::mem::replace(&mut self.has_header, true);
        Ok(String::from_utf8(kind.write(batch, needs_header)?)?)
    }
}

fn json_lines(batch: &RecordBatch) -> anyhow::Result<String> {
    let mut writer = arrow::json::LineDelimitedWriter::new(Vec::new());
    writer.write(batch)?;
    writer.finish()?;
    Ok(text::plain_lines(&String::from_utf8(writer.into_inner())?))
}

/// Prints rows of texts.
pub(crate) fn print_texts<const N: usize>(
    layout: Layout,
    names: [&str; N],
    rows: &[[String; N]],
) -> Result<(), Failure> {
    let columns = names.into_iter().enumerate().map(|(at, name)| {
        let texts = StringArray::from_iter_values(rows.iter().map(|row| &row[at]));
        (name, std::sync::Arc::new(texts) as ArrayRef)
    });
    let mut printer = Printer::new(layout);
    printer.batch(&RecordBatch::try_from_iter(columns).map_err(anyhow::Error::from)?)?;
    printer.end()
}

/// The same, with a note for people if there are no rows.
pub(crate) fn print_list<const N: usize>(
    layout: Layout,
    names: [&str; N],
    rows: &[[String; N]],
    if_empty: &str,
) -> Result<(), Failure> {
    if rows.is_empty() && layout.is_for_people() {
        out::print_note(if_empty);
    }
    print_texts(layout, names, rows)
}
