//! The users file against a real Redis: the same rules grant the same access, as written and as `ACL LIST` prints them.

use lease_core::wire::Reply;
use tests::Client;
use tests::redis_server::Redis;
use tests::resp::words;
use tests::sweep::sample;

use crate::users::Guarded;

/// The digests of `test` and `test2`.
const ONE: &str = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";
const TWO: &str = "60303ae22b998861bce3b28f33eec1be758a213c86c93c076dbe9f558c11c752";

/// The error word of each probe, or `None` where it succeeds.
fn access(client: &mut Client, user: usize) -> Vec<Option<String>> {
    let mut outcome = |command: &str| {
        client
            .say(command)
            .strip_prefix('-')
            .map(|error| words(error)[0].to_owned())
    };
    let mut outcomes = ["test", "test2", "other"]
        .map(|password| outcome(&format!("AUTH u{user} {password}")))
        .to_vec();
    if outcomes.contains(&None) {
        outcomes.extend(
            [
                "GET a",
                "GET B",
                "SET a 1",
                "SET B 1",
                "PUBLISH a 1",
                "PUBLISH B 1",
            ]
            .map(outcome),
        );
    }
    outcomes
}

#[test]
fn a_digest_after_nopass_requires_the_password() {
    let guarded = Guarded::with(&format!("user a on nopass #{ONE}"));
    assert!(
        guarded
            .node
            .client()
            .say("AUTH a other")
            .starts_with("-WRONGPASS")
    );
    assert_eq!(guarded.node.client().say("AUTH a test"), "+OK");
}

#[test]
#[ignore = "needs Redis"]
fn every_pair_of_rules_grants_what_it_grants_in_redis() {
    let Some(redis) = Redis::start() else { return };
    let rules = format!(
        "ON off nopass resetpass #{ONE} #{TWO} !{ONE} ~B* %RW~B* allkeys resetkeys &B* allchannels resetchannels \
         +@all -@all +@READ -@admin allcommands nocommands reset skip-sanitize-payload"
    );
    let rules = words(&rules);
    let mut theirs = Client::connect(redis.address);
    let mut lines = Vec::new();
    for first in &rules {
        for second in &rules {
            let line = format!("u{} on #{ONE} ~a* &a* +@all {first} {second}", lines.len());
            if theirs.say(&format!("ACL SETUSER {line}")) == "+OK" {
                lines.push(format!("user {line}\n"));
            }
        }
    }
    assert!(lines.len() > 450, "Redis accepted only {}", lines.len());
    let Reply::Array(listed) = theirs.call("ACL LIST") else {
        panic!("ACL LIST failed")
    };
    let listed = listed.iter().map(|line| match line {
        Reply::Bulk(line) => format!("{}\n", String::from_utf8_lossy(line)),
        other => panic!("{other:?}"),
    });
    let nodes = [lines.concat(), listed.collect()].map(|file| Guarded::with(&file));
    for (user, line) in sample(80, lines.iter().enumerate()) {
        let expected = access(&mut theirs, user);
        for guarded in &nodes {
            assert_eq!(access(&mut guarded.node.client(), user), expected, "{line}");
        }
    }
}
