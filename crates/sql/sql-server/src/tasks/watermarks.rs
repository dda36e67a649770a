//! How far in time a task has received the rows of all partitions.
//!
//! A stage of a plan, which is the operators up to the next repartition, may get rows through several channels: one from
//! each partition before a repartition, and one from each joined stream. When a query reads old data, one channel may be
//! weeks ahead of another. So the highest time of all rows decides nothing:
//!
//! - A row is late by the time of its own channel.
//! - Windows close, and expire, by the watermark: the time of the slowest channel.
//!
//! A channel without rows would hold the watermark back for ever. The task cannot tell whether it is quiet or slow, so its
//! owner finds that out, and calls [`Watermarks::advance`].

use std::fmt::Write as _;
use std::ops::Range;

use ottla_sql::operators::Progress;
use ottla_sql::parser::ast::SourceKind;
use ottla_sql::plan::{Plan, Port, Step};

/// Where a row comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Origin {
    /// The partition before the repartition; 0 for a row of a source.
    pub(super) partition: i32,
    /// The time that this partition has reached with the row.
    pub(super) time: i64,
}

/// The times of a stage that are committed with the offsets. `closed <= watermark <= latest`
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StageTimes {
    /// The operators have sent all rows that they held back until this time.
    pub(super) closed: i64,
    /// The time of the slowest channel.
    watermark: i64,
    /// The highest time of any row.
    pub(super) latest: i64,
}

impl StageTimes {
    const fn at(time: i64) -> Self {
        Self { closed: time, watermark: time, latest: time }
    }

    /// Finds the times of a stage in the metadata of an offset.
    pub(super) fn read(metadata: &str, stage: usize) -> Option<Self> {
        let prefix = format!("w{stage}=");
        let text = metadata.split(',').find_map(|part| part.strip_prefix(&prefix))?;
        let mut times = text.split('/').map(|time| time.parse().ok());
        Some(Self { closed: times.next()??, watermark: times.next()??, latest: times.next()?? })
    }
}

#[derive(Debug)]
struct Stage {
    times: StageTimes,
    /// The time of each channel. None is below the watermark.
    channels: Vec<i64>,
    /// The nodes that hold rows back until their windows close.
    holders: Vec<usize>,
}

impl Stage {
    fn raise_watermark(&mut self, time: i64) {
        self.times.watermark = self.times.watermark.max(time);
        if self.holders.is_empty() {
            self.times.closed = self.times.watermark;
        }
    }

    fn raise_channels(&mut self, time: i64) {
        self.channels.iter_mut().for_each(|channel| *channel = time.max(*channel));
        self.times.latest = self.times.latest.max(time);
        self.raise_watermark(time);
    }
}

/// An input of a task.
#[derive(Debug)]
struct Feed {
    stage: usize,
    /// Its channels in the stage. A table has none, since it moves no window.
    channels: Range<usize>,
}

/// The watermarks of a task.
#[derive(Debug)]
pub(super) struct Watermarks {
    /// By [number](Plan::stage_number). `None` if no window follows, or if all rows arrive in the order of time.
    stages: Vec<Option<Stage>>,
    /// By input.
    feeds: Vec<Feed>,
}

impl Watermarks {
    /// For a query whose topics have this many partitions.
    pub(super) fn new(plan: &Plan, partitions: usize) -> Self {
        let inputs = 0..plan.inputs.len() + plan.repartitions.len();
        let mut counts = vec![0; plan.repartitions.len() + 1];
        let feed = |input: usize| {
            let stage = plan.stage_number(plan.port(input).node);
            let first = counts[stage];
            if is_stream(plan, input) {
                counts[stage] += if input < plan.inputs.len() { 1 } else { partitions };
            }
            Feed { stage, channels: first..counts[stage] }
        };
        let feeds = inputs.map(feed).collect();
        let stage = |(stage, count): (usize, usize)| {
            // The table of a join as of a time is a channel without rows, so only `advance` moves the watermark.
            let waits = plan.waiting_nodes().any(|(node, _)| plan.stage_number(node) == stage);
            (waits || needs_watermark(plan, stage)).then(|| Stage {
                times: StageTimes::at(i64::MIN),
                channels: vec![i64::MIN; count + usize::from(waits)],
                holders: holders(plan, stage),
            })
        };
        Self { stages: counts.into_iter().enumerate().map(stage).collect(), feeds }
    }

    fn tracked(&self) -> impl Iterator<Item = (usize, &Stage)> {
        self.stages.iter().enumerate().filter_map(|(number, stage)| Some((number, stage.as_ref()?)))
    }

    /// Whether the rows of an input need their [`Origin`].
    pub(super) fn needs_origin(&self, input: usize) -> bool {
        let feed = &self.feeds[input];
        self.stages[feed.stage].is_some() && !feed.channels.is_empty()
    }

    /// The progress for a row that moves no channel.
    pub(super) fn progress(&self, input: usize) -> Progress {
        self.stages[self.feeds[input].stage].as_ref().map_or(Progress::IN_ORDER, |stage| Progress {
            of_channel: stage.times.watermark,
            closed: stage.times.closed,
        })
    }

    /// Notes a row with this time. Records that earlier releases have repartitioned have no origin.
    pub(super) fn add_row(&mut self, input: usize, time: i64, origin: Option<Origin>) -> Progress {
        let progress = self.progress(input);
        let feed = &self.feeds[input];
        let Some(stage) = self.stages[feed.stage].as_mut().filter(|_| !feed.channels.is_empty()) else {
            return progress;
        };
        stage.times.latest = stage.times.latest.max(time);
        let Some(origin) = origin else { return progress };
        let Some(channel) = stage.channels[feed.channels.clone()].get_mut(origin.partition as usize) else {
            return progress;
        };
        let before = *channel;
        let of_channel = before.max(origin.time);
        *channel = of_channel;
        if before == stage.times.watermark && !stage.channels.contains(&before) {
            stage.raise_watermark(stage.channels.iter().copied().min().unwrap_or(before));
        }
        Progress { of_channel, ..progress }
    }

    /// The stages with a watermark, each with the highest time of its rows, and whether the watermark is behind that.
    pub(super) fn latest(&self) -> impl Iterator<Item = (usize, i64, bool)> {
        self.tracked()
            .map(|(number, Stage { times, .. })| (number, times.latest, times.watermark < times.latest))
    }

    /// The progress for the rows that a stage has held back. They are late only for windows that have closed.
    pub(super) fn progress_of_held_rows(&self, stage: usize) -> Progress {
        let closed = self.stages[stage].as_ref().map_or(i64::MAX, |stage| stage.times.closed);
        Progress { of_channel: closed, closed }
    }

    /// The stage has received all rows that were written to the sources before its row with this time.
    pub(super) fn advance(&mut self, stage: usize, time: i64) {
        if let Some(stage) = &mut self.stages[stage] {
            stage.raise_channels(time);
        }
    }

    /// The first stage whose operators may hold rows of closed windows.
    pub(super) fn next_closing(&self) -> Option<Closing> {
        let (stage, Stage { times, holders, .. }) =
            self.tracked().find(|(_, stage)| stage.times.closed < stage.times.watermark)?;
        let progress = self.progress_of_held_rows(stage);
        Some(Closing { stage, nodes: holders.clone(), until: times.watermark, progress })
    }

    /// The operators have sent all rows of a closing.
    pub(super) fn finish_closing(&mut self, closing: &Closing) {
        if let Some(stage) = &mut self.stages[closing.stage] {
            stage.times.closed = closing.until;
        }
    }

    /// Stores must not expire by a later time than this.
    pub(super) fn expiry_limit(&self) -> i64 {
        let times = self.tracked().map(|(_, stage)| stage.times);
        times.filter(|times| times.closed < times.latest).map(|times| times.closed).min().unwrap_or(i64::MAX)
    }

    /// Appends the times to the metadata of an offset. The channels are left out, since it has only 4096 bytes: after a
    /// restart, each begins at the watermark.
    pub(super) fn write(&self, metadata: &mut String) {
        for (number, stage) in self.tracked() {
            let StageTimes { closed, watermark, latest } = stage.times;
            let _ = write!(metadata, ",w{number}={closed}/{watermark}/{latest}");
        }
    }

    /// Reads what [`write`](Self::write) wrote. Earlier releases wrote no watermarks, and have closed the windows of a
    /// stage up to its `stream_time`.
    pub(super) fn load(&mut self, metadata: &str, stream_time: impl Fn(usize) -> i64) {
        for (number, stage) in self.stages.iter_mut().enumerate() {
            let Some(stage) = stage else { continue };
            let times =
                StageTimes::read(metadata, number).unwrap_or_else(|| StageTimes::at(stream_time(number)));
            stage.raise_channels(times.watermark);
            stage.times.closed = stage.times.closed.max(times.closed);
            stage.times.latest = stage.times.latest.max(times.latest);
        }
    }
}

/// Windows that a watermark closes.
#[derive(Debug)]
pub(super) struct Closing {
    stage: usize,
    /// The nodes that hold rows back, in the order in which rows pass them.
    pub(super) nodes: Vec<usize>,
    pub(super) until: i64,
    /// For the rows that they send. It is that from before the closing, or else these rows would be late.
    pub(super) progress: Progress,
}

/// The nodes of a stage that hold rows back until their windows close.
pub(super) fn holders(plan: &Plan, stage: usize) -> Vec<usize> {
    let holds =
        |node: &usize| matches!(&plan.nodes[*node].step, Step::Run(operator) if operator.holds_rows());
    (0..plan.nodes.len()).filter(|node| plan.stage_number(*node) == stage).filter(holds).collect()
}

/// The inputs whose rows go to a stage.
fn inputs_of(plan: &Plan, stage: usize) -> impl Iterator<Item = usize> {
    let inputs = 0..plan.inputs.len() + plan.repartitions.len();
    inputs.filter(move |input| plan.stage_number(plan.port(*input).node) == stage)
}

/// Whether an input has rows of a stream.
fn is_stream(plan: &Plan, input: usize) -> bool {
    match plan.inputs.get(input) {
        Some(input) => input.source.kind == SourceKind::Stream,
        None => inputs_of(plan, input - plan.inputs.len()).any(|input| is_stream(plan, input)),
    }
}

/// Whether rows reach a stage out of order, and a window follows. A task merges its sources by the timestamps of their
/// records, which is not the order of their rows if a column has the time.
fn needs_watermark(plan: &Plan, stage: usize) -> bool {
    let streams: Vec<usize> = inputs_of(plan, stage).filter(|input| is_stream(plan, *input)).collect();
    let is_out_of_order = |input: &usize| match plan.inputs.get(*input) {
        Some(input) => streams.len() > 1 && input.source.row_time.is_some(),
        None => true,
    };
    let has_window = |port: Port| plan.grace_after(port).is_some();
    streams.iter().any(is_out_of_order) && streams.iter().any(|input| has_window(plan.port(*input)))
}
