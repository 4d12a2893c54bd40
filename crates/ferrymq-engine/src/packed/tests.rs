#![allow(clippy::arithmetic_side_effects, reason = "tests")]

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use ferrymq_types::Sequence;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Packed, SIZES, Sizes, copied};

type Triple = (Sequence, Sequence, Sequence);

fn compare_with_a_map(seed: u64, steps: u64) {
    let mut drawn = 0_u64;
    let mut random = || {
        drawn += 1;
        xxh3_64_with_seed(&drawn.to_le_bytes(), seed)
    };
    let mut map = Packed::<Sequence, Triple>::default();
    let mut model = BTreeMap::new();
    // Columns of every width, at both ends of the range of numbers.
    let shifts = [seed % 65, random() % 65, random() % 65].map(|n| u32::try_from(n).unwrap());
    for step in 0..steps {
        let [a, b, c] = shifts.map(|shift| random().unbounded_shr(shift));
        let outlier = if random() % 50 == 0 { random() } else { c };
        let value = [a, !b, outlier].map(Sequence::new).into();
        let key = Sequence::new(match (seed + random() % 2) % 5 {
            0 => step,
            1 => u64::MAX - step,
            2 => random() % 300,
            3 => random() % (step + 1),
            _ => random(),
        });
        let near = model.range(key..).next().or(model.first_key_value());
        let near = near.map_or(key, |(key, _)| *key);
        let is_filling = (step * 4 / steps).is_multiple_of(2);
        if random() % 10 < if is_filling { 8 } else { 1 } {
            map.insert(key, value);
            model.insert(key, value);
        } else {
            assert_eq!(map.remove(key), model.remove(&key), "seed {seed}");
            assert_eq!(map.remove(near), model.remove(&near), "seed {seed}");
        }
        let owned = |(key, value): (&Sequence, &Triple)| copied((*key, value));
        assert_eq!((map.len(), map.is_empty()), (model.len(), model.is_empty()));
        assert_eq!(map.first(), model.first_key_value().map(owned));
        for key in [key, near] {
            assert_eq!(map.get(key), model.get(&key).copied(), "seed {seed}");
            let last = model.range(..=key).next_back().map(owned);
            assert_eq!(map.last_before(key), last, "seed {seed}");
            for from in [Included(key), Excluded(key)] {
                let expected = model.range((from, Unbounded)).map(owned);
                assert!(map.range(from).take(4).eq(expected.take(4)), "seed {seed}");
            }
        }
        if step % (steps / 20) == 0 {
            assert!(map.iter().eq(model.iter().map(owned)), "seed {seed}");
        }
        if step == steps * 3 / 4 {
            assert!(map.pages.is_some(), "seed {seed} packs nothing");
            break;
        }
    }
    assert!(map.into_iter().eq(model), "seed {seed}");
}

#[test]
fn random_changes_agree_with_a_map() {
    for (sizes, seeds, steps) in [
        (Sizes::TINY, 0..65, 400),
        (Sizes { page: 16, tail: 20 }, 65..130, 800),
        (Sizes::NORMAL, 133..136, 16_000),
    ] {
        SIZES.set(sizes);
        seeds.for_each(|seed| compare_with_a_map(seed, steps));
    }
}

#[test]
fn a_small_map_has_no_pages_and_a_thinned_one_returns_memory() {
    SIZES.set(Sizes::NORMAL);
    let mut map = Packed::default();
    for n in 0..20_000 {
        assert!(n > 1024 || map.pages.is_none());
        map.insert(Sequence::new(n), Sequence::new(n.reverse_bits()));
    }
    let full = map.bytes();
    for n in (0..20_000).filter(|n| n % 16 != 0) {
        map.remove(Sequence::new(n));
    }
    assert!(map.bytes() < full / 4, "{} of {full}", map.bytes());
}

#[test]
fn unsorted_keys_with_repeats_become_a_set() {
    for (count, disorder) in (0..100_u64).flat_map(|n| [(n, 1), (n, 4), (n, 200)]) {
        let key = |n: u64| Sequence::new(n + xxh3_64_with_seed(&n.to_le_bytes(), count) % disorder);
        let model: BTreeMap<_, _> = (0..count).map(|n| (key(n), ())).collect();
        assert!(Packed::from_unsorted((0..count).map(key)).iter().eq(model));
    }
}
