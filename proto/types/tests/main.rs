//! Tests of the records and the signature check. They form one program, which is linked once.

mod records;
mod signatures;
