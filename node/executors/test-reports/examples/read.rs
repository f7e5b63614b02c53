//! Prints the tests of a run that has exited with 0, as a runner reads them: `read OUTPUT [REPORT]...`.
//!
//! Each line is one of `TestReport::to_list`, or names a retried test. `tests/interop/reports.sh` uses this program.

use std::error::Error;
use std::io::{self, Write};
use std::{env, fs};

use redlatch_test_reports::TestReport;

fn main() -> Result<(), Box<dyn Error>> {
    let contents = env::args_os().skip(1).map(fs::read).collect::<io::Result<Vec<_>>>()?;
    let (output, files) = contents.split_first().ok_or("name the file with the command's output")?;
    let report = TestReport::read(output, &Vec::from_iter(files.iter().map(Vec::as_slice)))?.accepting_retries();
    let retried = String::from_iter(report.retried().map(|it| format!("retried\t1\t{}\t{}\n", it.group, it.name)));
    Ok(io::stdout().write_all((report.to_list() + &retried).as_bytes())?)
}
