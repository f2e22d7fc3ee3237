//! The faults of DNS. Seeds never draw `NXDOMAIN`, which a program may rightly take as final.
//!
//! If the test has a table `[faults.dns]`, these are added to the other faults of a seed: a name
//! moves to another machine, or lookups are slow or fail. A connected program has no reason to
//! resolve a name again, so the server's connections are then broken, if the test allows that.

use protosim_cluster::config::{Dns, FaultKind, FaultMix};
use protosim_engine::engine::{NodeIndex, Span, Time};
use protosim_engine::faults::{DnsFailure, Fault, Selector, Step, StepDuration};

use crate::nemesis::{EVEN_PPM, Plan};

/// The lengths of faults and the delays of answers, in milliseconds. Resolvers have fixed timeouts
/// of about five seconds, so these do not scale with the timeout of the cluster.
const LENGTHS: (u64, u64) = (1_000, 15_000);
const DELAYS: (u64, u64) = (200, 8_000);

/// The share of faults that are limited to one name, and of those limited to one machine.
const NARROW_PPM: u32 = 250_000;

impl Plan<'_> {
    /// Adds faults to half of the runs, and to all that have none or feature this kind. Returns how
    /// long the run must last to cover them, which is zero without any.
    pub(super) fn dns(&mut self, featured: Option<FaultKind>) -> Span {
        let config = self.config;
        let Some(dns) = &config.dns else { return Span::ZERO };
        if !config.faults.kinds.contains(&FaultKind::Dns) {
            return Span::ZERO;
        }
        let is_certain = self.steps.is_empty() || featured == Some(FaultKind::Dns);
        if !is_certain && !self.stream.chance_ppm(EVEN_PPM) {
            return Span::ZERO;
        }

        let at = Time::from_ns(self.stream.below(self.duration.as_ns() / 2 + 1));
        let mut end = at;
        let moves = !dns.names.is_empty() && self.stream.chance_ppm(EVEN_PPM);
        if moves {
            end = self.move_name(dns, at);
        }
        if !moves || self.stream.chance_ppm(EVEN_PPM) {
            end = end.max(self.bad_lookups(dns, at));
        }
        end.plus(config.timeout).since(Time::ZERO)
    }

    /// A name moves. When its old address has expired, the old machine drops its connections.
    /// Returns that time.
    fn move_name(&mut self, dns: &Dns, at: Time) -> Time {
        let (name, machines) = *self.stream.pick(&Vec::from_iter(&dns.names));
        // The first machine has the name at the start.
        let others = &machines[usize::from(machines.len() > 1)..];
        let to = self.names.name(*self.stream.pick(others));
        let step = Step::at(at, Fault::MoveName { name: name.clone(), to });
        self.steps.push(Step { why: "a name moves".to_owned(), ..step });
        self.reconnect(machines[0], dns.grace());
        at.plus(dns.grace())
    }

    /// Lookups are slow or fail. Programs make most of them when they connect again. Returns when
    /// the fault ends.
    fn bad_lookups(&mut self, dns: &Dns, at: Time) -> Time {
        let nodes = (0..self.names.servers + self.names.clients).map(NodeIndex::new);
        let machines = nodes.zip(&self.config.machines);
        let servers = machines.clone().filter(|(_, machine)| !machine.is_client());
        let names = servers.map(|(node, machine)| (&machine.name, node));
        let names = names.chain(dns.names.iter().map(|(name, machines)| (name, machines[0])));
        let (name, server) = *self.stream.pick(&Vec::from_iter(names));
        let name = self.stream.chance_ppm(NARROW_PPM).then(|| name.clone());

        // A trusted machine need not cope.
        let askers = Vec::from_iter(machines.clone().filter(|(_, machine)| !machine.is_trusted));
        if askers.is_empty() {
            return at;
        }
        let node = if askers.len() == machines.count() && !self.stream.chance_ppm(NARROW_PPM) {
            Selector::all()
        } else {
            let (asker, _) = *self.stream.pick(&askers);
            self.names.name(asker)
        };

        let [span, by] = [LENGTHS, DELAYS]
            .map(|(least, most)| Span::from_ms(self.stream.magnitude(least, most)));
        let ways = [None, Some(DnsFailure::Servfail), Some(DnsFailure::Timeout)];
        let (fault, why) = match *self.stream.pick(&ways) {
            None => (Fault::SlowDns { node, name, by }, "lookups are slow"),
            Some(how) => (Fault::FailDns { node, name, how }, "lookups fail"),
        };
        let lasts = StepDuration::For(span);
        let why = why.to_owned();
        self.steps.push(Step { lasts, why, ..Step::at(at, fault) });
        self.reconnect(server, Span::ZERO);
        at.plus(span)
    }

    /// Breaks the connections of a server, if the file allows a fault that does.
    fn reconnect(&mut self, server: NodeIndex, gap: Span) {
        let node = self.names.name(server);
        let outage = (self.config.faults.mix == FaultMix::Application)
            .then(|| Fault::Outage { node: node.clone(), silent: false });
        let mut faults = outage.into_iter().chain([self.stop(node.clone())]);
        if let Some(fault) = faults.find(|fault| self.allowed(fault).contains(&node)) {
            self.push_for(Step::after(gap, fault), 2, 50, "its peers must connect again");
        }
    }
}
