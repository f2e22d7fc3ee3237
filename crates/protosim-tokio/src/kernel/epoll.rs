//! Readiness: epoll and eventfd.

use std::collections::VecDeque;

use super::descriptors::{FileId, Kind};
use super::{Errno, Kernel};

pub(crate) const IN: u32 = libc::EPOLLIN as u32;
pub(crate) const OUT: u32 = libc::EPOLLOUT as u32;
pub(crate) const HANG_UP: u32 = libc::EPOLLHUP as u32;
pub(crate) const HALF_CLOSED: u32 = libc::EPOLLRDHUP as u32;
pub(crate) const ERROR: u32 = libc::EPOLLERR as u32;
const EDGE: u32 = libc::EPOLLET as u32;
const ONCE: u32 = libc::EPOLLONESHOT as u32;

/// The interest of an epoll in a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watch {
    epoll: FileId,
    fd: i32,
    events: u32,
    data: u64,
    /// Whether the epoll will look at the file.
    is_queued: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Epoll {
    /// Files that may be ready, in the order of their changes, with the watching descriptor.
    queue: VecDeque<(FileId, i32)>,
}

impl Kernel {
    pub(crate) fn epoll_create(&mut self) -> i32 {
        self.open(Kind::Epoll(Epoll::default()), false).0
    }

    pub(crate) fn eventfd(&mut self, count: u32, flags: i32) -> i32 {
        self.open(Kind::Event(count.into()), flags & libc::EFD_NONBLOCK != 0).0
    }

    pub(crate) fn epoll_ctl(
        &mut self,
        epoll: i32,
        operation: i32,
        fd: i32,
        event: Option<(u32, u64)>,
    ) -> Result<(), Errno> {
        let epoll = self.descriptors.id(epoll)?;
        // Descriptors of the real machine are never ready. One of them brings signals to tokio.
        let Ok(id) = self.descriptors.id(fd) else { return Ok(()) };
        if self.is_file(fd) {
            return Err(Errno(libc::EPERM));
        }
        let watches = &mut self.file_mut(id).watches;
        let known = watches.iter().position(|watch| watch.epoll == epoll && watch.fd == fd);
        match (operation, known) {
            (libc::EPOLL_CTL_DEL, Some(place)) => {
                watches.swap_remove(place);
                return Ok(());
            }
            (libc::EPOLL_CTL_ADD, Some(_)) => return Err(Errno(libc::EEXIST)),
            (libc::EPOLL_CTL_DEL | libc::EPOLL_CTL_MOD, None) => return Err(Errno(libc::ENOENT)),
            _ => {}
        }
        let (events, data) = event.ok_or(Errno(libc::EFAULT))?;
        match known {
            Some(place) => (watches[place].events, watches[place].data) = (events, data),
            None => watches.push(Watch { epoll, fd, events, data, is_queued: false }),
        }
        self.notify(id);
        Ok(())
    }

    /// Reports the events of files that are ready. Returns their number.
    pub(crate) fn poll_epoll(
        &mut self,
        epoll: i32,
        most: usize,
        mut report: impl FnMut(usize, u32, u64),
    ) -> Result<usize, Errno> {
        let epoll = self.descriptors.id(epoll)?;
        let Kind::Epoll(Epoll { queue }) = &mut self.file_mut(epoll).kind else {
            return Err(Errno(libc::EINVAL));
        };
        if queue.is_empty() {
            return Ok(0);
        }
        let mut queue = std::mem::take(queue);
        let (mut count, mut again) = (0, VecDeque::new());
        while count < most
            && let Some((id, fd)) = queue.pop_front()
        {
            let ready = self.readiness(id);
            let Some(file) = self.descriptors.file(id) else { continue };
            let mut watches = file.watches.iter_mut();
            let watch = watches.find(|watch| watch.epoll == epoll && watch.fd == fd);
            let Some(watch) = watch.filter(|watch| watch.is_queued) else { continue };
            watch.is_queued = false;
            let seen = ready & (watch.events | HANG_UP | ERROR);
            if seen == 0 || watch.events & !(EDGE | ONCE) == 0 {
                continue;
            }
            report(count, seen, watch.data);
            count += 1;
            if watch.events & ONCE != 0 {
                watch.events = ONCE;
            } else if watch.events & EDGE == 0 {
                watch.is_queued = true;
                again.push_back((id, fd));
            }
        }
        queue.append(&mut again);
        if let Kind::Epoll(epoll) = &mut self.file_mut(epoll).kind {
            epoll.queue = queue;
        }
        Ok(count)
    }

    /// Whether an epoll may have something to report.
    fn has_events(&self, epoll: &Epoll) -> bool {
        epoll.queue.iter().any(|(id, _)| self.readiness(*id) != 0)
    }

    /// Reports the change of a file to the epolls and threads that wait for it.
    pub(super) fn notify(&mut self, id: FileId) {
        let ready = self.readiness(id);
        if ready == 0 {
            return;
        }
        let Some(file) = self.descriptors.file(id) else { return };
        let mut watches = std::mem::take(&mut file.watches);
        for watch in &mut watches {
            if watch.is_queued || ready & (watch.events | HANG_UP | ERROR) == 0 {
                continue;
            }
            let epoll = watch.epoll;
            if let Some(Kind::Epoll(epoll)) =
                self.descriptors.file(epoll).map(|file| &mut file.kind)
            {
                watch.is_queued = true;
                epoll.queue.push_back((id, watch.fd));
                self.idle.is_idle = false;
            }
            self.threads.file_changed(epoll);
        }
        self.file_mut(id).watches = watches;
        self.threads.file_changed(id);
    }

    /// Removes the interests of a closed epoll.
    pub(super) fn forget_epoll(&mut self, epoll: FileId) {
        let ids: Vec<FileId> = self.descriptors.files().map(|(id, _)| id).collect();
        for id in ids {
            self.file_mut(id).watches.retain(|watch| watch.epoll != epoll);
        }
    }

    /// What can be done with a file without waiting.
    pub(crate) fn readiness(&self, id: FileId) -> u32 {
        let Some(file) = self.descriptors.get(id) else { return 0 };
        match &file.kind {
            Kind::Epoll(epoll) => {
                if self.has_events(epoll) {
                    IN
                } else {
                    0
                }
            }
            Kind::Event(count) => OUT | if *count > 0 { IN } else { 0 },
            Kind::Socket { .. } => OUT | HANG_UP,
            Kind::Listener { waiting, .. } => {
                if waiting.is_empty() {
                    0
                } else {
                    IN
                }
            }
            Kind::Stream { connection, .. } => self.connections.readiness(*connection),
            Kind::Datagrams(mailbox) => mailbox.readiness(),
            Kind::File(_) => IN | OUT,
        }
    }

    pub(crate) fn write_event(&mut self, fd: i32, add: u64) -> Result<(), Errno> {
        let id = self.descriptors.id(fd)?;
        if self.idle.is_idle {
            // The runtime wakes itself to end the step.
            return Ok(());
        }
        let Kind::Event(count) = &mut self.file_mut(id).kind else {
            return Err(Errno(libc::EINVAL));
        };
        *count = count.saturating_add(add);
        self.notify(id);
        Ok(())
    }

    pub(crate) fn read_event(&mut self, fd: i32) -> Result<u64, Errno> {
        let Kind::Event(count) = &mut self.file(fd)?.kind else {
            return Err(Errno(libc::EINVAL));
        };
        match std::mem::take(count) {
            0 => Err(Errno(libc::EAGAIN)),
            count => Ok(count),
        }
    }

    pub(crate) fn is_event(&mut self, fd: i32) -> bool {
        self.file(fd).is_ok_and(|file| matches!(file.kind, Kind::Event(_)))
    }

    /// Whether an epoll may have something to report.
    pub(crate) fn has_waiting_events(&mut self, fd: i32) -> Result<bool, Errno> {
        let id = self.descriptors.id(fd)?;
        Ok(self.readiness(id) != 0)
    }

    /// Whether calls for a descriptor return at once, and its open file.
    pub(crate) fn mode(&mut self, fd: i32) -> Result<(bool, FileId), Errno> {
        let id = self.descriptors.id(fd)?;
        Ok((self.file_mut(id).is_nonblocking, id))
    }
}
