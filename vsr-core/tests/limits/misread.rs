//! Reads that succeed with wrong bytes.

use vsr_core::configuration::Configuration;
use vsr_core::io::{Event, Zone};
use vsr_core::token::Subject;

use crate::world::{Parcel, SECOND, World};

/// With a corrupt header, the torn entry would look like one that was acknowledged and lost.
#[test]
fn misread_ring_of_headers_is_read_again() {
    let configuration = Configuration::of(3);
    let mut world = World::of(configuration);
    world.call();
    assert!(world.run_until(SECOND, |world| world.answer_count() >= 3));
    world.is_load_on = false;
    world.run(SECOND);
    let torn = world.replica(1).op().next().get() * configuration.prepare_slot_size();
    world.crash(1);
    let prepares = world.disks[1].zones.get_mut(&Zone::Prepares).expect("it has entries");
    prepares.resize(usize::try_from(torn).expect("small"), 0);
    prepares.extend([1; 100]);
    world.start(1);
    let is_ring = |parcel: &Parcel| {
        let Parcel::Read(1, _, token, _) = parcel else { return false };
        Subject::of(*token) == Some(Subject::HeaderRing)
    };
    assert!(world.run_until(SECOND, |world| world.parcels.values().any(is_ring)));
    if let Some(Parcel::Read(.., Ok(bytes))) = world.parcels.values_mut().find(|it| is_ring(it)) {
        bytes[..4_096].fill(1);
    }
    world.run(SECOND);
    assert!(!world.events.iter().any(|(_, event)| matches!(event, Event::HeadUncertain { .. })));
    assert!(world.is_settled());
}
