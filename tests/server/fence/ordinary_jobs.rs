//! Ordinary jobs, which must work under `fence lock`. Each row has the file `job`, a script that calls it, and the result.
//!
//! To compare another wrapper, name it: `LEASE_TEST_LOCK="flock file"`.

use tests::Launch;

use super::session::{CTRL_C, CTRL_Z, Place};

fn without_terminal(job: &str, caller: &str, output: &str) {
    let node = Launch::in_memory().start();
    let exit = Place::new(&node, job).without_terminal(caller).wait();
    assert_eq!(exit.stdout, output, "{exit:?}");
}

/// Each step waits for a text, and then presses keys.
fn on_terminal(job: &str, caller: &str, steps: &[(&str, &str)]) {
    let node = Launch::in_memory().start();
    let mut terminal = Place::new(&node, job).on_terminal(caller);
    for (text, keys) in steps {
        terminal.wait_for_text(text);
        if !keys.is_empty() {
            terminal.press(keys);
        }
    }
}

macro_rules! jobs {
    ($($name:ident: $run:ident($job:expr, $caller:expr, $result:expr $(,)?);)*) => {$(
        #[test]
        fn $name() {
            $run($job, $caller, $result);
        }
    )*};
}

const ASKS: &str = "#!/bin/sh\necho name? >&2; read name; echo \"hello $name\"";
/// It waits in a builtin, because a shell can miss a signal between two programs.
const WAITS: &str = "#!/bin/bash\necho runs; read -r _";

jobs! {
    a_filter_gets_its_arguments_streams_and_descriptors: without_terminal(
        "#!/bin/sh\ncat; echo \"$1\" >&3; exit 7",
        "echo input | $LOCK job 'a  $b' 3>&1; echo $?",
        "input\na  $b\n7\n",
    );
    a_script_needs_no_interpreter_line: without_terminal(
        "echo \"$1\"; exit 7",
        "$LOCK ./job 'by  path'; echo $?; $LOCK job 'by  name'; echo $?",
        "by  path\n7\nby  name\n7\n",
    );
    a_closed_pipe_ends_the_job: without_terminal(
        "#!/bin/sh\nexec yes",
        "$LOCK job | head -n 1; echo ${PIPESTATUS[0]}",
        "y\n141\n",
    );
    a_backup_finishes_its_process_substitutions: without_terminal(
        "#!/bin/bash\nseq 1000 | tee >(sha256sum >sum) >(sleep 2; gzip >dump.gz) >/dev/null",
        "$LOCK job; echo $?; $LOCK sh -c 'gzip -dc dump.gz | sha256sum --check sum'",
        "0\n-: OK\n",
    );
    background_work_finishes_before_the_next_holder_starts: without_terminal(
        "#!/bin/sh\n(await second; sleep 2; echo done >result) & touch first",
        "$LOCK job & await first; touch second; $LOCK cat result",
        "done\n",
    );
    a_failed_script_finishes_its_log: without_terminal(
        "#!/bin/bash\nexec > >(sleep 2; cat >log); echo no space; exit 3",
        "$LOCK job; echo $?; $LOCK cat log",
        "3\nno space\n",
    );
    a_crashed_leader_hands_over_although_its_worker_runs: without_terminal(
        "#!/bin/sh\nsleep 40 >&- 2>&- & kill -KILL $$",
        "$LOCK job; echo $?; timeout 15 $LOCK echo next",
        "137\nnext\n",
    );
    a_step_may_time_out: without_terminal(
        "#!/bin/sh\ntimeout 0.1 sleep 40; echo $?",
        "$LOCK job; echo $?",
        "124\n0\n",
    );
    a_script_that_kills_its_group_spares_the_caller: without_terminal(
        "#!/bin/sh\ntrap 'kill 0' EXIT; sleep 40 & echo done",
        "$LOCK job; echo $?",
        "done\n143\n",
    );
    a_daemon_outlives_the_job_without_the_lease: without_terminal(
        "#!/bin/sh\nsetsid -w sh -c '(await asked; touch answered) >&- 2>&- &'",
        "$LOCK job; timeout 15 $LOCK echo next; touch asked; await answered",
        "next\n",
    );
    a_daemon_may_be_slow_to_detach: without_terminal(
        "#!/bin/sh\n(sleep 2; exec setsid sh -c 'await asked; touch answered') >&- 2>&- &",
        "$LOCK job; echo $?; touch asked; await answered",
        "0\n",
    );
    a_stopped_script_restarts_its_server: without_terminal(
        "#!/bin/bash
        trap 'setsid -w sh -c \"(await asked; touch answered) >&- 2>&- &\"' EXIT
        (touch runs; exec sleep 40) & wait",
        "$LOCK job & await runs; kill $!; wait $!; echo $?; touch asked; await answered",
        "143\n",
    );
    a_service_reloads_and_keeps_its_worker: without_terminal(
        "#!/bin/bash
        trap 'touch reloaded' HUP; (touch runs; await stop; echo worked) & wait; wait",
        "$LOCK job & await runs; kill -HUP $!; await reloaded; touch stop; wait $!; echo $?",
        "worked\n0\n",
    );
    a_job_under_nohup_ignores_a_hangup: without_terminal(
        "#!/bin/sh\ntouch runs; await stop; echo done",
        "nohup $LOCK job & await runs; kill -HUP $!; touch stop; wait $!; echo $?",
        "done\n0\n",
    );
    a_job_that_timeout_stops_cleans_up: without_terminal(
        "#!/bin/bash
        trap 'sleep 2 && echo clean; exit' TERM; (touch runs; exec sleep 40) & wait",
        "timeout 40 $LOCK job & await runs; kill -ALRM $!; wait $!; echo $?",
        "clean\n124\n",
    );
    the_worker_of_a_stopped_service_cleans_up: without_terminal(
        "#!/bin/bash
        (trap 'sleep 2 && echo clean; exit' TERM; (touch runs; exec sleep 40) & wait) & wait",
        "$LOCK job & await runs; kill $!; wait $!; echo $?",
        "clean\n143\n",
    );
    a_prompt_is_answered: on_terminal(
        ASKS,
        "$LOCK job; echo \"code $?\"",
        &[("name?", "you\n"), ("hello you", ""), ("code 0", "")],
    );
    a_command_substitution_reads_the_terminal: on_terminal(
        ASKS,
        "exec bash --norc +o history -i",
        &[("bash-", "echo \"<$($LOCK job)>\"\n"), ("name?", "you\n"), ("<hello you>", "")],
    );
    a_prompt_is_followed_by_a_pager: on_terminal(
        ASKS,
        "set -m; $LOCK job | sh -c 'read line; echo \"$line, more?\"; read key </dev/tty; echo \"got $key\"'",
        &[("name?", "you\n"), ("hello you, more?", "q\n"), ("got q", "")],
    );
    a_background_job_reads_once_it_is_in_the_foreground: on_terminal(
        ASKS,
        "set -m; $LOCK job & wait $!; echo stopped; fg; echo \"code $?\"",
        &[("stopped", "you\n"), ("hello you", ""), ("code 0", "")],
    );
    ctrl_c_ends_a_loop_of_sh: on_terminal(
        WAITS,
        "trap : INT; sh -c 'for _ in 1 2; do $LOCK job; done'; echo \"code $?\"",
        &[("runs", CTRL_C), ("code 130", "")],
    );
    ctrl_c_ends_a_loop_of_bash: on_terminal(
        WAITS,
        "trap : INT; bash -c 'for _ in 1 2; do $LOCK job; done'; echo \"code $?\"",
        &[("runs", CTRL_C), ("code 130", "")],
    );
    an_interactive_program_carries_on_after_ctrl_c: on_terminal(
        "#!/bin/bash\ntrap 'key=1' INT; echo runs; until [ $key ]; do sleep 0.05; done; echo again; read -r _",
        "trap : INT; $LOCK job; echo \"code $?\"",
        &[("runs", CTRL_C), ("again", "\n"), ("code 0", "")],
    );
    ctrl_c_ends_a_command_that_has_left_the_group: on_terminal(
        "#!/bin/sh\nexec timeout 600 sh -c 'echo runs; exec sleep 600'",
        "trap : INT; $LOCK job; echo \"code $?\"",
        &[("runs", CTRL_C), ("code 130", "")],
    );
    ctrl_z_suspends_the_job_until_fg: on_terminal(
        ASKS,
        "set -m; $LOCK job; echo suspended; fg; echo \"code $?\"",
        &[("name?", CTRL_Z), ("suspended", "you\n"), ("hello you", ""), ("code 0", "")],
    );
    ctrl_z_is_ignored_where_no_shell_could_resume_the_job: on_terminal(
        "#!/bin/sh\necho ready?; read _; echo name?; read name; echo \"hello $name\"",
        "exec $LOCK job",
        &[("ready?", "\n"), ("name?", CTRL_Z), ("^Z", "you\n"), ("hello you", "")],
    );
}
