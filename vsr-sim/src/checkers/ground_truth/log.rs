//! The logs of all views: which entries were seen, and which are committed.

use std::cell::Cell;
use std::collections::VecDeque;
use std::fmt;

use vsr_core::batch::{self, LoggedRequest};
use vsr_core::checksum::Checksum;
use vsr_core::configuration::Configuration;
use vsr_core::header::{Header, Operation};
use vsr_core::number::{OpNumber, ReplicaIndex, ViewNumber};

use protosim_engine::engine::time::Time;

/// The kind of observation that shows an operation to be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Evidence {
    Prepare,
    Commit,
    Joined,
    StartView,
    NewState,
    Reply,
    Apply,
    Checkpoint,
}

impl Evidence {
    pub(in super::super) const fn name(self) -> &'static str {
        match self {
            Self::Prepare => "Prepare",
            Self::Commit => "Commit",
            Self::Joined => "Joined",
            Self::StartView => "StartView",
            Self::NewState => "NewState",
            Self::Reply => "Reply",
            Self::Apply => "apply",
            Self::Checkpoint => "checkpoint",
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Apply => formatter.write_str("it executed the operation"),
            Self::Prepare
            | Self::Commit
            | Self::Joined
            | Self::StartView
            | Self::NewState
            | Self::Reply
            | Self::Checkpoint => write!(formatter, "its {}", self.name()),
        }
    }
}

/// An observation that a replica treats an entry, and so all earlier entries of its chain, as
/// committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct Claim {
    pub(in super::super) op: OpNumber,
    pub(in super::super) checksum: Checksum,
    /// The view whose log contains the entry.
    pub(in super::super) view: ViewNumber,
    pub(in super::super) by: ReplicaIndex,
    pub(in super::super) evidence: Evidence,
}

/// The first evidence that an operation was committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct Committed {
    /// The committed entry.
    pub(in super::super) checksum: Checksum,
    /// The claim that showed that the operation was committed. The claim's operation may be a later
    /// one.
    pub(in super::super) claim: Claim,
    pub(in super::super) at: Time,
}

/// The outcome of an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct Execution {
    /// The checksum of the result.
    pub(in super::super) result: Checksum,
    /// The digest of the state afterwards, if the service has one.
    pub(in super::super) digest: Option<u128>,
}

/// The required content of a checkpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct ExpectedCheckpoint {
    /// The sessions with the last request executed in each, by the log.
    pub(in super::super) sessions: Option<Checksum>,
    /// The state of the reference service.
    pub(in super::super) state: Option<Checksum>,
    /// The first checkpoint of the operation on any disk, and its replica.
    pub(in super::super) first: Option<(Checksum, ReplicaIndex)>,
    /// Whether that one was compared with known sessions and a known state.
    pub(in super::super) is_verified: bool,
}

/// The effect of a committed entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Effect {
    /// The entry opens a session.
    Registered,
    /// The entry reaches the service.
    Applied,
    /// Nothing: the entry's session was evicted, or it is not the session's next request.
    Nothing,
    /// Nothing: the entry's request was executed before.
    Repeated,
}

/// A request in a committed entry.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct RequestFacts {
    /// The header of the entry, with the fields of this request.
    pub(in super::super) header: Header,
    pub(in super::super) effect: Effect,
    /// The outcome in the reference service.
    pub(in super::super) execution: Option<Execution>,
    /// The checksum of the result in the first reply, and the view that it was sent in.
    pub(in super::super) replied: Option<(Checksum, ViewNumber)>,
}

/// The headers of all requests in an entry: the header of the entry, with the fields of each.
fn requests_of(header: &Header, body: &[u8]) -> Vec<Header> {
    let with_request = |logged: LoggedRequest<'_>| Header {
        client: logged.client,
        session: logged.session,
        request: logged.request,
        request_checksum: logged.checksum,
        operation: logged.operation,
        checksum_body: Checksum::of(logged.body),
        size: u32::try_from(logged.body.len()).expect("a part of a body"),
        ..*header
    };
    batch::requests(header, body).map(with_request).collect()
}

/// Everything that is known about one operation number.
#[derive(Debug, Default)]
pub(in super::super) struct OpFacts {
    /// All entries that were seen with this number.
    headers: Vec<Header>,
    /// Which view's log contains which of the `headers`. Complete until the operation is committed;
    /// then only contradictions are added.
    views: Vec<(ViewNumber, Checksum)>,
    /// The requests of each entry that is a batch, by the checksum of the entry.
    batches: Vec<(Checksum, Vec<Header>)>,
    pub(in super::super) committed: Option<Committed>,
    /// The requests of the committed entry.
    requests: Vec<RequestFacts>,
    pub(in super::super) checkpoint: ExpectedCheckpoint,
}

impl OpFacts {
    pub(in super::super) fn header(&self, checksum: Checksum) -> Option<&Header> {
        self.headers.iter().find(|header| header.checksum == checksum)
    }

    pub(in super::super) fn headers(&self) -> &[Header] {
        &self.headers
    }

    /// The entry in the log of `view`, if it was seen.
    pub(in super::super) fn in_view(&self, view: ViewNumber) -> Option<Checksum> {
        self.views.iter().find(|(other, _)| *other == view).map(|(_, checksum)| *checksum)
    }

    pub(in super::super) fn views(&self) -> &[(ViewNumber, Checksum)] {
        &self.views
    }

    pub(in super::super) fn committed_header(&self) -> Option<&Header> {
        self.header(self.committed?.checksum)
    }

    /// The requests of the committed entry.
    pub(in super::super) fn requests(&self) -> &[RequestFacts] {
        &self.requests
    }

    pub(in super::super) fn request_mut(&mut self, place: usize) -> &mut RequestFacts {
        &mut self.requests[place]
    }

    /// The headers of the requests in one of the entries.
    pub(in super::super) fn requests_in<'a>(&'a self, header: &'a Header) -> &'a [Header] {
        match header.operation {
            Operation::Batch => {}
            Operation::Reconfigure => return &[],
            Operation::Root | Operation::Register | Operation::Apply | Operation::Read => {
                return std::slice::from_ref(header);
            }
        }
        let batch = self.batches.iter().find(|(checksum, _)| *checksum == header.checksum);
        batch.map(|(_, requests)| requests.as_slice()).unwrap_or_default()
    }
}

/// The logs of all views.
#[derive(Debug, Default)]
pub(in super::super) struct Log {
    /// One for each operation from `first` on; operation 0 is unused.
    ops: VecDeque<OpFacts>,
    /// The first operation that was not pruned. All before are committed.
    first: u64,
    /// Whether a pruned operation was asked for.
    misses_pruned: Cell<bool>,
    /// No log can contain a later operation: slots are reused only after a checkpoint.
    op_max: u64,
    slots: u64,
    /// All operations up to here are known to be committed.
    commit: u64,
    committed_at: Time,
    /// When the head or the commit number last grew.
    grown_at: Time,
    /// The operations that reach the service, in order. Those before `first` are only counted.
    applies: VecDeque<(OpNumber, usize)>,
    applies_pruned: usize,
    /// The last pruned operation that reached the service, and its outcome.
    last_pruned: (OpNumber, Option<Execution>),
    /// The newest view that started, and the head of its log as far as it was seen.
    newest: (ViewNumber, OpNumber),
}

impl Log {
    pub(super) fn new(configuration: &Configuration) -> Self {
        let slots = u64::from(configuration.slots);
        Self { slots, op_max: slots, ..Self::default() }
    }

    pub(in super::super) const fn commit(&self) -> OpNumber {
        OpNumber::new(self.commit)
    }

    pub(in super::super) const fn committed_at(&self) -> Time {
        self.committed_at
    }

    pub(in super::super) const fn grown_at(&self) -> Time {
        self.grown_at
    }

    /// Records that a disk holds a checkpoint of `op`. After it, a log may contain as many
    /// operations as it has slots.
    pub(in super::super) fn record_checkpoint(&mut self, op: OpNumber) {
        self.op_max = self.op_max.max(op.get() + self.slots);
    }

    /// How many of the operations up to `op` reach the service.
    pub(in super::super) fn applies_up_to(&self, op: OpNumber) -> usize {
        if op < self.last_pruned.0 {
            self.misses_pruned.set(true);
        }
        self.applies_pruned + self.applies.partition_point(|(applied, _)| *applied <= op)
    }

    /// How many committed operations reach the service.
    pub(in super::super) fn applies_count(&self) -> usize {
        self.applies_pruned + self.applies.len()
    }

    /// The request that reaches the service after `count` others: its operation, and its place in
    /// the entry.
    pub(in super::super) fn nth_apply(&self, count: usize) -> Option<(OpNumber, usize)> {
        let Some(index) = count.checked_sub(self.applies_pruned) else {
            self.misses_pruned.set(true);
            return None;
        };
        self.applies.get(index).copied()
    }

    /// The requests that reach the service and were not pruned, and how many came before them.
    pub(in super::super) fn applies(&self) -> (usize, impl Iterator<Item = &Header>) {
        let header = |(op, place): &(OpNumber, usize)| &self.requests(*op)[*place].header;
        (self.applies_pruned, self.applies.iter().map(header))
    }

    /// The requests of a committed entry.
    pub(in super::super) fn requests(&self, op: OpNumber) -> &[RequestFacts] {
        self.get(op).map(OpFacts::requests).unwrap_or_default()
    }

    /// The last of the first `count` operations that reach the service, and its outcome.
    pub(in super::super) fn execution_of_last(
        &self,
        count: usize,
    ) -> Option<(OpNumber, Option<Execution>)> {
        if count > 0 && count == self.applies_pruned {
            return Some(self.last_pruned);
        }
        let (op, place) = self.nth_apply(count.checked_sub(1)?)?;
        Some((op, self.requests(op).get(place)?.execution))
    }

    /// Whether a log can contain this operation.
    pub(in super::super) const fn has_room(&self, op: OpNumber) -> bool {
        op.get() > 0 && op.get() <= self.op_max
    }

    pub(in super::super) const fn newest(&self) -> (ViewNumber, OpNumber) {
        self.newest
    }

    /// Whether `op` was pruned. It is committed, but its entry is unknown.
    pub(in super::super) const fn is_pruned(&self, op: OpNumber) -> bool {
        op.get() < self.first
    }

    /// Whether a check needed a pruned operation. Then the run must be repeated without pruning.
    pub(in super::super) const fn misses_pruned(&self) -> bool {
        self.misses_pruned.get()
    }

    /// Records that a check needs a pruned operation.
    pub(in super::super) fn miss_pruned(&self) {
        self.misses_pruned.set(true);
    }

    /// The first operation that was not pruned.
    pub(in super::super) const fn first_op(&self) -> OpNumber {
        OpNumber::new(self.first)
    }

    /// Prunes the first operation, which must be committed, and returns its facts.
    pub(super) fn prune_first(&mut self) -> OpFacts {
        assert!(self.first <= self.commit);
        let known = self.ops.pop_front().expect("a committed operation has facts");
        let op = OpNumber::new(self.first);
        while let Some((_, place)) = self.applies.pop_front_if(|(applied, _)| *applied == op) {
            self.applies_pruned += 1;
            self.last_pruned = (op, known.requests[place].execution);
        }
        self.first += 1;
        known
    }

    /// The facts about `op`, if there are any.
    pub(in super::super) fn get(&self, op: OpNumber) -> Option<&OpFacts> {
        let Some(index) = op.get().checked_sub(self.first) else {
            self.misses_pruned.set(true);
            return None;
        };
        self.ops.get(usize::try_from(index).ok()?)
    }

    /// The facts about `op`, to be extended. A log must have room for it, and it must not be
    /// pruned.
    pub(in super::super) fn get_mut(&mut self, op: OpNumber) -> &mut OpFacts {
        assert!(self.has_room(op) && !self.is_pruned(op));
        let index = usize::try_from(op.get() - self.first).expect("a log fits in memory");
        if index >= self.ops.len() {
            self.ops.resize_with(index + 1, OpFacts::default);
        }
        &mut self.ops[index]
    }

    /// Records that an entry exists. Pruned operations are ignored, because stale entries may
    /// reappear.
    pub(in super::super) fn record_entry(&mut self, header: &Header) {
        if self.is_pruned(header.op) {
            return;
        }
        let known = self.get_mut(header.op);
        if known.header(header.checksum).is_none() {
            // Most operations have a single entry.
            known.headers.reserve_exact(usize::from(known.headers.is_empty()));
            known.headers.push(*header);
        }
    }

    /// Records the requests of an entry, if it is a batch. Every entry is sent or written before it
    /// is committed.
    pub(in super::super) fn record_batch(&mut self, header: &Header, body: &[u8]) {
        if header.operation != Operation::Batch || self.is_pruned(header.op) {
            return;
        }
        let known = self.get_mut(header.op);
        if known.requests_in(header).is_empty() {
            known.batches.push((header.checksum, requests_of(header, body)));
        }
    }

    /// Records that the log of `view` contains this entry.
    pub(in super::super) fn record_in_view(
        &mut self,
        view: ViewNumber,
        op: OpNumber,
        checksum: Checksum,
    ) {
        if self.is_pruned(op) {
            return self.miss_pruned();
        }
        let known = self.get_mut(op);
        let is_settled = known.committed.is_some_and(|committed| committed.checksum == checksum);
        if !is_settled && known.in_view(view).is_none() {
            known.views.reserve_exact(usize::from(known.views.is_empty()));
            known.views.push((view, checksum));
        }
    }

    /// Records that `view` has started and that its log reaches at least to `op`.
    pub(in super::super) fn record_head(&mut self, view: ViewNumber, op: OpNumber, now: Time) {
        let (newest, head) = self.newest;
        if view > newest || (view == newest && op > head) {
            self.newest = (view, op);
            self.grown_at = now;
        }
    }

    /// The checksum of the entry at `back_to` in the chain that ends with `checksum` at `op`.
    pub(in super::super) fn ancestor(
        &self,
        op: OpNumber,
        checksum: Checksum,
        back_to: OpNumber,
    ) -> Option<Checksum> {
        let (mut op, mut checksum) = (op, checksum);
        while op > back_to {
            checksum = self.get(op)?.header(checksum)?.parent;
            op = op.previous()?;
        }
        (op == back_to).then_some(checksum)
    }

    /// Begins the log with a committed entry. The operations before it do not exist.
    pub(in super::super) fn begin_with(&mut self, header: &Header, committed: Committed) {
        self.commit = header.op.get() - 1;
        self.record_entry(header);
        self.record_head(header.view, header.op, committed.at);
        self.commit_next(header.op, committed);
    }

    /// Records that the next operation is committed.
    pub(in super::super) fn commit_next(&mut self, op: OpNumber, committed: Committed) {
        assert!(op.get() == self.commit + 1);
        self.commit = op.get();
        self.committed_at = committed.at;
        self.grown_at = committed.at;
        self.get_mut(op).committed = Some(committed);
    }

    /// Records the next request of the entry that was just committed, and its effect.
    pub(in super::super) fn add_request(&mut self, header: &Header, effect: Effect) {
        let requests = &mut self.get_mut(header.op).requests;
        let place = requests.len();
        requests.reserve_exact(usize::from(place == 0));
        requests.push(RequestFacts { header: *header, effect, execution: None, replied: None });
        if effect == Effect::Applied {
            self.applies.push_back((header.op, place));
        }
    }
}

/// Describes an entry that adds, removes or replaces a replica.
fn change_of_members(header: &Header) -> String {
    let removed = header.removed.without(header.removed_before).iter().next();
    let added = header.removed_before.without(header.removed).iter().next();
    match (removed, added) {
        (Some(removed), _) => format!("{removed} is removed"),
        (None, Some(added)) => format!("{added} joins"),
        (None, None) => "the members and their disks".to_owned(),
    }
}

/// Formats an entry for a report.
pub(in super::super) fn describe(header: &Header) -> String {
    let Header { client, session, request, size, view, checksum, .. } = header;
    let what = match header.operation {
        Operation::Root => "the root".to_owned(),
        Operation::Register => format!("{client} registers"),
        Operation::Batch => format!("a batch of {size} bytes"),
        Operation::Reconfigure => change_of_members(header),
        Operation::Apply | Operation::Read => {
            format!("{client} {session} {request}, {size} bytes")
        }
    };
    format!("{what}, prepared in {view}, checksum {checksum}")
}
