//! Adapts a sequential model to a service.

use std::sync::Arc;

use linearizability::{Model, Operation, QueueStep, RegisterView};

use super::operations::Operations;

/// A model that many runs share. It formats operations as the service does.
pub(super) struct Shared<O, M> {
    pub(super) operations: Arc<O>,
    pub(super) model: Arc<M>,
}

impl<O, M> Clone for Shared<O, M> {
    fn clone(&self) -> Self {
        Self { operations: Arc::clone(&self.operations), model: Arc::clone(&self.model) }
    }
}

impl<O, M> Model for Shared<O, M>
where
    O: Operations,
    M: Model<Input = O::Operation, Output = O::Answer>,
{
    type State = M::State;
    type Input = M::Input;
    type Output = M::Output;
    type Key = M::Key;

    fn key(&self, input: &M::Input) -> M::Key {
        self.model.key(input)
    }

    fn initial(&self, key: &M::Key) -> M::State {
        self.model.initial(key)
    }

    fn step(
        &self,
        state: &M::State,
        input: &M::Input,
        output: Option<&M::Output>,
        next: &mut Vec<M::State>,
    ) {
        self.model.step(state, input, output, next);
    }

    fn is_read(&self, input: &M::Input, output: Option<&M::Output>) -> bool {
        self.model.is_read(input, output)
    }

    fn as_register(
        &self,
        key: &M::Key,
        operations: &[&Operation<M::Input, M::Output>],
    ) -> Option<RegisterView> {
        self.model.as_register(key, operations)
    }

    fn as_queue(
        &self,
        key: &M::Key,
        operations: &[&Operation<M::Input, M::Output>],
    ) -> Option<Vec<QueueStep>> {
        self.model.as_queue(key, operations)
    }

    fn describe(&self, input: &M::Input, output: Option<&M::Output>) -> String {
        let words = self.operations.words(input);
        match output {
            Some(output) => format!("{words} -> {}", self.operations.answer_in_words(output)),
            None => words,
        }
    }

    fn describe_key(&self, key: &M::Key) -> String {
        self.model.describe_key(key)
    }

    fn describe_state(&self, state: &M::State) -> String {
        self.model.describe_state(state)
    }
}
