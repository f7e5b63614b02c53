//! Tests of the records, the refusals and the signature check. They form one program, which is linked once.

mod records;
mod refusal_page;
mod signatures;
