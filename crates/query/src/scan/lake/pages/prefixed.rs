//! Searches a Parquet page in the encoding `DELTA_BYTE_ARRAY` without building its strings.
//!
//! The page holds the length of the prefix that each value shares with the one before, the lengths
//! of the suffixes, and the suffixes. Both lists of lengths are `DELTA_BINARY_PACKED`.

use datafusion::parquet::basic::Encoding;
use datafusion::parquet::column::page::Page;

/// Above the pages that Parquet writers produce; it bounds the memory for a damaged one.
const PAGE_ROWS_MAX: usize = 1 << 20;

/// Buffers for the pages of one column.
#[derive(Default)]
pub(super) struct Search {
    prefixes: Vec<i32>,
    suffixes: Vec<i32>,
}

impl Search {
    /// The rows that equal one of the values, in order. `None` if only decoding the page can tell.
    pub(super) fn rows(
        &mut self,
        page: &Page,
        has_levels: bool,
        values: &[String],
    ) -> Option<Vec<usize>> {
        let Page::DataPage {
            buf,
            num_values,
            encoding: Encoding::DELTA_BYTE_ARRAY,
            def_level_encoding: Encoding::RLE,
            ..
        } = page
        else {
            return None;
        };
        let (mut input, rows) = (&buf[..], usize::try_from(*num_values).ok()?);
        if has_levels {
            let (length, rest) = input.split_first_chunk()?;
            input = rest.get(usize::try_from(u32::from_le_bytes(*length)).ok()?..)?;
        }
        lengths(&mut input, rows.min(PAGE_ROWS_MAX), &mut self.prefixes)?;
        lengths(&mut input, rows.min(PAGE_ROWS_MAX), &mut self.suffixes)?;
        if self.prefixes.len() != self.suffixes.len() {
            return None;
        }
        let mut found = Vec::new();
        for value in values {
            self.find(input, value.as_bytes(), &mut found)?;
        }
        found.sort_unstable();
        found.dedup();
        // NULLs are not stored, so with them a value's index is not its row.
        (found.is_empty() || self.prefixes.len() == rows).then_some(found)
    }

    fn find(&self, mut text: &[u8], value: &[u8], found: &mut Vec<usize>) -> Option<()> {
        // The length of the prefix that the current string shares with `value`.
        let mut shared = 0;
        for (index, (prefix, suffix)) in self.prefixes.iter().zip(&self.suffixes).enumerate() {
            let prefix = usize::try_from(*prefix).ok()?;
            let suffix = text.split_off(..usize::try_from(*suffix).ok()?)?;
            // A longer prefix keeps the byte in which the string before differed.
            if prefix <= shared {
                let pairs = suffix.iter().zip(&value[prefix..]);
                shared = prefix + pairs.take_while(|(a, b)| a == b).count();
                if shared == value.len() && prefix + suffix.len() == shared {
                    found.push(index);
                }
            }
        }
        Some(())
    }
}

/// Decodes a `DELTA_BINARY_PACKED` list whose differences take at most eight bits.
fn lengths(input: &mut &[u8], count_max: usize, out: &mut Vec<i32>) -> Option<()> {
    let mut size = || usize::try_from(varint(input)?).ok();
    let (block_values, miniblocks, count) = (size()?, size()?, size()?);
    let miniblock_values = block_values.checked_div(miniblocks)?;
    if count > count_max || !(8..=4096).contains(&miniblock_values) || miniblock_values % 8 != 0 {
        return None;
    }
    let mut last = zigzag(input)?;
    out.clear();
    out.push(last);
    while out.len() < count {
        let min_delta = zigzag(input)?;
        for width in input.split_off(..miniblocks)? {
            if out.len() >= count {
                break;
            }
            if *width > 8 {
                return None;
            }
            for _ in 0..miniblock_values / 8 {
                let mut bits = word(input);
                input.split_off(..usize::from(*width))?;
                out.extend([(); 8].map(|()| {
                    let delta = i32::from(bits.to_le_bytes()[0]) & ((1 << width) - 1);
                    bits >>= width;
                    last = last.wrapping_add(min_delta).wrapping_add(delta);
                    last
                }));
            }
        }
    }
    out.truncate(count);
    Some(())
}

/// The first eight bytes, padded with zeros.
fn word(input: &[u8]) -> u64 {
    u64::from_le_bytes(input.first_chunk().copied().unwrap_or_else(|| {
        let mut padded = [0; 8];
        padded[..input.len()].copy_from_slice(input);
        padded
    }))
}

fn varint(input: &mut &[u8]) -> Option<u64> {
    prost::encoding::decode_varint(input).ok()
}

fn zigzag(input: &mut &[u8]) -> Option<i32> {
    let number = varint(input)?;
    i32::try_from((number >> 1).cast_signed() ^ -(number & 1).cast_signed()).ok()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{RecordBatch, StringArray};
    use bytes::Bytes;
    use datafusion::parquet::arrow::ArrowWriter;
    use datafusion::parquet::file::properties::WriterProperties;
    use datafusion::parquet::file::reader::{FileReader as _, SerializedFileReader};
    use fastrand::Rng;

    use super::*;

    fn page(texts: &[Option<String>], is_nullable: bool) -> Page {
        let column = (
            "id",
            Arc::new(StringArray::from_iter(texts)) as _,
            is_nullable,
        );
        let batch = RecordBatch::try_from_iter_with_nullable([column]).unwrap();
        let settings = WriterProperties::builder()
            .set_dictionary_enabled(false)
            .set_encoding(Encoding::DELTA_BYTE_ARRAY);
        let mut writer =
            ArrowWriter::try_new(Vec::new(), batch.schema(), Some(settings.build())).unwrap();
        writer.write(&batch).unwrap();
        let file = SerializedFileReader::new(Bytes::from(writer.into_inner().unwrap())).unwrap();
        let pages = file.get_row_group(0).unwrap().get_column_page_reader(0);
        pages.unwrap().next().unwrap().unwrap()
    }

    fn text(random: &mut Rng) -> String {
        let length = random.choice([0, 1, 2, 3, 3, 4, 100]).unwrap();
        (0..length).map(|_| random.char('a'..='b')).collect()
    }

    #[test]
    fn search_agrees_with_a_comparison() {
        let (mut random, mut search, mut matches) = (Rng::with_seed(1), Search::default(), 0);
        for round in 0..600 {
            let has_nulls = round % 3 == 0;
            let rows = random.choice([1, 2, 33, 129, 130, 700]).unwrap();
            let row = |_| (!has_nulls || random.bool()).then(|| text(&mut random));
            let texts = Vec::from_iter((0..rows).map(row));
            let values = Vec::from_iter((0..random.u8(1..3)).map(|_| text(&mut random)));
            let is_match = |row: &usize| texts[*row].iter().any(|text| values.contains(text));
            let expected = Vec::from_iter((0..rows).filter(is_match));
            let is_nullable = has_nulls || random.bool();
            match search.rows(&page(&texts, is_nullable), is_nullable, &values) {
                Some(found) => {
                    assert_eq!(found, expected, "{values:?} in {texts:?}");
                    matches += found.len();
                }
                None => assert!(has_nulls, "{texts:?}"),
            }
        }
        assert!(matches > 1_000, "{matches}");
    }

    #[test]
    fn long_differences_are_left_to_the_decoder() {
        let texts = ["a", &"b".repeat(300), "a"].map(|text| Some(text.to_owned()));
        let found = Search::default().rows(&page(&texts, false), false, &["a".to_owned()]);
        assert_eq!(found, None);
    }

    #[test]
    fn damaged_pages_yield_no_row_outside_them() {
        let mut random = Rng::with_seed(1);
        let whole = page(
            &Vec::from_iter((0..200).map(|_| Some(text(&mut random)))),
            true,
        );
        for _ in 0..5_000 {
            let mut damaged = whole.clone();
            if let Page::DataPage { buf, .. } = &mut damaged {
                let mut bytes = buf.to_vec();
                bytes[random.usize(..400)] = random.u8(..);
                bytes.truncate(random.usize(..2 * bytes.len()));
                *buf = bytes.into();
            }
            let found = Search::default().rows(&damaged, true, &["ab".to_owned()]);
            assert!(found.into_iter().flatten().all(|row| row < 200));
        }
    }
}
