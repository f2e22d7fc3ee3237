//! A simulated machine: a kernel, and the tokio runtime of its main thread.
//!
//! The runtime says itself when its next timer is due, with the timeout that it passes to
//! `epoll_wait`. So an idle machine costs nothing.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

use crate::kernel::schedule::choose_tasks;
use crate::kernel::tokio_queue::Queue;
use crate::kernel::{Idle, Kernel, enter, hash_maps, threads, tokio_rng, with};
use crate::program::Task;

#[derive(Debug)]
pub(crate) struct Computer {
    /// Only the destructor takes it.
    kernel: Option<Box<Kernel>>,
    /// `None` after the end of the process.
    runtime: Option<Runtime>,
}

impl Computer {
    pub(crate) fn new((me, servers): (u8, u8), seed: u64, now: u64) -> Self {
        let mut kernel = Box::new(Kernel::new((me, servers), seed));
        hash_maps::vary(seed);
        kernel.begin(now, 0, 0);
        let mut computer = Self { kernel: Some(kernel), runtime: None };
        computer.start_process();
        computer
    }

    pub(crate) fn kernel(&mut self) -> &mut Kernel {
        self.kernel.as_mut().expect("only the destructor takes it")
    }

    pub(crate) fn known_kernel(&self) -> &Kernel {
        self.kernel.as_ref().expect("only the destructor takes it")
    }

    pub(crate) fn start_process(&mut self) {
        let runtime = enter(self.kernel(), || {
            let mut builder = Builder::new_current_thread();
            // An idle thread should not wake the machine.
            builder.enable_all().thread_keep_alive(Duration::from_secs(1 << 20));
            // Tasks that other threads wake run first, so that the schedule sees what they spawn.
            builder.global_queue_interval(1);
            builder.build().expect("the kernel offers all that tokio needs")
        });
        self.kernel().schedule.set_queue(Queue::of(&runtime));
        self.runtime = Some(runtime);
    }

    /// Ends the process: its tasks, threads and connections.
    pub(crate) fn end_process(&mut self) {
        let Some(runtime) = self.runtime.take() else { return };
        let kernel = self.kernel();
        kernel.is_ending = true;
        kernel.schedule.set_queue(None);
        enter(kernel, || {
            // It drops all tasks, and wakes the threads that wait for work.
            runtime.shutdown_background();
            threads::run_others();
        });
        kernel.is_dead = true;
        let kept = std::mem::take(&mut kernel.kept);
        enter(kernel, || {
            threads::end_others();
            drop(kept);
        });
        kernel.end_process();
    }

    pub(crate) fn spawn(&mut self, task: Task<()>) {
        if let (Some(kernel), Some(runtime)) = (&mut self.kernel, &self.runtime) {
            enter(kernel, || drop(runtime.spawn(task)));
            kernel.idle.is_idle = false;
        }
    }

    /// Tells the process to stop. Its tasks wake on this machine.
    pub(crate) fn tell_to_stop(&mut self) {
        let kernel = self.kernel();
        let is_stopping = kernel.is_stopping.clone();
        enter(kernel, || is_stopping.send_replace(true));
        kernel.idle.is_idle = false;
    }

    /// Runs all tasks and threads until none of them can go on.
    pub(crate) fn run(&mut self) {
        let (Some(kernel), Some(runtime)) = (&mut self.kernel, &self.runtime) else { return };
        if !kernel.has_work() {
            return;
        }
        kernel.idle = Idle::default();
        let seed = kernel.schedule.chance.next();
        let mut is_first = true;
        let until_idle = poll_fn(|context| {
            if std::mem::take(&mut is_first) {
                tokio_rng::seed(seed);
                choose_tasks();
            }
            let is_idle = with(|kernel| {
                if !kernel.idle.is_idle {
                    kernel.idle.waker = Some(context.waker().clone());
                }
                kernel.idle.is_idle
            });
            if is_idle == Some(false) { Poll::Pending } else { Poll::Ready(()) }
        });
        enter(kernel, || runtime.block_on(until_idle));
    }
}

impl Drop for Computer {
    fn drop(&mut self) {
        self.kernel().is_dead = true;
        if !std::thread::panicking() && self.kernel().panic.is_none() {
            return self.end_process();
        }
        enter(self.kernel(), threads::end_others);
        // The state of the runtime is unknown.
        std::mem::forget((self.kernel.take(), self.runtime.take()));
    }
}
