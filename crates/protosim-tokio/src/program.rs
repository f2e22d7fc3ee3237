//! What users write: the `main` of a server, and what a client does.

use std::fmt::{self, Debug, Display};
use std::hash::Hash;
use std::pin::Pin;

use crate::kernel::names::server_ip;
use crate::kernel::with;

/// A future of the service.
pub(crate) type Task<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// An operation of a client, or its answer.
pub trait Value: Clone + Debug + Eq + Hash + Send + Sync + 'static {}

impl<T: Clone + Debug + Eq + Hash + Send + Sync + 'static> Value for T {}

/// The `main` of a server. It returns a description of its end.
pub(crate) type Main = Box<dyn Fn(Machine) -> Task<String> + Send + Sync>;

/// What runs on the machines: the `main` of a server, and one request of a client.
pub(crate) struct Program<O, A> {
    /// One `main` for each version of the server, the oldest first.
    pub(crate) versions: Vec<Main>,
    pub(crate) call: Box<Call<O, A>>,
}

type Call<O, A> = dyn Fn(Server, O) -> Task<Result<A, String>> + Send + Sync;

impl<O, A> Debug for Program<O, A> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Program")
    }
}

/// The machine that a server runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine {
    me: u8,
    servers: u8,
}

impl Machine {
    pub(crate) const fn new(me: u8, servers: u8) -> Self {
        Self { me, servers }
    }

    /// The number of this server, starting at 0.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.me
    }

    /// All servers, including this one.
    pub fn servers(self) -> impl ExactSizeIterator<Item = Server> {
        (0..self.servers).map(Server)
    }

    /// All other servers.
    pub fn peers(self) -> impl Iterator<Item = Server> {
        self.servers().filter(move |server| server.number() != self.me)
    }

    /// Shows a fact about this server until its process ends. Reports have it in the state of the
    /// server, and properties read it with [`Host::shown`](crate::Host::shown).
    pub fn show(self, name: &'static str, fact: impl Display) {
        let text = fact.to_string();
        with(|kernel| kernel.shown.insert(name, text));
    }

    /// Waits until the machine is told to stop, as by `SIGTERM`. Some time later, the server stops
    /// in any case, and starts again.
    ///
    /// The signals of tokio belong to the whole process, and so to all machines of a simulation. So
    /// a server that stops gracefully gets this future instead.
    pub async fn stopped(self) {
        if let Some(mut is_stopping) = with(|kernel| kernel.is_stopping.subscribe()) {
            // The sender is gone when the process has ended.
            is_stopping.wait_for(|is_stopping| *is_stopping).await.ok();
        }
    }
}

/// A server, as others see it. Its text is its IP address, for use in addresses and URLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Server(u8);

impl Server {
    pub(crate) const fn new(number: u8) -> Self {
        Self(number)
    }

    /// The number of the server, starting at 0.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.0
    }

    /// The value of this type that the current machine keeps, such as an HTTP client with its
    /// connections. The first call makes it.
    ///
    /// A `static` would be shared by all machines of the simulation.
    ///
    /// # Panics
    ///
    /// Outside of a simulated machine.
    #[must_use]
    pub fn keep<T: Clone + Send + 'static>(self, make: impl FnOnce() -> T) -> T {
        let key = std::any::TypeId::of::<T>();
        let known = with(|kernel| kernel.kept.get(&key)?.downcast_ref::<T>().cloned());
        known.expect("only a simulated machine keeps values").unwrap_or_else(|| {
            let made = make();
            with(|kernel| kernel.kept.insert(key, Box::new(made.clone())));
            made
        })
    }
}

impl Display for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A host name would do too, but each look-up of a name occupies a thread.
        Display::fmt(&server_ip(self.0), formatter)
    }
}
