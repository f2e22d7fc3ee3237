//! The status, the view and the log view. They change only in this file, and only in valid ways.

use crate::io::Status;
use crate::number::ViewNumber;

/// The status, the view and the log view of a replica.
///
/// Every change checks these invariants: `log_view <= view`, with equality while the status is
/// `Normal`, and neither ever decreases. A new disk has no log view yet. It is in a view change
/// then, and `log_view` is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ViewState {
    status: Status,
    view: ViewNumber,
    log_view: ViewNumber,
    /// Whether the replica has never had the log of any view.
    is_new: bool,
    /// The view in the durable superblock. No message contains a greater one.
    view_durable: ViewNumber,
}

impl ViewState {
    /// The state before the disk is read.
    #[must_use]
    pub const fn unknown() -> Self {
        Self {
            status: Status::Recovering,
            view: ViewNumber::ZERO,
            log_view: ViewNumber::ZERO,
            is_new: false,
            view_durable: ViewNumber::ZERO,
        }
    }

    /// The kind of this state, without its data.
    #[must_use]
    #[inline]
    pub const fn status(&self) -> Status {
        self.status
    }

    /// The view (v) that the replica is in or changes to.
    #[must_use]
    #[inline]
    pub const fn view(&self) -> ViewNumber {
        self.view
    }

    /// The log view (v'): the view whose complete log is durable here.
    #[must_use]
    pub const fn log_view(&self) -> ViewNumber {
        self.log_view
    }

    /// Whether the replica has never had the log of any view.
    #[must_use]
    pub const fn is_new(&self) -> bool {
        self.is_new
    }

    /// The view in the durable superblock.
    #[must_use]
    pub const fn view_durable(&self) -> ViewNumber {
        self.view_durable
    }

    /// Takes the values from the superblock after a start.
    pub fn transition_from_recovering(
        &mut self,
        view: ViewNumber,
        log_view: ViewNumber,
        is_new: bool,
    ) {
        assert_eq!(self.status, Status::Recovering);
        assert!(log_view <= view);
        self.view = view;
        self.log_view = log_view;
        self.is_new = is_new;
        self.view_durable = view;
        self.status = if view == log_view && !is_new { Status::Normal } else { Status::ViewChange };
    }

    /// Leaves the current view for `view`. No message may mention it before it is durable.
    pub fn transition_to_view_change(&mut self, view: ViewNumber) {
        assert_ne!(self.status, Status::Recovering);
        assert!(view > self.view);
        self.view = view;
        self.status = Status::ViewChange;
    }

    /// Handles a durable superblock with `view`. The replica may be in a later view already.
    pub fn on_view_durable(&mut self, view: ViewNumber) {
        assert!(view >= self.view_durable);
        assert!(view <= self.view);
        self.view_durable = view;
    }

    /// The complete log of the view is durable. Promises contain it from now on.
    pub fn on_log_durable(&mut self) {
        assert_eq!(self.status, Status::ViewChange);
        assert_eq!(self.view_durable, self.view);
        assert!(self.log_view < self.view || self.is_new);
        self.log_view = self.view;
        self.is_new = false;
    }

    /// Enters normal operation, after the log view has become durable in the superblock.
    pub fn transition_to_normal(&mut self, log_view_durable: ViewNumber) {
        assert_eq!(self.status, Status::ViewChange);
        assert_eq!(self.view_durable, self.view);
        assert_eq!(self.log_view, self.view);
        assert_eq!(log_view_durable, self.view);
        self.status = Status::Normal;
    }
}
