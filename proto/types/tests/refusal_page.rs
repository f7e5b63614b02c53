//! docs/reference/refusals.md must equal the table of refusals in the code.

use redlatch_types::Refusal;

fn page() -> String {
    let mut page = String::from(
        "# Refusals\n\n\
         A refusal means that nothing happened. Its code is stable. `redlatch` exits with 3 and prints the\n\
         code, its meaning and what you can do. *Not leader*, *unavailable* (exit 4) and *indeterminate*\n\
         (exit 5) are answers of a process and no refusals, so this table does not have them.\n\n\
         | code | what it means | what you can do |\n|---|---|---|\n",
    );
    for refusal in Refusal::ALL {
        page += &format!("| `{}` | {} | {} |\n", refusal.code(), refusal.what(), refusal.hint());
    }
    page
}

#[test]
fn the_page_matches_the_refusal_table() {
    let written = include_str!("../../../docs/reference/refusals.md");
    let expected = page();
    for (line, (is, should)) in written.lines().zip(expected.lines()).enumerate() {
        assert_eq!(is, should, "docs/reference/refusals.md line {}", line + 1);
    }
    assert_eq!(written, expected);
}
