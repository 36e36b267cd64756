//! Reads a table with iceberg's own reader, which shares no code with ours.

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use futures::TryStreamExt as _;
use iceberg::scan::TableScanBuilder;
use iceberg_arrow_ipc::writer::StreamWriter;

/// The rows of a scan. They come in an older Arrow, so they pass through its stream format.
pub async fn read(scan: TableScanBuilder<'_>) -> Vec<RecordBatch> {
    let scan = scan.build().expect("a scan");
    let (mut theirs, mut ours) = (scan.to_arrow().await.expect("reads"), Vec::new());
    while let Some(batch) = theirs.try_next().await.expect("reads") {
        let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema()).expect("a schema");
        writer.write(&batch).expect("encodes");
        let bytes = writer.into_inner().expect("encodes");
        let reader = StreamReader::try_new(&bytes[..], None).expect("a schema");
        ours.extend(reader.map(|batch| batch.expect("decodes")));
    }
    ours
}
