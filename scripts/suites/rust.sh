# shellcheck shell=bash
# Builds the Rust tests, assigns each to a suite by the rules in tests/suites.txt, and runs those of one suite.

RULES=tests/suites.txt
# The named suites build with these options, so that none recompiles a dependency with other features.
WORKSPACE=(--locked --workspace --all-features)
# The default run builds only the published packages, and omits the feature sqlx, whose tests are in the suite ledger.
PRODUCTS=(
    --locked
    --package={lease-core,lease-process,lease-tls,lease-store,fence-client,reward-ledger}
    --features={lease-store/test-util,reward-ledger/test-store,reward-ledger/test-util}
)
# The path of the inventory, once the tests are built.
inventory=

find_programs() {
    LEASE_TEST_PROGRAMS=$(cd "${CARGO_TARGET_DIR:-target}/debug" && pwd)
    export LEASE_TEST_PROGRAMS
}

# With a test among the targets, the dependencies get the same features as in build_core_tests.
build_products() {
    cargo build "${PRODUCTS[@]}" --bin={lease-store,fence,reward-ledger} --test recorded
    find_programs
}

build_core_tests() { cargo test --no-run "${PRODUCTS[@]}" --lib --bins --test={keepalive,panics,recorded} "$@"; }

assign_core_tests() { write_inventory core-inventory.tsv core build_core_tests --quiet; }

build_rust_tests() { write_inventory test-inventory.tsv "${ALL_SUITES[*]}" cargo build "${WORKSPACE[@]}" --lib --bins --tests; }

# write_inventory FILE SUITES COMMAND..: runs a Cargo command that builds all tests of the space-separated suites.
# The file gets a line for each test, with tabs between its suite, package directory, binary and name.
write_inventory() {
    local messages
    messages=$("${@:3}" --message-format json-render-diagnostics)
    find_programs
    inventory=${LEASE_TEST_PROGRAMS%/*}/$1
    test_binaries <<<"$messages" | sort | list_tests |
        awk -v suites="${ALL_SUITES[*]}" -v built="$2" -f scripts/suites/assign.awk "$RULES" FS='\t' - >"$inventory.$$"
    # Another run in this tree must never read a partial inventory.
    mv "$inventory.$$" "$inventory"
    printf 'each of the %d Rust tests belongs to a suite\n' "$(wc -l <"$inventory")"
}

# Reads Cargo's messages, and prints the package directory and the path of each test binary.
test_binaries() {
    local package='"manifest_path":"([^"]*)/Cargo.toml"'
    local is_test='"profile":\{[^}]*"test":true'
    local binary='"executable":"([^"]*)"'
    sed -n -E "s|.*$package.*$is_test.*$binary.*|\1\t\2|p"
}

list_tests() {
    local package binary line
    while IFS=$'\t' read -r package binary; do
        "$binary" --list --format terse </dev/null | while read -r line; do
            printf '%s\t%s\t%s\n' "$package" "$binary" "${line%: test}"
        done
    done
}

# rust_tests SUITE [OPTION..]: runs all of the suite's tests even if one fails. The options go to the test harness.
rust_tests() {
    local suite=$1 log=${inventory%/*}/tests-$1.log package binary names code=0
    shift
    [[ -n $(tests_of "$suite") ]] || return 0
    export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$(seed_of_the_code)}
    export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(getconf _NPROCESSORS_ONLN) * 2))}
    printf 'PROPTEST_RNG_SEED=%s\n' "$PROPTEST_RNG_SEED" | tee "$log"
    while IFS=$'\t' read -r package binary; do
        mapfile -t names < <(tests_of "$suite" | grep -F "$binary"$'\t' | cut -f 3)
        printf '\n>>> %s, in %s\n' "${binary##*/}" "${package##*/}"
        (cd "$package" && "$binary" "$@" --exact "${names[@]}") </dev/null 2>&1 | tee -a "$log" || code=$?
    done < <(tests_of "$suite" | cut -f 1,2 | uniq)
    report_skipped_tests "$log"
    if ((code != 0)); then
        printf '\nFailures, from %s:\n' "$log"
        grep '^test .* FAILED$' "$log" || echo "a test binary exited with $code"
    fi
    return "$code"
}

# rerun_rust_tests NAME MODULE..: runs the modules' tests again, except the timed ones. NAME names the log.
rerun_rust_tests() {
    local name=$1 all=$inventory module code=0
    local inventory=$all.$name.$$
    for module in "${@:2}"; do
        grep -F $'\t'"$module::" "$all" || { echo "error: $module has no tests" >&2; exit 1; }
    done | awk -v name="$name" 'BEGIN { FS = OFS = "\t" } $1 != "timed" { $1 = name; print }' >"$inventory"
    rust_tests "$name" || code=$?
    rm "$inventory"
    return "$code"
}

doc_tests() { cargo test "${WORKSPACE[@]}" --no-fail-fast --doc; }

tests_of() { sed -n "s/^$1\t//p" "$inventory"; }

# Tests report their own skips. The closing line names each reason once, because one reason can cover a hundred tests.
report_skipped_tests() {
    sed -n 's/.*!!! SKIPPED: //p' "$1" | sed -E 's/^[a-z0-9_:]+ \(/Rust tests (/' >>"$LEASE_TEST_SKIPS"
}
