//! The exit code of invalid arguments.

use crate::program::run;

#[test]
fn a_claim_with_an_invalid_value_exits_with_2() {
    let valid =
        "claim --resource=lock --fence-token=1 --player=42 --event=e --item=gold --amount=5 --attempt=a";
    let code = |line: &str| run("memory:", &Vec::from_iter(line.split(' '))).code;
    assert_eq!(code(valid), Some(0));
    for (argument, invalid) in [
        ("--resource=lock", "--resource="),
        ("--fence-token=1", "--fence-token=0"),
        ("--event=e", "--event="),
        ("--amount=5", "--amount=0"),
        ("--attempt=a", "--attempt="),
    ] {
        assert_eq!(code(&valid.replace(argument, invalid)), Some(2), "{invalid}");
    }
}
