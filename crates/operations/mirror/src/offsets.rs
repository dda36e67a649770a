//! Which committed offsets of the source are committed here.

use ottla_record::Offset;

/// Whether a group's offset at the source replaces the one here. `seen` is the source's offset at the last copy.
///
/// A group that has moved here is ahead of its offset at the source, and must not be set back while it has no members. So an offset goes
/// back only if it has changed at the source, as after a reset there.
pub fn replaces(source: Offset, here: Option<Offset>, seen: Option<Offset>) -> bool {
    here.is_none_or(|here| source > here || (source < here && seen.is_some_and(|seen| seen != source)))
}

/// The topic in which an SQL query with this group keeps its positions. If it exists, the group's offsets do not matter.
pub fn positions_topic(group: &str) -> Option<String> {
    group.starts_with("_confluent-ksql-").then(|| format!("{group}-positions"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_goes_back_only_after_a_reset_at_the_source() {
        let replaces = |source, here: Option<i64>, seen: Option<i64>| {
            replaces(Offset(source), here.map(Offset), seen.map(Offset))
        };
        assert!(replaces(5, None, Some(5)) && replaces(6, Some(5), None) && replaces(0, Some(5), Some(5)));
        assert!(
            !replaces(5, Some(5), Some(4)) && !replaces(5, Some(9), Some(5)) && !replaces(5, Some(9), None)
        );
    }
}
