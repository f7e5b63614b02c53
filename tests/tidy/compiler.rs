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

/// Stands for RocksDB's file. It computes CRC32C bit by bit, and counts its calls.
#[cfg(target_arch = "x86_64")]
const PORTABLE_CHECKSUM: &str = r"
namespace rocksdb::crc32c {
int calls = 0;
uint32_t Extend(uint32_t crc, const char* data, size_t size) {
  calls++;
  crc = ~crc;
  for (size_t at = 0; at < size; at++) {
    crc ^= static_cast<uint8_t>(data[at]);
    for (int bit = 0; bit < 8; bit++) crc = (crc >> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return ~crc;
}
}";

#[cfg(target_arch = "x86_64")]
const COMPARISON: &str = r#"
#include <cstdio>
#include "util/coding.h"
namespace rocksdb::crc32c {
extern int calls;
uint32_t Extend(uint32_t, const char*, size_t);
uint32_t ExtendByTables(uint32_t, const char*, size_t);
}
using namespace rocksdb::crc32c;
int main() {
  printf("%x", Extend(0, "123456789", 9));
  printf(" %d", calls);
  char data[100];
  for (int at = 0; at < 100; at++) data[at] = at * 37;
  for (int from = 0; from < 9; from++)
    for (int size = 0; size < 90; size++)
      if (Extend(from, data + from, size) != ExtendByTables(from, data + from, size)) return 1;
}"#;

#[cfg(target_arch = "x86_64")]
#[test]
fn the_processor_computes_the_same_checksums_as_the_tables() {
    let folder = tempfile::tempdir().unwrap();
    let util = folder.path().join("rocksdb/util");
    fs::create_dir_all(&util).unwrap();
    let coding = "#include <cstdint>\n#include <cstring>\n\
        inline uint64_t DecodeFixed64(const char* data) { uint64_t it; memcpy(&it, data, 8); return it; }";
    fs::write(util.join("coding.h"), coding).unwrap();
    fs::write(util.join("crc32c.h"), "#define ROCKSDB_NAMESPACE rocksdb").unwrap();
    fs::write(util.join("crc32c.cc"), PORTABLE_CHECKSUM).unwrap();
    fs::write(folder.path().join("comparison.cc"), COMPARISON).unwrap();

    let compiled = Command::new(redlatch_tests::repository().join("deploy/compiler/grouping-c++"))
        .current_dir(&folder)
        .args(["-std=c++17", "-Irocksdb", "comparison.cc", "rocksdb/util/crc32c.cc"])
        .output()
        .unwrap();
    assert!(compiled.status.success(), "{compiled:?}");
    let compared = Command::new(folder.path().join("a.out")).output().unwrap();

    assert!(compared.status.success(), "{compared:?}");
    let calls_of_the_tables = u8::from(!is_x86_feature_detected!("sse4.2"));
    assert_eq!(String::from_utf8(compared.stdout).unwrap(), format!("e3069283 {calls_of_the_tables}"));
}
