//! A fixed set of texts with a hash that costs a few cycles.

/// Only a schema fills the table, so a record cannot make a search longer than the schema's longest.
#[derive(Debug, Default)]
pub(super) struct Names {
    names: Vec<(u32, Box<[u8]>)>,
    /// Positions in `names` plus one; 0 is free. The length is a power of two, and at least half is free.
    slots: Vec<u32>,
}

impl Names {
    pub(super) fn new<T: AsRef<[u8]>>(names: impl IntoIterator<Item = T>) -> Self {
        let names: Vec<(u32, Box<[u8]>)> =
            names.into_iter().map(|name| (hash(name.as_ref()), name.as_ref().into())).collect();
        let mut slots = vec![0; (names.len() * 4).next_power_of_two()];
        let mask = slots.len() - 1;
        for (position, (hash, name)) in names.iter().enumerate() {
            let mut slot = *hash as usize & mask;
            while slots[slot] != 0 && names[slots[slot] as usize - 1].1 != *name {
                slot = (slot + 1) & mask;
            }
            slots[slot] = position as u32 + 1;
        }
        Self { names, slots }
    }

    #[inline]
    pub(super) fn position(&self, name: &[u8], hash: u32) -> Option<usize> {
        let mut slot = hash as usize;
        loop {
            slot &= self.slots.len().checked_sub(1)?;
            let position = (self.slots[slot] as usize).checked_sub(1)?;
            let (known_hash, known) = &self.names[position];
            if *known_hash == hash && **known == *name {
                return Some(position);
            }
            slot += 1;
        }
    }

    pub(super) fn contains(&self, name: &[u8]) -> bool {
        self.position(name, hash(name)).is_some()
    }
}

#[inline]
pub(super) fn hash(bytes: &[u8]) -> u32 {
    let mix = |state: u64, word: u64| (state.rotate_left(29) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut state = bytes.len() as u64;
    if let Some(last) = bytes.last_chunk() {
        for word in bytes.as_chunks().0 {
            state = mix(state, u64::from_le_bytes(*word));
        }
        state = mix(state, u64::from_le_bytes(*last));
    } else if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        state =
            mix(state, u64::from(u32::from_le_bytes(*first)) << 32 | u64::from(u32::from_le_bytes(*last)));
    } else {
        state = mix(state, bytes.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    (mix(state, 0) >> 32) as u32
}
