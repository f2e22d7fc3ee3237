//! A slab: values addressed by reusable `u32` keys.

/// A list of values. A key is valid from [`Slab::insert`] to [`Slab::take`] and may be reused
/// afterwards.
#[derive(Clone, Debug)]
pub(crate) struct Slab<T> {
    slots: Vec<Option<T>>,
    vacant: Vec<u32>,
}

impl<T> Slab<T> {
    pub(crate) const fn new() -> Self {
        Self { slots: Vec::new(), vacant: Vec::new() }
    }

    /// Inserts a value and returns its key.
    pub(crate) fn insert(&mut self, value: T) -> u32 {
        if let Some(slot) = self.vacant.pop() {
            let vacant = self.slots[slot as usize].replace(value);
            assert!(vacant.is_none());
            slot
        } else {
            self.slots.push(Some(value));
            u32::try_from(self.slots.len() - 1)
                .expect("fewer than four billion things are under way")
        }
    }

    /// Removes the value with the key `slot`.
    pub(crate) fn take(&mut self, slot: u32) -> T {
        let value = self.slots[slot as usize].take().expect("a slot is taken once");
        self.vacant.push(slot);
        value
    }

    pub(crate) fn get(&self, slot: u32) -> &T {
        self.slots[slot as usize].as_ref().expect("a slot is used while it is filled")
    }

    pub(crate) fn get_mut(&mut self, slot: u32) -> &mut T {
        self.slots[slot as usize].as_mut().expect("a slot is used while it is filled")
    }

    /// The values in order of their keys.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.slots.iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_reused_only_after_take() {
        let mut slab = Slab::new();
        let [a, b] = ['a', 'b'].map(|value| slab.insert(value));
        assert_eq!(slab.take(a), 'a');
        let c = slab.insert('c');
        assert_eq!(c, a);
        assert_eq!((*slab.get(b), *slab.get(c), slab.iter().count()), ('b', 'c', 2));
        assert_eq!(slab.iter().collect::<String>(), "cb");
    }
}
