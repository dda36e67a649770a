//! `docs/reference/tools.md` matches the table of tools.

use expect_test::expect_file;

#[test]
fn page_is_up_to_date() {
    expect_file!["../../../../docs/reference/tools.md"].assert_eq(&ottla_cli::reference_page());
}
