//! A persistent sequence with access by position: a weight-balanced tree whose copies share their nodes.
//!
//! ScriptCache and snapshots copy collections, so a copy must take constant time. Sorted sets also need ranks, which the
//! persistent maps of `rpds` and `imbl` do not offer.

#![expect(
    clippy::arithmetic_side_effects,
    reason = "lengths and sizes are bounded by memory, and each subtraction follows a comparison"
)]

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use crate::limits::MEMBER_OVERHEAD_BYTES;
use crate::types::SharedBytes;

/// An element of a collection.
pub(crate) trait Member: Clone {
    fn name(&self) -> &SharedBytes;

    /// Bytes of user data.
    fn bytes(&self) -> usize {
        self.name().len()
    }
}

impl Member for SharedBytes {
    fn name(&self) -> &SharedBytes {
        self
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Sequence<T>(Option<Arc<Node<T>>>);

#[derive(Debug)]
struct Node<T> {
    left: Sequence<T>,
    item: T,
    right: Sequence<T>,
    len: usize,
    bytes: usize,
}

impl<T> Default for Sequence<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: Member + PartialEq> PartialEq for Sequence<T> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<T: Member + Eq> Eq for Sequence<T> {}

impl<T: Member> Sequence<T> {
    pub(crate) fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |node| node.len)
    }

    /// Bytes that count towards limits.
    pub(crate) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |node| node.bytes)
    }

    pub(crate) fn get(&self, index: usize) -> Option<&T> {
        let node = self.0.as_ref()?;
        match index.cmp(&node.left.len()) {
            Ordering::Less => node.left.get(index),
            Ordering::Equal => Some(&node.item),
            Ordering::Greater => node.right.get(index - node.left.len() - 1),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.range(0..self.len())
    }

    pub(crate) fn range(&self, range: Range<usize>) -> impl Iterator<Item = &T> {
        let (mut path, mut tree, mut skip) = (Vec::new(), self, range.start);
        let items = std::iter::from_fn(move || {
            while let Some(node) = &tree.0 {
                if skip <= node.left.len() {
                    path.push(node);
                    tree = &node.left;
                } else {
                    skip -= node.left.len() + 1;
                    tree = &node.right;
                }
            }
            let node = path.pop()?;
            tree = &node.right;
            Some(&node.item)
        });
        items.take(range.len())
    }

    /// Returns the number of leading items for which `is_before` holds.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        match &self.0 {
            None => 0,
            Some(node) if is_before(&node.item) => {
                node.left.len() + 1 + node.right.partition_point(is_before)
            }
            Some(node) => node.left.partition_point(is_before),
        }
    }

    pub(crate) fn insert(&mut self, index: usize, item: T) {
        let Some((mut left, middle, mut right)) = self.parts() else {
            *self = Self::node(Self(None), item, Self(None));
            return;
        };
        if index <= left.len() {
            left.insert(index, item);
        } else {
            right.insert(index - left.len() - 1, item);
        }
        *self = Self::balanced(left, middle, right);
    }

    pub(crate) fn remove(&mut self, index: usize) -> Option<T> {
        let (mut left, mut middle, mut right) = self.parts()?;
        let removed = match index.cmp(&left.len()) {
            Ordering::Less => left.remove(index),
            Ordering::Greater => right.remove(index - left.len() - 1),
            Ordering::Equal => {
                let Some(next) = right.remove(0) else {
                    *self = left;
                    return Some(middle);
                };
                Some(std::mem::replace(&mut middle, next))
            }
        };
        *self = Self::balanced(left, middle, right);
        removed
    }

    fn parts(&self) -> Option<(Self, T, Self)> {
        let node = self.0.as_ref()?;
        Some((node.left.clone(), node.item.clone(), node.right.clone()))
    }

    fn node(left: Self, item: T, right: Self) -> Self {
        Self(Some(Arc::new(Node {
            len: left.len() + 1 + right.len(),
            bytes: left.bytes() + item.bytes() + MEMBER_OVERHEAD_BYTES + right.bytes(),
            left,
            item,
            right,
        })))
    }

    /// Restores the balance after one insertion or removal, with the usual parameters 3 and 2.
    fn balanced(left: Self, item: T, right: Self) -> Self {
        let weight = |tree: &Self| tree.len() + 1;
        if weight(&right) > 3 * weight(&left)
            && let Some((inner, top, outer)) = right.parts()
        {
            return match inner.parts().filter(|_| weight(&inner) >= 2 * weight(&outer)) {
                Some((a, root, b)) => Self::node(Self::node(left, item, a), root, Self::node(b, top, outer)),
                None => Self::node(Self::node(left, item, inner), top, outer),
            };
        }
        if weight(&left) > 3 * weight(&right)
            && let Some((outer, top, inner)) = left.parts()
        {
            return match inner.parts().filter(|_| weight(&inner) >= 2 * weight(&outer)) {
                Some((a, root, b)) => Self::node(Self::node(outer, top, a), root, Self::node(b, item, right)),
                None => Self::node(outer, top, Self::node(inner, item, right)),
            };
        }
        Self::node(left, item, right)
    }
}

/// For sequences that are ordered by name.
impl<T: Member> Sequence<T> {
    pub(crate) fn find(&self, name: &SharedBytes) -> Option<&T> {
        self.get(self.position(name)).filter(|item| item.name() == name)
    }

    /// Adds an item, and returns the one of that name that it replaces.
    pub(crate) fn put(&mut self, item: T) -> Option<T> {
        let replaced = self.take(item.name());
        self.insert(self.position(item.name()), item);
        replaced
    }

    pub(crate) fn take(&mut self, name: &SharedBytes) -> Option<T> {
        self.find(name)?;
        self.remove(self.position(name))
    }

    fn position(&self, name: &SharedBytes) -> usize {
        self.partition_point(|item| item.name() < name)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn is_balanced(tree: &Sequence<SharedBytes>) -> bool {
        tree.0.as_ref().is_none_or(|node| {
            let (left, right) = (node.left.len() + 1, node.right.len() + 1);
            left <= 3 * right && right <= 3 * left && is_balanced(&node.left) && is_balanced(&node.right)
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn it_behaves_like_a_vector_stays_balanced_and_leaves_its_copies_alone(
            steps in prop::collection::vec((0..3_u8, prop_oneof![Just(0), Just(usize::MAX), any::<usize>()]), 0..150),
        ) {
            let (mut tree, mut model) = (Sequence::default(), Vec::new());
            for (number, (kind, at)) in steps.into_iter().enumerate() {
                let (copy, before) = (tree.clone(), model.clone());
                let at = if at == usize::MAX { model.len() } else { at % (model.len() + 1) };
                if kind > 0 {
                    let item = SharedBytes::from(number.to_string().as_str());
                    tree.insert(at, item.clone());
                    model.insert(at, item);
                } else {
                    prop_assert_eq!(tree.remove(at), (at < model.len()).then(|| model.remove(at)));
                }
                prop_assert!(is_balanced(&tree));
                prop_assert!(tree.iter().eq(&model) && copy.iter().eq(&before));
                prop_assert!(tree.range(at..at + 3).eq(model.iter().skip(at).take(3)));
                prop_assert_eq!(tree.get(at), model.get(at));
                let bytes: usize = model.iter().map(|item| item.len() + MEMBER_OVERHEAD_BYTES).sum();
                prop_assert_eq!(tree.bytes(), bytes);
            }
        }
    }
}
