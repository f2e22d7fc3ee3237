//! The methods for the messages between the nodes of a test, which all run on this machine.

use super::Machine;
use crate::net::{LoggedMessage, NetworkFault};

impl Machine {
    /// Adds a fault that begins with a later message from any socket of this machine.
    pub fn plan_network_fault(&mut self, fault: NetworkFault) {
        self.kernel.net.transit.planned.push(fault);
    }

    /// A few messages around the latest one that was late or lost, and then the last ones.
    #[must_use]
    pub fn logged_messages(&self) -> Vec<LoggedMessage> {
        self.kernel.net.transit.log.messages()
    }

    /// Whether a message has passed while one of another connection or direction was late.
    #[must_use]
    pub const fn has_overtaken_message(&self) -> bool {
        self.kernel.net.transit.has_overtaken
    }
}
