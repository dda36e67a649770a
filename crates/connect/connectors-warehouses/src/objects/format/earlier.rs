//! The types of guessed columns in earlier files. Readers want the same type in all files of a topic.

use std::sync::{Arc, Mutex, PoisonError};

use ottla_columns::{FIELDS_MAX, Shape};

/// Names can be data, so a task remembers only so many fields of a topic, at all depths together.
const REMEMBERED_MAX: usize = 10 * FIELDS_MAX;

/// The last type of each column that a task has written for a topic. Its open files share it.
#[derive(Clone, Default)]
pub(in super::super) struct EarlierTypes(Arc<Mutex<Remembered>>);

#[derive(Default)]
struct Remembered {
    shape: Shape,
    field_count: usize,
}

impl EarlierTypes {
    /// Gives each column of a file its earlier type if its values fit, and else remembers the new one.
    pub(super) fn keep(&self, file: &mut Shape) {
        if matches!(file, Shape::Object(_)) {
            let earlier = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
            keep("", file, &mut earlier.shape, &mut earlier.field_count);
        }
    }
}

fn keep(name: &str, shape: &mut Shape, earlier: &mut Shape, count: &mut usize) {
    match (&mut *shape, &mut *earlier) {
        (Shape::Object(fields), Shape::Object(known)) if !fields.is_empty() => {
            for (name, field) in fields {
                if !known.contains_key(name) && *count < REMEMBERED_MAX {
                    *count += 1;
                    known.insert(name.clone(), Shape::Unknown);
                }
                if let Some(known) = known.get_mut(name) {
                    keep(name, field, known, count);
                }
            }
        }
        (Shape::Array(item), Shape::Array(known)) => keep(name, item, known, count),
        (Shape::Number(numbers), Shape::Number(known)) if numbers.fit(known.open(name)) => *numbers = *known,
        (Shape::Unknown, _)
        | (Shape::Object(_), Shape::Object(_))
        | (_, Shape::Text(_) | Shape::DateTime | Shape::Mixed(_)) => shape.clone_from(earlier),
        (nested @ (Shape::Object(_) | Shape::Array(_)), _) => {
            *earlier = Shape::of(if matches!(nested, Shape::Array(_)) { "[]" } else { "{}" });
            keep(name, nested, earlier, count);
        }
        _ => earlier.clone_from(shape),
    }
}
