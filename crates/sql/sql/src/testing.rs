//! Catalogues and stores for tests.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::parser::ast::Statement;
use crate::parser::parse;
use crate::plan::{Catalogue, Settings, create_source, plan_create_as};
use crate::state::{Batch, KeyValues, Order, StoreError};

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

/// A store whose deleted entries stay and must be skipped by scans, as on disk.
#[derive(Debug, Default)]
pub struct TombstoneStore {
    pub entries: Mutex<BTreeMap<Vec<u8>, Option<Vec<u8>>>>,
    /// The number of scanned entries, including deleted ones.
    pub scanned: AtomicUsize,
}

impl KeyValues for TombstoneStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.entries.lock().get(key).cloned().flatten())
    }

    fn scan(
        &self,
        keys: Range<&[u8]>,
        order: Order,
        each: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let entries = self.entries.lock();
        let mut found = entries.range::<[u8], _>((Bound::Included(keys.start), Bound::Excluded(keys.end)));
        let mut next = || match order {
            Order::LowestFirst => found.next(),
            Order::HighestFirst => found.next_back(),
        };
        while let Some((key, value)) = next() {
            self.scanned.fetch_add(1, Ordering::Relaxed);
            if value.as_ref().is_some_and(|value| !each(key, value)) {
                break;
            }
        }
        Ok(())
    }

    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        self.entries.lock().extend(batch);
        Ok(())
    }
}
