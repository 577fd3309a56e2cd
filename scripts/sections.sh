# Headings, times, skips and the closing line of the scripts beside this file, which source it.
#
#   begin NAME [STRICT]   once, first; prints the closing line whatever happens later
#   section TITLE CMD..   runs CMD under a heading; the first failure ends the script
#   skip WHAT WHY         says what is left out; an error under CI=true, where nothing may be skipped
#   need PROGRAM PACKAGE WHY   finds PROGRAM, or installs the Debian PACKAGE if root and apt-get are there, or skips
#   need_node WHY         the same for npm, with a Node.js that is recent enough for ESLint
#   need_java WHY         the same for JDK 17 or later, and Maven
#   need_python WHY       the same for Python 3.10 or later with venv and pip, which Debian has in a package of their own
#   need_postgres WHY     the same for PostgreSQL's server and psql
#
# The closing line also names what the variable left_out lists. With LEASE_TEST_INSTALL=no, nothing is installed, even as root.

export CARGO_TERM_COLOR="${CARGO_TERM_COLOR:-auto}"
repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# Debian puts servers there, and only root has it on the path.
PATH=$PATH:/usr/sbin

# rustup may have the pinned compiler under another name, such as `stable`, and be unable to download it again.
use_installed_toolchain() {
    local pinned name
    pinned=$(sed -n 's/^channel = "\(.*\)"/\1/p' "$repository/rust-toolchain.toml")
    [[ -z ${RUSTUP_TOOLCHAIN:-} ]] && command -v rustup >/dev/null || return 0
    ! RUSTUP_AUTO_INSTALL=0 rustup run "$pinned" rustc --version >/dev/null 2>&1 || return 0
    for name in $(rustup toolchain list 2>/dev/null | cut -d ' ' -f 1); do
        if [[ $(rustup run "$name" rustc --version 2>/dev/null) == "rustc $pinned "* ]]; then
            export RUSTUP_TOOLCHAIN=$name
            return
        fi
    done
}
use_installed_toolchain

begin() {
    script=$1
    sections_done=0
    section_title="start"
    section_began=$SECONDS
    # Scripts that call each other share one list of skips, which the outermost prints.
    owns_skips=
    if [[ -z ${LEASE_TEST_SKIPS:-} ]]; then
        export LEASE_TEST_SKIPS=$(mktemp)
        owns_skips=yes
    fi
    trap close EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
}

section() {
    section_title=$1
    section_began=$SECONDS
    shift
    printf '\n=== %s: %s\n' "$script" "$section_title"
    "$@"
    sections_done=$((sections_done + 1))
    printf -- '--- %s: %s, ok in %s\n' "$script" "$section_title" "$(elapsed_since "$section_began")"
}

skip() {
    if [[ ${CI:-} == true ]]; then
        printf 'error: %s would be skipped (%s), and CI skips nothing\n' "$1" "$2" >&2
        exit 1
    fi
    printf '!!! SKIPPED: %s (%s)\n' "$1" "$2"
    printf '%s\n' "$1" >>"${LEASE_TEST_SKIPS:-/dev/null}"
}

need() {
    local program=$1 package=$2 why=$3
    there_or_installed "$package" "$why" command -v "$program" && return 0
    skip "$program" "$why; it is in the package $package"
    return 1
}

need_node() {
    local oldest=20.19
    need npm npm "$1" || return
    printf 'v%s\n%s\n' "$oldest" "$(node --version)" | sort --check=quiet --version-sort && return 0
    skip "Node.js $oldest" "$1; Debian 12's package is older"
    return 1
}

need_java() {
    if ! there_or_installed default-jdk-headless "$1" javac --release 17 -version; then
        skip "JDK 17" "$1; it is in the package default-jdk-headless"
        return 1
    fi
    need mvn maven "$1"
}

need_python() {
    there_or_installed python3-venv "$1" python3 -c 'import ensurepip, sys, venv; assert sys.version_info >= (3, 10)' && return 0
    skip "Python 3.10 with venv" "$1; it is in the package python3-venv"
    return 1
}

need_postgres() {
    there_or_installed postgresql "$1" has_postgres && return 0
    skip "PostgreSQL" "$1; it is in the package postgresql"
    return 1
}

has_postgres() {
    command -v psql && { command -v initdb || compgen -G '/usr/lib/postgresql/*/bin/initdb'; }
}

# there_or_installed PACKAGES WHY TEST..: whether TEST holds, now or once the space-separated PACKAGES are installed.
there_or_installed() {
    local package=$1 why=$2
    shift 2
    "$@" >/dev/null 2>&1 && return 0
    if [[ ${LEASE_TEST_INSTALL:-} != no && $(id -u) == 0 ]] && command -v apt-get >/dev/null; then
        printf 'installing %s: %s\n' "$package" "$why"
        "$repository/scripts/install-packages" $package >/dev/null || true
        "$@" >/dev/null 2>&1 && return 0
    fi
    return 1
}

# A seed that follows from the committed code: each change tries new cases, and repeats them whenever it is tested.
seed_of_the_code() {
    local code
    code=$(git rev-parse HEAD:{Cargo.lock,lease-core,lease-store,fence-client,reward-ledger,tests/src,tests/servers} 2>/dev/null | cksum) || code=0
    printf '%s' "${code%% *}"
}

elapsed_since() {
    local seconds=$((SECONDS - $1))
    printf '%dm%02ds' $((seconds / 60)) $((seconds % 60))
}

close() {
    local code=$? skipped=
    if [[ -n $owns_skips ]]; then
        skipped=$(sort -u "$LEASE_TEST_SKIPS" | paste -s -d ';' - | sed 's/;/; /g')
        rm "$LEASE_TEST_SKIPS"
    fi
    if ((code != 0)); then
        printf '\n*** %s: FAILED in "%s" after %s (exit code %d)\n' \
            "$script" "$section_title" "$(elapsed_since "$section_began")" "$code" >&2
        return
    fi
    printf '\n*** %s: all %d sections ok in %s' "$script" "$sections_done" "$(elapsed_since 0)"
    printf '%s\n' "${skipped:+, SKIPPED: $skipped}${left_out:+. Left out: $left_out}"
}

# Sets LEASE_TEST_PROGRAMS to the directory of the programs under test, and builds them unless it was set already.
build_programs() { build_packages lease-store fence-client reward-ledger faults scenario-driver; }

# build_packages [PACKAGE..]: the same for only the launchers and these packages.
build_packages() {
    [[ -z ${LEASE_TEST_PROGRAMS:-} ]] || return 0
    (cd "$repository" && cargo build --quiet --locked --profile test --package=test-servers --features=harness "${@/#/--package=}")
    export LEASE_TEST_PROGRAMS=$(cd "$repository" && cd "${CARGO_TARGET_DIR:-target}/debug" && pwd)
}

# filtered_tests COMMAND.. -- ARGUMENT..: runs a `cargo test` command, but fails if a name filter among the arguments matches
# no test. Cargo would report success. An option's value must be attached with `=`.
filtered_tests() {
    local command=() names argument
    while [[ $1 != -- ]]; do
        command+=("$1")
        shift
    done
    shift
    names=$("${command[@]}" -- --list) || return
    for argument; do
        [[ $argument != -* && $names != *"$argument"* ]] || continue
        echo "error: no test matches $argument" >&2
        return 1
    done
    "${command[@]}" -- "$@"
}

# with_servers OPTION.. COMMAND..: runs the command beside temporary servers. --help lists the options.
with_servers() { "$LEASE_TEST_PROGRAMS/with-servers" "$@"; }
