# shellcheck shell=bash
# Keeps the tests' temporary files in memory, where a sync does not wait for a disk.

MEMORY=/dev/shm
# The suites use up to 9 GiB, most of it for the databases of the Rust tests.
MEMORY_FREE_KIB_MIN=$((12 * 1024 * 1024))
memory_directory=

has_room_in_memory() {
    local free options
    free=$(df --output=avail -k "$MEMORY" 2>/dev/null | tail -n 1) || return
    options=$(findmnt --noheadings --output OPTIONS --target "$MEMORY" 2>/dev/null) || return
    # Some tests run programs from their temporary directories.
    ((free >= MEMORY_FREE_KIB_MIN)) && [[ $options != *noexec* ]]
}

# in_memory COMMAND..: runs the command with TMPDIR in memory, unless the user has set it or there is no room.
in_memory() {
    if [[ -n ${TMPDIR:-} ]] || ! has_room_in_memory; then
        "$@"
        return
    fi
    memory_directory=$(mktemp -d "$MEMORY/lease-test.XXX")
    # Under root, the database servers run as other users.
    chmod 1777 "$memory_directory"
    TMPDIR=$memory_directory "$@"
    free_memory
}

free_memory() { [[ -z $memory_directory ]] || rm -rf "$memory_directory"; }
