//! The writes of dead letters to their topic.

use ottla_record::Offset;
use ottla_share::DeadLetters;

use super::Plant;
use super::truth::offsets;
use super::world::World;

/// Letters that a leader is writing.
#[derive(Debug)]
pub(super) struct LetterWrite {
    pub(super) epoch: i32,
    pub(super) letters: Vec<DeadLetters>,
}

impl World {
    /// Ends a write of letters. The topic takes the first of them or none, and the leader may not learn that it did.
    pub(super) fn write_letters(&mut self) {
        if self.letter_writes.is_empty() {
            return;
        }
        let index = self.dice.below(self.letter_writes.len() as u64) as usize;
        let LetterWrite { epoch, letters } = self.letter_writes.remove(index);
        let all: Vec<i64> = letters.iter().flat_map(|letters| offsets(letters.range)).collect();
        let count = match self.has_faults {
            true if self.dice.one_in(5) => 0,
            true if self.dice.one_in(3) => 1 + self.dice.below(all.len() as u64) as usize,
            _ => all.len(),
        };
        for &offset in &all[..count] {
            self.truth.note_letter(offset, self.delivery_count_limit);
        }
        self.stats.dead_letters += count as u64;
        let is_lost = self.has_faults && self.dice.one_in(8);
        let mut written_to = all[..count].last().filter(|_| !is_lost);
        if self.plant == Some(Plant::LetterFailureIgnored) {
            written_to = written_to.or_else(|| all.last());
        }
        self.note(|_| format!("epoch {epoch} writes {count} letters of {all:?}, and learns {written_to:?}"));
        let leader = self.leaders.iter_mut().find(|leader| leader.epoch == epoch);
        if let Some(partition) = leader.and_then(|leader| leader.partition.as_mut()) {
            let outcome = partition.handle_dead_letters(self.now, written_to.copied().map(Offset));
            self.carry_out(epoch, outcome);
        }
    }
}
