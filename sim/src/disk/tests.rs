//! Compares the page cache and power losses with a simple model that keeps every version of a file.

use super::crash::{Losses, SECTOR, content_after_power_loss};
use super::page_cache::FileData;
use super::tree::Tree;
use crate::seed::Seed;
use crate::time::SimTime;
use broker_types::lean::LeanSet;
use bytes::Bytes;
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Op {
    Append(usize),
    /// At this fraction of the length, in 256ths.
    Write(u64, usize),
    /// To this fraction of the length, in 256ths.
    Truncate(u64),
    Sync,
    /// In milliseconds.
    Wait(u64),
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        6 => (1_usize..2_000).prop_map(Op::Append),
        1 => (4_000_usize..20_000).prop_map(Op::Append),
        2 => (0_u64..=256, 1_usize..1_500).prop_map(|(at, len)| Op::Write(at, len)),
        2 => (0_u64..=256).prop_map(Op::Truncate),
        2 => Just(Op::Sync),
        2 => (0_u64..20_000).prop_map(Op::Wait),
    ]
}

/// The model: all versions of the file, and which of them must survive.
struct Model {
    versions: Vec<Vec<u8>>,
    /// When the kernel writes back each version.
    due: Vec<SimTime>,
    synced: usize,
}

impl Model {
    fn now_is(&self) -> &Vec<u8> {
        self.versions.last().unwrap()
    }

    fn change(&mut self, due: SimTime, change: impl FnOnce(&mut Vec<u8>)) {
        let mut next = self.now_is().clone();
        change(&mut next);
        self.versions.push(next);
        self.due.push(due);
    }

    /// The first version whose length may remain. Lengths are journaled in order.
    fn oldest_length(&self, now: SimTime) -> usize {
        let written_back = self.due.iter().rposition(|due| *due <= now).unwrap_or(0);
        self.synced.max(written_back)
    }

    /// The first version of a sector that may remain: the last one that was synced, or that changed the sector and was
    /// written back.
    fn oldest_content(&self, sector: u64, now: SimTime) -> usize {
        let changed = |version: usize| {
            let [before, after] = [version - 1, version].map(|v| sector_of(&self.versions[v], sector, SECTOR as usize));
            self.due[version] <= now && before != after
        };
        let written_back = (1..self.versions.len()).rev().find(|version| changed(*version)).unwrap_or(0);
        self.synced.max(written_back)
    }
}

/// A sector of a version, truncated to the remaining length of the file and padded with zeros.
fn sector_of(version: &[u8], sector: u64, len: usize) -> Vec<u8> {
    let from = (sector * SECTOR) as usize;
    let mut bytes = version.get(from..).map_or(Vec::new(), |rest| rest[..rest.len().min(len)].to_vec());
    bytes.resize(len, 0);
    bytes
}

fn play(ops: &[Op], seed: u64) -> (FileData, Model, SimTime) {
    let mut rng = Seed(seed).stream("due");
    let mut file = FileData::empty();
    let mut model = Model { versions: vec![Vec::new()], due: vec![SimTime(0)], synced: 0 };
    let mut now = SimTime::from_secs(1);
    for (index, op) in ops.iter().enumerate() {
        let due = now + crate::seed::DurationRange::millis(1_000, 30_000).draw(&mut rng);
        let fill = |len: usize| -> Vec<u8> { (0..len).map(|at| 1 + ((index * 37 + at) % 250) as u8).collect() };
        let len = model.now_is().len() as u64;
        match *op {
            Op::Append(size) => {
                file.append(Bytes::from(fill(size)), due);
                model.change(due, |bytes| bytes.extend(fill(size)));
            }
            Op::Write(share, size) => {
                let at = len * share / 256;
                file.write(at, Bytes::from(fill(size)), due);
                model.change(due, |bytes| {
                    bytes.resize(bytes.len().max(at as usize + size), 0);
                    bytes[at as usize..at as usize + size].copy_from_slice(&fill(size));
                });
            }
            Op::Truncate(share) if share < 256 && len > 0 => {
                file.set_len(len * share / 256, due);
                model.change(due, |bytes| bytes.truncate((len * share / 256) as usize));
            }
            Op::Truncate(_) => {}
            Op::Sync => {
                file.synced(file.next_write());
                model.synced = model.versions.len() - 1;
            }
            Op::Wait(ms) => now = now + std::time::Duration::from_millis(ms),
        }
        file.settle_due(now);
        assert_eq!(&file.cache.read(0, usize::MAX)[..], &model.now_is()[..], "what readers see after {op:?}");
    }
    (file, model, now)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(600))]

    #[test]
    fn a_power_loss_leaves_in_each_sector_what_was_there_at_some_moment_since_the_last_sync(
        ops in proptest::collection::vec(op(), 1..30), seed in any::<u64>(),
    ) {
        let (mut file, model, now) = play(&ops, seed);
        let mut losses = Losses::default();
        let left = content_after_power_loss(&mut file, now, false, &mut Seed(seed).stream("power"), &mut losses).read(0, usize::MAX);

        let allowed = &model.versions[model.oldest_length(now)..];
        prop_assert!(allowed.iter().any(|version| version.len() == left.len()), "no version has {} bytes", left.len());
        for (sector, bytes) in left.chunks(SECTOR as usize).enumerate() {
            let allowed = &model.versions[model.oldest_content(sector as u64, now)..];
            let known = allowed.iter().any(|version| sector_of(version, sector as u64, bytes.len()) == bytes);
            prop_assert!(known, "sector {sector} holds what it never held since it was last made durable");
        }
    }

    #[test]
    fn what_is_synced_survives_whole(ops in proptest::collection::vec(op(), 1..30), seed in any::<u64>()) {
        let (mut file, model, now) = play(&ops, seed);
        file.synced(file.next_write());
        let left = content_after_power_loss(&mut file, now, false, &mut Seed(seed).stream("power"), &mut Losses::default());
        prop_assert_eq!(&left.read(0, usize::MAX)[..], &model.now_is()[..]);
    }

    #[test]
    fn after_thirty_seconds_everything_survives(ops in proptest::collection::vec(op(), 1..30), seed in any::<u64>()) {
        let (mut file, model, now) = play(&ops, seed);
        let later = now + std::time::Duration::from_secs(30);
        let left = content_after_power_loss(&mut file, later, false, &mut Seed(seed).stream("power"), &mut Losses::default());
        prop_assert_eq!(&left.read(0, usize::MAX)[..], &model.now_is()[..]);
    }
}

#[test]
fn every_fate_of_an_unsynced_write_occurs() {
    let mut seen = LeanSet::new();
    for seed in 0..200 {
        let mut file = FileData::empty();
        file.append(Bytes::from(vec![1; 2048]), SimTime::from_secs(30));
        file.append(Bytes::from(vec![2; 2048]), SimTime::from_secs(30));
        let mut rng = Seed(seed).stream("power");
        let left = content_after_power_loss(&mut file, SimTime(0), false, &mut rng, &mut Losses::default())
            .read(0, usize::MAX);
        let has = |byte, range: std::ops::Range<usize>| {
            left.get(range).map(|bytes| bytes.iter().filter(|b| **b == byte).count())
        };
        seen.insert(match (has(1, 0..2048), has(2, 2048..4096)) {
            (Some(2048), Some(2048)) => "both kept",
            (Some(0), Some(2048)) => "the first dropped, the second kept: zeros between",
            (Some(1..2048), _) => "the first torn",
            (None, _) => "the length not journaled",
            _ => "other",
        });
    }
    assert_eq!(seen.len(), 5, "{seen:?}");
}

#[test]
fn what_a_failed_sync_has_marked_clean_never_becomes_durable() {
    let mut file = FileData::empty();
    file.append(Bytes::from_static(b"safe"), SimTime::from_secs(30));
    file.synced(file.next_write());
    file.append(Bytes::from_static(b"lost"), SimTime::from_secs(30));
    assert_eq!(file.sync_failed(file.next_write()), 4);
    file.append(Bytes::from_static(b"more"), SimTime::from_secs(30));
    assert_eq!(file.cache.read(0, 99), "safelostmore", "readers see it until the power goes");
    file.synced(file.next_write());
    let mut rng = Seed(1).stream("power");
    let left = content_after_power_loss(&mut file, SimTime::from_secs(60), false, &mut rng, &mut Losses::default());
    assert_eq!(left.read(0, 99), &b"safe\0\0\0\0more"[..], "a later sync succeeds, but does not bring it back");
}

#[test]
fn synced_data_ends_at_the_first_byte_that_a_power_loss_would_change() {
    let mut file = FileData::empty();
    let later = SimTime::from_secs(30);
    file.append(Bytes::from_static(b"safe"), later);
    assert_eq!(file.synced_from(0, SimTime(0)), "");
    file.synced(file.next_write());
    file.append(Bytes::from_static(b"new"), later);
    assert_eq!(file.synced_from(2, SimTime(0)), "fe");
    assert_eq!(file.synced_from(0, later), "safenew", "the kernel has written it back");
    // Other bytes in the place of old ones.
    file.set_len(3, later);
    file.append(Bytes::from_static(b"t"), later);
    assert_eq!(file.synced_from(0, SimTime(0)), "saf");
    file.synced(file.next_write());
    assert_eq!(file.synced_from(0, SimTime(0)), "saft");
}

#[test]
fn an_append_only_file_is_not_kept_twice() {
    let mut file = FileData::empty();
    for n in 0..1_000_u64 {
        file.append(Bytes::from(vec![7; 100]), SimTime(n));
        file.settle_due(SimTime(n));
    }
    assert_eq!((file.durable_len(), file.dirty.len()), (100_000, 0));
}

proptest! {
    #[test]
    fn the_used_space_is_that_of_the_files_with_names(steps in prop::collection::vec((0..9, 0..5_usize, 0..5_usize), 1..80)) {
        let paths = ["/a", "/b", "/d/a", "/d/b", "/d"].map(std::path::Path::new);
        let (mut tree, mut files, mut rng) = (Tree::new(), Vec::new(), Seed(1).stream("disk"));
        let due = SimTime::from_secs(1);
        for (step, a, b) in steps {
            tree.create_dir_all(paths[4], due).unwrap();
            let [one, other] = [a, b].map(|at| tree.parent_and_name(paths[at]).unwrap());
            match step {
                0..3 if tree.find(paths[a]).is_err() => files.push(tree.create_file(one, due).unwrap()),
                3 if a < 4 => drop(tree.rename(one, other, due)),
                4 => drop(tree.remove(one, due)),
                5 => _ = tree.power_loss(SimTime(0), false, &mut rng),
                _ => _ = files.iter().rev().nth(a).map(|file| tree.change_file(*file, |data| data.set_len(b as u64, due))),
            }
            let used: u64 = tree.files().iter().map(|(_, file)| tree.file(*file).unwrap().data.cache.len()).sum();
            prop_assert_eq!(tree.used, used);
        }
    }
}

#[test]
fn ordered_appends_leave_a_prefix_that_ends_at_a_write_or_at_a_page() {
    let mut lengths = LeanSet::new();
    for seed in 0..200 {
        let mut file = FileData::empty();
        (1..=3).for_each(|byte| file.append(Bytes::from(vec![byte; 3000]), SimTime::from_secs(30)));
        let (whole, mut rng) = (file.cache.read(0, usize::MAX), Seed(seed).stream("power"));
        let left =
            content_after_power_loss(&mut file, SimTime(0), true, &mut rng, &mut Losses::default()).read(0, usize::MAX);
        assert!(whole.starts_with(&left), "seed {seed}");
        lengths.insert(left.len());
    }
    assert_eq!(Vec::from_iter(lengths), [0, 3000, 4096, 6000, 8192, 9000]);
}
