# shellcheck shell=bash
# Provides the outside programs that need more than a Debian package.

# The Redis that replies are compared with, from conda-forge. Debian 12 and Ubuntu 24.04 have 7.0.
REDIS_VERSION=8.8.0
# A prefix for PATH that selects it.
redis_path=

# Provides Redis 8 in the user's cache if micromamba is there. Otherwise the tests use the system's Redis.
need_redis_8() {
    need redis-server redis-server "replies are compared with Redis's" || true
    local home="${XDG_CACHE_HOME:-$HOME/.cache}/lease-store/redis-$REDIS_VERSION"
    if [[ ! -x $home/path/redis-server && ${LEASE_TEST_INSTALL:-} != no ]] && command -v micromamba >/dev/null; then
        printf 'installing Redis %s into %s\n' "$REDIS_VERSION" "$home"
        rm -rf "$home"
        # A directory with only the server, because bin/ also has an openssl that would hide the system's.
        if micromamba create --yes --quiet --prefix "$home" --channel conda-forge "redis-server=$REDIS_VERSION"; then
            mkdir "$home/path"
            ln -s ../bin/redis-server "$home/path/"
        fi
    fi
    [[ ! -x $home/path/redis-server ]] || redis_path=$home/path:
    [[ $(PATH=$redis_path$PATH redis-server --version 2>/dev/null) == *" v=8."* ]] ||
        skip "the comparison with Redis 8" "it needs micromamba or Redis 8; with Redis 7, the commands that changed are left out"
}

# An old PgBouncer is tested as well as a current one, which scripts/pgbouncer may have to build.
need_pgbouncer() {
    [[ ${LEASE_TEST_INSTALL:-} != no ]] || return 0
    local why="the ledger is tested behind PgBouncer" package
    there_or_installed pgbouncer "$why" test -x /usr/sbin/pgbouncer || true
    scripts/pgbouncer 2>/dev/null && return
    for package in make pkg-config dpkg-dev libevent-dev libssl-dev; do
        there_or_installed "$package" "$why" dpkg -s "$package" || true
    done
    [[ $(id -u) != 0 ]] || apt-get update -qq || true
    scripts/pgbouncer || skip "a current PgBouncer" "$why"
}

need_targets() {
    [[ ${LEASE_TEST_INSTALL:-} != no ]] || return 0
    if need_python "the publisher is tested against Flask" && need_node "it is also tested against Express"; then
        scripts/targets "$@"
    fi
}
