# shellcheck shell=bash
# Runs named jobs in the background, and holds back their output until they end.

declare -A job_pids=() job_logs=()

# on_idle_time COMMAND..: under Linux's idle policy, any test that wakes up preempts this shell and its children.
on_idle_time() {
    local shell=$BASHPID
    # ionice keeps the policy from starving disk reads as well.
    { chrt --idle --pid 0 "$shell" && ionice -c 2 -n 7 -p "$shell"; } 2>/dev/null ||
        renice -n 19 -p "$shell" >/dev/null || true
    "$@"
}

# start_job NAME COMMAND..: runs the command in its own process group.
start_job() {
    job_logs[$1]=$(mktemp)
    set -m
    ("${@:2}") </dev/null >"${job_logs[$1]}" 2>&1 &
    job_pids[$1]=$!
    set +m
}

# with_own_jobs COMMAND..: the jobs that the command starts end with it, even if it is itself a job that is stopped.
with_own_jobs() (
    forget_jobs
    trap stop_jobs EXIT
    "$@"
)

forget_jobs() { job_pids=() job_logs=(); }

has_job() { [[ -n ${job_pids[$1]:-} ]]; }

job_has_ended() { has_job "$1" && ! kill -0 "${job_pids[$1]}" 2>/dev/null; }

# Waits for the job, prints its output and returns its exit code.
finish_job() {
    local code=0
    wait "${job_pids[$1]}" || code=$?
    cat "${job_logs[$1]}"
    rm "${job_logs[$1]}"
    unset 'job_pids[$1]' 'job_logs[$1]'
    return "$code"
}

stop_jobs() {
    local name
    for name in "${!job_pids[@]}"; do
        rm -f "${job_logs[$name]}"
        kill -- "-${job_pids[$name]}" 2>/dev/null || true
    done
}
