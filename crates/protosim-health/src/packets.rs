//! What the headers of a packet reveal.

use protosim_kernel::{Control, Packet, Transport};

/// The start of `ip_local_port_range`. A lower port belongs to a service, and not to its caller.
pub(crate) const FIRST_EPHEMERAL_PORT: u16 = 32_768;

pub(crate) fn has_control(packet: &Packet, wanted: Control) -> bool {
    matches!(packet.header().transport, Transport::Tcp { control, .. } if control == wanted)
}
