//! The messages of PostgreSQL's own plugin, in version 1:
//! <https://www.postgresql.org/docs/current/protocol-logicalrep-message-formats.html>.

use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use crate::change::{Begin, Change, Field, Record, TextColumn};
use crate::connection::Connection;
use crate::replication::EPOCH_SECONDS;
use crate::{Lsn, PumpError};

pub(crate) const NAME: &str = "pgoutput";
/// The first release that sends logical messages.
pub(crate) const VERSION_MIN: u32 = 140_000;

/// A table as it was when the following changes were made.
struct Relation {
    schema: String,
    name: String,
    /// Whether the old row is sent whole.
    is_full: bool,
    /// Each with whether it is part of the replica identity.
    columns: Vec<(TextColumn, bool)>,
}

/// The state of one stream.
#[derive(Default)]
pub(crate) struct Decoder {
    relations: HashMap<u32, Relation>,
    /// The names of types, by id and modifier.
    kinds: HashMap<(u32, i32), String>,
}

/// The rest of a message.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    fn int(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn count(&mut self) -> Option<usize> {
        self.array().map(|bytes| u16::from_be_bytes(bytes).into())
    }

    fn name(&mut self) -> Option<&'a str> {
        let end = self.0.iter().position(|byte| *byte == 0)?;
        str::from_utf8(&self.0.split_off(..=end)?[..end]).ok()
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.int()?).ok()?;
        self.0.split_off(..length)
    }

    /// The fields of a row, each with whether it is part of the identity.
    fn row(&mut self, of: &'a Relation) -> Option<Vec<(Field<'a>, bool)>> {
        let mut fields = Vec::with_capacity(of.columns.len());
        self.count().filter(|count| *count == of.columns.len())?;
        for (column, is_identity) in &of.columns {
            let text = match self.byte()? {
                b'n' => None,
                b'u' => continue,
                b't' => Some(str::from_utf8(self.bytes()?).ok()?),
                _ => return None,
            };
            fields.push((column.field(text), *is_identity));
        }
        Some(fields)
    }
}

/// The name, the type and the identity flag of a column in a message.
type Described<'a> = (&'a str, (u32, i32), bool);

fn described(mut input: Input<'_>) -> Option<(u32, Relation, Vec<Described<'_>>)> {
    let oid = input.int()?;
    let relation = Relation {
        schema: input.name()?.to_owned(),
        name: input.name()?.to_owned(),
        is_full: input.byte()? == b'f',
        columns: Vec::new(),
    };
    let columns = (0..input.count()?).map(|_| {
        let (flags, name) = (input.byte()?, input.name()?);
        let kind = (input.int()?, input.int()?.cast_signed());
        Some((name, kind, flags & 1 == 1))
    });
    Some((oid, relation, columns.collect::<Option<_>>()?))
}

impl Decoder {
    /// Whether a message is for [`Self::describe`].
    pub(crate) fn is_description(message: &[u8]) -> bool {
        message.first() == Some(&b'R')
    }

    /// Notes the columns of a table. The message has only the ids of their types.
    pub(crate) async fn describe(
        &mut self,
        message: &[u8],
        sql: &mut Connection,
    ) -> Result<(), PumpError> {
        let invalid = || PumpError::Protocol("pgoutput has sent an invalid relation".to_owned());
        let (oid, mut relation, columns) = described(Input(&message[1..])).ok_or_else(invalid)?;
        for (name, kind, is_identity) in columns {
            if let Entry::Vacant(entry) = self.kinds.entry(kind) {
                let query = format!("SELECT to_json(format_type({}::oid, {}))", kind.0, kind.1);
                entry.insert(sql.value(&query).await?);
            }
            let column = TextColumn::new(name, &self.kinds[&kind], kind.0);
            relation.columns.push((column, is_identity));
        }
        self.relations.insert(oid, relation);
        Ok(())
    }

    /// Reads any other message, or says why it is none.
    pub(crate) fn read<'a>(&'a self, message: &'a [u8]) -> Result<Record<'a>, String> {
        let record = self.record(Input(message));
        record.ok_or_else(|| format!("it is no message of {NAME}"))
    }

    fn record<'a>(&'a self, mut input: Input<'a>) -> Option<Record<'a>> {
        Some(match input.byte()? {
            b'B' => Record::Begin(Begin {
                commit: Lsn(u64::from_be_bytes(input.array()?)),
                time_us: i64::from_be_bytes(input.array()?)
                    .checked_add(EPOCH_SECONDS.cast_signed() * 1_000_000)?,
                xid: input.int()?,
            }),
            b'C' => Record::Commit,
            action @ (b'I' | b'U' | b'D') => Record::Change(self.change(action, input)?),
            b'T' => {
                let (count, _options) = (input.int()?, input.byte()?);
                let tables = (0..count).map(|_| {
                    let table = self.relations.get(&input.int()?)?;
                    Some((Cow::from(&table.schema), Cow::from(&table.name)))
                });
                Record::Truncate(tables.collect::<Option<_>>()?)
            }
            b'M' => Record::Message {
                is_transactional: input.array::<9>()?[0] & 1 == 1,
                prefix: input.name().unwrap_or_default().into(),
                content: String::from_utf8_lossy(input.bytes().unwrap_or_default()),
            },
            _ => Record::Other,
        })
    }

    fn change<'a>(&'a self, action: u8, mut input: Input<'a>) -> Option<Change<'a>> {
        let relation = self.relations.get(&input.int()?)?;
        let identity = relation.columns.iter().filter(|it| it.1);
        // A parent that is published for its partitions may have no identity of its own.
        let has_identity = identity.clone().next().is_some();
        let of_identity = |(field, is_identity)| (is_identity || !has_identity).then_some(field);
        let (mut old, mut new) = (None, Vec::new());
        while let Some(kind) = input.byte() {
            let row = input.row(relation)?;
            match kind {
                b'N' => new = row,
                b'K' | b'O' => old = Some(row),
                _ => return None,
            }
        }
        // As wal2json does, an update that keeps its key has it in the old row too.
        let kept_key = || (action == b'U').then(|| new.iter().filter(|it| it.1).cloned().collect());
        let old: Vec<_> = old.or_else(kept_key).unwrap_or_default();
        let key = identity.filter(|_| !relation.is_full);
        Some(Change {
            action: action.into(),
            schema: Cow::from(&relation.schema),
            table: Cow::from(&relation.name),
            old: old.into_iter().filter_map(of_identity).collect(),
            new: new.into_iter().map(|(field, _)| field).collect(),
            key: key.map(|(column, _)| column.name.as_str()).collect(),
        })
    }
}

/// The options of `START_REPLICATION`.
pub(crate) fn options(publications: &[String]) -> Vec<(&'static str, String)> {
    let names = publications
        .iter()
        .map(|name| crate::publication::identifier(name));
    vec![
        ("proto_version", "1".to_owned()),
        ("messages", "true".to_owned()),
        ("publication_names", Vec::from_iter(names).join(",")),
    ]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn decoder() -> Decoder {
        let column = |name, oid, is_key| (TextColumn::new(name, "text", oid), is_key);
        let relation = Relation {
            schema: "public".to_owned(),
            name: "t".to_owned(),
            is_full: false,
            columns: vec![column("id", 23, true), column("note", 25, false)],
        };
        Decoder {
            relations: HashMap::from([(7, relation)]),
            kinds: HashMap::new(),
        }
    }

    proptest! {
        #![proptest_config(watershed_test_seed::properties(98, 512))]

        #[test]
        fn update_is_read_whole_and_its_damage_is_harmless(note in ".{0,8}", at in any::<prop::sample::Index>(), byte: u8) {
            let text = |text: &str| [&b"t"[..], &u32::try_from(text.len()).unwrap().to_be_bytes(), text.as_bytes()].concat();
            let mut message = [&b"U\0\0\0\x07N\0\x02"[..], &text("5"), &text(&note)].concat();
            let decoder = decoder();
            let Ok(Record::Change(change)) = decoder.read(&message) else { panic!("no change") };
            prop_assert_eq!(serde_json::from_str::<String>(&change.new[1].value).unwrap(), note);
            prop_assert_eq!((&change.old[..], &*change.old[0].value), (&change.new[..1], "5"));
            let at = at.index(message.len());
            prop_assert!(at == 5 || decoder.read(&message[..at]).is_err());
            message[at] = byte;
            drop(decoder.read(&message));
            described(Input(&message));
        }
    }
}
