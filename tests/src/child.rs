//! Runs part of a test in a child process: the test executes itself again, and takes the child's part there.

use std::process::{Command, Stdio};

/// Set in a child process.
const IS_CHILD: &str = "LEASE_TEST_IS_CHILD";

/// In a child process, runs `main` and exits. Otherwise it does nothing. A test that uses [`command`] calls this first.
pub fn run_if_child(main: fn()) {
    if std::env::var_os(IS_CHILD).is_some() {
        // A new thread is outside the test's runtime, so `main` can start its own.
        let panicked = std::thread::spawn(main).join().is_err();
        std::process::exit(i32::from(panicked));
    }
}

/// Runs the calling test again in a child process, with its standard output piped.
#[must_use]
pub fn command() -> Command {
    assert!(
        std::env::var_os(IS_CHILD).is_none(),
        "harness: call run_if_child first"
    );
    // The test harness names each test's thread after the test.
    let thread = std::thread::current();
    let (Ok(program), Some(test)) = (std::env::current_exe(), thread.name()) else {
        panic!("harness: cannot identify the running test");
    };
    let mut command = Command::new(program);
    command
        .args(["--exact", test, "--nocapture", "--test-threads=1"])
        .env(IS_CHILD, "yes")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    command
}
