//! Signal delivery: default actions, entering a handler, and returning from it.
//!
//! The scheduler calls this before a thread runs, when its syscall blocks, and after a CPU
//! exception. To enter a handler, the kernel saves the registers in a *signal frame* on the
//! program's stack, from which `rt_sigreturn` restores them. See `signal(7)`.

use super::signal::{self, Action, Effect, Info};
use super::{Signal, SignalSet, exit};
use crate::abi::*;
use crate::call::{Call, Outcome};
use crate::event::{Event, Exit};
use crate::platform::Registers;

/// The exception details of a signal that the CPU has not raised.
const NO_EXCEPTION: [u64; 2] = [0; 2];

/// The stack of `sigaltstack`. It is disabled if it is empty.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct AlternateStack {
    pub(super) start: u64,
    pub(super) size: u64,
}

impl AlternateStack {
    /// Whether a stack pointer is on this stack. Stacks grow down, so the end counts and the start
    /// does not.
    pub(super) const fn contains(self, pointer: u64) -> bool {
        pointer > self.start && pointer - self.start <= self.size
    }

    /// The `stack_t` for a thread with this stack pointer.
    pub(super) fn describe(self, pointer: u64) -> SigStack {
        let flags = if self.size == 0 {
            SS_DISABLE
        } else if self.contains(pointer) {
            SS_ONSTACK
        } else {
            0
        };
        SigStack { start: self.start, flags, pad: 0, size: self.size }
    }
}

/// What its pending signals do to a thread.
#[derive(Clone, Copy, Debug)]
pub(super) enum SignalOutcome {
    /// The thread goes on, and no signal is deliverable.
    NoSignal,
    /// The next signal has this handler, and is still pending.
    Interrupted(Action),
    /// The thread's process has stopped or ended.
    Halted,
}

impl Call<'_> {
    /// Takes deliverable signals up to the first one that has a handler.
    pub(super) fn apply_default_actions(&mut self) -> SignalOutcome {
        loop {
            let Some(info) = self.deliverable() else { return SignalOutcome::NoSignal };
            let tasks = &self.kernel.tasks;
            let process = &tasks.processes[&self.pid];
            let mut effect = process.effect(info.signal);

            // No shell would continue an orphaned group.
            if effect == Effect::Stop
                && info.signal != Signal::STOP
                && tasks.is_orphaned(process.group)
            {
                effect = Effect::Ignore;
            }
            if effect == Effect::Handle {
                return SignalOutcome::Interrupted(process.action(info.signal));
            }

            self.take_signal(SignalSet::of(info.signal));
            if effect == Effect::Stop {
                self.process().is_stopped = true;
                signal::notify_parent(self.kernel, self.pid, exit::stopped_status(info.signal));
            } else if effect == Effect::Ignore {
                continue;
            } else {
                self.die(info.signal);
            }
            return SignalOutcome::Halted;
        }
    }

    /// Delivers all signals before the thread runs. Returns false if its process has stopped or
    /// ended.
    pub(super) fn deliver_signals(&mut self) -> bool {
        loop {
            match self.apply_default_actions() {
                SignalOutcome::Halted => return false,
                // Restoring the mask after a call such as `ppoll` may unblock further signals.
                SignalOutcome::NoSignal => match self.thread().saved_mask.take() {
                    Some(mask) => self.thread().mask = mask,
                    None => return true,
                },
                SignalOutcome::Interrupted(_) => {
                    let info = self.deliverable().expect("a signal is pending");
                    self.take_signal(SignalSet::of(info.signal));
                    if !self.enter_handler(info, NO_EXCEPTION) {
                        return false;
                    }
                }
            }
        }
    }

    /// Handles an exception of the CPU, which cannot be blocked or ignored.
    pub(super) fn fault(&mut self, info: Info, exception: [u64; 2]) {
        let is_blocked = self.thread().mask.contains(info.signal);
        if is_blocked || self.process().effect(info.signal) != Effect::Handle {
            self.die(info.signal);
        } else {
            self.enter_handler(info, exception);
        }
    }

    /// Ends the process with a fatal signal. A crash is reported first, while its stack still
    /// exists.
    fn die(&mut self, signal: Signal) {
        if signal.default_effect() == Effect::Crash {
            let registers = self.thread().registers;
            let stack = self.platform.stack(self.space, &registers);
            let backtrace =
                self.platform.describe(&stack).iter().map(ToString::to_string).collect();
            let job = self.process().job;
            let program = self.process().program.clone();
            super::tracing::note_crash(self, signal);
            let parent = self.process().parent;
            let has_parent = self.kernel.tasks.is_alive(parent);
            self.kernel.events.push(Event::Crashed { job, program, signal, has_parent, backtrace });
        }
        exit::end_process(self.kernel, self.platform, self.pid, Exit::Signal(signal));
    }

    /// Builds Linux's `rt_sigframe`. Returns false if the stack has no room, which ends the
    /// process.
    fn enter_handler(&mut self, info: Info, exception: [u64; 2]) -> bool {
        let action = self.process().action(info.signal);
        let vector_size = self.platform.vector_size();
        let thread = self.thread();
        let old = thread.registers;
        let stack = thread.alternate_stack;
        let pointer = old[Registers::SP];
        let switches_stack =
            action.flags & SA_ONSTACK != 0 && stack.size > 0 && !stack.contains(pointer);
        let top = if switches_stack {
            stack.start.wrapping_add(stack.size)
        } else {
            pointer.wrapping_sub(RED_ZONE)
        };

        let (frame, vectors) = SignalFrame::addresses(top, vector_size);
        // The handler returns to the thread's own mask, and not to a call's temporary one.
        let mask = thread.saved_mask.take().unwrap_or(thread.mask);

        let fault_address = if exception == NO_EXCEPTION { 0 } else { info.fields[0] };
        let restorer = (action.flags & SA_RESTORER != 0).then_some(action.restorer);
        let handler = Handler { signal: info.signal.0, function: action.handler, restorer, frame };
        let cause = Interruption {
            info: SigInfo::from_bytes(&info.encode()),
            stack: stack.describe(pointer),
            mask: mask.bits,
            exception,
            fault_address,
        };

        let contents = SignalFrame::new(&old, &cause, handler, vectors);

        let memory = self.kernel.tasks.memory(self.space);
        if memory.check_writable(frame, top.wrapping_sub(frame)).is_err() {
            self.die(Signal::SEGV);
            return false;
        }

        self.activate_vectors();
        self.platform.write(self.space, frame, &contents.to_bytes());
        self.platform.save_vectors(self.space, vectors);

        // A handler starts with a clean floating-point state.
        self.platform.load_vectors(self.space, None);

        // `sigaction(2)`: a signal is blocked during its own handler, unless `SA_NODEFER` is set.
        let thread = self.thread();
        let own = if action.flags & SA_NODEFER == 0 { SignalSet::of(info.signal).bits } else { 0 };
        thread.mask = SignalSet::blocking(thread.mask.bits | action.mask.bits | own);
        thread.may_spin = false;
        thread.registers.enter_handler(handler);
        if action.flags & SA_RESETHAND != 0 {
            self.process()
                .actions
                .insert(info.signal, Action { handler: signal::SIG_DFL, ..action });
        }
        true
    }
}

/// `sigreturn(2)`. As on Linux, an unreadable frame kills the process.
pub(super) fn sigreturn(call: &mut Call<'_>) -> Outcome {
    let result = restore_frame(call);
    if result.is_err() {
        call.die(Signal::SEGV);
    }
    Ok(result?)
}

fn restore_frame(call: &mut Call<'_>) -> Result<u64, Errno> {
    let address = call.thread().registers[Registers::SP];
    let context: SignalContext = call.read_struct(address)?;
    let vectors = context.vectors(address);
    let size = call.platform.vector_size();
    if let Some(vectors) = vectors {
        call.kernel.tasks.memory(call.space).check_readable(vectors, size)?;
    }

    call.activate_vectors();
    call.platform.load_vectors(call.space, vectors);
    let thread = call.thread();
    thread.registers.0[..context.registers.len()].copy_from_slice(&context.registers);
    thread.mask = SignalSet::blocking(context.mask);

    // The scheduler stores every result in this register, so return the value that it must keep.
    Ok(thread.registers[Registers::RESULT])
}
