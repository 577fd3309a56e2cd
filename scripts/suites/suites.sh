# shellcheck shell=bash
# Defines the suites. The function run_NAME runs the suite NAME, and installs the programs that it needs. A suite that
# runs in the background installs them in prepare_NAME instead. examples.sh defines run_examples and run_browser,
# and power-cuts.sh its own suite.

prepare_lint() {
    need shellcheck shellcheck "it checks the shell scripts" || true
}

run_lint() {
    scripts/suites/check-reachable
    if ((${#COMPILER[@]} > 0)); then scripts/verify --without-clippy; else scripts/verify --quick; fi
}

prepare_dependencies() { need_cargo_deny; }

run_dependencies() { scripts/deny check bans licenses sources; }

# The suite clients lints the clients themselves, and their tests.
run_tools() {
    need_targets lint
    scripts/suites/libraries --lint
    need_node "it runs ESLint" && need_python "it runs mypy" || return 0
    benches/whole-job/build --lint
    tests/clients/lint
    need_java "it compiles the workers of the tests and benchmarks" || return 0
    tests/failover/build --lint
    tests/compat/lint
    benches/counts/lint
}

need_programs_of_rust_tests() {
    need_redis_8
    need promtool prometheus "it tests the alert rules" || true
    need curl curl "the documented recipes use it" || true
    need openssl openssl "the documented TLS procedures use it" || true
    need mariadbd mariadb-server "the fence is tested on MariaDB" || true
    need_targets
    need_pgbouncer
}

run_rust() {
    need_programs_of_rust_tests
    tests_in_one_process tidy
    with_redis_8 rust_tests rust --test-threads "$TEST_THREADS"
}

run_timed() {
    need_programs_of_rust_tests
    with_redis_8 rust_tests timed
}

run_doctests() {
    cargo test "${COMPILER[@]}" "${WORKSPACE[@]}" --no-fail-fast --doc
}

# The part of the suite clients that the default run includes.
main_job() {
    scripts/suites/clients --only main node java
    with_packed_client tests/node-ledger/launch --main
}

# Both clients' tests mostly wait, so they run side by side.
run_clients() {
    # Two processes cannot install packages at once.
    need_java "the Java client needs it" || true
    need_postgres "the Java ledger is tested on it" || true
    need pgbouncer pgbouncer "the Java ledger is tested behind it" || true
    with_own_jobs java_beside_node
}

java_beside_node() {
    start_job java scripts/suites/clients --only library java
    scripts/suites/clients --only library node
    with_packed_client tests/node-ledger/launch --pg
    finish_job java
}

run_drivers() {
    scripts/suites/clients --only tests node java
    with_packed_client tests/node-ledger/launch
    with_packed_client examples/workers/run
}

# with_packed_client SCRIPT [OPTION]: runs a script that tests the packed Node.js client, unless its programs are missing.
with_packed_client() {
    need_node "the guides' programs need it" && need_python "it runs the guides' commands" &&
        need_postgres "they write to it" || return 0
    printf '\n>>> %s\n' "$*"
    "$@"
}

run_scenarios() {
    scripts/suites/clients --only scenarios
}

run_ledger() {
    scripts/suites/ledger
}

run_postgres-18() {
    need_postgres_18 || return 0
    need_pgbouncer
    with_postgres_18 rust_tests postgres-18 --test-threads "$TEST_THREADS"
}

run_mysql() {
    if need_mysql; then with_mysql tests/mysql/run; fi
}

run_libraries() {
    scripts/suites/libraries
    if need_java "the migration example needs it"; then
        clients/java/test --from-redis
    fi
}

can_run_nemesis() {
    if [[ $(uname) != Linux ]]; then
        skip "the nemesis" "it needs Linux"
        return 1
    fi
    need_postgres "the nemesis runs a ledger on it" && return
    skip "the nemesis" "it needs PostgreSQL"
    return 1
}

# One round of every fault.
run_nemesis() {
    if can_run_nemesis; then "$LEASE_TEST_PROGRAMS/nemesis" --minutes 0; fi
}

run_controls() {
    can_run_nemesis || return 0
    local control said
    for control in fencing:F1 sync:C2 idempotency:C5 token-floor:K8; do
        printf '\n>>> without %s, %s must be violated\n' "${control%:*}" "${control#*:}"
        if said=$("$LEASE_TEST_PROGRAMS/nemesis" --minutes 0 --without "${control%:*}" --logs target/nemesis/controls) ||
            ! grep -m 1 "^violation of ${control#*:} " <<<"$said"; then
            printf '%s\n' "$said"
            return 1
        fi
    done
    rm -r target/nemesis/controls
}

# simulate FROM TO: runs that part of the 13 seeds that follow from the committed code.
simulate() {
    local first=$(($(seed_of_the_code) * 13))
    local seeds=${SIMULATED_SEEDS:-$((first + $1))..$((first + $2))}
    printf '\n>>> cargo run --profile test -p tests -F harness --bin sim -- --seeds %s\n' "$seeds"
    "$LEASE_TEST_PROGRAMS/sim" --seeds "$seeds"
}

run_simulation() {
    tests_in_one_process sim
    simulate 0 1
}

run_seeds() { simulate 1 13; }

prepare_verify() {
    need_python "it installs the link checker" || true
    need_mdbook
    need_cargo_deny
}

run_verify() {
    scripts/verify --slow
}

# Takeovers from paused worker processes, on the system's PostgreSQL and on 18.
run_takeovers() {
    local why="the takeover tests need it"
    need setpriv util-linux "$why" && need_node "$why" && need_postgres "$why" || return 0
    need_pgbouncer
    if ! scripts/suites/pgbouncer; then
        skip "the takeover tests" "they need a current PgBouncer"
        return
    fi
    local tests=(
        with_servers --postgres --pgbouncer current --pgbouncer-setting default_pool_size=20
        env "LEASE_STORE_BIN=$LEASE_TEST_PROGRAMS/lease-store"
        node --test --test-reporter=spec benches/whole-job/dist/test/takeover.test.js
    )
    benches/whole-job/build
    "${tests[@]}"
    if need_postgres_18; then with_postgres_18 "${tests[@]}"; fi
}

run_failover() {
    local why="the failover test needs it"
    need_node "$why" && need_java "$why" && need_python "$why" && need_postgres "$why" || return 0
    tests/failover/build
    python3 -B -u tests/failover/failovers.py
}
