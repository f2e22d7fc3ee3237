//! Why two dumps of a store are compared.

use protosim_cluster::config::FaultKind;
use protosim_engine::faults::Fault;

/// What should not have changed the state. A later one of the first four allows more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    Restart,
    Upgrade,
    Kill,
    PowerLoss,
    /// The restore of a backup that has begun at the point with this position.
    Restore(usize),
    /// The way to the server at this position.
    Replica(u8),
}

impl Cause {
    /// The property that a difference violates.
    pub(crate) const fn property(self) -> &'static str {
        match self {
            Self::Restart | Self::Kill | Self::PowerLoss => "same-after-restart",
            Self::Upgrade => "same-after-upgrade",
            Self::Restore(_) => "same-after-restore",
            Self::Replica(_) => "replicas-converge",
        }
    }

    /// `None` unless the fault stops a server.
    pub(crate) fn of(fault: &Fault) -> Option<Self> {
        let causes = [
            (FaultKind::Terminate, Self::Restart),
            (FaultKind::Upgrade, Self::Upgrade),
            (FaultKind::Kill, Self::Kill),
            (FaultKind::PowerLoss, Self::PowerLoss),
        ];
        causes.into_iter().find(|(kind, _)| FaultKind::of(fault) == Some(*kind)).map(|it| it.1)
    }
}
