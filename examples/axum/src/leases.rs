//! A lease with a random ID, which expires unless its holder renews it.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::{Router, extract::State, routing::post};
use tokio::{io, net::TcpListener};

const LASTS: Duration = Duration::from_millis(300);

/// The ID of the last lease, and when it ends.
type Lease = Arc<Mutex<Option<(String, Instant)>>>;

pub async fn serve() -> io::Result<()> {
    let app = Router::new()
        .route("/acquire", post(acquire))
        .route("/renew", post(renew))
        .route("/renew-any", post(renew_any))
        .with_state(Lease::default());
    axum::serve(TcpListener::bind("0.0.0.0:8080").await?, app).await
}

/// Replies with the ID of a new lease, or with nothing.
async fn acquire(State(lease): State<Lease>) -> String {
    let mut lease = lease.lock().unwrap();
    if lease.as_ref().is_some_and(|(_, end)| Instant::now() < *end) {
        return String::new();
    }
    let id = format!("{:016x}", RandomState::new().hash_one(Instant::now()));
    lease.insert((id, Instant::now() + LASTS)).0.clone()
}

/// Replies with the ID if the lease goes on, or with nothing.
async fn renew(State(lease): State<Lease>, id: String) -> String {
    match &mut *lease.lock().unwrap() {
        Some((held, end)) if *held == id && Instant::now() < *end => *end = Instant::now() + LASTS,
        _ => return String::new(),
    }
    id
}

/// As `renew`, but forgets that the lease may belong to another client by now.
async fn renew_any(State(lease): State<Lease>, id: String) -> String {
    match &mut *lease.lock().unwrap() {
        Some((_, end)) if Instant::now() < *end => *end = Instant::now() + LASTS,
        _ => return String::new(),
    }
    id
}
