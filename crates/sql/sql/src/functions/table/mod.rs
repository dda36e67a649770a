//! Table functions, one per file.

mod cube;
mod explode;

use super::TableFunction;

pub(super) const ALL: &[&TableFunction] = &[&cube::CUBE_EXPLODE, &explode::EXPLODE];
