//! Wall clocks that jump.

use vsr_core::configuration::Configuration;
use vsr_core::io::Input;
use vsr_core::time::Duration;

use crate::world::World;

#[test]
fn wall_clock_at_its_end_does_not_stop_the_cluster() {
    let mut world = World::of(Configuration::of(3));
    world.call();
    world.run(Duration::from_ms(50));
    for wall in [u64::MAX, 0, u64::MAX - 1, 5] {
        let primary = world.primary().expect("one leads");
        world.step(primary, Input::ClockSample(wall));
        let answers = world.answer_count();
        world.run(Duration::from_ms(50));
        assert!(world.answer_count() > answers, "the clock showed {wall}");
        // The next primary continues the timestamps of this one.
        world.crash(primary);
        let answers = world.answer_count();
        assert!(world.run_until(Duration::from_ms(5_000), |world| world.answer_count() > answers));
        world.start(primary);
        world.run(Duration::from_ms(500));
    }
    assert_eq!(world.halts(), [None; 3]);
}

const DAY: u64 = 24 * 60 * 60 * 1_000_000_000;
const TODAY: u64 = 20_000 * DAY;

/// Sets the wall clocks, and returns how far the time of the log is from `TODAY` two seconds later.
fn error_with(world: &mut World, clocks: &[(usize, u64)]) -> u64 {
    for (replica, wall) in clocks {
        world.step(*replica, Input::ClockSample(*wall));
    }
    world.run(Duration::from_ms(2_100));
    let primary = world.primary().expect("one leads");
    world.replica(primary).state_machine().time.abs_diff(TODAY)
}

#[test]
fn one_wrong_clock_does_not_move_the_time_of_the_log() {
    for (replica, wrong) in [0, 1].into_iter().flat_map(|it| [(it, TODAY - DAY), (it, TODAY + DAY)])
    {
        let mut world = World::of(Configuration::of(3));
        let mut clocks = [(0, TODAY), (1, TODAY), (2, TODAY)];
        clocks[replica].1 = wrong;
        error_with(&mut world, &clocks);
        world.call();
        assert!(error_with(&mut world, &[]) < DAY / 1_000, "r{replica} shows {wrong}");
        // Two clocks are left, and the log has to go on between them.
        world.crash(2 * (1 - replica));
        error_with(&mut world, &[]);
        let before = error_with(&mut world, &[]);
        let passed = error_with(&mut world, &[]) - before;
        assert!(before < DAY / 1_000 && passed > 2_000_000_000, "r{replica} shows {wrong}");
    }
}

#[test]
fn log_is_ahead_after_two_wrong_clocks() {
    let mut world = World::of(Configuration::of(3));
    world.call();
    assert!(error_with(&mut world, &[(0, TODAY + DAY), (1, TODAY + DAY), (2, TODAY)]) > DAY);
    assert!(error_with(&mut world, &[(0, TODAY), (1, TODAY)]) > DAY);
    let primary = world.replica(world.primary().expect("one leads"));
    assert!(primary.log_time_ahead().as_ns().abs_diff(DAY) < DAY / 1_000);
}
