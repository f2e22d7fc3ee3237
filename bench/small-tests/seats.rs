//! Three threads book three seats.

use std::sync::Mutex;
use std::thread;

#[test]
fn no_seat_is_sold_twice() {
    let free = Mutex::new(vec![1, 2, 3]);
    let sold = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for _ in 0..2 {
                    let seat = free.lock().unwrap().pop();
                    sold.lock().unwrap().extend(seat);
                }
            });
        }
    });
    assert_eq!(sold.lock().unwrap().len(), 3);
}
