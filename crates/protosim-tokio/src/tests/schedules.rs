//! Mistakes that only a busy machine shows.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::counter::{Mistake, first_failure, test};
use super::run;
use crate::kernel::schedule::Stress;
use crate::kernel::with;

/// The shrunk failure needs a single fault, and says how it changes the machine.
#[track_caller]
fn assert_found(mistake: Mistake, seed: u64, stress: Stress) {
    let failed = first_failure(mistake, seed);
    let size = failed.shrunk.as_ref().expect("a seed fails").size;
    assert!(size.faults == 1 && size.requests <= 4, "{failed}");
    assert!(failed.text.contains(stress.text()), "{failed}");
}

#[test]
fn correct_service_passes() {
    test(Mistake::None).seeds(0..20).run();
}

#[test]
fn update_between_two_locks_is_lost() {
    assert_found(Mistake::LostUpdate, 126, Stress::Tasks);
}

#[test]
fn read_after_the_lock_was_free_sees_other_requests() {
    assert_found(Mistake::LateRead, 99, Stress::Tasks);
}

#[test]
fn later_task_may_run_first() {
    assert_found(Mistake::OrderOfTasks, 7, Stress::Tasks);
}

#[test]
fn read_may_return_a_part_of_a_request() {
    assert_found(Mistake::ShortRead, 27, Stress::Streams);
}

/// tokio waits for a new event after each short read or write.
#[test]
fn short_reads_and_writes_lose_nothing() {
    run(1, |_| {
        Box::pin(async {
            with(|kernel| kernel.schedule.stress = Some(Stress::Streams));
            let listener = TcpListener::bind("127.0.0.1:80").await?;
            let mut writer = TcpStream::connect("127.0.0.1:80").await?;
            let mut reader = listener.accept().await?.0;
            let (mut read, mut short_writes) = ([0; 100], 0);
            for byte in 0..20 {
                let count = writer.write(&[byte; 100]).await?;
                short_writes += u32::from(count < 100);
                writer.write_all(&[byte; 100][count..]).await?;
                reader.read_exact(&mut read).await?;
                assert_eq!(read, [byte; 100]);
            }
            assert!(short_writes > 0);
            Ok(())
        })
    });
}
