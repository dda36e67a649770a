//! Questions that end: PostgreSQL's SQL over any topic, answered by Apache DataFusion.
//!
//! It writes no record itself. It never opens a file other than those that a question spills to, and no connection other than to its [`Source`].
//!
//! Where to start:
//! - An [`Engine`] has the threads and the memory. A [`Session`] asks it [`Question`]s for one caller, and gets [`Answer`]s.
//! - A node has its engine in a child [`process`].
//! - `dialect` binds a question to a plan of DataFusion, with the `functions` of PostgreSQL. `planning` and `execution` run it.
//! - `topics` finds the columns of topics, and reads them.
//! - `catalog` has `pg_catalog` and `information_schema`.
//! - `relations` has the statements about declared sources and plain views, and `INSERT`.
//! - [`views`] keeps the result of a query up to date, in the tasks of streaming SQL.
//! - [`declarations`] reads and compares the statements of `ottla export`, `diff` and `apply`.
//! - [`postgres`] is the listener for PostgreSQL's clients.

mod answer;
mod barrier;
mod cancellation;
mod catalog;
mod cells;
pub mod declarations;
mod dialect;
mod engine;
mod error;
mod execution;
mod folding;
mod functions;
mod memory_pool;
mod models;
mod moving;
mod notices;
mod planning;
pub mod postgres;
pub mod process;
mod relations;
mod sequences;
mod session;
mod settings;
mod statement;
mod subplan;
mod sum;
mod times;
mod topics;
pub mod views;

pub use answer::{Answer, AnswerColumn, Rows};
pub use cells::Cell;
pub use engine::{Engine, Limits};
pub use error::QueryError;
pub use session::Session;
pub use settings::TypeRules;
pub use statement::Question;
pub use times::Zone;
pub use topics::Source;
