//! The cells of a b-tree page, and their records: <https://sqlite.org/fileformat.html#b_tree_pages>.
//!
//! Any bytes may be given. What does not fit the format is left out.

const TABLE_LEAF: u8 = 13;
const INDEX_LEAF: u8 = 10;
const INDEX_INTERIOR: u8 = 2;
/// The most columns of one of our tables.
const COLUMNS_MAX: usize = 7;

/// A row, or the part of it that is in its page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cell<'a> {
    /// `None` in a table without row ids.
    pub(super) row_id: Option<u64>,
    pub(super) local: &'a [u8],
    /// The length of the whole record.
    pub(super) bytes: usize,
    /// The page with the next part of the record, or 0.
    pub(super) overflow: u32,
}

/// The value of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field<'a> {
    Null,
    Number(u64),
    /// A text or a blob, as far as it is in the given bytes.
    Bytes(&'a [u8]),
}

/// The number of cells that a page claims to have. Page 1, which has the schema, counts as empty.
pub(super) fn count(page: &[u8]) -> u16 {
    match *page {
        [
            TABLE_LEAF | INDEX_LEAF | INDEX_INTERIOR,
            _,
            _,
            high,
            low,
            ..,
        ] => {
            let fitting = u16::try_from(page.len() / 2).unwrap_or(u16::MAX);
            u16::from_be_bytes([high, low]).min(fitting)
        }
        _ => 0,
    }
}

pub(super) fn cell(page: &[u8], index: u16) -> Option<Cell<'_>> {
    let kind = *page.first()?;
    let (header_bytes, child_bytes) = if kind == INDEX_INTERIOR {
        (12, 4)
    } else {
        (8, 0)
    };
    let pointer = page.get(header_bytes + 2 * usize::from(index)..)?;
    let start = usize::from(u16::from_be_bytes(*pointer.first_chunk()?));
    let mut rest = page.get(start + child_bytes..)?;
    let bytes = usize::try_from(varint(&mut rest)?).ok()?;
    let row_id = match kind {
        TABLE_LEAF => Some(varint(&mut rest)?),
        _ => None,
    };
    let (local, rest) = rest.split_at_checked(local_bytes(page.len(), kind, bytes))?;
    let overflow = match local.len() < bytes {
        true => u32::from_be_bytes(*rest.first_chunk()?),
        false => 0,
    };
    Some(Cell {
        row_id,
        local,
        bytes,
        overflow,
    })
}

/// The part of a record that stays in its page.
fn local_bytes(page_bytes: usize, kind: u8, bytes: usize) -> usize {
    let share = |of_255: usize| (page_bytes - 12) * of_255 / 255 - 23;
    let (least, most) = match kind {
        TABLE_LEAF => (share(32), page_bytes - 35),
        _ => (share(32), share(64)),
    };
    if bytes <= most {
        return bytes;
    }
    let filling = least + (bytes - least) % (page_bytes - 4);
    if filling <= most { filling } else { least }
}

/// The columns of a record, of which the end may be missing.
pub(super) fn fields(record: &[u8]) -> Option<Vec<Field<'_>>> {
    let header_bytes = usize::try_from(varint(&mut &*record)?).ok()?;
    let (mut header, mut body) = record.split_at_checked(header_bytes)?;
    varint(&mut header)?;
    let mut fields = Vec::new();
    while !header.is_empty() && fields.len() <= COLUMNS_MAX {
        let serial_type = usize::try_from(varint(&mut header)?).ok()?;
        fields.push(match serial_type {
            0 => Field::Null,
            1..=6 => {
                let digits = body.split_off(..[1, 2, 3, 4, 6, 8][serial_type - 1])?;
                let sign = if digits[0] < 0x80 { 0 } else { u64::MAX };
                let shifted = |number: u64, byte: &u8| number << 8 | u64::from(*byte);
                Field::Number(digits.iter().fold(sign, shifted))
            }
            8 | 9 => Field::Number(u64::from(serial_type == 9)),
            12.. => Field::Bytes(body.split_off(..body.len().min((serial_type - 12) / 2))?),
            _ => return None,
        });
    }
    Some(fields)
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for _ in 0..8 {
        let byte = *bytes.split_off_first()?;
        number = number << 7 | u64::from(byte & 0x7f);
        if byte < 0x80 {
            return Some(number);
        }
    }
    Some(number << 8 | u64::from(*bytes.split_off_first()?))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(watershed_test_seed::properties(97, 256))]

        #[test]
        fn any_page_gives_cells_within_it(
            kind in prop::sample::select(vec![TABLE_LEAF, INDEX_LEAF, INDEX_INTERIOR]),
            mut page in prop::collection::vec(prop_oneof![0..2_u8, 0..16_u8, any::<u8>()], 512),
        ) {
            page[0] = kind;
            for cell in (0..count(&page)).filter_map(|index| cell(&page, index)) {
                prop_assert!(cell.local.len() <= cell.bytes.min(page.len()));
                prop_assert!(fields(cell.local).is_none_or(|all| all.len() <= COLUMNS_MAX + 1));
            }
        }
    }
}
