# shellcheck shell=bash
# What the benchmarks in other languages do before they call with_servers.

# shellcheck source=/dev/null
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/sections.sh"

# Prints the absolute path of a server binary.
program() {
    local path
    path=$(command -v "$1") || { printf '%s is not an executable; give the path of the server binary\n' "$1" >&2; exit 2; }
    realpath --no-symlinks "$path"
}

# prepare_servers LEASE_STORE DIRECTORY: builds the launcher, and selects its server binary and its data directory.
prepare_servers() {
    LEASE_TEST_SERVER=$(program "$1")
    "$LEASE_TEST_SERVER" --version
    mkdir -p "$2"
    if [[ $(stat --file-system --format %T "$2") == tmpfs ]]; then
        echo "$2 is on tmpfs, where syncs are free; set BENCH_DIR" >&2
        exit 2
    fi
    build_packages
    TMPDIR=$(mktemp -d "$(realpath "$2")/run.XXX")
    trap 'rm -rf "$TMPDIR"' EXIT
    # Under root, the user postgres removes its own directory from this one.
    chmod 1777 "$TMPDIR"
    export LEASE_TEST_SERVER TMPDIR
}
