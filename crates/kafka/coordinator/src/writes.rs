//! Writes in flight, with the replies that wait for them.

use std::collections::VecDeque;

use crate::reply::Reply;
use crate::transaction::WriteTransaction;

/// Number of a write; later writes have higher ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId(pub u64);

/// Records to append.
#[derive(Debug)]
pub struct Write<R> {
    /// Identifies the write.
    pub id: WriteId,
    /// The records, in order; at least one, unless the write ends a transaction.
    pub records: Vec<R>,
    /// Whether the records must form one batch: all or nothing. Otherwise they may be split.
    pub atomic: bool,
    /// The transaction that the write takes part in, if any.
    pub transaction: Option<WriteTransaction>,
}

/// A write in flight.
#[derive(Debug)]
pub struct PendingWrite<C, R> {
    /// Identifies the write.
    pub id: WriteId,
    /// What the coordinator does once the write is done.
    pub completion: C,
    /// Replies to send once the records are committed.
    pub replies: Vec<Reply<R>>,
}

/// Writes in flight, oldest first, each with its completion (`C`) and the responses (`R`) that wait for it.
#[derive(Debug)]
pub struct Writes<C, R> {
    pending: VecDeque<PendingWrite<C, R>>,
    next_id: u64,
}

impl<C, R> Default for Writes<C, R> {
    fn default() -> Self {
        Self { pending: VecDeque::new(), next_id: 0 }
    }
}

impl<C, R> Writes<C, R> {
    /// Starts a write whose records form one batch.
    pub fn begin<K>(&mut self, records: Vec<K>, completion: C) -> Write<K> {
        let id = WriteId(self.next_id);
        self.next_id += 1;
        self.pending.push_back(PendingWrite { id, completion, replies: Vec::new() });
        Write { id, records, atomic: true, transaction: None }
    }

    /// Holds the reply back until all earlier writes are committed; returns it if there are none.
    pub fn hold(&mut self, reply: Reply<R>) -> Option<Reply<R>> {
        match self.pending.back_mut() {
            Some(write) => {
                write.replies.push(reply);
                None
            }
            None => Some(reply),
        }
    }

    /// The write with this id, if it is in flight.
    pub fn find(&self, id: WriteId) -> Option<&PendingWrite<C, R>> {
        self.pending.iter().find(|write| write.id == id)
    }

    /// The completion of the write with this id, if it is in flight.
    pub fn completion_mut(&mut self, id: WriteId) -> Option<&mut C> {
        self.pending.iter_mut().find(|write| write.id == id).map(|write| &mut write.completion)
    }

    /// Removes the write with this id, if it is in flight.
    pub fn take(&mut self, id: WriteId) -> Option<PendingWrite<C, R>> {
        let index = self.pending.iter().position(|write| write.id == id)?;
        self.pending.remove(index)
    }

    /// Removes all writes, oldest first.
    pub fn take_all(&mut self) -> VecDeque<PendingWrite<C, R>> {
        std::mem::take(&mut self.pending)
    }

    /// The writes in flight, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &PendingWrite<C, R>> {
        self.pending.iter()
    }
}
