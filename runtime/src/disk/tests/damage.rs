//! Damage to the files of a stopped node, and the migration of format 1.

use std::fs;

use seedlog::log::decode_offset;

use super::*;

/// Writes three segments of seven records, and stops as a broker does or as a crash does.
fn stopped(is_clean: bool) -> Bench {
    let mut bench = Bench::new();
    (0..21).for_each(|_| bench.append(&[99]));
    let mut out = Effects::new();
    bench.log.checkpoint(&mut out);
    bench.log.flush(&mut out);
    if is_clean {
        out.push(Effect::Save { file: FileKey::CleanShutdown, value: "1".into() });
    }
    bench.execute(&mut out);
    drop(bench.files.take());
    bench
}

fn start(bench: &Bench) -> Survived {
    Files::open(&bench.directory.0).unwrap().recover(&bench.mailbox).unwrap()
}

/// Removes batches from the end of a segment, or the files with these endings.
fn damage(bench: &Bench, base: i64, cut: u64, removed: &[&str]) {
    let path = |suffix: &str| bench.directory.log().join(format!("{base:020}.{suffix}"));
    let file = fs::File::options().write(true).open(path("log")).unwrap();
    file.set_len(file.metadata().unwrap().len() / 7 * (7 - cut)).unwrap();
    removed.iter().for_each(|suffix| fs::remove_file(path(suffix)).unwrap());
}

#[test]
fn missing_flushed_bytes_mark_the_log_as_incomplete() {
    // Each row has the kind of shutdown, the damage, and the mark with the offset of its gap.
    let table: [(bool, i64, u64, &[&str], _); 9] = [
        (true, 14, 0, &[], None),
        (false, 14, 0, &["batches"], None),
        (false, 14, 2, &[], Some(Some(19))),
        (false, 7, 1, &[], Some(Some(13))),
        (false, 14, 0, &["log"], Some(Some(14))),
        (true, 14, 2, &["batches"], Some(Some(19))),
        (true, 14, 0, &["batches", "log"], Some(Some(14))),
        (true, 7, 0, &["batches", "log"], Some(Some(7))),
        (true, 0, 0, &["batches", "log"], Some(Some(0))),
    ];
    for (is_clean, base, cut, removed, expected) in table {
        let bench = stopped(is_clean);
        damage(&bench, base, cut, removed);
        for attempt in ["first", "second"] {
            let marker = start(&bench).file(FileKey::Incomplete(LOG)).cloned();
            let gap = marker.map(|marker| decode_offset(&marker).map(|gap| gap.0));
            assert_eq!(gap, expected, "{attempt} start after {is_clean} {base} {cut} {removed:?}");
            let _ = fs::remove_file(bench.directory.0.join(".kafka_cleanshutdown"));
        }
    }
}

#[test]
fn a_corrupt_checkpoint_file_makes_the_start_unclean() {
    let bench = stopped(true);
    let file = fs::File::options().write(true).open(bench.directory.0.join("checkpoints")).unwrap();
    file.set_len(file.metadata().unwrap().len() - 1).unwrap();
    let disk_state = start(&bench);
    assert_eq!(disk_state.file(FileKey::CleanShutdown), None);
    assert_eq!(recover(&disk_state).0.end_offset(), Offset(21));
}

#[test]
fn a_new_log_does_not_inherit_the_checkpoints_of_its_name() {
    let mut bench = stopped(true);
    let checkpoints = fs::read(bench.directory.0.join("checkpoints")).unwrap();
    bench.restart();
    let mut out = Effects::new();
    out.push(Effect::Remove { log: LOG });
    Log::create(LOG, name(), config(), &mut out);
    bench.execute(&mut out);
    drop(bench.files.take());
    // A crash came before the worker removed them.
    fs::write(bench.directory.0.join("checkpoints"), checkpoints).unwrap();
    assert_eq!(start(&bench).file(FileKey::Producers(LOG)), None);
}

#[test]
fn format_1_is_migrated_with_its_checkpoints() {
    let bench = stopped(true);
    let before = start(&bench);
    let root = &bench.directory.0;
    let log = bench.directory.log();
    let names = ["leader-epochs", "producers", "log-start"];
    for (name, file) in names.into_iter().zip(FileKey::of_log(LOG)) {
        fs::write(log.join(name), before.file(file).unwrap()).unwrap();
    }
    let identity = fs::read_to_string(log.join("partition.metadata")).unwrap();
    let identity: String = identity.split_inclusive('\n').take(2).collect();
    fs::write(log.join("partition.metadata"), identity).unwrap();
    fs::remove_file(root.join("checkpoints")).unwrap();
    fs::write(root.join("format"), "1\n").unwrap();
    assert_eq!([start(&bench), start(&bench)], [before.clone(), before]);
    assert_eq!(fs::read_to_string(root.join("format")).unwrap(), "2\n");
    assert!(!names.iter().any(|name| log.join(name).exists()));
}

#[test]
fn a_flush_syncs_the_directory_if_it_covers_a_new_segment() {
    let directory = Directory::new();
    fs::create_dir(&directory.0).unwrap();
    let mut log = crate::disk::log::LogFiles::new(name(), 1, directory.0.clone());
    let mut syncs = |base, rolls| {
        let mut batch = Builder::new();
        batch.append(Timestamp(900), None, None);
        if rolls {
            log.roll();
        }
        log.append(Offset(base), &batch.build()).unwrap();
        log.dirty().len()
    };
    assert_eq!([syncs(0, false), syncs(1, false), syncs(2, true), syncs(3, false)], [2, 1, 2, 1]);
}

#[test]
fn every_legal_name_can_be_created_recovered_and_removed() {
    let long = "t".repeat(249);
    let id = Uuid([1; 4]);
    for (topic, partition) in
        [(&*long, 0), (&long, i32::MAX), ("__cluster_metadata", 0), ("a-delete", 1)]
    {
        let name =
            LogName::Partition { topic: topic.into(), id: PartitionId { topic: id, partition } };
        let directory = Directory::new();
        let (mailbox, _inbox) = mpsc::unbounded_channel();
        let mut files = Files::open(&directory.0).unwrap();
        files.recover(&mailbox).unwrap();
        for (log, name) in [(LogId(0), LogName::Metadata), (LOG, name.clone())] {
            assert_eq!(files.execute(Effect::Create { log, name: Arc::new(name) }), Ok(None));
        }
        assert_eq!(*files.recover(&mailbox).unwrap().logs[1].name, name);
        assert_eq!(files.execute(Effect::Remove { log: LOG }), Ok(None));
        assert_eq!(files.recover(&mailbox).unwrap().logs.len(), 1);
    }
}
