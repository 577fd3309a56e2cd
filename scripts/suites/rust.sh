# shellcheck shell=bash
# Builds and runs the Rust tests.

# The named suites build with these options, so that none recompiles a dependency with other features.
WORKSPACE=(--locked --profile test --workspace --all-features)
COMPILER=()
TARGETS=(--lib --bins --tests --examples)
# The default run builds only the published packages and the launchers, and omits the feature sqlx.
PRODUCTS=(
    --locked --profile test
    --package={lease-core,lease-process,lease-tls,lease-store,fence-client,reward-ledger,test-servers}
    --features={lease-store/test-util,reward-ledger/test-store,reward-ledger/test-util}
)
CORE_TARGETS=(--lib --bins --test={keepalive,panics,recorded})
# The default run leaves out the tests whose names contain one of these.
NOT_CORE_MODULES=(
    timed:: archive:: audit:: outbox:: payout:: store::postgres:: tests::{mariadb,payment_orders}::
    store::embedded::sled::tests::{crash,growth,power}::
)
# It then runs these: the ledger's main job on PostgreSQL, and the store's tests that `audit::` matches too.
CORE_ADDITIONS=(
    store::postgres::tests::{checkout,grant,rewards,spend,takeover,wallet}::
    rewards::tests::wallet:: the_cases_hold_over_http_on_postgres server::access::audit::
)
# Most tests spend much of their time waiting for processes, leases or disks.
TEST_THREADS=${RUST_TEST_THREADS:-$(($(getconf _NPROCESSORS_ONLN) * 3))}
# The list of test binaries, once they are built.
binaries=

find_programs() {
    LEASE_TEST_PROGRAMS=$(cd "${CARGO_TARGET_DIR:-target}/debug" && pwd)
    export LEASE_TEST_PROGRAMS
}

choose_seed() {
    export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$(seed_of_the_code)}
    printf 'PROPTEST_RNG_SEED=%s\n' "$PROPTEST_RNG_SEED"
}

# With a test among the targets, the dependencies get the same features as in build_core_tests.
build_products() {
    cargo build "${PRODUCTS[@]}" --bin={lease-store,fence,reward-ledger,with-servers} --test recorded
    find_programs
}

build_core_tests() { cargo test --no-run "${PRODUCTS[@]}" "${CORE_TARGETS[@]}"; }

core_tests() {
    local tests=(cargo test --quiet --no-fail-fast "${PRODUCTS[@]}")
    choose_seed
    export RUST_TEST_THREADS=$TEST_THREADS
    "${tests[@]}" "${CORE_TARGETS[@]}" -- "${NOT_CORE_MODULES[@]/#/--skip=}"
    need_postgres "the ledger is tested on it" || return 0
    filtered_tests "${tests[@]}" --lib -- --include-ignored --skip=timed:: "${CORE_ADDITIONS[@]}"
}

# Makes Clippy compile the workspace, and its benchmarks too. A separate run of Clippy would repeat half of the build's work.
lint_while_building() {
    COMPILER=(--config "build.rustc-workspace-wrapper='$PWD/scripts/suites/clippy-rustc'")
    TARGETS=(--all-targets)
}

build_rust_tests() {
    cargo build "${COMPILER[@]}" "${WORKSPACE[@]}" "${TARGETS[@]}"
    find_programs
    need_nextest
    # With this list, nextest does not wait for the lock of a build that runs in the background.
    binaries=${LEASE_TEST_PROGRAMS%/*}/test-binaries.json
    cargo nextest list "${COMPILER[@]}" --locked --workspace --all-features --list-type binaries-only \
        --message-format json >"$binaries"
}

# tests_in_one_process NAME: runs a test binary of the package `tests` without nextest.
tests_in_one_process() {
    local program
    program=$(grep -o "[^\"]*/deps/$1-[0-9a-f]*" "$binaries")
    (cd tests && "$program" --quiet --include-ignored)
}

# rust_tests PROFILE [OPTION..]: runs the tests of a profile in .config/nextest.toml.
rust_tests() {
    local run=(cargo nextest run --binaries-metadata "$binaries" --profile "$@") code=0
    choose_seed
    if need_postgres "the ledger is tested on it"; then
        run=(with_servers --shared-postgres "${run[@]}" --run-ignored all)
    else
        skip "the ignored Rust tests" "most of them need PostgreSQL"
    fi
    "${run[@]}" </dev/null || code=$?
    report_skipped_tests "target/nextest/$1/junit.xml"
    return "$code"
}

# Tests report their own skips. The closing line names each reason once, because one reason can cover a hundred tests.
report_skipped_tests() {
    local skipped
    while read -r skipped; do
        skip "$skipped" "see $1"
    done < <(sed -n 's/.*!!! SKIPPED: //p' "$1" | sed -E 's/^[a-z0-9_:]+ \(/Rust tests (/' | sort -u)
}
