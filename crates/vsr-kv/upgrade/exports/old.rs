
// `run` appends this to the old library, whose store is private.

/// An empty store.
pub fn store() -> impl vsr_core::state_machine::StateMachine {
    store::Store::default()
}

/// The bytes of a command in the log, and whether it only reads.
pub fn encode(arguments: &[&[u8]]) -> (Vec<u8>, bool) {
    let command = command::Command::parse(arguments).unwrap().unwrap();
    (command.encode(), command.is_read())
}
