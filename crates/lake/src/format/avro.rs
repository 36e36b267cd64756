//! Reads Avro records as values that borrow from the file.
//!
//! `apache_avro` allocates the name of every field of every record, and a manifest entry has hundreds of
//! small records. Only the types of manifests are known here; anything else is `None`.

use std::collections::BTreeMap;

use apache_avro::schema::RecordSchema;
use apache_avro::{Codec, Schema};

const MAGIC: &[u8] = b"Obj\x01";
pub(crate) const SYNC_BYTES: usize = 16;

pub(crate) enum Value<'a> {
    Null,
    Number(i64),
    Bytes(&'a [u8]),
    List(Vec<Self>),
    Record(&'a RecordSchema, Vec<Self>),
}

impl<'a> Value<'a> {
    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        let Self::Record(schema, values) = self else {
            return None;
        };
        values.get(schema.fields.iter().position(|field| field.name == name)?)
    }

    pub(crate) fn number<T: TryFrom<i64>>(&self) -> Option<T> {
        match self {
            Self::Number(number) => T::try_from(*number).ok(),
            _ => None,
        }
    }

    pub(crate) fn bytes(&self) -> Option<&'a [u8]> {
        match self {
            Self::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    pub(crate) fn text(&self) -> Option<&'a str> {
        str::from_utf8(self.bytes()?).ok()
    }

    /// The items of a list or the fields of a record.
    pub(crate) fn items(&self) -> &[Self] {
        match self {
            Self::List(items) | Self::Record(_, items) => items,
            _ => &[],
        }
    }
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn long(&mut self) -> Option<i64> {
        let (mut zigzag, mut shift) = (0u64, 0);
        loop {
            let byte = *self.0.split_off_first()?;
            zigzag |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
            shift += 7;
        }
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.long()?).ok()?;
        self.0.split_off(..length)
    }

    /// The items of an array or a map. Each must take a byte, so a damaged count ends soon.
    fn items<T>(&mut self, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        loop {
            let count = self.long()?;
            if count == 0 {
                return Some(items);
            }
            if count < 0 {
                let _block_bytes = self.long()?;
            }
            for _ in 0..count.unsigned_abs() {
                let before = self.0.len();
                items.push(item(self).filter(|_| self.0.len() < before)?);
            }
        }
    }

    fn value(&mut self, schema: &'a Schema) -> Option<Value<'a>> {
        Some(match schema {
            Schema::Null => Value::Null,
            Schema::Int | Schema::Long | Schema::Date => Value::Number(self.long()?),
            Schema::Bytes | Schema::String => Value::Bytes(self.bytes()?),
            Schema::Union(union) => {
                let variant = usize::try_from(self.long()?).ok()?;
                self.value(union.variants().get(variant)?)?
            }
            Schema::Array(array) => Value::List(self.items(|input| input.value(&array.items))?),
            Schema::Record(record) => {
                let mut values = Vec::with_capacity(record.fields.len());
                for field in &record.fields {
                    values.push(self.value(&field.schema)?);
                }
                Value::Record(record, values)
            }
            _ => return None,
        })
    }
}

/// The parts of a container file.
pub(crate) struct Container<'a> {
    header: BTreeMap<&'a [u8], &'a [u8]>,
    /// The number of records in each block, and its bytes.
    blocks: Vec<(i64, &'a [u8])>,
    /// The offsets of the sync markers: after the header, and after each block.
    pub(crate) markers: Vec<usize>,
}

impl<'a> Container<'a> {
    pub(crate) fn parse(content: &'a [u8]) -> Option<Self> {
        let mut file = Input(content.strip_prefix(MAGIC)?);
        let header = BTreeMap::from_iter(file.items(|input| input.bytes().zip(input.bytes()))?);
        let (mut blocks, mut markers) = (Vec::new(), vec![content.len() - file.0.len()]);
        let sync = file.0.split_off(..SYNC_BYTES)?;
        while !file.0.is_empty() {
            blocks.push((file.long()?, file.bytes()?));
            markers.push(content.len() - file.0.len());
            file.0 = file.0.strip_prefix(sync)?;
        }
        Some(Self {
            header,
            blocks,
            markers,
        })
    }

    /// A value of the header.
    pub(crate) fn text(&self, key: &str) -> Option<&'a str> {
        str::from_utf8(self.header.get(key.as_bytes())?).ok()
    }
}

/// Calls `each` with the records of a container file.
pub(crate) fn records(file: &[u8], mut each: impl FnMut(&Value<'_>) -> Option<()>) -> Option<()> {
    let file = Container::parse(file)?;
    let schema = Schema::parse_str(file.text("avro.schema")?).ok()?;
    let codec: Codec = file.text("avro.codec").unwrap_or("null").parse().ok()?;
    for (count, block) in file.blocks {
        let mut block = block.to_vec();
        codec.decompress(&mut block).ok()?;
        let mut block = Input(&block);
        for _ in 0..count {
            each(&block.value(&schema)?)?;
        }
        block.0.is_empty().then_some(())?;
    }
    Some(())
}
