//! Asks Ruby which code a thread executes, and where its interrupt flags are.
//!
//! The layout of Ruby's threads changes between versions, and distributions strip their symbols. So
//! the stopped thread, which holds the GVL, is made to call a few functions of the public C API.

use crate::call::Call;
use crate::process::runtime::{Origin, invoke, peek};

/// The timer's bit in the interrupt flags. The bits defined here have been the same since Ruby 2.1.
pub(super) const TIMER_INTERRUPT: u32 = 1;
const PENDING_INTERRUPT: u32 = 2;
pub(super) const POSTPONED_JOB_INTERRUPT: u32 = 4;

/// The offset of the pointer in an object that wraps a C structure. Extensions compile it in.
const DATA_POINTER: u64 = 32;

/// The search for the flags covers this many words of a thread, and of each structure that one of
/// them points to.
const WORDS_SEARCHED: u64 = 16;

/// Parts of the paths of test frameworks and package managers.
const TEST_FRAMEWORKS: [&str; 10] = [
    "/lib/minitest",
    "/lib/rspec/",
    "/lib/test/unit",
    "/lib/rake/",
    "/lib/simplecov",
    "/bundler.rb",
    "/bundler/runtime.rb",
    "/bundler/setup.rb",
    "/rubygems.rb",
    "/rubygems/",
];

/// Any gem may be the code under test, so only the standard library counts as a library.
pub(super) fn origin_of(path: &str) -> Origin {
    if TEST_FRAMEWORKS.iter().any(|part| path.contains(part)) {
        return Origin::TestFramework;
    }
    let is_standard = path.contains("/lib/ruby/") && !path.contains("/gems/");
    if is_standard || path.starts_with("<internal:") { Origin::Library } else { Origin::Own }
}

/// The way from a thread to its interrupt flags.
#[derive(Clone, Copy, Debug)]
struct Layout {
    /// The offset of the pointer to the execution context of the thread's current fiber.
    context: u64,
    /// The offset of the flags in that context.
    flags: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Api {
    thread_alone: u64,
    thread_current: u64,
    thread_wakeup: u64,
    source_file: u64,
    source_line: u64,
    layout: Option<Layout>,
}

impl Api {
    pub(super) fn attach(call: &mut Call<'_>) -> Option<Self> {
        let mut export = |name| call.platform.export(call.space, name);
        Some(Self {
            thread_alone: export("rb_thread_alone")?,
            thread_current: export("rb_thread_current")?,
            thread_wakeup: export("rb_thread_wakeup_alive")?,
            source_file: export("rb_sourcefile")?,
            source_line: export("rb_sourceline")?,
            layout: None,
        })
    }

    /// Whether the caller is the only Ruby thread.
    pub(super) fn is_alone(&self, call: &mut Call<'_>) -> bool {
        invoke::integer(call, self.thread_alone, &[]).is_none_or(|result| result as u32 != 0)
    }

    /// The source file of the caller's innermost Ruby frame.
    pub(super) fn file(&self, call: &mut Call<'_>) -> Option<String> {
        let path = invoke::pointer(call, self.source_file, &[])?;
        peek::c_string(call, path)
    }

    pub(super) fn line(&self, call: &mut Call<'_>) -> Option<u32> {
        invoke::integer(call, self.source_line, &[])
            .map(|line| line as u32)
            .filter(|line| *line > 0)
    }

    /// The address of the caller's interrupt flags.
    pub(super) fn interrupt_flags(&mut self, call: &mut Call<'_>) -> Option<u64> {
        let object = invoke::pointer(call, self.thread_current, &[])?;
        let thread = peek::word(call, object, DATA_POINTER)?;
        if self.layout.is_none() {
            self.layout = self.find_layout(call, object, thread);
        }
        let Layout { context, flags } = self.layout?;
        peek::word(call, thread, context)?.checked_add(flags)
    }

    /// Waking a thread that is running only sets one of its flags. So this wakes the caller, looks
    /// for the bit that has changed, and clears it again.
    fn find_layout(&self, call: &mut Call<'_>, object: u64, thread: u64) -> Option<Layout> {
        let pointers = peek::words(call, thread, WORDS_SEARCHED)?;
        let read = |call: &mut Call<'_>, pointer| {
            peek::bytes(call, pointer, WORDS_SEARCHED * 8).unwrap_or_default()
        };
        let snapshots = Vec::from_iter(pointers.iter().map(|pointer| read(call, *pointer)));
        invoke::integer(call, self.thread_wakeup, &[object])?;

        for (index, (pointer, before)) in pointers.into_iter().zip(snapshots).enumerate() {
            if let Some(offset) = newly_pending(&before, &read(call, pointer)) {
                call.write(pointer + offset as u64, &before[offset..=offset]).ok()?;
                return Some(Layout { context: index as u64 * 8, flags: offset as u64 });
            }
        }
        None
    }
}

/// The offset of the 32-bit field in which [`PENDING_INTERRUPT`] has been set, and nothing else.
fn newly_pending(before: &[u8], after: &[u8]) -> Option<usize> {
    let mut fields = before.as_chunks().0.iter().zip(after.as_chunks().0);
    let index = fields.position(|(old, new)| {
        old != new && u32::from_le_bytes(*old) | PENDING_INTERRUPT == u32::from_le_bytes(*new)
    })?;
    Some(index * size_of::<u32>())
}

/// Sets interrupt flags, and keeps those that Ruby has set.
pub(super) fn interrupt(call: &mut Call<'_>, flags_address: u64, flags: u32) -> Option<()> {
    let old = peek::number(call, flags_address, 0, 4)? as u32;
    call.write(flags_address, &(old | flags).to_le_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gems_count_as_own_code_unless_they_run_the_tests() {
        for (path, origin) in [
            ("counter.rb", Origin::Own),
            ("/opt/lib/ruby/gems/4.0.0/gems/connection_pool-2.5.0/lib/pool.rb", Origin::Own),
            ("/usr/share/rubygems-integration/all/gems/rack-2.2.6/lib/rack.rb", Origin::Own),
            ("/usr/lib/ruby/3.1.0/set.rb", Origin::Library),
            ("<internal:kernel>", Origin::Library),
            (
                "/usr/lib/ruby/gems/3.1.0/gems/minitest-5.15.0/lib/minitest.rb",
                Origin::TestFramework,
            ),
            ("/usr/lib/ruby/vendor_ruby/rubygems/specification.rb", Origin::TestFramework),
        ] {
            assert_eq!(origin_of(path), origin, "{path}");
        }
    }

    #[test]
    fn flags_are_the_field_that_gains_only_the_pending_bit() {
        let bytes = |fields: [u32; 3]| fields.map(u32::to_le_bytes).concat();
        assert_eq!(newly_pending(&bytes([2, 0, 1]), &bytes([2, 6, 3])), Some(8));
        assert_eq!(newly_pending(&bytes([2, 0, 1]), &bytes([2, 0, 1])), None);
    }
}
