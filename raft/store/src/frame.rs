//! A checksum for single records: eight bytes of SHA-256 before the value.
//!
//! RocksDB checks its own blocks and log records. This checksum also detects damage in memory, and values that are cut
//! short. It detects accidents, not forgeries.

use redlatch_types::Digest;

use super::StorageFault;

const CHECKSUM_LEN: usize = 8;

/// `bytes` with the checksum in front.
pub fn framed(bytes: &[u8]) -> Vec<u8> {
    let mut framed = Vec::with_capacity(CHECKSUM_LEN + bytes.len());
    framed.extend_from_slice(&Digest::of(bytes).0[..CHECKSUM_LEN]);
    framed.extend_from_slice(bytes);
    framed
}

/// The bytes without the checksum.
///
/// # Errors
/// `Corrupt`, naming `what`, if the checksum is wrong.
pub fn unframed<'a>(what: &str, value: &'a [u8]) -> Result<&'a [u8], StorageFault> {
    let corrupt = |detail: &str| StorageFault::Corrupt { what: what.into(), detail: detail.into() };
    let (checksum, bytes) =
        value.split_first_chunk::<CHECKSUM_LEN>().ok_or_else(|| corrupt("shorter than its checksum"))?;
    if Digest::of(bytes).0.starts_with(checksum) { Ok(bytes) } else { Err(corrupt("the checksum does not match")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_every_flipped_bit_and_every_cut() {
        let value = framed(b"entry 7");
        assert_eq!(unframed("entry", &value), Ok(&b"entry 7"[..]));
        for at in 0..value.len() {
            let mut flipped = value.clone();
            flipped[at] ^= 1;
            assert!(unframed("entry", &flipped).is_err(), "a flip at {at} must be detected");
            assert!(unframed("entry", &value[..at]).is_err(), "a cut at {at} must be detected");
        }
    }
}
