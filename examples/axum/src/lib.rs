//! A service that keeps a note in a file. Nothing in it knows about the simulation.

pub mod leases;

use std::sync::atomic::{AtomicU64, Ordering};

use axum::http::StatusCode;
use axum::{Router, routing::get};
use tokio::{fs, io, net::TcpListener};

pub async fn serve(is_safe: bool) -> io::Result<()> {
    let note = if is_safe { get(read_safely).put(write_safely) } else { get(read).put(write) };
    let app = Router::new().route("/note", note);
    axum::serve(TcpListener::bind("0.0.0.0:8080").await?, app).await
}

async fn read() -> String {
    fs::read_to_string("note").await.unwrap_or_default()
}

/// Replies with a durable note. Another request may have just written it.
async fn read_safely() -> Result<String, StatusCode> {
    let note = read().await;
    sync_names().await.map_err(|_| StatusCode::INSUFFICIENT_STORAGE)?;
    Ok(note)
}

/// Replies before the note is durable.
async fn write(note: String) -> StatusCode {
    status(fs::write("note", note).await)
}

async fn write_safely(note: String) -> StatusCode {
    status(replace(note).await)
}

/// Replaces the file by one that is complete and durable.
async fn replace(note: String) -> io::Result<()> {
    // Concurrent requests must not share a temporary file.
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let temporary = format!("note-{}", NEXT.fetch_add(1, Ordering::Relaxed));
    fs::write(&temporary, note).await?;
    fs::File::open(&temporary).await?.sync_all().await?;
    fs::rename(&temporary, "note").await?;
    sync_names().await
}

/// Makes the names of the files durable.
async fn sync_names() -> io::Result<()> {
    fs::File::open(".").await?.sync_all().await
}

fn status(written: io::Result<()>) -> StatusCode {
    if written.is_ok() { StatusCode::NO_CONTENT } else { StatusCode::INSUFFICIENT_STORAGE }
}
