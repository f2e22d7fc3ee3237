//! The commands of clients, and the store as if it ran on one machine.
//!
//! The clocks of a simulation are wrong, so the model does not know the time. A key with a short
//! time to live may expire between any two operations. But it never returns, and its time to live
//! never grows.

use protosim::Draw;

/// The commands of release 0.1.0. `K` is one of the keys `a` and `b`, `N` a new value, and `V` a
/// frequent one.
const OLD: &[&str] = &[
    "GET K",
    "MGET a b",
    "MGET a b",
    "EXISTS a b",
    "INCR K",
    "INCR K",
    "INCR K",
    "APPEND K 1",
    "DEL K",
    "SET K N",
    "SET K V NX",
    "SET K V XX",
];

/// The commands of level 2. `T` is a short time in milliseconds.
const NEW: &[&str] = &[
    "SET K N PX T",
    "SET K V NX PX T",
    "SET K N EX 1 GET",
    "SET K V EXAT 90000000000",
    "SET K N XX PXAT 90000000000000",
    "SET K N KEEPTTL",
    "SET K N IFEQ V PX T",
    "SET K V IFNE V GET",
    "SETNX K V",
    "SETEX K 2 V",
    "PSETEX K T N",
    "GETEX K PX T",
    "GETEX K PERSIST",
    "EXPIRE K 1 NX",
    "EXPIRE K -1",
    "PEXPIRE K T XX",
    "PEXPIRE K T GT",
    "PEXPIRE K T LT",
    "EXPIREAT K 90000000000",
    "PEXPIREAT K 90000000000000",
    "PERSIST K",
    "TTL K",
    "PTTL K",
    "PTTL K",
    "PTTL K",
    "UNLINK K",
    "DELIFEQ K V",
    "DELEX K IFEQ V",
    "DELEX K IFNE V",
];

/// A time to live above this one outlasts every run.
const LONG: i64 = 1_000_000_000;

/// Commands for the two keys of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Operation {
    pub(crate) group: u8,
    pub(crate) kind: Kind,
    pub(crate) commands: Vec<String>,
    /// A refused command after `MULTI`. The transaction must have no effect.
    pub(crate) mistake: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    /// One command of release 0.1.0.
    Old,
    /// One command of level 2.
    New,
    Transaction,
    /// `WATCH a`, the first command, which is `GET a`, and a transaction with the others.
    Watched,
}

/// The replies to the commands that were executed. They are the first ones.
pub(crate) type Answer = Vec<String>;

impl Operation {
    /// Draws an operation. Without `is_upgraded`, it is one of release 0.1.0.
    pub(crate) fn draw(draw: &mut Draw, is_upgraded: bool) -> Self {
        let kind = match draw.small(0, 9) {
            0..=3 if is_upgraded => Kind::New,
            4 if is_upgraded => Kind::Transaction,
            5 if is_upgraded => Kind::Watched,
            _ => Kind::Old,
        };
        let commands = match kind {
            Kind::Old => vec![command(draw, OLD)],
            Kind::New => vec![command(draw, NEW)],
            Kind::Transaction => {
                vec![command(draw, OLD), command(draw, NEW), command(draw, &["INCR K"])]
            }
            Kind::Watched => vec!["GET a".to_owned(), command(draw, &["SET K N", "INCR a"])],
        };
        Self { group: draw.chance_ppm(200_000).into(), kind, commands, mistake: None }
    }

    /// The arguments of a command. The key `b` begins with the byte that the store reserves.
    pub(crate) fn arguments(&self, command: &str) -> Vec<Vec<u8>> {
        let argument = |word: &str| match word {
            "a" => vec![b'a', self.group],
            "b" => vec![0xff, 0, b'a', self.group],
            _ => word.into(),
        };
        command.split(' ').map(argument).collect()
    }
}

fn command(draw: &mut Draw, forms: &[&str]) -> String {
    let form = forms[usize::from(draw.small(1, forms.len().try_into().expect("few"))) - 1];
    let word = |word: &str| match word {
        "K" => if draw.chance_ppm(600_000) { "a" } else { "b" }.to_owned(),
        "N" => (draw.unique() % 100_000 * 100).to_string(),
        "V" => draw.small(1, 2).to_string(),
        "T" => (1 << draw.small(1, 12)).to_string(),
        _ => word.to_owned(),
    };
    form.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// The keys `a` and `b`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Group([Key; 2]);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Key {
    value: Option<String>,
    /// An upper bound of the time to live, in milliseconds.
    life: Option<i64>,
}

/// The possible states after an operation with this answer, or with an unknown one.
pub(crate) fn step(group: &Group, operation: &Operation, answer: Option<&Answer>) -> Vec<Group> {
    let mut groups = vec![group.clone()];
    if operation.mistake.is_some() {
        groups.retain(|_| answer.is_none_or(Vec::is_empty));
        return groups;
    }
    for key in (0..2).filter(|key| group.0[*key].life.is_some_and(|life| life < LONG)) {
        for mut expired in groups.clone() {
            expired.0[key] = Key::default();
            groups.push(expired);
        }
    }
    let count = answer.map_or(operation.commands.len(), Vec::len);
    groups.retain_mut(|group| {
        operation.commands[..count].iter().enumerate().all(|(place, command)| {
            let seen = answer.map(|answer| answer[place].as_str());
            let expected = group.apply(&command.split(' ').collect::<Vec<_>>(), seen);
            seen.is_none_or(|seen| seen == expected)
        })
    });
    groups
}

impl Group {
    /// Returns the reply. If it depends on the time, it is `seen` if that is possible.
    fn apply(&mut self, words: &[&str], seen: Option<&str>) -> String {
        let key = usize::from(words[1] == "b");
        match words[0] {
            "MGET" => format!("{} {}", self.0[0].text(), self.0[1].text()),
            "EXISTS" => self.0.iter().filter(|key| key.value.is_some()).count().to_string(),
            name => self.0[key].apply(name, &words[2..], seen),
        }
    }
}

impl Key {
    fn text(&self) -> String {
        self.value.clone().unwrap_or_else(|| "nil".to_owned())
    }

    fn apply(&mut self, name: &str, words: &[&str], seen: Option<&str>) -> String {
        let (before, exists) = (self.text(), self.value.is_some());
        match (name, words) {
            ("GET", []) => before,
            ("INCR", []) => match self.value.as_deref().unwrap_or("0").parse::<i64>() {
                Ok(number) => self.value.insert((number + 1).to_string()).clone(),
                Err(_) => "ERR".to_owned(),
            },
            ("APPEND", [suffix]) => {
                self.value.get_or_insert_default().push_str(suffix);
                self.text().len().to_string()
            }
            ("SET", [value, options @ ..]) => match self.set(value, options) {
                _ if options.contains(&"GET") => before,
                true => "OK".to_owned(),
                false => "nil".to_owned(),
            },
            ("SETNX", [value]) => count(self.set(value, &["NX"])),
            ("SETEX", [time, value]) => self.apply("SET", &[value, "EX", time], seen),
            ("PSETEX", [time, value]) => self.apply("SET", &[value, "PX", time], seen),
            ("DEL" | "UNLINK" | "DELEX", _) => {
                let is_removed = exists && self.allows(words);
                if is_removed {
                    *self = Self::default();
                }
                count(is_removed)
            }
            ("DELIFEQ", [value]) => self.apply("DELEX", &["IFEQ", value], seen),
            ("GETEX", _) => {
                self.life = life(words).filter(|_| exists);
                before
            }
            ("PERSIST", []) => count(self.life.take().is_some()),
            ("TTL" | "PTTL", []) if !exists => "-2".to_owned(),
            ("TTL", []) => self.time_to_live(1000, seen),
            ("PTTL", []) => self.time_to_live(1, seen),
            (_, [time, guard @ ..]) => {
                let unit = if name.starts_with('P') { "PX" } else { "EX" };
                count(exists && self.expire(life(&[unit, time]).expect("a time"), guard, seen))
            }
            _ => unreachable!("no client sends {name} {words:?}"),
        }
    }

    fn allows(&self, options: &[&str]) -> bool {
        match options {
            ["NX", ..] => self.value.is_none(),
            ["XX", ..] => self.value.is_some(),
            ["IFEQ", value, ..] => self.value.as_deref() == Some(value),
            ["IFNE", value, ..] => self.value.as_deref() != Some(value),
            _ => true,
        }
    }

    fn set(&mut self, value: &str, options: &[&str]) -> bool {
        let is_allowed = self.allows(options);
        if is_allowed {
            let life = if options.contains(&"KEEPTTL") { self.life } else { life(options) };
            *self = Self { value: Some(value.to_owned()), life };
        }
        is_allowed
    }

    fn expire(&mut self, new: i64, guard: &[&str], seen: Option<&str>) -> bool {
        let (is_changed, life) = match (guard, self.life) {
            (["NX"], Some(_)) | (["XX" | "GT"], None) => return false,
            (["GT"], Some(old)) => (old < new || old < LONG && seen == Some("1"), old.max(new)),
            (["LT"], Some(old)) => (old > LONG || old > new && seen == Some("1"), old.min(new)),
            _ => (true, new),
        };
        self.life = Some(life);
        if life <= 0 {
            *self = Self::default();
        }
        is_changed
    }

    /// A reply that is possible lowers the bound.
    fn time_to_live(&mut self, unit: i64, seen: Option<&str>) -> String {
        let Some(life) = &mut self.life else { return "-1".to_owned() };
        let least = if *life > LONG { LONG / unit } else { 0 };
        let possible = least..=(*life + unit / 2) / unit;
        let Some(left) = seen.and_then(|it| it.parse().ok()).filter(|it| possible.contains(it))
        else {
            return format!("{possible:?}");
        };
        *life = (*life).min(left * unit + (unit - 1) / 2);
        left.to_string()
    }
}

/// The time to live in these options. A time since 1970 is an upper bound of it.
fn life(options: &[&str]) -> Option<i64> {
    options.windows(2).find_map(|pair| match pair {
        ["EX" | "EXAT", time] => time.parse::<i64>().ok().map(|time| time * 1000),
        ["PX" | "PXAT", time] => time.parse().ok(),
        _ => None,
    })
}

fn count(is_one: bool) -> String {
    u8::from(is_one).to_string()
}
