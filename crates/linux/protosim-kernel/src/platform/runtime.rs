//! What the kernel learns from a platform about the language runtime of a process.

/// A runtime whose threads cannot be reordered with breakpoints in the user's machine code alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Runtime {
    /// Go's runtime, which runs many goroutines on a few threads.
    Go {
        /// The offset of the flag in a goroutine's descriptor that asks it to yield.
        preempt_flag: u64,
    },
    /// CPython, which runs one thread at a time.
    Python,
    /// The JVM of OpenJDK, which generates its machine code.
    Java,
    /// The standard interpreter of Ruby, which runs one thread at a time.
    Ruby,
    /// The runtime of .NET, which generates its machine code.
    Dotnet,
}

/// A subset of the jumps with which CPython or Ruby proceeds to the next bytecode. Most kinds of
/// bytecode end with a jump of their own, so a thread passes a small subset only now and then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dispatches {
    /// The index of the first jump.
    pub first: usize,
    /// The distance between the indexes. It is not zero.
    pub stride: usize,
}

impl Dispatches {
    const PREFIX: &str = "bytecode dispatches ";

    /// The name for [`Platform::place`](super::Platform::place).
    pub(crate) fn name(self) -> String {
        format!("{}{}/{}", Self::PREFIX, self.first, self.stride)
    }

    /// `None` for the name of any other code location.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        let (first, stride) = name.strip_prefix(Self::PREFIX)?.split_once('/')?;
        let stride = stride.parse().ok().filter(|stride| *stride > 0)?;
        Some(Self { first: first.parse().ok()?, stride })
    }
}
