use super::*;
use crate::store::embedded::sled::tests::numbers;

type Model = BTreeMap<Vec<u8>, Value>;

/// Keys repeat, and are prefixes of each other. Their kinds are filtered by key, by attempt id, and not at all.
fn key(random: &mut impl FnMut() -> u64) -> Vec<u8> {
    let mut pick = |bound: u8| u8::try_from(random() % u64::from(bound)).unwrap();
    let mut key = vec![b"cAL"[usize::from(pick(3))]];
    for _ in 0..pick(5) {
        let len = [1, 1, 1, 200][usize::from(pick(4))];
        key.extend([pick(3)].repeat(len));
    }
    key
}

fn assert_same(index: &DiskIndex, model: &Model, random: &mut impl FnMut() -> u64) {
    assert_eq!(
        index.scan(&[], None, usize::MAX).unwrap(),
        Vec::from_iter(model.clone())
    );
    for rows_max in 0..20 {
        let (prefix, after) = (key(random), key(random));
        assert_eq!(index.get(&after).unwrap().as_ref(), model.get(&after));
        let prefix = &prefix[..prefix.len().min(1 + rows_max % 4)];
        for after in [None, Some(after.as_slice())] {
            let wanted = model
                .iter()
                .filter(|(key, _)| key.starts_with(prefix) && after < Some(key));
            let expected = wanted
                .take(rows_max)
                .map(|(key, value)| (key.clone(), value.clone()));
            assert_eq!(
                index.scan(prefix, after, rows_max).unwrap(),
                Vec::from_iter(expected)
            );
        }
    }
}

#[test]
fn it_behaves_like_an_ordered_map_through_checkpoints_merges_and_restarts() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), numbers(83));
    let config = SledConfig::of(dir.path().into());
    let (mut index, mut model) = (DiskIndex::open(&config, Check::SmallRuns).unwrap(), Model::new());
    let mut snapshots = Vec::new();
    for round in 1..=60 {
        index.freeze();
        for _ in 0..40 {
            let key = key(&mut random);
            let value = random().to_le_bytes();
            let value = value.get(..usize::from(value[0] % 12));
            index.set(&key, value);
            model.remove(&key);
            model.extend(value.map(|value| (key, Value::from_slice(value))));
        }
        assert_same(&index, &model, &mut random);
        if round % 7 == 0 {
            snapshots.push((index.snapshot(), model.clone()));
        }
        index.layers().write_frozen(2 * round).unwrap();
        if round % 10 == 0 {
            index.freeze();
            index.layers().write_frozen(2 * round + 1).unwrap();
            drop(index);
            index = DiskIndex::open(&config, Check::SmallRuns).unwrap();
            assert_eq!(index.layers().digest(), 2 * round + 1);
        }
    }
    let files = std::fs::read_dir(dir.path().join(INDEX)).unwrap().count();
    assert!(files < 15, "66 runs were merged into {files}");
    for (index, model) in snapshots.into_iter().chain([(index, model)]) {
        assert_same(&index, &model, &mut random);
    }
}

#[test]
fn a_filter_passes_its_keys_and_few_others() {
    let hash = |number: u32| hash_of_key(format!("c{number}").as_bytes()).unwrap();
    let mut filter = filter::Filter::with_capacity(10_000);
    (0..10_000).for_each(|number| filter.insert(hash(number)));
    assert!((0..10_000).all(|number| filter.may_contain(hash(number))));
    let passed = (10_000..20_000).filter(|number| filter.may_contain(hash(*number)));
    assert!(passed.count() < 100);
}
