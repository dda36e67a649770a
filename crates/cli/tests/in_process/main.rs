//! Tests that call tools within their own process. They are one program, since each program links all of the product.

mod built_files;
mod command_line;
mod hostile_files;
mod kafka_said;
mod reference;
