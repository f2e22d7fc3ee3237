//! The replicas of both versions behind one trait. Only bytes pass it.

use std::fmt::Debug;

use protosim::{Input, LocalTime, Output};

use crate::replicas::{Machine, Packet};

/// The offsets of the four zones on the disk. The first sector has the level.
const ZONES: [u64; 4] = [4 << 10, 128 << 10, 256 << 10, 1 << 20];

/// A message of the new version as its transport sends it to release 0.1.0.
fn in_old_format(packet: &Packet) -> Vec<u8> {
    use vsr_core::{number::Incarnation, wire};
    let mut bytes = Vec::new();
    if let Ok(wire::Frame::Message(message)) = wire::decode(&packet.bytes) {
        wire::encode_old(&message, Incarnation::new(packet.incarnation), &mut bytes);
    }
    bytes
}

/// Each version is configured for a level as its server does it.
trait AtLevel {
    fn at_level(&mut self, _: u8) {}
}

impl AtLevel for old_core::configuration::Configuration {}

impl AtLevel for vsr_core::configuration::Configuration {
    fn at_level(&mut self, level: u8) {
        self.keeps_old_formats = level == 1;
    }
}

/// A replica with its store.
pub(crate) trait Replica: Debug {
    /// Returns the frames to send, with their receivers.
    fn step(
        &mut self,
        now: LocalTime,
        input: Input<'_, Machine>,
        out: &mut Output<'_, '_, Machine>,
    ) -> Vec<(u8, Vec<u8>)>;

    fn deadline(&self) -> Option<LocalTime>;

    fn is_primary(&self) -> bool;

    /// The number of this start.
    fn incarnation(&self) -> u64;

    /// The last executed operation.
    fn commit(&self) -> u64;

    /// The reason why the replica has halted.
    fn halted(&self) -> Option<String>;
}

macro_rules! version {
    ($module:ident, $core:ident, $kv:ident) => {
        #[allow(dead_code, reason = "only the old version formats disks")]
        pub(crate) mod $module {
            use std::fmt;

            use $core::configuration::Configuration;
            use $core::io::{self, Effect, Effects, Event};
            use $core::number::{DiskId, ReplicaIndex};
            use $core::state_machine::StateMachine;
            use $core::superblock::Superblock;
            use $core::time::Instant;
            use $core::wire::{self, Frame};

            use super::*;

            /// A short log, so that each run has checkpoints and state transfers.
            pub(crate) fn configuration(servers: u8) -> Configuration {
                let (slots, checkpoint_interval, pipeline_max) = (32, 8, 4);
                let plain = Configuration::of(servers);
                let mut changed = plain;
                changed.slots = slots;
                changed.checkpoint_interval = checkpoint_interval;
                changed.pipeline_max = pipeline_max;
                changed.body_size_max = 3840;
                changed
            }

            /// The writes that format a disk of a founded cluster, with their offsets.
            pub(crate) fn format(me: u8, servers: u8) -> Vec<(u64, Vec<u8>)> {
                let (configuration, mut effects) = (configuration(servers), Effects::new());
                let copies = vec![0; 4 * Superblock::copy_size(&configuration) as usize];
                let headers = vec![0; configuration.slots as usize * $core::header::HEADER_SIZE];
                let disks = std::array::from_fn(|index| DiskId::new(1 + index as u64));
                let me = ReplicaIndex::new(me);
                $core::format_together(&configuration, me, &disks, &copies, &headers, &mut effects)
                    .unwrap();
                let (effects, all) = effects.drain();
                let write = |effect| match effect {
                    Effect::Write { zone, offset, bytes, .. } => {
                        Some((ZONES[zone as usize] + offset, all[bytes].to_vec()))
                    }
                    _ => None,
                };
                effects.filter_map(write).collect()
            }

            pub(crate) fn replica(me: u8, servers: u8, level: u8, seed: u64) -> Box<dyn Replica> {
                let (mut configuration, me) = (configuration(servers), ReplicaIndex::new(me));
                configuration.at_level(level);
                let replica = $core::Replica::new(configuration, me, seed, $kv::store());
                Box::new(Running(replica, Effects::new(), 0))
            }

            pub(crate) fn encode(frame: &Frame) -> Vec<u8> {
                let mut bytes = Vec::new();
                wire::encode(frame, &mut bytes);
                bytes
            }

            struct Running<S>($core::Replica<S>, Effects, u64);

            impl<S> Debug for Running<S> {
                fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                    formatter.write_str(stringify!($module))
                }
            }

            fn decode(packet: &Packet) -> Result<Frame, wire::DecodeError> {
                wire::decode(&packet.bytes).or_else(|error| match error {
                    wire::DecodeError::Version(_) => wire::decode(&in_old_format(packet)),
                    _ => Err(error),
                })
            }

            fn translate(input: Input<'_, Machine>) -> io::Input<'_> {
                match input {
                    Input::Start => io::Input::Start,
                    Input::Message { message, .. } => match decode(&message) {
                        Ok(Frame::Message(message)) => io::Input::Message(message),
                        Ok(Frame::Request(request)) => io::Input::Request(request),
                        // Release 0.1.0 answers a late message of an earlier start like this.
                        Err(wire::DecodeError::Kind(21)) => io::Input::Deadline,
                        other => panic!("the {} version gets {other:?}", stringify!($module)),
                    },
                    Input::Written { token, result } => {
                        let result = result.map_err(|_| io::DiskError);
                        io::Input::Written { token: io::Token(token.0), result }
                    }
                    Input::Read { token, result } => {
                        let result = result.map_err(|_| io::ReadError::Failed);
                        io::Input::Read { token: io::Token(token.0), result }
                    }
                    Input::Drain => io::Input::Drain,
                    _ => io::Input::Deadline,
                }
            }

            impl<S: StateMachine> Replica for Running<S> {
                fn step(
                    &mut self,
                    now: LocalTime,
                    input: Input<'_, Machine>,
                    out: &mut Output<'_, '_, Machine>,
                ) -> Vec<(u8, Vec<u8>)> {
                    let (now, mut frames) = (Instant::from_ns(now.as_ns()), Vec::new());
                    self.0.step(now, io::Input::ClockSample(out.wall().as_ns()), &mut self.1);
                    self.0.step(now, translate(input), &mut self.1);
                    let (effects, all) = self.1.drain();
                    for effect in effects {
                        match effect {
                            Effect::Send { to, message } => {
                                frames.push((to.get(), encode(&Frame::Message(message))));
                            }
                            // The identity of a client ends with the number of its machine.
                            Effect::Reply { to, message } => {
                                frames
                                    .push((to.get() as u8, encode(&Frame::ClientMessage(message))));
                            }
                            Effect::Write { token, zone, offset, bytes } => {
                                let offset = ZONES[zone as usize] + offset;
                                out.write(protosim::Token(token.0), offset, &all[bytes]);
                            }
                            Effect::Read { token, zone, offset, size } => {
                                out.read(
                                    protosim::Token(token.0),
                                    ZONES[zone as usize] + offset,
                                    size,
                                );
                            }
                            Effect::Event(Event::StateTransferBegun { .. }) => {
                                crate::reach(concat!(
                                    "the ",
                                    stringify!($module),
                                    " version fetches a checkpoint"
                                ));
                            }
                            Effect::Event(Event::Started { incarnation, .. }) => {
                                self.2 = incarnation.get();
                            }
                            Effect::Event(event) => {
                                let event = format!("{event:?}");
                                assert!(!event.starts_with("Outdated"), "no disk is a copy");
                            }
                        }
                    }
                    frames
                }

                fn deadline(&self) -> Option<LocalTime> {
                    self.0.deadline().map(|deadline| LocalTime::from_ns(deadline.as_ns()))
                }

                fn is_primary(&self) -> bool {
                    self.0.is_primary()
                }

                fn incarnation(&self) -> u64 {
                    self.2
                }

                fn commit(&self) -> u64 {
                    self.0.commit().get()
                }

                fn halted(&self) -> Option<String> {
                    self.0.halted().map(|halt| format!("{halt:?}"))
                }
            }
        }
    };
}

version!(old, old_core, old_kv);
version!(new, vsr_core, vsr_kv);
