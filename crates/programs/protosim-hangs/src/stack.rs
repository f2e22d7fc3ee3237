//! A stack trace, and the frame in it that a user would look at first.
//!
//! The innermost frames of a blocked thread are always those of libc or of a runtime. The *site* of
//! a wait is the innermost frame of the user's own code, or else of a third-party library.

use protosim_kernel::platform::Frame;

/// Where a frame's code comes from. Later variants say more about a hang.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// A language runtime or its standard library.
    Runtime,
    Library,
    Own,
}

/// Frames, innermost first.
#[derive(Debug, Default)]
pub(crate) struct Stack {
    pub(crate) frames: Vec<(Frame, Origin)>,
}

impl Stack {
    pub(crate) fn new(frames: Vec<Frame>, origin_of: impl Fn(&Frame) -> Origin) -> Self {
        let classify = |frame| {
            let origin = origin_of(&frame);
            (frame, origin)
        };
        Self { frames: frames.into_iter().map(classify).collect() }
    }

    /// The origin of the site.
    pub(crate) fn origin(&self) -> Origin {
        self.frames.iter().map(|(_, origin)| *origin).max().unwrap_or(Origin::Runtime)
    }

    pub(crate) fn site_index(&self) -> Option<usize> {
        let best = self.origin().max(Origin::Library);
        self.frames.iter().position(|(_, origin)| *origin == best)
    }

    pub(crate) fn site(&self) -> Option<&Frame> {
        self.site_index().map(|index| &self.frames[index].0)
    }

    /// The next frame outside the site that does not belong to a runtime.
    pub(crate) fn caller(&self) -> Option<&Frame> {
        let mut outer = self.frames[self.site_index()? + 1..].iter();
        outer.find(|(_, origin)| *origin > Origin::Runtime).map(|(frame, _)| frame)
    }

    /// The named frames of the program and of its libraries.
    pub(crate) fn without_runtime(mut self) -> Vec<Frame> {
        self.frames.retain(|(frame, origin)| *origin > Origin::Runtime && frame.function != "??");
        self.frames.into_iter().map(|(frame, _)| frame).collect()
    }

    /// Whether the name of any function contains one of these strings.
    pub(crate) fn mentions(&self, parts: &[&str]) -> bool {
        self.frames.iter().any(|(frame, _)| contains_any(&frame.function, parts))
    }
}

pub(crate) fn contains_any(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| text.contains(part))
}

pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// A frame without its directory, which differs between checkouts.
pub(crate) fn abbreviated(frame: &Frame) -> String {
    Frame { file: file_name(&frame.file).to_owned(), ..frame.clone() }.to_string()
}

#[cfg(test)]
mod tests {
    use crate::test_support::stack;

    #[test]
    fn site_is_the_innermost_own_frame_or_else_that_of_a_library() {
        let site = |functions| stack(functions).site().map(|frame| frame.function.clone());
        assert_eq!(site("std_park lib_get take main").as_deref(), Some("take"));
        assert_eq!(site("std_park lib_get lib_run").as_deref(), Some("lib_get"));
        assert_eq!(site("std_park std_start"), None);
    }
}
