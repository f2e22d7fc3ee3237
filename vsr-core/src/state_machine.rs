//! The replicated service: the up-call in figure 1 of VR Revisited.

use alloc::vec::Vec;

use crate::paged_map::PagedMap;

/// A deterministic service whose operations and replies are bytes.
///
/// All replicas apply the same operations in the same order, so equal operations must give equal
/// states. A service must not use a clock, random numbers, or an iteration order that varies
/// between processes. It replies to invalid operations with an error and never fails.
pub trait StateMachine {
    /// Applies one operation, and appends the reply to the empty buffer `reply`.
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>);

    /// Answers an operation that changes nothing, and appends the reply to the empty buffer
    /// `reply`. Returns false if this is not possible. The operation then goes through the log, to
    /// [`StateMachine::apply`].
    ///
    /// Only the primary calls it, for requests of [`ClientInput::Read`], and without the cost of a
    /// log entry. The reply must be the same as that of `apply`.
    ///
    /// [`ClientInput::Read`]: crate::client::ClientInput::Read
    fn read(&self, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        let _ = (operation, reply);
        false
    }

    /// As [`StateMachine::apply`], for a service that needs the time. A replica calls this method.
    ///
    /// `time` is the median of the wall clocks when the operation was prepared, in nanoseconds. It
    /// is part of the log, so it is equal on all replicas, and it never decreases.
    fn apply_at(&mut self, time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        let _ = time;
        self.apply(operation, reply);
    }

    /// As [`StateMachine::read`], for a service that needs the time. A replica calls this method.
    ///
    /// `time` is the time that an operation would get now. It is not in the log, and the next
    /// operation may have an earlier one. So a service returns false if the time changes the reply,
    /// for example because a lease has ended.
    fn read_at(&self, time: u64, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        let _ = time;
        self.read(operation, reply)
    }

    /// Whether this version of the service can decode an operation, whatever its state is. A
    /// service that does not check this returns `None` for all operations.
    ///
    /// The primary writes the answer into the log. If it is `false`, all replicas call
    /// [`StateMachine::reject`] instead of `apply`. If it is `true`, a replica whose own answer is
    /// `false` halts with [`Halt::Undecodable`](crate::io::Halt::Undecodable).
    fn can_decode(&self, operation: &[u8]) -> Option<bool> {
        let _ = operation;
        None
    }

    /// Appends the reply to an operation that the primary [could not
    /// decode](StateMachine::can_decode) to the empty buffer `reply`.
    fn reject(&self, reply: &mut Vec<u8>) {
        let _ = reply;
    }

    /// Appends everything that [`StateMachine::restore`] needs. Equal states must give equal bytes.
    fn snapshot(&self, snapshot: &mut Vec<u8>);

    /// Replaces the whole state by that of a snapshot from any replica.
    fn restore(&mut self, snapshot: &[u8]);

    /// The map with the large part of the state, if there is one. `snapshot` and `restore` then
    /// cover only the rest.
    ///
    /// Every checkpoint contains the whole snapshot, but only the changed pages of this map. So the
    /// map is the right place for a state of more than a few megabytes. Such a service implements
    /// [`StateMachine::paged_mut`] as well.
    fn paged(&self) -> Option<&PagedMap> {
        None
    }

    /// Mutable access to the map that [`StateMachine::paged`] returns.
    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        None
    }

    /// A cheap digest of the state, if available. Replicas at the same operation must have equal
    /// digests.
    fn digest(&self) -> Option<u128> {
        None
    }
}
