//! Stands for the simulated machines on systems that cannot run them. A test compiles, and says at
//! its start what is missing.

pub(crate) mod kernel {
    use std::any::{Any, TypeId};
    use std::collections::BTreeMap;

    use tokio::sync::watch;

    pub(crate) struct Kernel {
        pub(crate) kept: BTreeMap<TypeId, Box<dyn Any + Send>>,
        pub(crate) shown: BTreeMap<&'static str, String>,
        pub(crate) is_stopping: watch::Sender<bool>,
    }

    pub(crate) fn with<R>(_: impl FnOnce(&mut Kernel) -> R) -> Option<R> {
        None
    }

    pub(crate) mod names {
        use std::net::Ipv4Addr;

        pub(crate) const fn server_ip(server: u8) -> Ipv4Addr {
            Ipv4Addr::new(10, 0, 0, server)
        }
    }
}

pub(crate) mod host {
    use std::sync::Arc;

    use protosim_engine::engine::Seed;
    use protosim_engine::{Boot, Input, LocalTime, Output, Protocol};

    use crate::program::{Program, Value};

    /// A machine: a server or a client.
    #[derive(Debug)]
    pub struct Host<O, A>(Arc<Program<O, A>>);

    impl<O, A> Host<O, A> {
        pub(crate) fn new(program: Arc<Program<O, A>>, _: (u8, u8), _: &Boot) -> Self {
            Self(program)
        }

        /// A text that the server has shown.
        #[must_use]
        pub const fn shown(&self, _: &str) -> Option<&str> {
            None
        }

        /// How the last process has ended.
        #[must_use]
        pub const fn last_exit(&self) -> Option<&str> {
            None
        }
    }

    impl<O: Value, A: Value> Protocol for Host<O, A> {
        type Message = ();
        type Operation = O;
        type Answer = A;

        fn boot(_: u8, _: u8, _: &Boot) -> Self {
            unreachable!("`test` starts the machines")
        }

        fn step(&mut self, _: LocalTime, _: Input<'_, Self>, _: &mut Output<'_, '_, Self>) {
            unreachable!("{:?} has not started", self.0)
        }

        fn around_run(_: Seed, _: &mut dyn FnMut()) {
            panic!(
                "protosim-tokio simulates machines with Linux on x86-64 or ARM, and this is {} on \
                 {}: run the test in a container",
                std::env::consts::OS,
                std::env::consts::ARCH
            );
        }
    }
}
