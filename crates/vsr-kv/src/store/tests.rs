use super::watches::WATCHES_KEPT;
use super::*;
use crate::command::put;
use crate::syntax::parse_line;

/// A store with the time and the limit of its next operations.
struct Test {
    store: Store,
    /// In milliseconds.
    now: u64,
    limit: u64,
}

fn encode(lines: &[&str]) -> Vec<u8> {
    let mut bytes = Vec::new();
    lines.iter().for_each(|line| put(&mut bytes, &parse_line(line).unwrap().unwrap().encode()));
    bytes
}

/// The replies in a result, separated by spaces.
fn text(result: &[u8]) -> String {
    let text = |reply| String::from_utf8_lossy(reply).trim().replace("\r\n", ",");
    items(result).map(text).collect::<Vec<_>>().join(" ")
}

impl Test {
    fn new() -> Self {
        Self { store: Store::default(), now: 1_000_000, limit: u64::MAX }
    }

    fn apply_bytes(&mut self, commands: &[u8]) -> String {
        let (operation, mut result) = ([&self.limit.to_le_bytes(), commands].concat(), Vec::new());
        self.store.apply_at(self.now * 1_000_000, &operation, &mut result);
        // Each operation is followed by a restart from a checkpoint.
        let (mut snapshot, mut restored) = (Vec::new(), Store::default());
        self.store.snapshot(&mut snapshot);
        restored.restore(&snapshot);
        restored.keys.map = self.store.keys.map.clone();
        assert_eq!(restored, self.store);
        text(&result)
    }

    fn apply(&mut self, lines: &[&str]) -> String {
        self.apply_bytes(&encode(lines))
    }

    fn apply_one(&mut self, command: &Command<'_>) -> String {
        let mut bytes = Vec::new();
        put(&mut bytes, &command.encode());
        self.apply_bytes(&bytes)
    }

    fn read(&self, lines: &[&str]) -> Option<String> {
        let (operation, mut result) = ([vec![0; 8], encode(lines)].concat(), Vec::new());
        self.store.read_at(self.now * 1_000_000, &operation, &mut result).then(|| text(&result))
    }

    fn watch(&mut self, key: &'static str) -> (&'static [u8], i64) {
        (key.as_bytes(), self.apply(&[&format!("WATCH {key}")])[1..].parse().unwrap())
    }

    fn transact(&mut self, watched: &[(&[u8], i64)], lines: &[&str]) -> String {
        let (watched, commands) = (watched.to_vec(), &encode(lines));
        self.apply_one(&Command::Transaction { watched, commands })
    }
}

#[test]
fn commands_behave_as_in_redis() {
    let mut test = Test::new();
    assert_eq!(test.apply(&["SET a 1", "GET a", "GET b"]), "+OK $1,1 $-1");
    assert_eq!(test.apply(&["SET a 2 NX", "SET b 2 XX", "GET a"]), "$-1 $-1 $1,1");
    assert_eq!(test.apply(&["SET a 2 XX", "SET b 2 NX"]), "+OK +OK");
    assert_eq!(test.apply(&["INCR a", "INCR c", "APPEND a x"]), ":3 :1 :2");
    assert_eq!(test.apply(&["DECRBY d 5", "INCRBY d 7", "DECR d"]), ":-5 :2 :1");
    assert!(test.apply(&["INCR a"]).starts_with("-ERR value is not an integer"));
    assert_eq!(test.apply(&["MGET a x b"]), "*3,$2,3x,$-1,$1,2");
    assert_eq!(test.apply(&["EXISTS a a x", "DEL a x", "EXISTS a"]), ":2 :1 :0");
}

#[test]
fn only_the_owner_releases_or_extends_a_lock() {
    let mut test = Test::new();
    assert_eq!(test.apply(&["SET l me NX PX 50", "SETNX l you"]), "+OK :0");
    assert_eq!(test.apply(&["DELIFEQ l you", "SET l you IFEQ you"]), ":0 $-1");
    assert_eq!(test.apply(&["SET l me IFEQ me PX 90 GET", "PTTL l"]), "$2,me :90");
    assert_eq!(test.apply(&["DELEX l IFNE me", "DELEX l IFEQ me", "DELEX l IFNE me"]), ":0 :1 :0");
    assert!(test.store.keys.map.is_empty());
}

#[test]
fn commands_keep_or_change_a_deadline() {
    let mut test = Test::new();
    assert_eq!(test.apply(&["TTL a", "SET a 1", "TTL a", "PERSIST a"]), ":-2 +OK :-1 :0");
    assert_eq!(test.apply(&["EXPIRE a 9 GT", "EXPIRE a 9 XX LT", "EXPIRE a 9 LT"]), ":0 :0 :1");
    assert_eq!(test.apply(&["EXPIRE a 8 NX", "EXPIRE a 8 GT", "EXPIRE a 10 GT"]), ":0 :0 :1");
    test.now += 400;
    assert_eq!(test.apply(&["INCR a", "APPEND a 0", "SET a 3 KEEPTTL"]), ":2 :2 +OK");
    assert_eq!(test.apply(&["GETEX a", "TTL a", "PTTL a"]), "$1,3 :10 :9600");
    assert_eq!(test.apply(&["GETEX a EXAT 1001", "PTTL a"]), "$1,3 :600");
    assert_eq!(test.apply(&["SET a 4", "TTL a", "SETEX a 1 5", "PERSIST a"]), "+OK :-1 +OK :1");
    assert_eq!(test.apply(&["PEXPIRE a 0", "SET b 1 PXAT 5", "EXISTS a b"]), ":1 +OK :0");
    assert!(test.store.keys.map.is_empty());
}

#[test]
fn only_the_log_expires_a_key() {
    let mut test = Test::new();
    test.apply(&["SET a 1 PX 10", "SET b 2"]);
    test.now += 10;
    assert_eq!(test.read(&["MGET a b"]).unwrap(), "*2,$1,1,$1,2");
    assert_eq!(test.read(&["TTL a"]), None);
    test.now += 1;
    assert_eq!(test.read(&["GET b"]).unwrap(), "$1,2");
    assert_eq!(test.read(&["MGET b a"]), None);
    assert_eq!(test.apply(&["MGET b a"]), "*2,$1,2,$-1");
    assert_eq!(test.read(&["GET a"]).unwrap(), "$-1");
}

#[test]
fn expired_keys_are_missing_at_once_and_free_their_memory_in_steps() {
    let mut test = Test::new();
    for key in 0..100 {
        test.apply(&[&format!("SET {key:02} 1 PX 1")]);
    }
    let size = test.store.keys.map.size();
    test.now += 2;
    assert_eq!(test.apply(&["GET 99", "INCR 98", "TTL 98", "DEL 97 98"]), "$-1 :1 :-1 :1");
    assert!(test.store.keys.map.size() > size / 2);
    test.limit = 20;
    assert_eq!(test.apply(&["SET a 1", "DEL a"]), "+OK :1");
    assert!(test.store.keys.map.is_empty());
}

#[test]
fn keys_that_look_like_deadlines_survive_the_upgrade() {
    let mut test = Test::new();
    let keys: [&[u8]; 5] = [b"\xff", b"\xff\xff", b"\xff\0a", b"\xff\x01\0\0\0\0\0\0\0\0a", b""];
    for (key, value) in keys.iter().zip(b"01234".chunks(1)) {
        test.apply_one(&Command::Set(Set::new(key, value, Condition::Always)));
    }
    let mut snapshot = Vec::new();
    test.store.snapshot(&mut snapshot);
    assert!(snapshot.is_empty() && test.store.keys.map.contains_key(b"\xff\0a"), "as at level 1");
    assert_eq!(test.apply(&["SET a 1 EX 5"]), "+OK");
    assert_eq!(test.apply(&["TTL a"]), ":5");
    assert_eq!(test.apply_one(&Command::GetMany(keys.to_vec())), "*5,$1,0,$1,1,$1,2,$1,3,$1,4");
}

#[test]
fn transaction_fails_after_any_change_of_a_watched_key() {
    let changes: [&[&str]; 6] = [
        &["SET a 1 KEEPTTL"],
        &["INCR a", "DECR a"],
        &["DEL a"],
        &["PERSIST a"],
        &["PEXPIRE a 50"],
        &["SET b 1", "DEL b"],
    ];
    let mut test = Test::new();
    let mut is_executed = |lines, pause| {
        test.apply(&["SET a 1 PX 50"]);
        let watched = [test.watch("a"), test.watch("b")];
        test.apply(lines);
        test.now += pause;
        // The watch of another client does not revive this one.
        test.apply(&["WATCH a b"]);
        test.transact(&watched, &["GET c"]) == "*1,$-1"
    };
    assert!(changes.iter().all(|lines| !is_executed(lines, 0)));
    assert!(is_executed(&["SET a 2 NX", "DEL b", "GETEX a", "SET d 1"], 50));
    assert!(!is_executed(&[], 51));
}

#[test]
fn watches_have_a_bounded_size() {
    let mut test = Test::new();
    let watch_others = |test: &mut Test, first: u16| {
        let keys: Vec<_> = (first..first + WATCHES_KEPT).map(u16::to_le_bytes).collect();
        test.apply_one(&Command::Watch(keys.iter().map(|key| &key[..]).collect()));
    };
    let old = test.watch("a");
    watch_others(&mut test, 0);
    let new = test.watch("b");
    watch_others(&mut test, WATCHES_KEPT);
    assert_eq!([old, new].map(|watched| test.transact(&[watched], &[])), ["*-1", "*0"]);
}

#[test]
fn full_store_accepts_only_reads_and_deletions() {
    let mut test = Test { limit: 20, ..Test::new() };
    assert_eq!(test.transact(&[], &["SET a 123456789", "SET b 123456789", "SET c 1"]).len(), 14);
    assert!(test.apply(&["SET c 1"]).starts_with("-OOM"));
    assert!(test.apply(&["EXPIRE c 1"]).starts_with("-OOM"));
    assert!(test.transact(&[], &["DEL a", "SET c 1"]).starts_with("-OOM"));
    assert_eq!(test.apply(&["GET a", "DEL a c", "SET c 1"]), "$9,123456789 :2 +OK");
}

#[test]
fn large_results_end_a_batch_early_and_no_transaction() {
    let mut test = Test::new();
    let value = "x".repeat(RESULT_SIZE_MAX);
    let replies = test.apply(&[&format!("SET a {value}"), "GET a", "INCR b"]);
    assert_eq!(replies, format!("+OK ${},{value}", value.len()));
    let replies = test.transact(&[], &["GET a", "SET a 1 GET", "INCR b"]);
    assert_eq!(replies, format!("*3,${},{value},-{TOO_LARGE},:1", value.len()));
    assert!(test.apply(&["GET a"]).ends_with(&value));
}
