//! Answers the DNS queries of one machine, for A and PTR records.
//!
//! A query takes the delay and the failure that are active when it is sent. Its records are looked
//! up when the answer is due.

use std::net::Ipv4Addr;
use std::time::Duration;

use protosim_engine::engine::{NodeIndex, Seed, Span};
use protosim_engine::faults::DnsFailure;
use protosim_engine::format;
use protosim_kernel::Packet;
use simple_dns::rdata::{PTR, RData};
use simple_dns::{CLASS, Name, Packet as Message, PacketFlag, RCODE, ResourceRecord};

use super::Zone;

/// No machine has this address. The sender hands packets for it to its own `Queries`, so they never
/// enter the simulated network.
pub(crate) const NAME_SERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 253);
pub(crate) const PORT: u16 = 53;
const ROUND_TRIP: Span = Span::from_us(200);

#[derive(Clone, Debug)]
struct Query {
    /// When the answer arrives, on the monotonic clock of the machine.
    due: u64,
    packet: Packet,
    name: String,
    asker: NodeIndex,
    failure: Option<DnsFailure>,
}

/// The queries of one machine that wait for their answers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queries {
    pending: Vec<Query>,
}

impl Queries {
    /// Takes a datagram for the name server. If a fault affects it, returns a note for the trace.
    pub(crate) fn ask(
        &mut self,
        zone: &Zone,
        asker: NodeIndex,
        packet: &Packet,
        now: u64,
    ) -> Option<String> {
        let (_, port) = packet.ports();
        if port != PORT {
            return None;
        }
        let message = Message::parse(packet.data()).ok()?;
        let name = message.questions.first()?.qname.to_string().to_ascii_lowercase();
        let (delay, failure) = zone.lookup_faults(asker, &name);
        let text = match failure {
            Some(failure) => Some(format!("looks up {name}, and gets {}", failure.text())),
            None if delay.is_zero() => None,
            None => Some(format!("looks up {name}, which takes {}", format::seconds(delay))),
        };
        let due = now + ROUND_TRIP.plus(delay).as_ns();
        self.pending.push(Query { due, packet: packet.clone(), name, asker, failure });
        text
    }

    /// When the next answer is due, in nanoseconds on the machine's monotonic clock.
    pub(crate) fn deadline(&self) -> Option<u64> {
        self.pending.iter().map(|query| query.due).min()
    }

    /// The answers that are due. A late one has the current address, so its time to live is true.
    pub(crate) fn answers(&mut self, zone: &Zone, now: u64) -> Vec<Packet> {
        self.pending
            .extract_if(.., |query| query.due <= now)
            .filter_map(|query| query.answer(zone))
            .collect()
    }
}

impl Query {
    /// The reply packet. `None` if a fault makes the lookup time out, or the query is malformed.
    fn answer(&self, zone: &Zone) -> Option<Packet> {
        let query = Message::parse(self.packet.data()).ok()?;
        let question = query.questions.first()?;
        let mut reply = Message::new_reply(query.id());
        reply.questions.push(question.clone());
        reply.set_flags(PacketFlag::AUTHORITATIVE_ANSWER | PacketFlag::RECURSION_AVAILABLE);
        if query.has_flags(PacketFlag::RECURSION_DESIRED) {
            reply.set_flags(PacketFlag::RECURSION_DESIRED);
        }

        match (self.failure, self.records(zone)) {
            (Some(DnsFailure::Timeout), _) => return None,
            (Some(DnsFailure::Servfail), _) => *reply.rcode_mut() = RCODE::ServerFailure,
            (Some(DnsFailure::Nxdomain), _) | (None, None) => *reply.rcode_mut() = RCODE::NameError,
            (None, Some(all)) => {
                let ttl =
                    Duration::from_nanos(zone.ttl(self.asker).as_ns()).as_secs().try_into().ok()?;
                let records = all
                    .into_iter()
                    .map(|data| ResourceRecord::new(question.qname.clone(), CLASS::IN, ttl, data));
                reply.answers.extend(records.filter(|record| record.match_qtype(question.qtype)));
            }
        }
        Some(self.packet.reply(reply.build_bytes_vec_compressed().ok()?))
    }

    /// The records of its name. That of a service has one for each replica.
    fn records(&self, zone: &Zone) -> Option<Vec<RData<'static>>> {
        let Some(reversed) = self.name.strip_suffix(".in-addr.arpa") else {
            // The port and the ID of a query are random already.
            let addresses = zone.addresses(self.asker, &self.name, Seed::new(self.packet.digest()));
            let all: Vec<_> =
                addresses.into_iter().map(|address| RData::A(address.into())).collect();
            return (!all.is_empty()).then_some(all);
        };
        // A reverse lookup has the octets in reverse order.
        let address =
            Ipv4Addr::from_bits(reversed.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes());
        let name = zone.name_of(self.asker, address)?;
        Some(vec![RData::PTR(PTR(Name::new_unchecked(&name).into_owned()))])
    }
}
