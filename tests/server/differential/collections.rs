//! Counters, hashes, sets, sorted sets and lists, and the Lua constructs that lock libraries use with them.
//!
//! These differences are intended, and not generated:
//! - Unsupported: `ZADD GT`, `LT` and `INCR`; `ZRANGE BYSCORE`, `BYLEX` and `REV`; `ZINTERSTORE` with
//!   `AGGREGATE`, plain sets or more than 16 sources.
//! - Numbers that only C's `strtod` accepts: hexadecimal scores, and bounds that are empty, overflow or start with a
//!   space. A score of -0 is 0.
//! - `BLPOP` is allowed in scripts, where it does not block.
//! - Surplus arguments of `LPOP` and `ZINTERSTORE` may get a different error.
//!
//! Redis 7.0 differs from Redis 8 in [`changed_in_redis_8`], so those commands are left out when it is the one installed.

use lease_core::wire::Protocol;
use tests::random::Random;
use tests::resp::words;
use tests::{Client, Launch};

use super::{Pipelined, Redis, answers, sequences};

/// Commands in a sequence, at least.
const COMMANDS: usize = 50;
const ANY_COMMAND: &str = "return redis.pcall(unpack(ARGV))";

/// Command templates. A word that starts with `$` is drawn from [`POOLS`], and one that ends with `?` may be left out.
#[rustfmt::skip]
const TEMPLATES: &[&str] = &[
    "INCR $counter", "DECR $counter", "INCRBY $counter $integer", "DECRBY $counter $integer", "GET $counter",
    "SET $counter $integer",
    "HSET $hash $member $integer", "HSET $hash $member $member $member $integer", "HMSET $hash $member $integer",
    "HSETNX $hash $member $integer", "HINCRBY $hash $member $integer", "HDEL $hash $member $member?",
    "HGET $hash $member", "HEXISTS $hash $member", "HLEN $hash", "HKEYS $hash", "HGETALL $hash",
    "SADD $set $member $member? $member?", "SREM $set $member $member?", "SISMEMBER $set $member", "SCARD $set",
    "SMEMBERS $set",
    "LPUSH $list $member $member? $member?", "RPUSH $list $member $member? $member?", "LPOP $list $integer?",
    "LREM $list $integer $member", "LLEN $list", "LINDEX $list $integer", "LRANGE $list $integer $integer",
    "BLPOP $list $list? $timeout", "LTRIM $list $integer $integer",
    "ZADD $sorted $score $member $score $member", "ZADD $sorted $flag? $flag? $score $member",
    "ZADD $sorted $flag $score $member $score $member", "ZINCRBY $sorted $score $member",
    "ZREM $sorted $member $member?", "ZREMRANGEBYSCORE $sorted $bound $bound", "ZSCORE $sorted $member",
    "ZRANK $sorted $member", "ZRANK $sorted $member WithScore", "ZCARD $sorted", "ZCOUNT $sorted $bound $bound",
    "ZRANGE $sorted $integer $integer withscores?", "ZREVRANGE $sorted $integer $integer WITHSCORES?",
    "ZRANGE $sorted 0 -1 LIMIT $integer $integer", "ZREVRANGE $sorted 0 -1 LIMIT $integer $integer",
    "ZRANGEBYSCORE $sorted $bound $bound WITHSCORES?",
    "ZRANGEBYSCORE $sorted $bound +inf WITHSCORES? limit $integer $integer WITHSCORES?",
    "ZINTERSTORE $sorted 1 $source", "ZINTERSTORE $sorted $integer $source $source",
    "ZINTERSTORE $sorted 2 $source $source WEIGHTS $score $score",
    "TYPE $key", "EXISTS $key $key", "DEL $key", "EXPIRE $key 100000", "PEXPIRE $key 0", "PERSIST $key", "GET $key",
    "MGET $key $key", "STRLEN $key", "GETDEL $key", "GETRANGE $key 0 -1", "SET $key x $option?", "SETNX $key x",
];

const KEYS: &[&str] = &["c", "h", "s", "l", "m", "y", "z"];

/// Each placeholder with its usual values and its rare ones. Scores are exact in binary, so that all versions of Redis
/// print them alike.
#[rustfmt::skip]
const POOLS: &[(&str, &[&str], &[&str])] = &[
    ("$key", KEYS, KEYS),
    ("$counter", &["c"], KEYS),
    ("$hash", &["h"], KEYS),
    ("$set", &["s"], &["s", "c", "h", "l"]),
    ("$list", &["l", "l", "m"], KEYS),
    ("$sorted", &["y", "z", "z"], KEYS),
    ("$source", &["y", "z"], &["m", "none"]),
    ("$member", &["a", "b", "c", "d"], &["", "1", "10", "A", "a b", "é"]),
    ("$integer", &["0", "1", "1", "2", "3", "-1", "-1", "-2", "-5"],
        &["", "x", "1.5", "+1", "01", "-0", " 1", "100", "9223372036854775807", "-9223372036854775807",
          "-9223372036854775808", "9223372036854775808"]),
    ("$score", &["0", "1", "2", "-1", "0.5", "2.25"],
        &["inf", "+inf", "-inf", "Infinity", "nan", "", "x", "1e3", "1.", ".5", "+2",
          " 1", "1 ", "1e999", "1e-999", "(1"]),
    ("$bound", &["-inf", "+inf", "0", "1", "(1", "2", "(2.25", "(0"],
        &["(-inf", "(inf", "nan", "x", "[1", "((1", "1 "]),
    ("$timeout", &["0.001"], &["-1", "x", "", "nan", "-inf", " 1"]),
    ("$flag", &["NX", "XX", "CH", "ch"], &["BAD"]),
    ("$option", &["NX", "XX", "GET", "KEEPTTL"], &["GET"]),
];

/// The Lua constructs that came with the collections. `pairs` has no defined order outside of a table's array part.
const SCRIPTS: &[&str] = &[
    "local all = {} for k, v in pairs({'a', 'b', 'c'}) do all[#all + 1] = k .. v end return all",
    "local sum = 0 for k, v in pairs({1, 2, x = 30, [7] = 400, [true] = 5000}) do sum = sum + v end return sum",
    "local n = 0 for k in pairs({1, nil, 3, false}) do n = n + k end return n",
    "local t, n = {1, 2, x = 3}, 0 for k in pairs(t) do t[k] = nil n = n + 1 end for k in pairs(t) do n = -1 end return n",
    "local t = {1, 2, 3} for k, v in pairs(t) do t[3] = 9 if k == 3 then return v end end",
    "local n = 0 for _, v in pairs({5, 6, 7}) do if v == 6 then break end n = n + v end return n",
    "for k in pairs({}) do return 1 end return 0",
    "for k in pairs(nil) do end",
    "for k in pairs('text') do end",
    "for k in pairs(redis.call('get', 'none')) do end",
    "return redis.call('HS' .. 'et', 'h', 'f', 1.5) + redis.call('hlen', 'h')",
    "local name = 'zadd' redis.call(name, 'z', 1766700000123, 'a') return redis.call('zscore', 'z', 'a') + 1",
    "redis.call('zadd', 'z', 1/0, 'a', -1/0, 'b') return redis.call('zrange', 'z', 0, -1, 'withscores')",
    "return {redis.call('hget', 'none', 'f') == false, redis.call('lpop', 'none', 1) == false, redis.call('zrank', 'none', 'a') == false}",
    "return {redis.call('hmset', 'h', 'f', 1).ok, redis.call('type', 'h')['ok']}",
    "local name = 'select' redis.call(name, 1) return redis.call('hlen', 'h')",
    "local name = 'nonsense' return redis.call(name)",
    "local name = 'nonsense' return redis.pcall(name, 1)",
    "local name = 'get' return redis.pcall(name)",
    "return redis.pcall()",
    "return redis.pcall(nil)",
    "return redis.pcall({})",
    "return redis.pcall(17)",
    "return redis.pcall('hset', 'h', 'f', true)",
    "return redis.replicate_commands()",
    "local now = redis.call('time') return {#now, type(now[1]), type(now[2]), now[1] + 0 > 1e9, now[2] + 0 < 1e6}",
    "return redis.pcall('time', 1)",
    "redis.call('sadd', 'set:1', 'a') return {redis.call('keys', 'set:*'), redis.call('keys', 'none*')}",
    "redis.call('del', 'set:1') return redis.call('keys', 'set:*')",
    "return redis.pcall('keys')",
];

fn owned(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn command(random: &mut Random) -> Vec<String> {
    let mut command = Vec::new();
    for word in words(random.choose::<&str>(TEMPLATES)) {
        if word.ends_with('?') && random.percent(50) {
            continue;
        }
        let word = word.trim_end_matches('?');
        command.push(match POOLS.iter().find(|(name, ..)| *name == word) {
            Some((_, _, rare)) if random.percent(12) => *random.choose(rare),
            Some((_, usual, _)) => *random.choose(usual),
            None => word,
        });
    }
    match (random.below(33), command[0]) {
        (_, "BLPOP" | "LPOP" | "ZINTERSTORE") => {}
        (0, _) => drop(command.pop()),
        (1, _) => command.push("c"),
        _ => {}
    }
    owned(&command)
}

/// Whether a command, or the script that it runs, lists members in no defined order.
fn is_unordered(command: &[String]) -> bool {
    let mut words = command.iter();
    words.any(|word| {
        ["HKEYS", "HGETALL", "SMEMBERS"]
            .iter()
            .any(|name| word.contains(name))
    })
}

/// Whether a command, or the script that it runs, may be answered differently by Redis 7.0.
fn changed_in_redis_8(command: &[String]) -> bool {
    let Some(at) = command
        .iter()
        .position(|word| word.contains("ZRANK") || word.contains("LREM"))
    else {
        return false;
    };
    let arguments = command.len() - at - 1 - usize::from(command[at].starts_with("return"));
    (command[at].contains("ZRANK") && arguments > 2) || command.contains(&i64::MIN.to_string())
}

fn sequence(random: &mut Random) -> Vec<Vec<String>> {
    let mut commands = Vec::new();
    while commands.len() < COMMANDS {
        let next = command(random);
        match random.below(10) {
            0 => {
                commands.push(owned(&["MULTI"]));
                let queued = (0..=random.below(4)).map(|_| command(random));
                commands.extend(queued.filter(|command| !is_unordered(command)));
                commands.push(owned(&["EXEC"]));
            }
            1 if next[0] != "BLPOP" => commands.push([owned(&["EVAL", ANY_COMMAND, "0"]), next].concat()),
            2 if next[0] != "BLPOP" => {
                let script = format!("return {{redis.call('{}', unpack(ARGV))}}", next[0]);
                let eval = *random.choose(&["EVAL", "EVAL", "EVAL_RO"]);
                commands.push([&owned(&[eval, &script, "0"])[..], &next[1..]].concat());
            }
            _ => commands.push(next),
        }
    }
    commands
}

/// Runs commands on empty keys of both servers, and panics at the first reply that differs.
#[track_caller]
fn compare(clients: &mut [Client; 2], commands: &[Vec<String>], way: (Protocol, Pipelined), context: &str) {
    let begin = |client: &mut Client, protocol: Protocol| {
        client.call(&format!("HELLO {}", protocol.number()));
        client.call(&format!("DEL {}", KEYS.join(" ")));
    };
    let [ours, theirs] = clients
        .each_mut()
        .map(|client| answers(client, begin, commands, way));
    for (at, command) in commands.iter().enumerate() {
        let [ours, theirs] = [&ours[at], &theirs[at]].map(|reply| {
            let reply = String::from_utf8_lossy(reply);
            let mut lines: Vec<String> = reply.lines().map(str::to_owned).collect();
            if is_unordered(command) {
                lines.sort();
            }
            lines
        });
        assert_eq!(ours, theirs, "{context}, {way:?}: {:?}", &commands[..=at]);
    }
}

/// Compares fixed commands in both protocols.
#[track_caller]
fn compare_all(commands: &[Vec<String>]) {
    let Some(redis) = Redis::start() else { return };
    let node = Launch::in_memory().start();
    let mut clients = [node.client(), Client::connect(redis.address)];
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        compare(&mut clients, commands, (protocol, Pipelined::No), "fixed");
    }
}

#[test]
#[ignore = "needs Redis"]
fn generated_sequences_on_collections_match_redis() {
    let Some(redis) = Redis::start() else { return };
    let node = Launch::in_memory().start();
    let mut clients = [node.client(), Client::connect(redis.address)];
    // Redis checks the timeouts of BLPOP only this often per second.
    assert_eq!(clients[1].say("CONFIG SET hz 500"), "+OK");
    let (base, is_version_8) = (Random::seed(1), redis.is_version_8());
    for number in sequences() {
        let random = &mut Random::new(base.wrapping_mul(1_000_000) + number);
        let protocol = *random.choose(&[Protocol::Resp2, Protocol::Resp3]);
        let way = (protocol, *random.choose(&[Pipelined::No, Pipelined::Yes]));
        let context = format!("LEASE_TEST_SEED={base}, sequence {number}");
        let mut commands = sequence(random);
        commands.retain(|command| is_version_8 || !changed_in_redis_8(command));
        compare(&mut clients, &commands, way, &context);
    }
}

#[test]
#[ignore = "needs Redis"]
fn pairs_computed_names_time_and_keys_in_scripts_match_redis() {
    let run = |eval| SCRIPTS.iter().map(move |script| owned(&[eval, script, "0"]));
    compare_all(&run("EVAL").chain(run("EVAL_RO")).collect::<Vec<_>>());
}

#[test]
#[ignore = "needs Redis"]
fn rare_cases_match_redis() {
    let commands = [
        "ZADD z 1e-999 a",
        "ZADD z 0e-999 a 0.000 b",
        // Infinity times zero is zero in the first source, and resets the sum in a later one.
        "ZADD y 5 a",
        "ZADD z inf a",
        "ZINTERSTORE m 2 y z WEIGHTS 1 0",
        "ZSCORE m a",
        "ZADD y inf a",
        "ZADD z 5 a",
        "ZINTERSTORE m 2 y z WEIGHTS 0 1",
        "ZSCORE m a",
        "MULTI",
        "SADD s a",
        "SMEMBERS s",
        "HSET h a 1",
        "HKEYS h",
        "BLPOP l 0",
        "EXEC",
        // An update of a watched collection aborts the transaction.
        "WATCH h",
        "HINCRBY h a 1",
        "MULTI",
        "HLEN h",
        "EXEC",
    ];
    compare_all(&commands.map(|command| owned(&words(command))));
}

#[test]
#[ignore = "needs Redis"]
fn expiry_times_that_overflow_the_clock_match_redis() {
    let mut commands = Vec::new();
    for time in [
        "9223370399119966",
        "9223370399119966000",
        "9223372036854775807",
        "9223360000000000",
    ] {
        for form in [
            "EXPIRE c $",
            "PEXPIRE c $",
            "SET c v EX $",
            "SET c v PX $",
            "SETEX c $ v",
            "PSETEX c $ v",
        ] {
            let command = owned(&words(&form.replace('$', time)));
            let in_script = [owned(&["EVAL", ANY_COMMAND, "0"]), command.clone()].concat();
            commands.extend([owned(&["SET", "c", "v"]), command, in_script]);
            commands.push(owned(&["PERSIST", "c"]));
        }
    }
    compare_all(&commands);
}

#[test]
#[ignore = "needs Redis"]
fn string_format_matches_redis() {
    let flags = ["", "-", "0", "+", " ", "-0", "+0"];
    let sizes = ["", "1", "9", ".0", ".", ".3", "12.5", ".17", "99.99"];
    let values = [
        "0",
        "7",
        "-7",
        "2.5",
        "-0.125",
        "1234567.891",
        "1e-5",
        "1e15",
        "127017693237249",
        "'12'",
    ];
    let mut scripts = Vec::new();
    for letter in ["d", "i", "x", "f", "g", "s"] {
        for (flag, size) in flags.iter().flat_map(|flag| sizes.map(|size| (flag, size))) {
            let infinities = ["1/0", "-1/0"].iter().filter(|_| "fgs".contains(letter));
            let values = values
                .iter()
                .filter(|value| letter != "x" || !value.starts_with('-'))
                // Redis rounds these to 14 digits.
                .filter(|value| letter != "s" || !["1e15", "127017693237249"].contains(value));
            let calls = values
                .chain(infinities)
                .map(|value| format!("string.format('<%{flag}{size}{letter}>', {value})"));
            scripts.push(format!("return {{{}}}", Vec::from_iter(calls).join(", ")));
        }
    }
    let others = [
        r#"'{"key": "%s", "value": "%s"} 100%%', 'k', 'v', 'unused'"#,
        "''",
        "17",
        r"'%s|%5s|%.1s', 'a\0b', 'é', 'xy'",
        r"'%s', 'a\0' .. string.format('%99s', '')",
        "'%s'",
        "'%d', 'x'",
        "'%s', {}",
        "'%s %d', 'a', nil",
        "",
    ];
    scripts.extend(others.map(|arguments| format!("return string.format({arguments})")));
    compare_all(&Vec::from_iter(
        scripts.iter().map(|script| owned(&["EVAL", script, "0"])),
    ));
}

/// The replies are those of Redis 8.8, which is asked as well if it is installed.
#[test]
fn what_changed_in_redis_8_is_answered_as_there() {
    let (node, redis) = (
        Launch::in_memory().start(),
        Redis::start().filter(Redis::is_version_8),
    );
    for mut client in
        std::iter::once(node.client()).chain(redis.as_ref().map(|redis| Client::connect(redis.address)))
    {
        for (command, reply) in [
            ("ZADD y 1.5 b", ":1"),
            ("ZRANK y b c", "-ERR syntax error"),
            ("ZRANK y b WITHSCORE", r#"[:0, "1.5"]"#),
            (
                "ZRANK y b WITHSCORE c",
                "-ERR wrong number of arguments for 'zrank' command",
            ),
            (
                "LREM m -9223372036854775808 c",
                "-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
            ),
        ] {
            assert_eq!(client.say(command), reply, "{command}");
        }
        for (number, stored) in [
            ("0.1", "0.1"),
            ("-3.3", "-3.3"),
            ("1/3", "0.3333333333333333"),
            ("1766700000.123456", "1766700000.123456"),
            ("0.00001", "0.00001"),
            ("1e-7", "1e-7"),
            ("1e17", "100000000000000000"),
            ("1e19", "1e+19"),
            ("1.5e300", "1.5e+300"),
            ("0*-1", "0"),
            ("-1/0", "-inf"),
        ] {
            client.call(&format!("EVAL redis.call('set','n',{number}) 0"));
            assert_eq!(client.say("GET n"), format!("{stored:?}"), "{number}");
        }
    }
}
