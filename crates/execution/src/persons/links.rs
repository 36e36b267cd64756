//! The owner of each anonymous id of one tenant.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use arrow::array::{AsArray as _, StringArray};
use datafusion::common::{HashMap, Result};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use watershed_schema::Placeholders;

use crate::packs::{Key, Pack, Who};

/// The most bytes of one tenant's links: positions have 32 bits.
pub(crate) const BYTES_MAX: usize = 3 << 30;
/// A longer id links nothing, because each link holds the id of its user.
pub const ID_BYTES_MAX: usize = 512;
/// The links that are sent to another node at once.
const CHUNK_LINKS: usize = 8_192;

/// Maps anonymous ids to users. An anonymous id is held as its key.
pub struct Links {
    owners: HashMap<Key, Owner>,
    /// The ids of the users, one after another.
    users: String,
    placeholders: Placeholders,
    /// The bytes of all links of the node, and the part of them that is for these.
    total_bytes: Arc<AtomicUsize>,
    counted_bytes: usize,
}

/// The earliest link of an anonymous id.
#[derive(Clone, Copy)]
struct Owner {
    /// As bytes, so that an entry needs no padding.
    at_us: [u8; 8],
    start: u32,
    end: u32,
}

impl Owner {
    fn user<'a>(&self, users: &'a str) -> &'a str {
        &users[self.start as usize..self.end as usize]
    }

    fn precedes(&self, users: &str, at_us: i64, user: &str) -> bool {
        let order = i64::from_le_bytes(self.at_us).cmp(&at_us);
        order.then_with(|| self.user(users).cmp(user)).is_le()
    }
}

impl Links {
    pub fn new(placeholders: Placeholders, total_bytes: Arc<AtomicUsize>) -> Self {
        Self {
            owners: HashMap::default(),
            users: String::new(),
            placeholders,
            total_bytes,
            counted_bytes: 0,
        }
    }

    pub fn placeholders(&self) -> &Placeholders {
        &self.placeholders
    }

    /// Adds a link, unless an earlier one is known. Returns whether it did. The links are copied only
    /// then, and only if a query holds them.
    pub fn learn(links: &mut Arc<Self>, anonymous: &str, user: &str, at_us: i64) -> bool {
        anonymous.len() <= ID_BYTES_MAX
            && !links.placeholders.contains(anonymous)
            && Self::learn_key(links, Key::of(anonymous), user, at_us)
    }

    /// The same for the anonymous ids of a pack that are in these parts. Its kinds are the users.
    pub fn learn_pack(
        links: &mut Arc<Self>,
        pack: &Pack<'_>,
        parts: &Range<usize>,
    ) -> Result<bool> {
        let (kinds, mut has_changed) = (pack.kinds()?, false);
        let users = kinds[0].as_string::<i32>();
        for (head, events) in pack.runs() {
            if head.who == Who::Device && parts.contains(&head.key.part()) {
                for at in 0..head.events {
                    let link = pack.format.read(&events[at * pack.format.event_bytes..]);
                    let user = users.value(link.kind as usize);
                    has_changed |= Self::learn_key(links, head.key, user, link.at_us);
                }
            }
        }
        Ok(has_changed)
    }

    fn learn_key(links: &mut Arc<Self>, anonymous: Key, user: &str, at_us: i64) -> bool {
        let known = links.owners.get(&anonymous);
        let is_new = known.is_none_or(|known| !known.precedes(&links.users, at_us, user))
            && user.len() <= ID_BYTES_MAX
            && !links.placeholders.contains(user);
        if is_new {
            Arc::make_mut(links).add(anonymous, user, at_us);
        }
        is_new
    }

    fn add(&mut self, anonymous: Key, user: &str, at_us: i64) {
        let (users, at_us) = (&mut self.users, at_us.to_le_bytes());
        if let Some(known) = self.owners.get_mut(&anonymous)
            && known.user(users) == user
        {
            known.at_us = at_us;
            return;
        }
        let position = |bytes| u32::try_from(bytes).expect("invariant: links are below BYTES_MAX");
        let start = position(users.len());
        if users.capacity() - users.len() < user.len() {
            users.reserve_exact(user.len() + users.len() / 4);
        }
        users.push_str(user);
        let end = position(users.len());
        self.owners.insert(anonymous, Owner { at_us, start, end });
    }

    /// The person of an anonymous id.
    #[inline]
    pub(crate) fn person(&self, anonymous: Key) -> Key {
        let owner = self.owners.get(&anonymous);
        owner.map_or(anonymous, |owner| Key::of(owner.user(&self.users)))
    }

    /// The same for many. In short loops, their cache misses overlap.
    pub(crate) fn replace(&self, anonymous: &mut [Key]) {
        let owned = |(at, key): (usize, &Key)| Some((at, *self.owners.get(key)?));
        for (at, owner) in Vec::from_iter(anonymous.iter().enumerate().filter_map(owned)) {
            anonymous[at] = Key::of(owner.user(&self.users));
        }
    }

    /// The person of each row.
    pub fn persons<'a>(
        &'a self,
        users: &'a StringArray,
        devices: &'a StringArray,
    ) -> Vec<Option<&'a str>> {
        let real = |id| self.placeholders.real(id);
        let (mut persons, mut wanted) = (Vec::from_iter(users.iter().map(real)), Vec::new());
        for (row, device) in devices.iter().enumerate() {
            if persons[row].is_none() {
                persons[row] = real(device);
                wanted.extend(persons[row].map(|device| (row, Key::of(device))));
            }
        }
        // In short loops of their own, the cache misses of several rows overlap.
        let found = |(row, key): &(usize, Key)| Some((*row, *self.owners.get(key)?));
        for (row, owner) in Vec::from_iter(wanted.iter().filter_map(found)) {
            persons[row] = Some(owner.user(&self.users));
        }
        persons
    }

    /// Writes the links for another node, which then resolves every id as this one does.
    pub async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        for number in [self.owners.len() as u64, self.users.len() as u64] {
            to.write_u64(number).await?;
        }
        to.write_all(self.users.as_bytes()).await?;
        let (mut owners, mut chunk) = (self.owners.iter(), Vec::new());
        while owners.len() > 0 {
            chunk.clear();
            for (key, Owner { at_us, start, end }) in owners.by_ref().take(CHUNK_LINKS) {
                for field in [&key.0[..], at_us, &start.to_le_bytes(), &end.to_le_bytes()] {
                    chunk.extend_from_slice(field);
                }
            }
            to.write_all(&chunk).await?;
        }
        to.flush().await
    }

    /// Reads what [`Self::write`] has written. The caller accounts for the memory.
    pub async fn read(
        from: &mut (impl AsyncRead + Unpin),
        placeholders: Placeholders,
    ) -> io::Result<Self> {
        let mut links = Self::new(placeholders, Arc::default());
        let size = |number| usize::try_from(number).map_err(io::Error::other);
        let count = size(from.read_u64().await?)?;
        let mut users = vec![0; size(from.read_u64().await?)?];
        from.read_exact(&mut users).await?;
        links.users = String::from_utf8(users).map_err(io::Error::other)?;
        links.owners.reserve(count);
        let mut chunk = Vec::new();
        for first in (0..count).step_by(CHUNK_LINKS) {
            chunk.resize(
                CHUNK_LINKS.min(count - first),
                [0; size_of::<(Key, Owner)>()],
            );
            from.read_exact(chunk.as_flattened_mut()).await?;
            for link in &chunk {
                let [start, end] = [20, 24]
                    .map(|field| u32::from_le_bytes(std::array::from_fn(|at| link[field + at])));
                let (key, at_us) = (
                    std::array::from_fn(|at| link[at]),
                    std::array::from_fn(|at| link[12 + at]),
                );
                links.owners.insert(Key(key), Owner { at_us, start, end });
            }
            tokio::task::yield_now().await;
        }
        Ok(links)
    }

    pub fn bytes(&self) -> usize {
        let slots = self.owners.capacity() * 8 / 7;
        slots * (size_of::<(Key, Owner)>() + 1) + self.users.capacity()
    }

    /// Brings the node's total up to date.
    pub(crate) fn count_bytes(&mut self) {
        let bytes = self.bytes();
        self.total_bytes.fetch_add(bytes, Relaxed);
        self.total_bytes.fetch_sub(self.counted_bytes, Relaxed);
        self.counted_bytes = bytes;
    }
}

impl Clone for Links {
    fn clone(&self) -> Self {
        Self {
            owners: self.owners.clone(),
            users: self.users.clone(),
            placeholders: self.placeholders.clone(),
            total_bytes: Arc::clone(&self.total_bytes),
            counted_bytes: 0,
        }
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.total_bytes.fetch_sub(self.counted_bytes, Relaxed);
    }
}

impl std::fmt::Debug for Links {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Links")
    }
}
