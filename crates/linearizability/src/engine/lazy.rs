//! Just-in-time linearization (Lowe 2017): a search that places operations only when a return
//! requires it.
//!
//! Each return is a *level*. A *configuration* of a level is a state and the set of placed open
//! operations. Before a return, its operation must be placed, and other operations may have to
//! precede it. In the worst case, the cost is exponential in the concurrency, but it is linear in
//! the length of the history.
//!
//! Two engines search this graph. [`breadth`] keeps all configurations of a level. It is faster if
//! no valid order exists. [`depth`] follows one configuration and remembers failures. It is faster
//! if a valid order exists. Both use these reductions:
//!
//! * Reads are placed as soon as they fit.
//! * Among equal open operations, only the one that returns first is tried.
//! * *Dominance*: a configuration is dropped if another one with the same state has more choices
//!   left.
//! * *Dead values*: a value is not overwritten while a remaining operation must read it and none
//!   can write it again.
//! * *Hiding*: a blind write may have happened directly before another one, where no read can see
//!   it. Such a write is only marked. It may still be placed where it is read, or skipped when it
//!   returns.

pub(crate) mod breadth;
pub(crate) mod depth;
mod paths;
mod plan;
mod set;
mod walk;

pub(crate) use walk::Walker;

/// No operation.
const NONE: u32 = u32::MAX;

/// Marks an operation of a path that is hidden before the last placed write.
const HIDDEN: u32 = 1 << 31;

/// Converts a path into an order. Hidden writes move before the write that hides them.
fn reveal(path: &[u32], is_blind_write: impl Fn(u32) -> bool) -> Vec<u32> {
    let mut order: Vec<u32> = Vec::with_capacity(path.len());
    let mut hidden: Vec<(usize, u32)> = Vec::new();
    let mut last_write = 0;
    let mut visible = Vec::with_capacity(path.len());
    for &entry in path {
        if entry & HIDDEN != 0 {
            hidden.push((last_write, entry & !HIDDEN));
        } else {
            if is_blind_write(entry) {
                last_write = visible.len();
            }
            visible.push(entry);
        }
    }
    let mut hidden = hidden.into_iter().peekable();
    for (place, &operation) in visible.iter().enumerate() {
        while let Some((_, before)) = hidden.next_if(|&(at, _)| at == place) {
            order.push(before);
        }
        order.push(operation);
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_writes_directly_precede_the_write_that_hides_them() {
        // Operations 1 and 4 write. 1 hides 7, and 4 hides 5 and 6.
        let path = [0, 1, 7 | HIDDEN, 2, 4, 3, 5 | HIDDEN, 6 | HIDDEN];
        let order = reveal(&path, |operation| operation == 1 || operation == 4);
        assert_eq!(order, [0, 7, 1, 2, 5, 6, 4, 3]);
    }
}
