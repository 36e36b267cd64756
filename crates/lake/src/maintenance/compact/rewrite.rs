//! Merges files slice by slice, and each column by column. A deletion is a merge whose order leaves rows out.
//!
//! Memory holds the compressed bytes of a few columns (`compaction_memory`, or twice the largest
//! column) and as much again of decoded batches. Columns that are constant according to the
//! statistics are not decoded, and empty ones are left out.

use std::collections::HashMap;
use std::io::{self, Write};
use std::sync::Arc;

use arrow::buffer::BooleanBuffer;
use arrow::datatypes::{FieldRef, Schema};
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use iceberg::io::FileWrite;
use iceberg::spec::{DataFile, PartitionKey, PartitionSpecRef, Struct};
use iceberg::table::Table;
use iceberg::writer::file_writer::location_generator::{
    FileNameGenerator as _, LocationGenerator as _,
};
use parking_lot::Mutex;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::SchemaDescriptor;
use watershed_schema::Column;

use super::cleared::Cleared;
use super::encode::{Encoded, Job, Window};
use super::files::Written;
use super::live::LiveFile;
use super::order::{Order, Part};
use super::runs::{Collected, Runs};
use super::sample;
use super::series::SeriesWriter;
use super::slices::Slices;
use super::source::{Batch, Chunks, Source};
use super::target::Target;
use crate::cache::filter_cache::Key;
use crate::derived::writer::chained;
use crate::derived::{Derived, Outcome};
use crate::format::checksums;
use crate::format::encoding::{FileShape, Grade};
use crate::format::leaf::LeafWriter;
use crate::statistics::positions::{self, Positions};
use crate::storage::turns::Turn;
use crate::words::collector::Indexing;
use crate::words::directory::Directory;
use crate::words::{self, segment::Segment};
use crate::write::data_file::ParquetFile;
use crate::{CompactionLimits, FieldNames, LakeError, schema};

/// The files that are read concurrently.
const FETCHES: usize = 8;

/// Files that become one.
pub(crate) struct Rewrite<'a> {
    table: &'a Table,
    written: &'a Written,
    sources: Vec<Source>,
    to: Target,
    /// Most bytes of decoded rows; once more of compressed ones, half of them read and half written, or those of one column.
    bytes_max: usize,
    threads: usize,
}

/// Rows of a span of time, and the inputs that have them.
pub(crate) struct Slice<'a> {
    sources: Vec<&'a Source>,
    order: Order,
}

/// The parts of a row group's indexes, with the field ids of their columns.
#[derive(Default)]
struct ForIndexes {
    segments: Vec<(i32, Segment)>,
    of_runs: Vec<(i32, Collected)>,
}

/// The file that they become.
pub(crate) struct Rewritten {
    pub(crate) file: DataFile,
    /// Most bytes of decoded rows that were in memory at a time.
    pub(crate) decoded_bytes_peak: usize,
}

impl<'a> Rewrite<'a> {
    pub(crate) async fn open(
        table: &'a Table,
        files: &[LiveFile],
        limits: &CompactionLimits,
        written: &'a Written,
    ) -> Result<Self, LakeError> {
        let sources = stream::iter(
            files
                .iter()
                .map(|file| Source::open(table, file, written.files()).boxed())
                .collect::<Vec<_>>(),
        );
        let sources: Vec<_> = sources.buffered(FETCHES).try_concat().await?;
        let to = Target::new(table.metadata().current_schema(), &sources)?;
        Ok(Self {
            table,
            written,
            sources,
            to,
            bytes_max: limits.decoded_bytes_max,
            threads: limits.threads.max(1),
        })
    }

    /// Leaves values out of rows that are numbered through all inputs.
    pub(crate) fn clear(&mut self, cleared: &Cleared) {
        let mut from_row = 0;
        for source in &mut self.sources {
            source.cleared.push(cleared.slice(from_row, source.rows()));
            from_row += source.rows();
        }
    }

    /// The slices of all rows but those that are `gone`, and the positions of all.
    pub(crate) async fn slices(
        &self,
        gone: Option<BooleanBuffer>,
    ) -> Result<(Vec<Slice<'_>>, Positions), LakeError> {
        let sources = Vec::from_iter(&self.sources);
        let columns = schema::SORT_KEYS.into_iter().chain(positions::COLUMNS);
        let chunks = fetch(&sources, &Vec::from_iter(columns.map(schema::id))).await?;
        let _turn = self.turn().await;
        let all = Vec::from_iter(sources.into_iter().zip(&chunks));
        let rows_min = self.written.files().layout().slice_rows_min;
        let slices = Slices::of(&all, &self.to, rows_min, gone.as_ref())?;
        let slice = |(slice, places): (u8, Vec<usize>)| {
            let inputs = Vec::from_iter(places.iter().map(|at| all[*at]));
            let is_kept = |input: usize, row| slices.of_row(places[input], row) == Some(slice);
            let order = Order::merged(&inputs, &self.to, self.bytes_max)?;
            Ok(Slice {
                order: order.keeping(inputs.len(), is_kept),
                sources: places.iter().map(|at| &self.sources[*at]).collect(),
            })
        };
        let slices = slices.inputs().into_iter().map(slice);
        Ok((
            slices.collect::<Result<_, LakeError>>()?,
            positions_of(&all)?,
        ))
    }

    /// Writes these rows; no file when there are none.
    pub(crate) async fn write(
        &self,
        (slices, positions): (Vec<Slice<'_>>, Positions),
        spec: &PartitionSpecRef,
        partition: Struct,
        grade: Grade,
    ) -> Result<Option<Rewritten>, LakeError> {
        let layout = self.written.files().layout();
        let mut parts = Vec::new();
        for Slice { sources, order } in &slices {
            let cut = order.cut(sources.len(), layout.group_rows_max);
            parts.extend(cut.into_iter().map(|part| (&sources[..], part)));
        }
        let rows: usize = parts.iter().map(|(_, part)| part.rows).sum();
        if rows == 0 {
            return Ok(None);
        }
        let schema = self.table.metadata().current_schema();
        let key = PartitionKey::new(spec.as_ref().clone(), Arc::clone(schema), partition.clone());
        let path = self
            .written
            .generate_location(Some(&key), &self.written.names(grade).generate_file_name());
        let mut out = Out::new(self.table.file_io().new_output(&path)?.writer().await?);
        let shape = FileShape {
            encodings: layout.encodings,
            grade,
            group_rows_max: parts.iter().map(|(_, part)| part.rows).fold(0, usize::max),
            is_merged: true,
            has_id_filter: self.to.has_id_filter,
            has_many_series: false,
        };
        let block_rows = words::block_rows(layout.group_rows_max);
        let indexing = (rows >= block_rows).then_some(Indexing {
            block_rows,
            has_ids: !self.to.has_id_filter,
        });
        let derived = self.derived(grade, indexing).await?;
        let stored = self.to.schema.fields().iter().cloned();
        let columns = Vec::from_iter(stored.chain(derived.fields().map(Arc::new)));
        let columns = Arc::new(Schema::new(columns));
        let (mut file, groups) = shape.writer(out.buffer.clone(), &columns)?;
        let mut directory = Directory::new(block_rows);
        let mut series = (self.written.files().series_indexer.as_deref())
            .filter(|_| grade == Grade::Settled && self.to.has(Column::MetricSeries))
            .map(SeriesWriter::new);
        for (sources, part) in &parts {
            let runs = match series.as_ref().map(|series| series.indexer.columns()) {
                Some(columns) => Some(self.runs(sources, part, columns).await?),
                None => None,
            };
            let leaves = shape.column_writers(&columns, &file, &groups)?;
            let jobs = self.jobs(file.schema_descr(), leaves, &derived);
            let indexes = (indexing, runs.as_ref());
            let found = self
                .write_group((sources, part), indexes, &mut file, jobs, &mut out)
                .await?;
            directory.write_group(&mut file, part.rows, found.segments)?;
            if let Some((series, runs)) = series.as_mut().zip(runs) {
                let _turn = self.turn().await;
                series.write_group(&mut file, &runs, found.of_runs)?;
            }
            out.send().await?;
        }
        let entries = [
            directory.footer_entry(),
            series.map_or(Ok(None), |series| series.finish(&mut file))?,
            Some(self.field_names(rows).footer_entry()),
        ];
        for entry in entries
            .into_iter()
            .chain(derived.footer_entries(&out.derived))
            .flatten()
        {
            file.append_key_value_metadata(entry);
        }
        let footer = file.close()?;
        let (tail, nans, decoded_bytes_peak) = out.close().await?;
        let bytes = tail.1 + tail.0.len() as u64;
        self.written
            .files()
            .cache()
            .keep_written(
                Key {
                    path: path.clone(),
                    size: bytes,
                },
                &tail.0,
                tail.1,
                &footer,
            )
            .await;
        let file = ParquetFile {
            path,
            bytes,
            footer,
            nans,
            positions,
        }
        .into_data_file(self.table.metadata(), spec, partition)?;
        Ok(Some(Rewritten {
            file,
            decoded_bytes_peak,
        }))
    }

    /// A file has them if it will stay, and is long enough for a word index.
    async fn derived(&self, grade: Grade, words: Option<Indexing>) -> Result<Derived, LakeError> {
        if grade == Grade::Settled && words.is_some() && Derived::fit_into(self.table.metadata()) {
            return sample::derived(&self.sources, &self.to, self.written.files())
                .boxed()
                .await;
        }
        Ok(Derived::default())
    }

    /// Gives each column the writers of its leaves, and of the columns that are derived from it.
    fn jobs(
        &self,
        file: &SchemaDescriptor,
        mut leaves: Vec<LeafWriter>,
        derived: &Derived,
    ) -> Vec<Job<'_>> {
        let mut jobs = Vec::from_iter(self.to.fields().iter().map(|column| Job {
            column,
            leaves: Vec::new(),
            derived: None,
        }));
        for (of, writer) in derived.writers(leaves.split_off(leaves.len() - derived.len())) {
            let job = jobs.iter_mut().find(|job| job.column.0 == schema::id(of));
            job.expect("invariant: the file has the column").derived = Some(writer);
        }
        for (leaf, writer) in leaves.into_iter().enumerate() {
            jobs[file.get_column_root_idx(leaf)].leaves.push(writer);
        }
        jobs
    }

    /// The inputs' paths. A deletion keeps none, because keys can contain the deleted data too.
    fn field_names(&self, rows: usize) -> FieldNames {
        let mut names = FieldNames::default();
        if self.sources.iter().map(Source::rows).sum::<usize>() == rows
            && self.sources.iter().all(|source| source.cleared.is_empty())
        {
            let files = self.sources.iter().filter(|source| source.group == 0);
            files.for_each(|source| names.add_footer(source.metadata(), None));
        }
        names
    }

    /// The runs of a row group's series. Their `columns` may take half as much memory as decoded rows.
    async fn runs(
        &self,
        sources: &[&Source],
        part: &Part<'_>,
        columns: Vec<Column>,
    ) -> Result<Runs, LakeError> {
        let chunks = fetch(sources, &[Column::Ns, Column::MetricSeries].map(schema::id)).await?;
        let _turn = self.turn().await;
        let window = Window {
            inputs: sources.iter().copied().zip(&chunks).collect(),
            part,
            decoded_bytes_max: self.bytes_max,
            indexing: None,
            runs: None,
        };
        Runs::of(&window, &self.to, columns, self.bytes_max / 2)
    }

    async fn write_group(
        &self,
        (sources, part): (&[&Source], &Part<'_>),
        (indexing, runs): (Option<Indexing>, Option<&Runs>),
        file: &mut SerializedFileWriter<Buffer>,
        jobs: Vec<Job<'_>>,
        out: &mut Out,
    ) -> Result<ForIndexes, LakeError> {
        let (mut jobs, mut derived) = (jobs.into_iter(), Vec::new());
        let (mut group, mut found) = (file.next_row_group()?, ForIndexes::default());
        for columns in self.windows(sources) {
            let chunks = fetch(sources, &Vec::from_iter(columns.iter().map(|(id, _)| *id))).await?;
            let turn = self.turn().await;
            let window = Window {
                inputs: sources.iter().copied().zip(&chunks).collect(),
                part,
                decoded_bytes_max: self.bytes_max,
                indexing,
                runs,
            };
            let encoded = window.encode(jobs.by_ref().take(columns.len()), self.threads)?;
            drop(chunks);
            for ((id, _), encoded) in columns.iter().zip(encoded) {
                out.note(*id, &encoded);
                (found.segments).extend(encoded.segments.into_iter().map(|of| (*id, of)));
                found.of_runs.extend(encoded.of_runs.map(|of| (*id, of)));
                derived.extend(encoded.derived);
                for chunk in encoded.chunks {
                    chunk.append_to_row_group(&mut group)?;
                }
            }
            // Other writers must not wait for the upload.
            drop(turn);
            out.send().await?;
        }
        derived.sort_by_key(|column| column.place);
        out.derived.resize(derived.len(), Outcome::default());
        for column in derived {
            let (content, hash) = &mut out.derived[column.place];
            (*content, *hash) = (
                column.outcome.0.max(*content),
                chained(*hash, column.outcome.1),
            );
            if let Some(chunk) = column.chunk {
                chunk.append_to_row_group(&mut group)?;
            }
        }
        group.close()?;
        Ok(found)
    }

    async fn turn(&self) -> Turn {
        let turn = self.written.files().turns().next().await;
        watershed_supervision::fail_point!("lake::merge");
        turn
    }

    /// Columns beside each other whose bytes are in memory together.
    fn windows(&self, sources: &[&Source]) -> Vec<&[(i32, FieldRef)]> {
        let fields = self.to.fields();
        let (mut windows, mut from, mut bytes) = (Vec::new(), 0, 0);
        for (at, (id, _)) in fields.iter().enumerate() {
            let more: u64 = sources.iter().map(|source| source.column_bytes(*id)).sum();
            if at > from && bytes + more > self.bytes_max as u64 / 2 {
                windows.push(&fields[from..at]);
                (from, bytes) = (at, 0);
            }
            bytes += more;
        }
        windows.push(&fields[from..]);
        windows
    }
}

fn positions_of(inputs: &[(&Source, &Chunks)]) -> Result<Positions, LakeError> {
    let (ids, mut all) = (positions::COLUMNS.map(schema::id), Positions::default());
    let batch = Batch {
        from_row: 0,
        bytes: PIECE_BYTES,
        rows_max: 8_192,
    };
    for (source, chunks) in inputs {
        let (places, batches) = source.read(chunks, &ids, batch)?;
        if let [Some(shards), Some(seqs)] = places[..] {
            for rows in batches {
                let rows = rows?;
                all.add(rows.column(shards), rows.column(seqs))?;
            }
        }
    }
    Ok(all)
}

async fn fetch(sources: &[&Source], ids: &[i32]) -> Result<Vec<Chunks>, LakeError> {
    let requests = Vec::from_iter(sources.iter().map(|source| source.fetch(ids).boxed()));
    stream::iter(requests).buffered(FETCHES).try_collect().await
}

/// Where Parquet's writer puts its bytes until they are sent: in pieces, for a column takes tens of megabytes, and what grows
/// is copied to twice its length.
#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<Vec<u8>>>>);

const PIECE_BYTES: usize = 1 << 20;

impl Buffer {
    fn take(&self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.0.lock())
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut pieces = self.0.lock();
        if pieces.last().is_none_or(|piece| piece.len() == PIECE_BYTES) {
            pieces.push(Vec::with_capacity(PIECE_BYTES));
        }
        let piece = pieces.last_mut().expect("invariant: there is one");
        let taken = bytes.len().min(PIECE_BYTES - piece.len());
        piece.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The new file on its way into the store.
struct Out {
    buffer: Buffer,
    file: Box<dyn FileWrite>,
    bytes: u64,
    checksums: checksums::Writer,
    nans: HashMap<i32, u64>,
    derived: Vec<Outcome>,
    decoded_bytes_peak: usize,
}

impl Out {
    fn new(file: Box<dyn FileWrite>) -> Self {
        Self {
            buffer: Buffer::default(),
            file,
            bytes: 0,
            checksums: checksums::Writer::default(),
            nans: HashMap::new(),
            derived: Vec::new(),
            decoded_bytes_peak: 0,
        }
    }

    fn note(&mut self, id: i32, column: &Encoded) {
        if let Some(nans) = column.nans {
            *self.nans.entry(id).or_default() += nans;
        }
        self.decoded_bytes_peak = self.decoded_bytes_peak.max(column.decoded_bytes_peak);
    }

    async fn send(&mut self) -> Result<(), LakeError> {
        for piece in self.buffer.take() {
            self.bytes += piece.len() as u64;
            self.checksums.add(&piece);
            self.file.write(piece.into()).await?;
        }
        Ok(())
    }

    /// Closes the file. The tail that it returns has the Bloom filters, indexes and footer.
    async fn close(mut self) -> Result<((Bytes, u64), HashMap<i32, u64>, usize), LakeError> {
        let mut rest = self.buffer.take().concat();
        self.checksums.finish(&mut rest);
        let tail = (Bytes::from(rest), self.bytes);
        self.file.write(tail.0.clone()).await?;
        self.file.close().await?;
        Ok((tail, self.nans, self.decoded_bytes_peak))
    }
}
