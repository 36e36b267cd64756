//! Every version of every page in a database file and its write-ahead log.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::cell::Cell;
use crate::file::wal_of;
use crate::wal::{Frame, PAGE_SIZES, Wal, read_whole};

/// No entry and no snapshot is longer.
const RECORD_BYTES_MAX: usize = 256 << 20;

/// A version of a page. They are numbered: the database's pages first, then the frames.
pub(super) type Version = u64;

/// The frames from which the parts of a record are taken.
#[derive(Clone, Copy)]
pub(super) struct View {
    last_frame: u64,
    takes_unsound: bool,
}

pub(super) struct Pages {
    main: Option<File>,
    wal: Option<Wal>,
    page_bytes: usize,
    main_pages: u64,
    frames: Vec<Frame>,
    /// Indexes into `frames`, by page and frame number.
    by_page: BTreeMap<(u32, u64), usize>,
}

impl Pages {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let main = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            main => Some(main?),
        };
        let (wal, mut frames) = (Wal::open(&wal_of(path))?, Vec::new());
        if let Some(wal) = &wal {
            wal.frames(|frame| frames.push(frame))?;
        }
        let stated = || {
            let mut size = [0; 2];
            main.as_ref()?.read_exact_at(&mut size, 16).ok()?;
            Some(u16::from_be_bytes(size).into()).filter(|size| PAGE_SIZES.contains(size))
        };
        let page_bytes = wal.as_ref().map(Wal::page_bytes).or_else(stated);
        let page_bytes = page_bytes.unwrap_or(PAGE_SIZES[0]);
        let main_bytes = main.as_ref().map(File::metadata).transpose()?;
        let indexed = frames.iter().enumerate();
        Ok(Self {
            by_page: indexed
                .map(|(index, frame)| ((frame.page, frame.number), index))
                .collect(),
            main_pages: main_bytes.map_or(0, |main| main.len()) / page_bytes as u64,
            main,
            wal,
            page_bytes,
            frames,
        })
    }

    pub(super) fn versions(&self) -> std::ops::Range<Version> {
        0..self.main_pages + self.frames.len() as u64
    }

    fn frames_from(&self, version: Version) -> Option<&[Frame]> {
        let index = usize::try_from(version.checked_sub(self.main_pages)?).ok()?;
        self.frames.get(index..)
    }

    /// Whether no checksum speaks against it.
    pub(super) fn is_sound(&self, version: Version) -> bool {
        let frame = self.frames_from(version).and_then(<[Frame]>::first);
        frame.is_none_or(|frame| frame.is_sound)
    }

    /// `None` if the disk cannot read it.
    pub(super) fn read(&self, version: Version) -> Option<Vec<u8>> {
        let (file, offset) = match self.frames_from(version) {
            Some(frames) => (&self.wal.as_ref()?.file, frames.first()?.offset),
            None => (self.main.as_ref()?, version * self.page_bytes as u64),
        };
        let mut page = vec![0; self.page_bytes];
        read_whole(file, &mut page, offset).ok()?.then_some(page)
    }

    /// The views in which a record of this version may be whole: that of its own commit, the same
    /// without bad frames, whose page number may be the wrong part, and the newest.
    pub(super) fn views(&self, version: Version) -> [View; 3] {
        let commit = self.frames_from(version).map_or(0, |frames| {
            let commit = frames.iter().find(|one| one.is_commit && one.is_sound);
            commit.map_or(u64::MAX, |frame| frame.number)
        });
        [(commit, true), (commit, false), (u64::MAX, false)].map(|(last_frame, takes_unsound)| {
            View {
                last_frame,
                takes_unsound,
            }
        })
    }

    /// The whole record of a cell, with the parts in its overflow pages.
    pub(super) fn record(&self, cell: Cell<'_>, view: View) -> Option<Vec<u8>> {
        let stored = self.versions().end.saturating_mul(self.page_bytes as u64);
        if cell.bytes > RECORD_BYTES_MAX || cell.bytes as u64 > stored {
            return None;
        }
        let (mut record, mut next) = (cell.local.to_vec(), cell.overflow);
        while record.len() < cell.bytes {
            let page = self.read(self.version_of(next, view)?)?;
            let (link, content) = page.split_first_chunk()?;
            record.extend(&content[..content.len().min(cell.bytes - record.len())]);
            next = u32::from_be_bytes(*link);
        }
        Some(record)
    }

    fn version_of(&self, page: u32, view: View) -> Option<Version> {
        let frames = self.by_page.range((page, 0)..=(page, view.last_frame));
        let mut indexes = frames.rev().map(|(_, index)| *index);
        match indexes.find(|index| view.takes_unsound || self.frames[*index].is_sound) {
            Some(index) => Some(self.main_pages + index as u64),
            None => (u64::from(page).checked_sub(1)).filter(|at| *at < self.main_pages),
        }
    }
}
