//! What the headers of a packet reveal.

use protosim_kernel::{Control, Packet, Transport};

pub(crate) fn has_control(packet: &Packet, wanted: Control) -> bool {
    matches!(packet.header().transport, Transport::Tcp { control, .. } if control == wanted)
}
