//! Tells committed staged files from abandoned attempts by their rows.
//!
//! Names cannot tell: an attempt may be earlier or later, shorter or longer, and that of several shards
//! is named after one of them. But the committed files have every row once. So among rivals, the files
//! that share rows, this searches for some that do.

use std::collections::{BTreeMap, BTreeSet};

/// The choices that one search tries.
const STEPS_MAX: usize = 1 << 12;

/// For each row, the numbers of the files that have it.
pub(super) type Groups = BTreeSet<Vec<usize>>;

type GroupsOf<'a> = BTreeMap<usize, Vec<&'a [usize]>>;

/// Two sets of files to leave out, so that the others share no row. With the first, the rival with the lower
/// number stays. With the second, no row is left out, among all rivals for which that is possible.
pub(super) fn losers(groups: &Groups) -> [BTreeSet<usize>; 2] {
    let mut groups_of = GroupsOf::new();
    for group in groups {
        for file in group {
            groups_of.entry(*file).or_default().push(group);
        }
    }
    let (mut found, mut searched) = (BTreeSet::new(), BTreeSet::new());
    for group in groups {
        if !group.iter().any(|file| searched.contains(file)) {
            found.extend(search(group, &groups_of, &mut searched).unwrap_or_default());
        }
    }
    [BTreeSet::new(), found].map(|mut losers| {
        for (file, groups) in &groups_of {
            if !losers.contains(file) {
                losers.extend(groups.iter().copied().flatten().filter(|one| *one != file));
            }
        }
        losers
    })
}

/// Chooses a file for this group, and then for each group of a rival that this leaves out. Returns those rivals.
fn search<'a>(
    group: &'a [usize],
    groups_of: &GroupsOf<'a>,
    searched: &mut BTreeSet<usize>,
) -> Option<BTreeSet<usize>> {
    let choices = group.iter().rev();
    let mut tries = Vec::from_iter(choices.map(|file| (*file, BTreeSet::new(), BTreeSet::new())));
    for _ in 0..STEPS_MAX {
        let (file, mut losers, mut open) = tries.pop()?;
        for rival in groups_of[&file].iter().copied().flatten() {
            searched.insert(*rival);
            if *rival != file && losers.insert(*rival) {
                open.extend(groups_of[rival].iter().copied());
            }
        }
        open.retain(|group: &&[usize]| !group.contains(&file));
        let left =
            |group: &&'a [usize]| Vec::from_iter(group.iter().filter(|one| !losers.contains(*one)));
        let Some(choices) = open.iter().map(left).min_by_key(Vec::len) else {
            return Some(losers);
        };
        let choices = choices.into_iter().rev();
        tries.extend(choices.map(|file| (*file, losers.clone(), open.clone())));
    }
    None
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::super::row_set::Holders;
    use super::*;

    /// The files of attempts on up to three shards, of which every second is abandoned, and the number of committed rows.
    fn history(random: &mut Rng) -> (Vec<Vec<u64>>, u64) {
        let (mut files, mut next) = (Vec::new(), [0; 3]);
        let (shards, kinds) = (random.usize(1..=3), random.u64(1..4));
        for _ in 0..random.usize(1..14) {
            let (is_committed, mut rows) = (random.bool(), Vec::new());
            for (shard, next) in (0..).zip(&mut next[..shards]) {
                let end = *next + random.u64(..9) * u64::from(random.bool());
                rows.extend((*next..end).map(|seq| shard * 1_000 + seq));
                *next = if is_committed { end } else { *next };
            }
            for kind in 0..kinds {
                let part = rows.iter().filter(|row| *row % kinds == kind);
                files.extend((is_committed || random.bool()).then(|| part.copied().collect()));
            }
        }
        let is_archived = |row: &u64| row % 1_000 < next[usize::try_from(row / 1_000).unwrap()];
        files.retain(|rows: &Vec<u64>| rows.iter().all(is_archived));
        random.shuffle(&mut files);
        (files, next.iter().sum())
    }

    fn losers_of(files: &[Vec<u64>]) -> [BTreeSet<usize>; 2] {
        let mut holders = Holders::default();
        (files.iter().enumerate()).for_each(|(at, rows)| holders.add(at, rows));
        losers(&holders.groups())
    }

    #[test]
    fn every_row_stays_once_whatever_was_abandoned() {
        let (mut random, mut too_few) = (Rng::with_seed(1), 0);
        for _ in 0..2_000 {
            let (files, all) = history(&mut random);
            let [by_number, by_rows] = losers_of(&files).map(|losers| {
                let kept = (0..files.len()).filter(|at| !losers.contains(at));
                let rows = Vec::from_iter(kept.flat_map(|at| &files[at]));
                assert_eq!(BTreeSet::from_iter(&rows).len(), rows.len(), "{files:?}");
                rows.len() as u64
            });
            assert_eq!(by_rows, all, "{files:?}");
            too_few += usize::from(by_number < all);
        }
        assert!(too_few > 100, "the histories are too easy: {too_few}");
    }

    #[test]
    fn lower_number_stays_if_a_row_is_left_out_either_way() {
        let files = [vec![1, 2], vec![2, 3], vec![5], vec![5, 6]];
        assert_eq!(losers_of(&files), [[1, 3].into(), [1, 2].into()]);
    }
}
