//! Checks that the page of functions matches their code.

use expect_test::expect_file;

#[test]
fn page_is_up_to_date() {
    expect_file!["../../../../docs/reference/sql-functions.md"].assert_eq(&ottla_sql::reference_page());
}
