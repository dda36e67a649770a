//! The chunks that a push query has made of one large record, while its client reads the first one.
//!
//! A connection spills only the chunk that it is writing. The others would keep the record's memory from all other readers.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::Arc;

use bytes::Bytes;
use ottla_client::consumer::{MemoryAccount, MemoryCharge, MemoryGate};
use ottla_http::server::{Spill, SpillSpace, holding};

pub(super) struct ChunkBacklog {
    space: Arc<SpillSpace>,
    gate: MemoryGate,
    /// The chunks, if no file could take them.
    held: VecDeque<Bytes>,
    /// The file, and the lengths of its chunks.
    spilled: Option<(Spill, VecDeque<usize>)>,
}

impl ChunkBacklog {
    pub(super) fn new(space: Arc<SpillSpace>, account: &MemoryAccount) -> Self {
        Self { space, gate: account.gate(), held: VecDeque::new(), spilled: None }
    }

    /// Fills an empty backlog with a text that consists of chunks of these lengths.
    pub(super) fn store(&mut self, text: String, lengths: VecDeque<usize>, record: Arc<MemoryCharge>) {
        match self.space.store(&[IoSlice::new(text.as_bytes())]) {
            Ok(file) => self.spilled = Some((file, lengths)),
            Err(_) => {
                let mut text = holding(text, record);
                self.held = lengths.into_iter().map(|length| text.split_to(length)).collect();
            }
        }
    }

    /// The next chunk, once there is memory for it.
    pub(super) async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let next = self.spilled.as_mut().and_then(|(file, lengths)| Some((file, lengths.pop_front()?)));
        let Some((file, length)) = next else {
            self.spilled = None;
            return Ok(self.held.pop_front());
        };

        let charge = loop {
            match self.gate.admit(length) {
                Some(charge) => break charge,
                None => self.gate.opened().await,
            }
        };
        let chunk = file.take(length).inspect_err(|_| self.spilled = None)?;
        Ok(Some(holding(chunk, charge)))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use ottla_client::consumer::ReaderKind;
    use ottla_service::memory::NodeMemory;

    use super::*;

    #[test]
    fn chunks_stay_apart_and_free_their_record_if_a_file_takes_them() {
        for file_bytes in [0, 1 << 20] {
            let memory = NodeMemory::new(Some(128 << 20));
            let account = memory.reads().account("sql", ReaderKind::Client);
            let spill = Arc::new(SpillSpace::new(std::env::temp_dir(), file_bytes));
            let mut backlog = ChunkBacklog::new(spill, &account);

            let record = Arc::new(account.gate().admit(3 << 20).unwrap());
            let chunks = vec!["a".repeat(300_000), "b".to_owned(), "c".repeat(40_000)];
            backlog.store(chunks.concat(), chunks.iter().map(String::len).collect(), record);
            assert_eq!(memory.reads().is_short(), file_bytes == 0);

            let read: Vec<_> = std::iter::from_fn(|| backlog.next().now_or_never()?.unwrap()).collect();
            assert!(read == chunks);
        }
    }
}
