//! Queues, locks, sets, counters and banks as one model, so that the engines are compiled only once
//! for all of them.

use crate::workloads::Text;
use crate::{
    Bank, Counter, Lock, Model, Operation, Queue, QueueStep, RegisterView, Set, SetStep, Stack,
};

/// Defines a model that is one of several models.
macro_rules! one_of {
    ($($name:ident($model:ty),)*) => {
        /// The objects of a file. Each name has its own object.
        #[derive(Debug, Clone)]
        pub enum Object {
            $(#[doc = concat!("See [`", stringify!($name), "`](crate::", stringify!($name), ").")]
            $name($model),)*
        }

        /// The state of whichever model the file has selected.
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum ObjectState {
            $(#[doc = concat!("That of [`Object::", stringify!($name), "`].")]
            $name(<$model as Model>::State),)*
        }

        /// An operation on an object without its name.
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum Action {
            $(#[doc = concat!("That of [`Object::", stringify!($name), "`].")]
            $name(<$model as Model>::Input),)*
        }

        /// The output of an operation.
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum ObjectOutput {
            $(#[doc = concat!("That of [`Object::", stringify!($name), "`].")]
            $name(<$model as Model>::Output),)*
        }

        /// A part of an object that is checked alone.
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ObjectKey {
            $(#[doc = concat!("That of [`Object::", stringify!($name), "`].")]
            $name(<$model as Model>::Key),)*
        }

        impl Object {
            fn key_of(&self, action: &Action) -> ObjectKey {
                match (self, action) {
                    $((Self::$name(model), Action::$name(action)) => {
                        ObjectKey::$name(model.key(action))
                    })*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn initial_of(&self, key: &ObjectKey) -> ObjectState {
                match (self, key) {
                    $((Self::$name(model), ObjectKey::$name(key)) => {
                        ObjectState::$name(model.initial(key))
                    })*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn advance_in_place(
                &self,
                state: &mut ObjectState,
                action: &Action,
                output: Option<&ObjectOutput>,
            ) -> Option<bool> {
                match (self, state, action) {
                    $((Self::$name(model), ObjectState::$name(state), Action::$name(action)) => {
                        let output = match output {
                            Some(ObjectOutput::$name(output)) => Some(output),
                            _ => None,
                        };
                        model.advance(state, action, output)
                    })*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn step_of(
                &self,
                state: &ObjectState,
                action: &Action,
                output: Option<&ObjectOutput>,
                next: &mut Vec<ObjectState>,
            ) {
                match (self, state, action) {
                    $((Self::$name(model), ObjectState::$name(state), Action::$name(action)) => {
                        let output = match output {
                            Some(ObjectOutput::$name(output)) => Some(output),
                            _ => None,
                        };
                        let mut states = Vec::new();
                        model.step(state, action, output, &mut states);
                        next.extend(states.into_iter().map(ObjectState::$name));
                    })*
                    _ => unreachable!("{MIXED}"),
                }
            }

            /// Calls a method of the model with the operations of one object.
            fn view<T>(
                &self,
                key: &ObjectKey,
                operations: &[&ObjectOperation],
                with: impl View<T>,
            ) -> T {
                match (self, key) {
                    $((Self::$name(model), ObjectKey::$name(key)) => {
                        let plain = |operation: &&ObjectOperation| Operation {
                            id: operation.id,
                            process: operation.process,
                            call: operation.call,
                            input: match &operation.input.1 {
                                Action::$name(action) => action.clone(),
                                _ => unreachable!("{MIXED}"),
                            },
                            completion: operation.completion.as_ref().map(|completion| {
                                let output = match &completion.output {
                                    ObjectOutput::$name(output) => output.clone(),
                                    _ => unreachable!("{MIXED}"),
                                };
                                crate::Completion { at: completion.at, output }
                            }),
                        };
                        let plain: Vec<_> = operations.iter().map(plain).collect();
                        with.call(model, key, &plain.iter().collect::<Vec<_>>())
                    })*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn words(&self, action: &Action, output: Option<&ObjectOutput>) -> String {
                match (self, action, output) {
                    $((Self::$name(model), Action::$name(action), None) => {
                        model.describe(action, None)
                    }
                    (Self::$name(model), Action::$name(action), Some(ObjectOutput::$name(output))) => {
                        model.describe(action, Some(output))
                    })*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn is_read_of(&self, action: &Action, output: Option<&ObjectOutput>) -> bool {
                match (self, action, output) {
                    $((Self::$name(model), Action::$name(action), None) => {
                        model.is_read(action, None)
                    }
                    (Self::$name(model), Action::$name(action), Some(ObjectOutput::$name(output))) => {
                        model.is_read(action, Some(output))
                    })*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn key_words(&self, key: &ObjectKey) -> String {
                match (self, key) {
                    $((Self::$name(model), ObjectKey::$name(key)) => model.describe_key(key),)*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn size_of_state(&self, state: &ObjectState) -> usize {
                match (self, state) {
                    $((Self::$name(model), ObjectState::$name(state)) => model.state_size(state),)*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn state_words(&self, state: &ObjectState) -> String {
                match (self, state) {
                    $((Self::$name(model), ObjectState::$name(state)) => {
                        model.describe_state(state)
                    })*
                    _ => unreachable!("{MIXED}"),
                }
            }

            fn reason(&self, state: &ObjectState, action: &Action, output: &ObjectOutput) -> String {
                match (self, state, action, output) {
                    $((
                        Self::$name(model),
                        ObjectState::$name(state),
                        Action::$name(action),
                        ObjectOutput::$name(output),
                    ) => model.mismatch(state, action, output),)*
                    _ => unreachable!("{MIXED}"),
                }
            }
        }
    };
}

/// The reader creates all parts of a history for one model.
const MIXED: &str = "a history has one model";

one_of! {
    Queue(Queue<Text>),
    Stack(Stack<Text>),
    Lock(Lock<Text>),
    Set(Set<Text>),
    Counter(Counter),
    Bank(Bank<Text>),
}

/// An operation on the object with this name. The name is empty if there is only one object.
pub type ObjectOperation = Operation<(Text, Action), ObjectOutput>;

/// A method that describes all operations on an object.
trait View<T> {
    fn call<M: Model>(
        self,
        model: &M,
        key: &M::Key,
        operations: &[&Operation<M::Input, M::Output>],
    ) -> T;
}

macro_rules! view {
    ($view:ident, $method:ident, $result:ty) => {
        struct $view;

        impl View<$result> for $view {
            fn call<M: Model>(
                self,
                model: &M,
                key: &M::Key,
                operations: &[&Operation<M::Input, M::Output>],
            ) -> $result {
                model.$method(key, operations)
            }
        }
    };
}

view!(AsRegister, as_register, Option<RegisterView>);
view!(AsQueue, as_queue, Option<Vec<QueueStep>>);
view!(AsStack, as_stack, Option<Vec<QueueStep>>);
view!(AsSet, as_set, Option<Vec<SetStep>>);

/// The symptoms with a name for operation ids.
struct Symptoms<'a>(&'a str);

impl View<Vec<String>> for Symptoms<'_> {
    fn call<M: Model>(
        self,
        model: &M,
        key: &M::Key,
        operations: &[&Operation<M::Input, M::Output>],
    ) -> Vec<String> {
        model.symptoms(key, operations, self.0)
    }
}

impl Model for Object {
    type State = ObjectState;
    type Input = (Text, Action);
    type Output = ObjectOutput;
    type Key = (Text, ObjectKey);

    fn key(&self, input: &Self::Input) -> Self::Key {
        (input.0.clone(), self.key_of(&input.1))
    }

    fn initial(&self, key: &Self::Key) -> ObjectState {
        self.initial_of(&key.1)
    }

    fn step(
        &self,
        state: &ObjectState,
        input: &Self::Input,
        output: Option<&ObjectOutput>,
        next: &mut Vec<ObjectState>,
    ) {
        self.step_of(state, &input.1, output, next);
    }

    fn advance(
        &self,
        state: &mut ObjectState,
        input: &Self::Input,
        output: Option<&ObjectOutput>,
    ) -> Option<bool> {
        self.advance_in_place(state, &input.1, output)
    }

    fn is_read(&self, input: &Self::Input, output: Option<&ObjectOutput>) -> bool {
        self.is_read_of(&input.1, output)
    }

    fn as_register(
        &self,
        key: &Self::Key,
        operations: &[&ObjectOperation],
    ) -> Option<RegisterView> {
        // A view copies all operations, so only the models that have one are asked.
        let has_view = matches!(self, Self::Lock(_)) || matches!(key.1, ObjectKey::Set(Some(_)));
        has_view.then(|| self.view(&key.1, operations, AsRegister))?
    }

    fn as_queue(&self, key: &Self::Key, operations: &[&ObjectOperation]) -> Option<Vec<QueueStep>> {
        matches!(self, Self::Queue(_)).then(|| self.view(&key.1, operations, AsQueue))?
    }

    fn as_stack(&self, key: &Self::Key, operations: &[&ObjectOperation]) -> Option<Vec<QueueStep>> {
        matches!(self, Self::Stack(_)).then(|| self.view(&key.1, operations, AsStack))?
    }

    fn as_set(&self, key: &Self::Key, operations: &[&ObjectOperation]) -> Option<Vec<SetStep>> {
        matches!(self, Self::Set(_)).then(|| self.view(&key.1, operations, AsSet))?
    }

    fn symptoms(
        &self,
        key: &Self::Key,
        operations: &[&ObjectOperation],
        unit: &str,
    ) -> Vec<String> {
        self.view(&key.1, operations, Symptoms(unit))
    }

    fn state_size(&self, state: &ObjectState) -> usize {
        self.size_of_state(state)
    }

    fn describe(&self, input: &Self::Input, output: Option<&ObjectOutput>) -> String {
        let words = self.words(&input.1, output);
        if input.0.is_empty() { words } else { format!("{:?}: {words}", input.0) }
    }

    fn describe_key(&self, key: &Self::Key) -> String {
        let words = self.key_words(&key.1);
        if key.0.is_empty() { words } else { format!("{words} {:?}", key.0) }
    }

    fn describe_state(&self, state: &ObjectState) -> String {
        self.state_words(state)
    }

    fn mismatch(&self, state: &ObjectState, input: &Self::Input, output: &ObjectOutput) -> String {
        self.reason(state, &input.1, output)
    }
}
