//! The decoders of database protocols.

use protosim_engine::engine::Seed;
use test_effort::quick_or_full;

use super::{Segments, postgres_query, recordings, replay};
use crate::wire::{Event, Kind, Reply, Statement};
use crate::{Annotation, Side};

fn decode(segments: &Segments, size: usize) -> Vec<Event> {
    replay(segments, size).iter().flat_map(Annotation::events).cloned().collect()
}

fn describe(event: &Event) -> String {
    match event {
        Event::Statement(statement) => {
            let Statement { number, kind, in_transaction, .. } = statement;
            let scope = if *in_transaction { ", in a transaction" } else { "" };
            let effect = if statement.commits() { ", commits" } else { "" };
            format!("{number} > {event}  -- {kind:?} {:?}{scope}{effect}\n", statement.tables())
        }
        Event::Reply(Reply { statement, result: Err(error) }) => {
            format!("{statement} < {event}  -- {:?}\n", error.constraint)
        }
        Event::Reply(Reply { statement, .. }) => format!("{statement} < {event}\n"),
        Event::Prepare(_) | Event::Login { .. } | Event::Encrypted(_) => format!("{event}\n"),
    }
}

#[test]
fn conversations_of_real_drivers() {
    let mut text = String::new();
    for (name, segments) in recordings() {
        if name.starts_with("http") {
            continue;
        }
        text += &format!("\n# {name}\n");
        text.extend(decode(&segments, usize::MAX).iter().map(describe));
    }
    insta::assert_snapshot!(text);
}

#[test]
fn segment_boundaries_do_not_matter() {
    for (name, segments) in recordings() {
        let [whole, bytewise] = [usize::MAX, 1].map(|size| {
            let mut events = decode(&segments, size);
            // An execution in the same packet replaces this event.
            events.retain(|event| !matches!(event, Event::Prepare(_)));
            events
        });
        assert_eq!(whole, bytewise, "{name}");
    }
}

#[test]
fn corrupt_traffic_causes_no_panic() {
    let mut stream = Seed::new(0).stream("corruption");
    let mut below = |limit: usize| usize::try_from(stream.within(0, limit as u64 - 1)).unwrap();
    for original in recordings().values() {
        for _ in 0..quick_or_full(20, 300) {
            let mut segments = original.clone();
            for _ in 0..3 {
                let (_, data) = &mut segments[below(original.len())];
                let offset = below(data.len());
                data[offset] = b"\0\x01\x7f\xfb\xfe\xff'$(\\"[below(10)];
            }
            for event in decode(&segments, usize::MAX) {
                describe(&event);
            }
        }
    }
}

/// The statements in a query to PostgreSQL.
fn statements(sql: &str) -> Vec<Statement> {
    let bytes = postgres_query(sql).concat();
    let events = decode(&vec![(Side::Client, bytes)], usize::MAX).into_iter();
    events
        .filter_map(|event| if let Event::Statement(sql) = event { Some(sql) } else { None })
        .collect()
}

#[test]
fn statements_are_classified_by_their_keywords_only() {
    for (sql, kind, tables) in [
        ("/* update a */ select 'delete from b' from C", Kind::Read, "c"),
        (r#"select 1 from public."A" x, b order by c, d"#, Kind::Read, "A b"),
        ("select extract(year from t), f(x, y) from a", Kind::Read, "a"),
        ("select 1 from a for no key update of a", Kind::LockingRead, "a"),
        ("with x as (delete from a using b) select 1, c", Kind::Write, "a b"),
        ("insert into a values (1) on conflict do update set b = 1, c = 2", Kind::Write, "a"),
        ("rollback to savepoint a", Kind::Other, ""),
    ] {
        let statement = &statements(sql)[0];
        assert_eq!(statement.kind, kind, "{sql}");
        assert_eq!(Vec::from_iter(statement.tables()).join(" "), tables, "{sql}");
    }
}

#[test]
fn shapes_have_no_values_or_comments() {
    let sql = "do $é$ a; $é$;; select ';\\' = -- ;\n E'\\';' ; select t1 in (1, 2.5), x, 'é";
    let shapes = Vec::from_iter(statements(sql).iter().map(Statement::shape));
    assert_eq!(shapes, ["do ?", "select ? = ?", "select t1 in (?), x"]);
}
