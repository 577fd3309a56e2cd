# shellcheck shell=bash
# Defines the suites. A suite NAME has up to three parts, which run in this order:
#
#   prepare_NAME       installs the outside programs that its Rust tests use
#   its Rust tests     tests/suites.txt selects them
#   run_NAME           its other checks, which install their own tools

run_lint() {
    need shellcheck shellcheck "it checks the shell scripts" || true
    scripts/suites/check-reachable
    scripts/verify --quick
    need_targets lint
    if [[ ${LEASE_TEST_INSTALL:-} != no ]] && need_node "it checks benches/whole-job"; then
        benches/whole-job/build --lint
    fi
}

prepare_core() {
    need_postgres "the ledger is tested on it" || true
}

run_clients() {
    scripts/fence-clients --only tests node java
    workers
}

# The part of the suite clients that the default run includes.
main_job() {
    scripts/fence-clients --only main node java
    workers --main
}

workers() {
    need_node "the guides' programs need it" && need_python "it starts their nodes" &&
        need_postgres "they write to it" || return 0
    printf '\n>>> examples/workers/run %s\n' "$*"
    examples/workers/run "$@"
}

prepare_server() {
    need_redis_8
    need promtool prometheus "it tests the alert rules" || true
}

prepare_ledger() {
    prepare_cluster
    need mariadbd mariadb-server "the SQL kit is tested on MariaDB" || true
}

run_ledger() {
    scripts/ledger
    need_postgres_18 || return 0
    printf '\n>>> the SQL functions on PostgreSQL 18\n'
    with_postgres_18 rerun_rust_tests postgres-18 store::postgres::{takeover,application,job,wallet,grant,spend,guard,checkout,differential}_tests
}

run_mysql() {
    if need_mysql; then with_mysql tests/mysql/run; fi
}

prepare_cluster() {
    prepare_core
    need curl curl "the documented recipes use it" || true
    need openssl openssl "the documented TLS procedures use it" || true
    need_targets
    need_pgbouncer
}

run_cluster() {
    scripts/fence-clients --only scenarios
}

run_libraries() {
    scripts/clients
    if need_java "the migration example needs it" && need_python "it starts that example's nodes"; then
        clients/java/test --from-redis
    fi
}

prepare_examples() {
    prepare_core
    need redis-server redis-server "the examples reproduce the race on it" || true
}

# examples.sh defines run_examples.

# One round of every fault, then the negative controls.
run_nemesis() {
    if [[ $(uname) != Linux ]]; then
        skip "the nemesis" "it needs Linux"
        return
    fi
    if ! need_postgres "the nemesis runs a ledger on it"; then
        skip "the nemesis" "it needs PostgreSQL"
        return
    fi
    local run=("$LEASE_TEST_PROGRAMS/nemesis" --minutes 0) control said
    "${run[@]}"
    for control in fencing:F1 sync:C2 idempotency:C5 token-floor:K8; do
        printf '\n>>> without %s, %s must be violated\n' "${control%:*}" "${control#*:}"
        if said=$("${run[@]}" --without "${control%:*}" --logs target/nemesis/controls) ||
            ! grep -m 1 "^violation of ${control#*:} " <<<"$said"; then
            printf '%s\n' "$said"
            return 1
        fi
    done
    rm -r target/nemesis/controls
}

# The seeds follow from the committed code.
run_simulation() {
    local count=13 first seeds
    first=$(($(seed_of_the_code) * count))
    seeds=${SIMULATED_SEEDS:-$first..$((first + count))}
    printf '\n>>> cargo run -p tests --bin sim -- --seeds %s\n' "$seeds"
    "$LEASE_TEST_PROGRAMS/sim" --seeds "$seeds"
}

prepare_verify() {
    need_python "it installs the link checker" || true
}

run_verify() {
    scripts/verify --slow
}

prepare_timed() {
    prepare_examples
}

# Takeovers from paused worker processes, on the system's PostgreSQL and on 18.
run_timed() {
    local why="the takeover tests need it" pgbouncer
    need setpriv util-linux "$why" && need_node "$why" && need_postgres "$why" || return 0
    need_pgbouncer
    if ! pgbouncer=$(scripts/pgbouncer); then
        skip "the takeover tests" "they need a current PgBouncer"
        return
    fi
    local tests=(
        env "LEASE_STORE_BIN=$LEASE_TEST_PROGRAMS/lease-store" "PGBOUNCER_BIN=$pgbouncer"
        node --test --test-reporter=spec benches/whole-job/dist/test/takeover.test.js
    )
    benches/whole-job/build
    "${tests[@]}"
    if need_postgres_18; then with_postgres_18 "${tests[@]}"; fi
}
