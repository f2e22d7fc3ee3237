// The test and the method `step` are verbatim from the guide "Replicate your own state machine". The
// rest fills the guide's gaps, and implements each optional method that the guide names.

use vsr_node::vsr_core::paged_map::PagedMap;
use vsr_node::vsr_core::state_machine::StateMachine;

#[test]
fn the_bank_survives() {
    vsr_sim::sweep::<Bank>().operations(BankOperations).model(specification).seeds(0..100).run();
}

#[test]
fn the_bank_survives_a_model_with_expiry() {
    vsr_sim::sweep::<Bank>().operations(BankOperations).judged_by(Expiring).seeds(0..5).run();
}

/// The amount to deposit. 0 only reads the balance.
type Operation = u8;

/// The balance.
type Answer = u64;

#[derive(Debug, Default)]
struct Bank(PagedMap);

impl Bank {
    fn balance(&self) -> u64 {
        self.0.get(b"balance").map_or(0, |bytes| u64::from_le_bytes(bytes.try_into().unwrap()))
    }
}

impl StateMachine for Bank {
    fn apply(&mut self, operation: &[u8], reply: &mut Vec<u8>) {
        self.apply_at(0, operation, reply);
    }

    fn apply_at(&mut self, _time: u64, operation: &[u8], reply: &mut Vec<u8>) {
        let balance = self.balance() + u64::from(operation[0]);
        self.0.insert(b"balance", &balance.to_le_bytes());
        reply.extend(balance.to_le_bytes());
    }

    fn read(&self, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        if operation == [0] {
            reply.extend(self.balance().to_le_bytes());
        }
        operation == [0]
    }

    fn read_at(&self, _time: u64, operation: &[u8], reply: &mut Vec<u8>) -> bool {
        self.read(operation, reply)
    }

    fn snapshot(&self, _bytes: &mut Vec<u8>) {}

    fn restore(&mut self, _bytes: &[u8]) {}

    fn paged(&self) -> Option<&PagedMap> {
        Some(&self.0)
    }

    fn paged_mut(&mut self) -> Option<&mut PagedMap> {
        Some(&mut self.0)
    }
}

struct BankOperations;

impl vsr_sim::Operations for BankOperations {
    type Operation = Operation;
    type Answer = Answer;

    fn draw(&self, draw: &mut vsr_sim::Draw) -> Operation { draw.small(1, 9) - 1 }
    fn encode(&self, operation: &Operation) -> Vec<u8> { vec![*operation] }
    fn decode(&self, bytes: &[u8]) -> Option<Operation> { bytes.first().copied() }
    fn decode_answer(&self, bytes: &[u8]) -> Option<Answer> { bytes.try_into().ok().map(u64::from_le_bytes) }
    fn is_read(&self, operation: &Operation) -> bool { *operation == 0 }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State(u64);

impl State {
    fn after_any_expiries(&self) -> Vec<State> {
        vec![self.clone()]
    }
}

fn specification(state: &mut State, operation: &Operation) -> Answer {
    state.0 += u64::from(*operation);
    state.0
}

struct Expiring;

impl vsr_sim::Model for Expiring {
    type State = State;
    type Input = Operation;
    type Output = Answer;
    type Key = ();

    fn key(&self, _: &Operation) {}

    fn initial(&self, (): &()) -> State {
        State::default()
    }

    fn step(&self, state: &State, input: &Operation, output: Option<&Answer>, next: &mut Vec<State>) {
        // Your own method: it returns a copy of the state for each set of leases that may have ended.
        for mut state in state.after_any_expiries() {
            let answer = specification(&mut state, input);
            if output.is_none_or(|output| *output == answer) {
                next.push(state);
            }
        }
    }
}
