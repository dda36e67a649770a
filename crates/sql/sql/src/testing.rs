//! Catalogues and stores for tests.

use std::sync::Arc;

pub use ottla_sql_state::testing::{TombstoneStore, state};

use crate::parser::ast::Statement;
use crate::parser::parse;
use crate::plan::{Catalogue, Settings, create_source, plan_create_as};

/// A catalogue with the streams and tables that these statements create.
pub fn catalogue(statements: &[&str]) -> Catalogue {
    let mut catalogue = Catalogue::default();
    for text in statements {
        let source = match parse(text).expect("a valid statement").pop() {
            Some(Statement::CreateSource(create)) => {
                create_source(&catalogue, &create, text).expect("a valid statement").0
            }
            Some(Statement::CreateAs(create)) => {
                plan_create_as(&catalogue, &create, text, Settings::DEFAULT)
                    .expect("a valid statement")
                    .1
                    .source
            }
            other => panic!("{other:?}"),
        };
        catalogue.sources.insert(source.name.clone(), Arc::new(source));
    }
    catalogue
}
