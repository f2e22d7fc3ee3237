
// `run` appends this to the new library, whose store is private.

/// An empty store.
pub fn store() -> impl vsr_core::state_machine::StateMachine {
    store::Store::default()
}

/// The bytes of a command in the log, and whether it only reads.
pub fn encode(arguments: &[&[u8]]) -> (Vec<u8>, bool) {
    let command = syntax::parse(&syntax::lower(arguments[0]), &arguments[1..]).unwrap().unwrap();
    (command.encode(), command.is_read())
}

/// The bytes of a transaction in the log.
pub fn encode_transaction(watched: Vec<(&[u8], i64)>, commands: &[u8]) -> Vec<u8> {
    command::Command::Transaction { watched, commands }.encode()
}
