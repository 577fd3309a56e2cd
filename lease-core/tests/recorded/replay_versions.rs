//! Generated logs of state machine versions 4 and 5 replay to the outcomes, effects and snapshots of their releases.
//!
//! `tests/data/replay-version-4.txt` was written by the library of commit `e336f5e`, and `replay-version-5.txt` by that of
//! `564680c`. Each line has a seed and the digests of the log, the results and the snapshots. The logs include every input
//! that the two versions treat differently.

use std::fmt::Write as _;
use std::sync::Arc;

use lease_core::machine::codec::{self, EncodedCommand};
use lease_core::machine::{
    Command, LeaseKey, LeaseMachine, Lock, MachineVersion, Operation, Quota, RunScript, ScriptAccess,
    ScriptSource, Wait, digest,
};
use lease_core::redis::{Call, Context, Spec};
use lease_core::script::{Program, ScriptDigest};
use lease_core::{
    Attachment, Database, LeaseName, LeaseNames, OwnerId, RequestId, SharedBytes, Sharing, Timestamp, Ttl,
};

use crate::record;
use crate::replay::Generator;

const SEEDS: u64 = 40;
const ENTRIES: u64 = 100;

/// `M` is a member and `N` a number.
const CALLS: &str = "hset q:h M N,hincrby q:h M N,hdel q:h M,hkeys q:h,rpush q:l M M,lrem q:l N M,lpop q:l,\
    lrange q:l 0 -1,zadd q:z N M,zrank q:z M,zrem q:z M,sadd s M M,incrby n N,type q:h";
/// Commands that only scripts send.
const COMPUTED: &str = "ltrim q:l 0 0,ltrim q:l,hgetall q:h,zrank q:z M withscore,zrank q:z M M,set q:M N px 50,\
    del q:M,del q:h,pexpire q:l 20";
const SCRIPTS: [&str; 4] = [
    "redis.call('set', 'f', 0.1) redis.call('set', 'g', 1e17) return redis.call('mget', 'f', 'g')",
    "for i = 1, #ARGV do for j = 1, 3 do redis.call('hexists', 'q:h', ARGV[i]) end end return 1",
    "local s = 'x' for i = 1, 21 do s = s .. s end return #(s .. 'y')",
    "while true do end",
];
/// Calls and a script that version 4 refuses before they reach the log.
const CALLS_SINCE_5: &str = "ltrim q:l N N,hgetall q:h,zrank q:z M withscore";
const SCRIPT_SINCE_5: &str = "return string.format('%s:%d:%.2f', 'a', 7, 0.125)";

fn words(generator: &mut Generator, templates: &str) -> Vec<String> {
    let template = generator.pick(&Vec::from_iter(templates.split(',')));
    let numbers = ["0", "1", "-1", "2", "-9223372036854775808"];
    let words = template.split(' ').map(|word| match word {
        "N" => generator.pick(&numbers).to_owned(),
        word => word.replace('M', generator.pick(&["a", "b", "c"])),
    });
    words.collect()
}

fn call(generator: &mut Generator, templates: &str, version: MachineVersion) -> Operation {
    let words = words(generator, templates);
    let (name, arguments) = words.split_first().unwrap();
    let spec = Spec::named(name.as_bytes()).unwrap().as_of(version);
    let context = Context {
        database: Database::ZERO,
        value_bytes_max: 1_024,
        wall_ms: None,
    };
    let arguments = arguments.iter().map(|word| word.as_str().into()).collect();
    Operation::Call(Call::new(spec, arguments, &context).unwrap())
}

fn script(text: &str, arguments: usize) -> Operation {
    let name = format!("{:040x}", digest(text.as_bytes()));
    Operation::Command(Command::RunScript(RunScript {
        source: ScriptSource::Given {
            digest: ScriptDigest::parse(name.as_bytes()).unwrap(),
            program: Arc::new(Program::parse(text.as_bytes()).unwrap()),
        },
        database: Database::ZERO,
        databases: 16,
        value_bytes_max: 1_024,
        access: ScriptAccess::ReadWrite,
        keys: Vec::new(),
        arguments: vec![SharedBytes::from("a"); arguments],
        reach: None,
    }))
}

fn computed_calls(generator: &mut Generator) -> Operation {
    let calls = (0..=generator.below(5)).map(|_| {
        let templates = generator.pick(&[CALLS, COMPUTED]);
        format!("redis.pcall('' .. '{}')", words(generator, templates).join("','"))
    });
    script(&format!("return {{{}}}", Vec::from_iter(calls).join(",")), 0)
}

fn name(number: u64) -> LeaseName {
    LeaseName::new(format!("name-{number}")).unwrap()
}

const fn attachment(number: u64) -> Attachment {
    Attachment {
        node: 1,
        incarnation: 1,
        number,
    }
}

fn lock(names: std::ops::Range<u64>, sharing: Option<Sharing>, number: u64, for_ms: u64) -> Operation {
    let attachment = attachment(number);
    Operation::Lock(Box::new(Lock {
        database: Database::ZERO,
        names: LeaseNames::try_from(Vec::from_iter(names.map(name))).unwrap(),
        sharing,
        owner: OwnerId::new("w").unwrap(),
        ttl: Ttl::from_millis(40).unwrap(),
        wait: Some(Wait { for_ms, attachment }),
        request: RequestId::new(format!("r{number}")).unwrap(),
        metadata: None,
    }))
}

fn operation(generator: &mut Generator, version: MachineVersion) -> Operation {
    let (first, number) = (generator.below(3), generator.below(200));
    match generator.below(40) {
        0..=1 if version >= MachineVersion::SCALED_BUDGETS => call(generator, CALLS_SINCE_5, version),
        2 if version >= MachineVersion::SCALED_BUDGETS => script(SCRIPT_SINCE_5, 0),
        0..=7 => call(generator, CALLS, version),
        8..=17 => computed_calls(generator),
        18 => script(generator.pick(&SCRIPTS), generator.pick(&[0, 2_000])),
        19..=32 => {
            let modes = [None, Some(Sharing::SHARED), Sharing::semaphore(2, 1).ok()];
            let names = first..generator.pick(&[3, 3, 4]);
            lock(
                names,
                generator.pick(&modes),
                number,
                generator.pick(&[0, 10, 500]),
            )
        }
        33..=34 => Operation::Command(Command::Delete {
            key: LeaseKey::new(Database::ZERO, name(first)),
        }),
        35..=37 => Operation::Command(Command::Detach {
            attachment: attachment(number),
        }),
        _ => Operation::Command(Command::SetQuotas(vec![Quota {
            prefix: SharedBytes::from("q:"),
            leases_max: Some(generator.pick(&[2, 5, 9])),
            waiters_max: None,
        }])),
    }
}

/// A writer, and behind it more shared waiters than one entry of version 5 grants or times out.
fn crowd(for_ms: u64) -> Vec<Operation> {
    let readers = (1_001..1_080).map(|number| lock(100..164, Some(Sharing::SHARED), number, for_ms));
    std::iter::once(lock(100..101, None, 1_000, 0))
        .chain(readers)
        .collect()
}

fn replay(seed: u64, version: MachineVersion) -> [u64; 3] {
    let (mut generator, mut machine) = (Generator(seed), LeaseMachine::new());
    let start = [
        Command::Activate { version },
        Command::RaiseTokenFloor { floor: 0 },
    ];
    machine.apply(Timestamp::ZERO, &start).unwrap();
    let [mut log, mut results, mut snapshot] = [const { Vec::new() }; 3];
    for number in 0..ENTRIES {
        let at = machine.now().after_millis(generator.pick(&[0, 0, 1, 4, 15, 60]));
        let operations = match (seed, number) {
            (0, 80) => crowd(10),
            (1, 80) => crowd(5_000),
            _ => Vec::from_iter((0..=generator.below(3)).map(|_| operation(&mut generator, version))),
        };
        let encoded = operations
            .iter()
            .map(|operation| EncodedCommand::of_operation(operation).unwrap());
        let body = codec::join_timed(1_000_000, &Vec::from_iter(encoded)).unwrap();
        let mut entry = machine
            .begin_entry(at, codec::decode_body(&body).unwrap())
            .unwrap();
        let applied = (0..)
            .find_map(|_: u32| machine.continue_entry(&mut entry))
            .unwrap();
        log.extend(body);
        for outcome in &applied.outcomes {
            results.extend(codec::encode_outcome(outcome).unwrap());
        }
        results.extend(format!("{:?}", applied.effects).bytes());
        // A snapshot marks the waiters that an entry left for the next tick, so the final one is not enough.
        if version >= MachineVersion::SCALED_BUDGETS {
            machine.view().encode(&mut snapshot).unwrap();
        }
    }
    machine.view().encode(&mut snapshot).unwrap();
    [log, results, snapshot].map(|bytes| digest(&bytes))
}

fn compare_with_release(version: MachineVersion) {
    let mut lines = String::new();
    for seed in 0..SEEDS {
        let [log, results, snapshot] = replay(seed, version);
        writeln!(lines, "{seed} {log:016x} {results:016x} {snapshot:016x}").unwrap();
    }
    let remedy =
        "Replicas of different releases would diverge. Put the new behavior behind a machine version.";
    record::compare(&format!("replay-version-{}.txt", version.get()), &lines, remedy);
}

#[test]
fn generated_logs_of_version_4_replay_as_in_its_release() {
    compare_with_release(MachineVersion::LOCKS);
}

#[test]
fn generated_logs_of_version_5_replay_as_in_its_release() {
    compare_with_release(MachineVersion::SCALED_BUDGETS);
}
