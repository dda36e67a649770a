//! Decompressing a stream step by step.

use super::output::{Failure, Output};

/// Whether there is more to decompress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    More,
    End,
}

/// A compressed stream.
pub(super) trait Decode {
    /// Decompresses a part of bounded size. It may produce no output before the end.
    fn step(&mut self, output: &mut Output<'_>) -> Result<Step, Failure>;

    /// Decompresses the whole stream.
    fn run(&mut self, output: &mut Output<'_>) -> Result<(), Failure> {
        while self.step(output)? == Step::More {}
        Ok(())
    }
}
