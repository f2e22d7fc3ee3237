//! Notes the addresses to which a suite sends while each of its tests runs.
//!
//! A packet counts for the test that has begun last. So that of a shared fixture counts for the
//! test that sets it up, and the result is only approximate if tests run in parallel.

use protosim_cluster::calm_run::Contact;
use protosim_engine::engine::Time;
use protosim_kernel::Packet;
use protosim_traffic::is_traffic;

use super::results::TestStatus;

#[derive(Clone, Debug, Default)]
pub(super) struct Contacts {
    running: Option<String>,
    /// In the order of the suite.
    pub(super) all: Vec<Contact>,
}

impl Contacts {
    pub(super) fn on_status(&mut self, test: &str, status: &TestStatus) {
        self.running = (*status == TestStatus::Running).then(|| test.to_owned());
    }

    pub(super) fn on_sent(&mut self, now: Time, packet: &Packet) {
        let Some(test) = &self.running else { return };
        if !is_traffic(packet) {
            return;
        }
        if let Some(contact) = self.all.last_mut().filter(|contact| contact.test == *test) {
            contact.addresses.insert(packet.to);
        } else {
            let addresses = [packet.to].into();
            self.all.push(Contact { test: test.clone(), first_packet: now, addresses });
        }
    }
}
