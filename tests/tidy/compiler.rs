//! Tests `deploy/compiler/grouping-c++` on a small imitation of RocksDB's folder.

use std::fs;
use std::process::Command;

const FILES: usize = 70;

#[test]
fn the_groups_contain_each_file_once() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("rocksdb")).unwrap();
    let list: Vec<String> = (0..FILES).map(|it| format!("{it}.cc\n")).collect();
    fs::write(folder.path().join("rocksdb_lib_sources.txt"), list.concat()).unwrap();
    // The list does not have the last file.
    let files: Vec<String> = (0..=FILES).map(|it| format!("rocksdb/{it}.cc")).collect();
    for file in &files {
        fs::write(folder.path().join(file), format!("{file}\n")).unwrap();
    }
    let compiler = redlatch_tests::repository().join("deploy/compiler/grouping-c++");
    let preprocess = |file: &String| {
        let mut command = Command::new(&compiler);
        command.current_dir(&folder).args(["-E", "-P", file]);
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let mut groups: Vec<String> = files.iter().map(preprocess).collect();
    groups.retain(|it| !it.trim().is_empty());
    assert_eq!(groups.len(), 3, "{groups:?}");
    assert_eq!(groups.concat().lines().collect::<Vec<_>>(), files);
}
