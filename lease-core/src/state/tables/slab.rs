//! Numbered slots in chunks that a view shares until they change.
//!
//! A view copies one pointer per chunk, and the first change to a chunk after that copies only that chunk. A snapshot of a
//! million leases therefore does not delay the entries that are applied meanwhile.
//!
//! A chunk is freed when its last item is removed. Items never move, because listings resume at a slot number.
//!
//! Slot numbers differ between replicas, so they must never affect replicated state.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::sync::Arc;

/// Bytes of slots per chunk: an allocator size class, less the counters of the `Arc` and mimalloc's padding for
/// alignment. A chunk that exceeds the class takes the next one.
const CHUNK_BYTES: usize = 7_168 - 32;

/// A queue of slots does not shrink below this capacity.
const QUEUE_SLOTS_KEPT: usize = 1_024;

/// The number of a slot. It is stored plus one, so that an `Option<Slot>` takes four bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Slot(NonZeroU32);

impl Slot {
    /// Below every other slot, for the start of a range.
    pub(crate) const FIRST: Self = Self::from_index(0);

    pub(crate) const fn from_index(index: u32) -> Self {
        Self(NonZeroU32::MIN.saturating_add(index))
    }

    pub(crate) const fn index(self) -> u32 {
        self.0.get().saturating_sub(1)
    }
}

/// Removes the first slot of a queue, and shrinks the queue once it is mostly empty.
pub(crate) fn pop_oldest(queue: &mut VecDeque<Slot>) -> Option<Slot> {
    if queue.capacity() > queue.len().saturating_mul(4).max(QUEUE_SLOTS_KEPT) {
        queue.shrink_to(queue.len().saturating_mul(2));
    }
    queue.pop_front()
}

type Chunk<T> = Arc<[Option<T>]>;

#[derive(Debug, Clone)]
pub(crate) struct Slab<T> {
    slots: SlabView<T>,
    /// For each chunk, one bit per used slot.
    used: Vec<u128>,
    /// The chunks that are not full. The last one is filled first.
    vacant: Vec<u32>,
    /// The last chunk that was freed, so that one item that comes and goes does not allocate each time.
    spare: Option<Chunk<T>>,
    len: usize,
}

/// The slots as they were when the view was taken.
#[derive(Debug, Clone)]
pub(crate) struct SlabView<T> {
    /// A freed chunk has length zero.
    chunks: Vec<Chunk<T>>,
}

impl<T: Clone> Slab<T> {
    const FULL: u128 = u128::MAX >> (u128::BITS - SlabView::<T>::CHUNK_SLOTS.get());

    pub(crate) const fn new() -> Self {
        Self {
            slots: SlabView { chunks: Vec::new() },
            used: Vec::new(),
            vacant: Vec::new(),
            spare: None,
            len: 0,
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// The number of slots that were ever made: where a scan ends.
    pub(crate) fn capacity(&self) -> u32 {
        SlabView::<T>::slot(self.chunk_count(), 0).index()
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&T> {
        self.slots.get(slot)
    }

    pub(crate) fn get_mut(&mut self, slot: Slot) -> Option<&mut T> {
        self.place_mut(slot)?.as_mut()
    }

    pub(crate) fn insert(&mut self, item: T) -> Slot {
        if self.vacant.is_empty() {
            self.vacant.push(self.chunk_count());
            self.slots.chunks.push(Arc::default());
            self.used.push(0);
        }
        // There is a vacant chunk, so the default is never taken.
        let slot = self.claim().unwrap_or(Slot::FIRST);
        if let Some(place) = self.place_mut(slot) {
            *place = Some(item);
            self.len = self.len.saturating_add(1);
        }
        slot
    }

    pub(crate) fn remove(&mut self, slot: Slot) -> Option<T> {
        let item = self.place_mut(slot)?.take()?;
        self.len = self.len.saturating_sub(1);
        let (chunk, at) = SlabView::<T>::place(slot);
        let used = self.used.get_mut(chunk as usize)?;
        if *used == Self::FULL {
            self.vacant.push(chunk);
        }
        *used &= !1_u128.wrapping_shl(at);
        if *used == 0 {
            self.spare = self.slots.chunks.get_mut(chunk as usize).map(std::mem::take);
        }
        Some(item)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &T)> {
        self.slots.iter()
    }

    pub(crate) fn view(&self) -> SlabView<T> {
        self.slots.clone()
    }

    /// Marks a slot of the last vacant chunk as used, and allocates the chunk if it was empty.
    fn claim(&mut self) -> Option<Slot> {
        let chunk = *self.vacant.last()?;
        let used = self.used.get_mut(chunk as usize)?;
        if *used == 0 {
            let allocate = || (0..SlabView::<T>::CHUNK_SLOTS.get()).map(|_| None).collect();
            *self.slots.chunks.get_mut(chunk as usize)? = self.spare.take().unwrap_or_else(allocate);
        }
        let at = used.trailing_ones();
        *used |= 1_u128.wrapping_shl(at);
        if *used == Self::FULL {
            self.vacant.pop();
        }
        Some(SlabView::<T>::slot(chunk, at))
    }

    fn place_mut(&mut self, slot: Slot) -> Option<&mut Option<T>> {
        let (chunk, at) = SlabView::<T>::place(slot);
        Arc::make_mut(self.slots.chunks.get_mut(chunk as usize)?).get_mut(at as usize)
    }

    /// The store's limits stay far below 2^32 slots.
    fn chunk_count(&self) -> u32 {
        u32::try_from(self.used.len()).unwrap_or(u32::MAX)
    }
}

impl<T> SlabView<T> {
    /// As many slots as fit in a chunk, and at most one for each bit of [`Slab::used`].
    #[expect(clippy::cast_possible_truncation, reason = "at most CHUNK_BYTES")]
    const CHUNK_SLOTS: NonZeroU32 = {
        let fit = (CHUNK_BYTES / size_of::<Option<T>>()) as u32;
        NonZeroU32::new(if fit < u128::BITS { fit } else { u128::BITS }).unwrap()
    };

    pub(crate) fn get(&self, slot: Slot) -> Option<&T> {
        let (chunk, at) = Self::place(slot);
        self.chunks.get(chunk as usize)?.get(at as usize)?.as_ref()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &T)> {
        self.chunks.iter().zip(0..).flat_map(|(places, chunk)| {
            let places = places.iter().zip(0..);
            places.filter_map(move |(place, at)| Some((Self::slot(chunk, at), place.as_ref()?)))
        })
    }

    fn place(slot: Slot) -> (u32, u32) {
        (slot.index() / Self::CHUNK_SLOTS, slot.index() % Self::CHUNK_SLOTS)
    }

    const fn slot(chunk: u32, at: u32) -> Slot {
        Slot::from_index(chunk.saturating_mul(Self::CHUNK_SLOTS.get()).saturating_add(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_keeps_what_was_there_while_the_slab_goes_on() {
        let mut slab = Slab::new();
        let slots: Vec<Slot> = (0..200).map(|n| slab.insert(n)).collect();
        let view = slab.view();
        *slab.get_mut(slots[3]).unwrap() = 1_000;
        assert_eq!(slab.remove(slots[150]), Some(150));
        assert_eq!(slab.insert(7), slots[150], "a freed slot is used again");
        assert_eq!(slab.len(), 200);
        let seen: Vec<i32> = view.iter().map(|(_, n)| *n).collect();
        assert_eq!(seen, (0..200).collect::<Vec<_>>());
    }

    #[test]
    fn only_the_chunk_that_changes_is_copied() {
        let mut slab = Slab::new();
        for n in 0..(3 * u128::BITS) {
            slab.insert(n);
        }
        let view = slab.view();
        *slab.get_mut(Slot::FIRST).unwrap() = 9;
        assert!(!Arc::ptr_eq(&slab.slots.chunks[0], &view.chunks[0]));
        assert!(Arc::ptr_eq(&slab.slots.chunks[1], &view.chunks[1]));
    }

    #[test]
    fn empty_chunks_are_freed_and_their_slots_are_used_again() {
        let mut slab = Slab::new();
        let slots: Vec<Slot> = (0..1_000).map(|n| slab.insert([n; 14])).collect();
        let (view, capacity) = (slab.view(), slab.capacity());
        for slot in slots.iter().filter(|slot| **slot != slots[500]) {
            slab.remove(*slot).unwrap();
        }
        let allocated = slab.slots.chunks.iter().filter(|chunk| !chunk.is_empty());
        assert_eq!(allocated.count(), 1);
        assert_eq!(slab.iter().collect::<Vec<_>>(), [(slots[500], &[500_u64; 14])]);
        assert_eq!(slab.remove(slots[0]), None);
        assert_eq!(view.iter().count(), 1_000);
        for n in 1..capacity {
            slab.insert([n.into(); 14]);
        }
        assert_eq!(slab.capacity(), capacity);
        assert_eq!(slab.iter().count(), capacity as usize);
    }

    #[test]
    fn a_queue_shrinks_as_it_drains() {
        let mut queue: VecDeque<Slot> = (0..10_000).map(Slot::from_index).collect();
        for index in 0..10_000 {
            assert_eq!(pop_oldest(&mut queue), Some(Slot::from_index(index)));
        }
        assert!(queue.capacity() <= QUEUE_SLOTS_KEPT);
    }

    #[test]
    fn a_slot_that_is_not_there_answers_nothing() {
        let mut slab: Slab<u8> = Slab::new();
        assert_eq!(slab.get(Slot::from_index(5)), None);
        assert_eq!(slab.remove(Slot::from_index(5)), None);
    }
}
