//! Questions that end: PostgreSQL's SQL over any topic, answered by Apache DataFusion.
//!
//! It only reads. It never opens a file other than those that a question spills to, and no connection other than to its [`Source`].
//!
//! Where to start:
//! - An [`Engine`] has the threads and the memory. A [`Session`] asks it [`Question`]s for one caller, and gets [`Answer`]s.
//! - `planning` turns a question into DataFusion's plan. `dialect` mends what DataFusion would read otherwise than PostgreSQL.
//! - `sizes` limits the values that functions build.
//! - `topics` finds the columns of topics, and reads them.
//! - `catalog` has `pg_catalog` and `information_schema`.
//! - [`postgres`] is the listener for PostgreSQL's clients.

mod answer;
mod cancellation;
mod catalog;
mod cells;
mod dialect;
mod engine;
mod error;
mod notices;
mod planning;
pub mod postgres;
mod settings;
mod sizes;
mod statement;
mod sum;
mod times;
mod topics;
mod walk;

pub use answer::{Answer, AnswerColumn, Rows};
pub use cells::Cell;
pub use engine::{Engine, Limits, Session};
pub use error::QueryError;
pub use statement::Question;
pub use times::Zone;
pub use topics::Source;
