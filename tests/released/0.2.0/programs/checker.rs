//! The program in the README of `linearizability`.

#[test]
fn stale_read_is_not_linearizable() -> Result<(), Box<dyn std::error::Error>> {
    use linearizability::{Budget, Recorder, Register, Verdict, check};
    use linearizability::{RegisterInput::{Read, Write}, RegisterOutput::{Value, Written}};

    let mut recorder = Recorder::new();
    recorder.invoke(0, 0, Write(1))?;
    recorder.complete(0, 15, Written)?;
    recorder.invoke(1, 20, Read)?;
    recorder.complete(1, 30, Value(0))?;

    let verdict = check(&Register { initial: 0 }, &recorder.finish(), &Budget::default());
    assert!(matches!(verdict, Verdict::NotLinearizable(_)));
    Ok(())
}
