// RocksDB's checksums, with the processor's CRC32C instruction where it exists. grouping-c++ compiles this file in
// place of RocksDB's own.
//
// On x86, RocksDB chooses when it is compiled. A package must also run on processors without the instruction, so this
// file chooses at run time. Both ways give the same checksums.

#if !defined(__x86_64__) || defined(__SSE4_2__)
#include "rocksdb/util/crc32c.cc"
#else

#include <nmmintrin.h>

#include "util/coding.h"
#include "util/crc32c.h"

#define Extend ExtendByTables
#include "rocksdb/util/crc32c.cc"
#undef Extend

namespace ROCKSDB_NAMESPACE::crc32c {

__attribute__((target("sse4.2"))) static uint32_t ExtendByProcessor(uint32_t crc, const char* data, size_t size) {
  uint64_t state = ~crc;
  for (; size >= 8; size -= 8, data += 8) {
    state = _mm_crc32_u64(state, DecodeFixed64(data));
  }
  for (; size > 0; size -= 1, data += 1) {
    state = _mm_crc32_u8(static_cast<uint32_t>(state), *data);
  }
  return ~static_cast<uint32_t>(state);
}

uint32_t Extend(uint32_t crc, const char* data, size_t size) {
  return __builtin_cpu_supports("sse4.2") ? ExtendByProcessor(crc, data, size) : ExtendByTables(crc, data, size);
}

}  // namespace ROCKSDB_NAMESPACE::crc32c
#endif
