# shellcheck shell=bash
# Provides the external programs that need more than a Debian package.

# The Redis that replies are compared with, from conda-forge. Debian 12 and Ubuntu 24.04 have 7.0.
REDIS_VERSION=8.8.0
# A prefix for PATH that selects it.
redis_path=
# The newest supported PostgreSQL, and its prefix for PATH.
POSTGRES_VERSION=18.6
postgres_18_path=
# Debian has only MariaDB.
MYSQL_VERSION=8.4.2
mysql_path=
NEXTEST_VERSION=0.9.132
CARGO_DENY_VERSION=0.19.0
MDBOOK_VERSION=0.5.2

# conda_programs HOME PACKAGE PROGRAM..: succeeds if HOME/path has the programs, now or after installing from conda-forge.
conda_programs() {
    local home=$1 package=$2 programs=("${@:3}")
    [[ ! -x $home/path/$3 ]] || return 0
    [[ ${LEASE_TEST_INSTALL:-} != no ]] && command -v micromamba >/dev/null || return
    printf 'installing %s into %s\n' "$package" "$home"
    rm -rf "$home"
    micromamba create --yes --quiet --prefix "$home" --override-channels --channel conda-forge "$package" || return
    # A separate directory, because bin/ also has an openssl that would hide the system's.
    mkdir "$home/path" && ln -s "${programs[@]/#/../bin/}" "$home/path/"
}

# rust_program NAME VERSION [OPTION..]: puts that version on the path. It comes from conda-forge if micromamba is there,
# and is otherwise built once, by `cargo install` with these options.
rust_program() {
    local name=$1 version=$2
    [[ $("$name" --version 2>/dev/null) != "$name "?(v)"$version"* ]] || return 0
    local home="${XDG_CACHE_HOME:-$HOME/.cache}/lease-store/$name-$version"
    if ! conda_programs "$home" "$name=$version" "$name"; then
        echo "building $name $version, once for this machine"
        env -u CARGO_TARGET_DIR cargo install --quiet --locked "$name" --version "$version" --root "$home" \
            --no-default-features --profile dev --config profile.dev.debug=false "${@:3}"
        ln -sfn bin "$home/path"
    fi
    PATH=$home/path:$PATH
}

need_nextest() { rust_program cargo-nextest "$NEXTEST_VERSION" --features default-no-update; }

need_cargo_deny() { rust_program cargo-deny "$CARGO_DENY_VERSION"; }

need_mdbook() { rust_program mdbook "$MDBOOK_VERSION" --features search; }

# Provides Redis 8 in the user's cache if micromamba is there. Otherwise the tests use the system's Redis.
need_redis_8() {
    need redis-server redis-server "replies are compared with Redis's" || true
    local home="${XDG_CACHE_HOME:-$HOME/.cache}/lease-store/redis-$REDIS_VERSION"
    if conda_programs "$home" "redis-server=$REDIS_VERSION" redis-server; then redis_path=$home/path:; fi
    [[ $(with_redis_8 redis-server --version 2>/dev/null) == *" v=8."* ]] ||
        skip "the comparison with Redis 8" "it needs micromamba or Redis 8; with Redis 7, the commands that changed are left out"
}

with_redis_8() { PATH=$redis_path$PATH "$@"; }

need_postgres_18() {
    local cache=${XDG_CACHE_HOME:-$HOME/.cache}
    # Under root, the server runs as the user postgres, which cannot read root's home.
    [[ $(id -u) != 0 ]] || cache=/var/cache
    local home=$cache/lease-store/postgresql-$POSTGRES_VERSION
    if conda_programs "$home" "postgresql=$POSTGRES_VERSION" initdb psql pg_dump pg_restore; then
        postgres_18_path=$home/path:
    fi
    [[ $(with_postgres_18 initdb --version 2>/dev/null) != *") 18."* ]] || return 0
    skip "the tests on PostgreSQL 18" "they need micromamba or PostgreSQL 18"
    return 1
}

with_postgres_18() { PATH=$postgres_18_path$PATH "$@"; }

need_mysql() {
    local home="${XDG_CACHE_HOME:-$HOME/.cache}/lease-store/mysql-$MYSQL_VERSION"
    if conda_programs "$home" "mysql=$MYSQL_VERSION" mysqld mysql; then mysql_path=$home/path:; fi
    [[ $(with_mysql mysqld --version 2>/dev/null) != *" Ver "[89].* ]] || return 0
    skip "the tests on MySQL" "they need micromamba or MySQL 8"
    return 1
}

with_mysql() { PATH=$mysql_path$PATH "$@"; }

# An old PgBouncer is tested as well as a current one, which scripts/suites/pgbouncer may have to build.
need_pgbouncer() {
    [[ ${LEASE_TEST_INSTALL:-} != no ]] || return 0
    local why="the ledger is tested behind PgBouncer" package
    there_or_installed pgbouncer "$why" test -x /usr/sbin/pgbouncer || true
    scripts/suites/pgbouncer 2>/dev/null && return
    for package in make pkg-config dpkg-dev libevent-dev libssl-dev; do
        there_or_installed "$package" "$why" dpkg -s "$package" || true
    done
    [[ $(id -u) != 0 ]] || apt-get update -qq || true
    scripts/suites/pgbouncer || skip "a current PgBouncer" "$why"
}

need_targets() {
    [[ ${LEASE_TEST_INSTALL:-} != no ]] || return 0
    if need_python "the publisher is tested against Flask" && need_node "it is also tested against Express"; then
        scripts/suites/targets "$@"
    fi
}
