//! Tests of the whole crate, through [`crate::Model`].

mod cases;
