//! Tests the lock service as a program, and shows that services with mistakes fail their sweeps.

mod mistakes;
mod program;
mod released;
