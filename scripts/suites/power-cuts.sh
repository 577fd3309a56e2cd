# shellcheck shell=bash
# The suite power-cuts, and what it needs from the host.

# Debian installs fusepy only for its own Python, which may not be the first on the path.
SYSTEM_PYTHON=/usr/bin/python3

# Prints why this host cannot record a loop device, if it cannot.
obstacle_to_power_cuts() {
    if [[ $(uname) != Linux ]]; then
        echo "they need Linux"
    elif [[ $(id -u) != 0 ]]; then
        echo "they need root, to mount file systems"
    elif ! unshare --mount --pid --mount-proc --fork true 2>/dev/null; then
        echo "this process may not create mount and PID namespaces"
    elif [[ ! -b $(losetup --find 2>/dev/null) ]]; then
        echo "there is no free loop device"
    elif ! true 2>/dev/null </dev/fuse; then
        echo "/dev/fuse cannot be opened"
    fi
}

# can_mount TYPE PACKAGE
can_mount() {
    if ! grep --quiet --word-regexp "$1" /proc/filesystems && ! modprobe --dry-run --quiet "$1" 2>/dev/null; then
        skip "power cuts on $1" "the kernel lacks that file system"
        return 1
    fi
    need "mkfs.$1" "$2" "the power cuts on $1 need it"
}

run_power-cuts() {
    local obstacle file_systems=()
    obstacle=$(obstacle_to_power_cuts)
    if [[ -n $obstacle ]]; then
        skip "power cuts on real file systems" "$obstacle"
        return
    fi
    if ! there_or_installed python3-fusepy "it records a disk" "$SYSTEM_PYTHON" -c 'import fusepy'; then
        skip "power cuts on real file systems" "they need the package python3-fusepy"
        return
    fi
    if can_mount ext4 e2fsprogs; then file_systems+=(ext4 ext4-writeback); fi
    if can_mount xfs xfsprogs; then file_systems+=(xfs); fi
    if can_mount btrfs btrfs-progs; then file_systems+=(btrfs); fi
    ((${#file_systems[@]} > 0)) || return 0
    "$SYSTEM_PYTHON" -B tests/power-cuts/power_cuts.py --seed "$(seed_of_the_code)" --file-systems "${file_systems[@]}"
}
