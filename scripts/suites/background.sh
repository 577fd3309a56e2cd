# shellcheck shell=bash
# Runs one job at a time in the background, on the CPU time that the tests leave idle.

background=
background_log=

# Under Linux's idle policy, any test that wakes up preempts this shell and its children.
use_idle_time() {
    local shell=$BASHPID
    # ionice keeps the policy from starving disk reads as well.
    { chrt --idle --pid 0 "$shell" && ionice -c 2 -n 7 -p "$shell"; } 2>/dev/null || renice -n 19 -p "$shell" >/dev/null
}

# start_background COMMAND..: runs the command in its own process group, and holds back its output.
start_background() {
    background_log=$(mktemp)
    set -m
    (
        use_idle_time || true
        "$@"
    ) </dev/null >"$background_log" 2>&1 &
    background=$!
    set +m
}

background_has_ended() { [[ -n $background ]] && ! kill -0 "$background" 2>/dev/null; }

# Waits for the job, prints its output and returns its exit code.
finish_background() {
    [[ -n $background ]] || return 0
    local code=0
    wait "$background" || code=$?
    background=
    cat "$background_log"
    rm "$background_log"
    return "$code"
}

stop_background() {
    [[ -z $background ]] || kill -- "-$background" 2>/dev/null || true
    rm -f "$background_log"
}
