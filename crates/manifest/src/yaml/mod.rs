//! YAML as people write it. Scalars stay text until a [shape](crate::shape) gives them a type, so `007` and `no` keep their spelling.

pub(crate) mod read;
pub(crate) mod write;
