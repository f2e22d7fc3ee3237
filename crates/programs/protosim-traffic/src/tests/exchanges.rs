//! The pairing of requests with replies, and their names.

use super::{Link, postgres_query, recordings, replay};
use crate::{Detail, Part, Side};

/// Scenarios store these names, so a change of this snapshot breaks saved failures.
#[test]
fn names_of_real_requests() {
    let mut text = String::new();
    for (name, segments) in recordings() {
        text += &format!("\n\n# {name}");
        for annotation in replay(&segments, usize::MAX) {
            match annotation.begins {
                Some(Part::Request(exchange)) => {
                    text += &format!("\n{}  --", exchange.name);
                    text += if exchange.is_http_write { " HTTP write," } else { "" };
                    text += if exchange.may_have_effect { "" } else { " no effect," };
                }
                Some(Part::Reply { is_empty: true, .. }) => text += " empty reply",
                Some(Part::Reply { is_empty: false, .. }) => text += " reply",
                None => {}
            }
        }
    }
    insta::assert_snapshot!(text);
}

#[test]
fn message_in_many_segments_begins_only_once() {
    for name in ["http-curl", "redis-resp2", "postgres-psycopg2", "mariadb-pymysql"] {
        let [whole, split] = [usize::MAX, 3].map(|size| {
            let mut annotations = replay(&recordings()[name], size);
            annotations.retain(|annotation| annotation.begins.is_some());
            Vec::from_iter(annotations.iter().map(|annotation| annotation.sender))
        });
        assert_eq!(whole, split, "{name}");
    }
}

#[test]
fn sql_identifiers_keep_their_digits_unless_they_are_generated() {
    for (sql, name) in [
        ("select charge_v1(17)", "select charge_v1(?)"),
        ("insert into events_2024_06 values (1)", "insert into * values (?)"),
        ("SAVEPOINT sa_savepoint_2", "SAVEPOINT *"),
        ("DEALLOCATE _pg3_0", "DEALLOCATE *"),
        ("fetch 100 from c_7", "fetch ? from *"),
    ] {
        let [login, query] = postgres_query(sql);
        let mut link = Link::open(Detail::Exchanges);
        link.send(Side::Client, &login);
        link.send(Side::Server, b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I");
        assert_eq!(link.send(Side::Client, &query).request().unwrap().name, name);
    }
}
