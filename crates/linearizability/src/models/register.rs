//! Registers with read and write, and optionally compare-and-swap.

use crate::hash::Map;
use crate::{Model, Operation, RegisterStep, RegisterView};
use std::fmt::Debug;
use std::hash::Hash;

/// A register with read and write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Register<V> {
    /// The initial value.
    pub initial: V,
}

/// The input of a [`Register`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum RegisterInput<V> {
    /// Reads the value.
    Read,
    /// Writes the value.
    Write(V),
}

/// The output of a [`Register`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum RegisterOutput<V> {
    /// The value of a read.
    Value(V),
    /// A write is done.
    Written,
}

/// A register with read, write and compare-and-swap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CasRegister<V> {
    /// The initial value.
    pub initial: V,
}

/// The input of a [`CasRegister`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum CasRegisterInput<V> {
    /// Reads the value.
    Read,
    /// Writes the value.
    Write(V),
    /// Replaces the value if it is `expected`.
    Cas {
        /// The expected value.
        expected: V,
        /// The new value.
        new: V,
    },
}

/// The output of a [`CasRegister`] operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum CasRegisterOutput<V> {
    /// The value of a read.
    Value(V),
    /// A write is done.
    Written,
    /// A swap replaced the expected value.
    Swapped,
    /// A swap found another value than expected.
    NotSwapped,
    /// Like [`CasRegisterOutput::NotSwapped`], with the current value.
    Was(V),
}

/// The effect of an operation on the register.
enum Step<'a, V> {
    Nothing,
    Never,
    Read(&'a V),
    ReadNot(&'a V),
    Write(&'a V),
    Swap(&'a V, &'a V),
}

impl<V: Clone + Eq + Debug> Step<'_, V> {
    /// Why the step is impossible in `state`.
    fn mismatch(&self, state: &V) -> String {
        match self {
            Self::Read(value) => format!("can't read {value:?} from register {state:?}"),
            Self::ReadNot(_) => format!("the cas can't fail in register {state:?}"),
            Self::Swap(from, _) => format!("can't replace {from:?} in register {state:?}"),
            Self::Nothing | Self::Write(_) | Self::Never => "the result is impossible".to_owned(),
        }
    }

    fn apply(&self, state: &V, next: &mut Vec<V>) {
        match *self {
            Self::Nothing => next.push(state.clone()),
            Self::Read(value) if value == state => next.push(state.clone()),
            Self::ReadNot(value) if value != state => next.push(state.clone()),
            Self::Write(value) => next.push(value.clone()),
            Self::Swap(from, to) if from == state => next.push(to.clone()),
            Self::Never | Self::Read(_) | Self::ReadNot(_) | Self::Swap(..) => {}
        }
    }

    fn is_read(&self) -> bool {
        match self {
            Self::Nothing | Self::Never | Self::Read(_) | Self::ReadNot(_) => true,
            Self::Swap(from, to) => from == to,
            Self::Write(_) => false,
        }
    }
}

/// Numbers the values of a register in order of appearance.
fn number_steps<'a, V: Eq + Hash>(
    initial: &'a V,
    steps: impl Iterator<Item = Step<'a, V>>,
) -> RegisterView {
    let mut numbers: Map<&V, u32> = Map::default();
    let mut fresh = 0;
    let mut number = |value: Option<&'a V>| {
        let next = fresh;
        let number = value.map_or(next, |value| *numbers.entry(value).or_insert(next));
        fresh += u32::from(number == next);
        number
    };
    let initial = number(Some(initial));
    let steps = steps
        .map(|step| match step {
            Step::Nothing => RegisterStep::Nothing,
            // A value that no other operation mentions.
            Step::Never => RegisterStep::Read(number(None)),
            Step::Read(value) => RegisterStep::Read(number(Some(value))),
            Step::ReadNot(value) => RegisterStep::ReadNot(number(Some(value))),
            Step::Write(value) => RegisterStep::Write(number(Some(value))),
            Step::Swap(from, to) => {
                RegisterStep::Swap { from: number(Some(from)), to: number(Some(to)) }
            }
        })
        .collect();
    RegisterView { initial, values: fresh, steps, is_local: true }
}

impl<V> Register<V> {
    fn see<'a>(input: &'a RegisterInput<V>, output: Option<&'a RegisterOutput<V>>) -> Step<'a, V> {
        match (input, output) {
            (RegisterInput::Read, Some(RegisterOutput::Value(value))) => Step::Read(value),
            (RegisterInput::Read, None) => Step::Nothing,
            (RegisterInput::Write(value), Some(RegisterOutput::Written) | None) => {
                Step::Write(value)
            }
            (RegisterInput::Read, Some(RegisterOutput::Written))
            | (RegisterInput::Write(_), Some(RegisterOutput::Value(_))) => Step::Never,
        }
    }
}

impl<V: Clone + Eq + Hash + Debug> Model for Register<V> {
    type State = V;
    type Input = RegisterInput<V>;
    type Output = RegisterOutput<V>;
    type Key = ();

    fn key(&self, _: &Self::Input) {}

    fn initial(&self, (): &()) -> V {
        self.initial.clone()
    }

    fn step(
        &self,
        state: &V,
        input: &Self::Input,
        output: Option<&Self::Output>,
        next: &mut Vec<V>,
    ) {
        Self::see(input, output).apply(state, next);
    }

    fn is_read(&self, input: &Self::Input, output: Option<&Self::Output>) -> bool {
        Self::see(input, output).is_read()
    }

    fn as_register(
        &self,
        (): &(),
        operations: &[&Operation<Self::Input, Self::Output>],
    ) -> Option<RegisterView> {
        Some(number_steps(
            &self.initial,
            operations.iter().map(|operation| Self::see(&operation.input, operation.output())),
        ))
    }

    fn mismatch(&self, state: &V, input: &Self::Input, output: &Self::Output) -> String {
        Self::see(input, Some(output)).mismatch(state)
    }

    fn describe(&self, input: &Self::Input, output: Option<&Self::Output>) -> String {
        match (input, output) {
            (RegisterInput::Read, Some(RegisterOutput::Value(value))) => format!("read {value:?}"),
            (RegisterInput::Read, Some(RegisterOutput::Written) | None) => "read".to_owned(),
            (RegisterInput::Write(value), _) => format!("write {value:?}"),
        }
    }
}

impl<V: Eq> CasRegister<V> {
    fn see<'a>(
        input: &'a CasRegisterInput<V>,
        output: Option<&'a CasRegisterOutput<V>>,
    ) -> Step<'a, V> {
        use {CasRegisterInput as Input, CasRegisterOutput as Output};
        match (input, output) {
            (Input::Read, Some(Output::Value(value))) => Step::Read(value),
            (Input::Read, None) => Step::Nothing,
            (Input::Write(value), Some(Output::Written) | None) => Step::Write(value),
            // A failed swap without a result has no effect.
            (Input::Cas { expected, new }, Some(Output::Swapped) | None) => {
                Step::Swap(expected, new)
            }
            (Input::Cas { expected, .. }, Some(Output::NotSwapped)) => Step::ReadNot(expected),
            (Input::Cas { expected, .. }, Some(Output::Was(value))) if value != expected => {
                Step::Read(value)
            }
            (Input::Read | Input::Write(_) | Input::Cas { .. }, Some(_)) => Step::Never,
        }
    }
}

impl<V: Clone + Eq + Hash + Debug> Model for CasRegister<V> {
    type State = V;
    type Input = CasRegisterInput<V>;
    type Output = CasRegisterOutput<V>;
    type Key = ();

    fn key(&self, _: &Self::Input) {}

    fn initial(&self, (): &()) -> V {
        self.initial.clone()
    }

    fn step(
        &self,
        state: &V,
        input: &Self::Input,
        output: Option<&Self::Output>,
        next: &mut Vec<V>,
    ) {
        Self::see(input, output).apply(state, next);
    }

    fn is_read(&self, input: &Self::Input, output: Option<&Self::Output>) -> bool {
        Self::see(input, output).is_read()
    }

    fn as_register(
        &self,
        (): &(),
        operations: &[&Operation<Self::Input, Self::Output>],
    ) -> Option<RegisterView> {
        Some(number_steps(
            &self.initial,
            operations.iter().map(|operation| Self::see(&operation.input, operation.output())),
        ))
    }

    fn mismatch(&self, state: &V, input: &Self::Input, output: &Self::Output) -> String {
        Self::see(input, Some(output)).mismatch(state)
    }

    fn describe(&self, input: &Self::Input, output: Option<&Self::Output>) -> String {
        use {CasRegisterInput as Input, CasRegisterOutput as Output};
        match (input, output) {
            (Input::Read, Some(Output::Value(value))) => format!("read {value:?}"),
            (Input::Read, _) => "read".to_owned(),
            (Input::Write(value), _) => format!("write {value:?}"),
            (Input::Cas { expected, new }, Some(Output::Swapped)) => {
                format!("cas {expected:?} to {new:?} -> swapped")
            }
            (Input::Cas { expected, new }, Some(Output::Was(value))) => {
                format!("cas {expected:?} to {new:?} -> failed, was {value:?}")
            }
            (Input::Cas { expected, new }, Some(Output::NotSwapped)) => {
                format!("cas {expected:?} to {new:?} -> failed")
            }
            (Input::Cas { expected, new }, _) => format!("cas {expected:?} to {new:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_failed_swap_that_returns_the_expected_value() {
        let register = CasRegister { initial: 3 };
        let cas = CasRegisterInput::Cas { expected: 3, new: 4 };
        let mut next = Vec::new();
        register.step(&3, &cas, Some(&CasRegisterOutput::Was(3)), &mut next);
        register.step(&5, &cas, Some(&CasRegisterOutput::Was(3)), &mut next);
        assert!(next.is_empty());
        register.step(&5, &cas, Some(&CasRegisterOutput::Was(5)), &mut next);
        register.step(&3, &cas, Some(&CasRegisterOutput::Swapped), &mut next);
        register.step(&2, &cas, Some(&CasRegisterOutput::NotSwapped), &mut next);
        assert_eq!(next, [5, 4, 2]);
    }

    #[test]
    fn rejects_output_of_another_function() {
        let register = Register { initial: 0 };
        let mut next = Vec::new();
        register.step(&0, &RegisterInput::Read, Some(&RegisterOutput::Written), &mut next);
        assert!(next.is_empty());
    }
}
