//! Runs a thread under a *probe*: the breakpoints, watchpoints and single steps of a debugger. They
//! exist only while that thread runs.
//!
//! A watchpoint protects its pages, because debug registers would need `ptrace`.
//!
//! The gdb server moves through a process with `run_with`. It gets at most to the end of the turn,
//! and a `Trap` says why the turn has ended. The stops that the probe itself causes are hidden from
//! the rest of the simulator, so debugging does not change a run.

use nix::libc::{PROT_NONE, PROT_WRITE, SIGSEGV, SIGTRAP};
use protosim_kernel::platform::{Failure, Pace, Probe, Registers, Trap};

use super::{Stop, Thread, Watchdog};
use crate::native::mailbox::PAGE;
use crate::native::mapping::mprotect;
use crate::native::{arch, write_tracker};

/// The signal of a stop at a debugger's breakpoint. No real one has this number.
pub(super) const HIT: i32 = 0;

impl<'a> Thread<'a> {
    /// Runs as far as the probe says. Returns the trap if the turn has ended.
    pub(crate) fn run_with<'b: 'a>(
        mut self,
        probe: &mut Probe<'b>,
    ) -> Result<Option<Trap>, Failure> {
        if probe.pace == Pace::Step {
            return self.step_for_debugger();
        }
        self.arm(probe.clone())?;
        let result = self.run();
        // A hit has removed the probe already.
        probe.is_hit = self.disarm()?.is_none();
        result
    }

    fn step_for_debugger(&mut self) -> Result<Option<Trap>, Failure> {
        let instruction = super::fetch(self.stub, self.code, self.registers.0[Registers::PC])?;
        let stop = match self.position() {
            Some(position) if self.trips(position) => return Ok(Some(Trap::Reached)),
            Some(position) => self.step_over(position)?,
            None => self.step()?,
        };

        if stop.is_step() && !arch::can_step(&instruction) {
            arch::hide_step(self.stub, self.registers)?;
        }
        if stop.is_step() {
            return Ok(None);
        }

        if arch::is_protection_fault(&stop) && self.emulate(&stop) {
            return Ok(None);
        }
        Ok(Some(arch::trap(&stop, self.registers)))
    }

    /// Sets the breakpoints, and protects the watched pages.
    fn arm(&mut self, probe: Probe<'a>) -> Result<(), Failure> {
        let addresses = probe.breakpoints.code.iter();
        let positions = addresses.filter_map(|address| self.stub.code_map.position(*address));
        self.code.set_debugger_breakpoints(positions);
        let watches_reads = probe.breakpoints.data.iter().any(|watched| watched.reads);
        let allowed = if watches_reads { PROT_NONE } else { !PROT_WRITE } as u32;
        for (page, protection) in &self.probe.insert(probe).pages {
            // `disarm` makes the page writable.
            write_tracker::unprotect(self.stub, *page, PAGE)?;
            mprotect(self.stub, &(*page..page + PAGE), protection & allowed)?;
        }
        Ok(())
    }

    /// Undoes [`Self::arm`]. Returns the probe if it was still armed.
    fn disarm(&mut self) -> Result<Option<Probe<'a>>, Failure> {
        self.code.set_debugger_breakpoints([]);
        for (page, protection) in self.probe.iter().flat_map(|probe| &probe.pages) {
            mprotect(self.stub, &(*page..page + PAGE), *protection)?;
        }
        Ok(self.probe.take())
    }

    /// As [`Self::resume`], but hides the stops that the probe causes. Its first hit removes it.
    pub(super) fn resume_probed(&mut self) -> Result<Stop, Failure> {
        let is_step = arch::is_stepping(self.registers);
        loop {
            if is_step {
                arch::start_step(self.registers);
            }
            let stop = self.resume()?;
            let Some(Probe { breakpoints, pages, pace, .. }) = &self.probe else { return Ok(stop) };
            let last = arch::last_breakpoint(self.registers);
            let pace = *pace;
            let is_watched = pages.contains_key(&(stop.address - stop.address % PAGE));
            if stop.signal == SIGTRAP && !stop.is_step() && breakpoints.code.contains(&last) {
                self.registers.0[Registers::PC] = last;
            } else if stop.signal != SIGSEGV || !is_watched {
                return Ok(stop);
            } else if breakpoints
                .watchpoint(&arch::accesses(&stop.instruction, self.registers))
                .is_none()
            {
                let next = self.step_unwatched(&stop)?;
                if is_step || !next.is_step() {
                    return Ok(next);
                }
                continue;
            }
            self.disarm()?;
            if pace == Pace::UntilHit {
                return Ok(Stop { signal: HIT, ..stop });
            }
        }
    }

    /// Executes an instruction that only shares a page with a watchpoint.
    fn step_unwatched(&mut self, stop: &Stop) -> Result<Stop, Failure> {
        let probe = self.disarm()?;
        let next = self.step()?;
        if next.is_step() && !arch::can_step(&stop.instruction) {
            arch::hide_step(self.stub, self.registers)?;
        }
        if let Some(probe) = probe {
            self.arm(probe)?;
        }
        // This time is not the program's.
        self.watchdog = Watchdog::default();
        Ok(next)
    }
}
