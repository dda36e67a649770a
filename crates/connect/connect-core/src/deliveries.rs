//! Sinks that go on with records after `put` has returned, so that one that fails holds up few others.

use std::pin::Pin;

use bytestring::ByteString;

use crate::TaskError;

/// What the runtime asks of a sink whose records are on their way.
///
/// [`Sink::flush`](crate::Sink::flush) waits for none of them: it returns the offset of the first record of each partition that is not done.
/// [`position`](Self::position) says which ones behind it are, and the next task gets it by [`recall`](Self::recall).
pub trait Deliveries: Send {
    /// What has happened since the last call. The runtime reads on while the records that are not done fit into the task's memory.
    fn take_news(&mut self) -> DeliveryNews;

    /// Begins nothing more until [`resume`](Self::resume), and waits some seconds for what has begun.
    fn hold(&mut self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;

    /// Goes on.
    fn resume(&mut self);

    /// Which records of a partition are done, to be kept with its offset; empty if all before that offset are, and none behind it.
    fn position(&self, partition: &(ByteString, i32)) -> String;

    /// Another task has left off here. Comes before the partition's first record.
    fn recall(&mut self, partition: &(ByteString, i32), position: &str);
}

/// What has happened to records on their way.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeliveryNews {
    /// Records that have arrived, by partition and offset.
    pub done: Vec<((ByteString, i32), i64)>,
    /// Records that the target does not take. They count as done from now on.
    pub refused: Vec<RefusedDelivery>,
    /// Why records do not arrive at the moment. The task goes on.
    pub problem: Option<String>,
    /// Why the task must end.
    pub failure: Option<TaskError>,
}

/// A record that the target does not take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedDelivery {
    /// Its partition.
    pub partition: (ByteString, i32),
    /// Its offset.
    pub offset: i64,
    /// The cause.
    pub cause: String,
}
