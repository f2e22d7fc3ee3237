//! What the commands of Redis do, by their names in upper case.

use std::collections::BTreeSet;

use super::Kind;

const READS: &str = "BITCOUNT BITPOS DBSIZE DUMP EXISTS EXPIRETIME GEODIST GEOHASH GEOPOS \
    GEOSEARCH GET GETBIT GETRANGE HEXISTS HGET HGETALL HKEYS HLEN HMGET HRANDFIELD HSCAN HSTRLEN \
    HTTL HVALS JSON.GET KEYS LINDEX LLEN LPOS LRANGE MGET PEXPIRETIME PFCOUNT PTTL RANDOMKEY SCAN \
    SCARD SDIFF SINTER SISMEMBER SMEMBERS SMISMEMBER SRANDMEMBER SSCAN STRLEN SUNION TTL TYPE \
    XINFO XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZLEXCOUNT ZMSCORE ZRANDMEMBER ZRANGE \
    ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE";

/// The commands that use no key.
const OTHERS: &str = "ACL ASKING AUTH BGREWRITEAOF BGSAVE CLIENT CLUSTER COMMAND CONFIG ECHO \
    FUNCTION HELLO INFO PING PUBLISH PUBSUB QUIT READONLY REPLCONF ROLE SAVE SCRIPT SELECT \
    SENTINEL TIME UNWATCH WAIT WAITAOF";

/// After these commands, the server sends a stream of messages.
const STREAMING: &str = "MONITOR PSUBSCRIBE PSYNC SSUBSCRIBE SUBSCRIBE SYNC";

fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// An unknown command counts as a write.
pub(super) fn kind(name: &str) -> Kind {
    match name {
        "MULTI" => Kind::Begin,
        "EXEC" => Kind::Commit,
        "DISCARD" | "RESET" => Kind::Rollback,
        "WATCH" => Kind::LockingRead,
        _ if is_among(READS, name) || name.ends_with("_RO") => Kind::Read,
        _ if is_among(OTHERS, name) || is_among(STREAMING, name) => Kind::Other,
        _ => Kind::Write,
    }
}

/// Whether replies can still be matched with commands after this one.
pub(super) fn has_one_reply(name: &str, arguments: &[String]) -> bool {
    match (name, arguments) {
        ("CLIENT", [subcommand, ..]) => !subcommand.eq_ignore_ascii_case("REPLY"),
        _ => !is_among(STREAMING, name),
    }
}

/// The keys among the arguments. An unknown command is assumed to begin with its only key.
pub(super) fn keys(name: &str, arguments: &[String]) -> BTreeSet<String> {
    let all = arguments.iter().cloned();
    match name.trim_end_matches("_RO") {
        "DEL" | "UNLINK" | "EXISTS" | "MGET" | "WATCH" | "SDIFF" | "SINTER" | "SUNION"
        | "SDIFFSTORE" | "SINTERSTORE" | "SUNIONSTORE" => all.collect(),
        "MSET" | "MSETNX" => all.step_by(2).collect(),
        "RENAME" | "RENAMENX" | "COPY" | "SMOVE" | "LMOVE" | "BLMOVE" | "RPOPLPUSH"
        | "BRPOPLPUSH" => all.take(2).collect(),
        // The last argument is a timeout.
        "BLPOP" | "BRPOP" | "BZPOPMIN" | "BZPOPMAX" => all.rev().skip(1).collect(),
        "EVAL" | "EVALSHA" | "FCALL" => {
            let count = arguments.get(1).and_then(|count| count.parse().ok());
            all.skip(2).take(count.unwrap_or(0)).collect()
        }
        // `STREAMS` precedes the keys, and as many IDs follow them.
        "XREAD" | "XREADGROUP" => {
            let rest = all.skip_while(|word| !word.eq_ignore_ascii_case("STREAMS")).skip(1);
            rest.clone().take(rest.count() / 2).collect()
        }
        _ if kind(name) == Kind::Other => BTreeSet::new(),
        _ => all.take(1).collect(),
    }
}
