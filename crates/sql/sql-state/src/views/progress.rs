//! What a task of a view commits in the metadata of its offsets, where every server can read it.

use std::fmt;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Progress {
    /// Whether it has made the rows that need no input, such as a count of 0.
    pub has_started: bool,
    /// Whether the view's topic has its rows. A view that replaces another one first only stores them.
    pub is_published: bool,
    /// Whether it has more to do for input that it has committed.
    pub has_backlog: bool,
    /// Whether it has read rows of a snapshot that their topic may have had before.
    pub has_overlap: bool,
    /// How many inputs it has taken. It takes none while it has a backlog.
    pub inputs: i64,
    /// The number of the next row, in a view whose rows are numbered.
    pub next_row: i64,
    /// Rows for which the query fails, less those that have been taken back. Only the sum over all tasks has a meaning.
    pub left_out: i64,
    /// Values and records that have not fitted the columns of their source.
    pub misfits: i64,
    pub staleness: Staleness,
    /// For each source, the highest timestamp in the task's partition, in microseconds.
    pub times: Vec<i64>,
}

/// Why a view differs from its query until it is built anew.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Staleness {
    #[default]
    None,
    /// A column needs a wider type, or a captured table was truncated.
    Narrow,
    /// One of its topics was replaced, or has lost records that the view has read.
    Diverged,
}

impl Progress {
    /// Finds it in the metadata of an offset.
    pub fn read(metadata: &str) -> Option<Self> {
        let text = metadata.split(',').find_map(|part| part.strip_prefix("v="))?;
        let numbers: Vec<i64> = text.split('/').map(|number| number.parse().ok()).collect::<Option<_>>()?;
        let (&[flags, staleness, inputs, next_row, left_out, misfits], times) =
            numbers.split_first_chunk()?;
        Some(Self {
            has_started: flags & 1 != 0,
            is_published: flags & 2 != 0,
            has_backlog: flags & 4 != 0,
            has_overlap: flags & 8 != 0,
            inputs,
            next_row,
            left_out,
            misfits,
            staleness: *[Staleness::None, Staleness::Narrow, Staleness::Diverged].get(staleness as usize)?,
            times: times.to_vec(),
        })
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { inputs, next_row, left_out, misfits, .. } = self;
        let flags = u8::from(self.has_started)
            | u8::from(self.is_published) << 1
            | u8::from(self.has_backlog) << 2
            | u8::from(self.has_overlap) << 3;
        write!(f, ",v={flags}/{}/{inputs}/{next_row}/{left_out}/{misfits}", self.staleness as u8)?;
        self.times.iter().try_for_each(|time| write!(f, "/{time}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_text() {
        let progress = Progress::read("1:,v=3/1/7/2/-1/4/99,p=1/0/2").unwrap();
        assert!(progress.is_published && !progress.has_backlog && progress.staleness == Staleness::Narrow);
        assert_eq!((progress.left_out, &progress.times[..]), (-1, &[99][..]));
        assert_eq!(progress.to_string(), ",v=3/1/7/2/-1/4/99");

        let overlapping = Progress { has_overlap: true, ..progress };
        assert!(Progress::read(&overlapping.to_string()).unwrap().has_overlap);
    }
}
