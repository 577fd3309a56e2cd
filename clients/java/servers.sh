# shellcheck shell=bash
# Starts servers on loopback ports for the Java tests. They stop, and `dir` is removed, when the script exits.

dir=$(mktemp -d)
servers=()
stop() {
    ((${#servers[@]} == 0)) || kill -INT "${servers[@]}" 2>/dev/null || true
    wait
    rm -rf "$dir"
}
trap stop EXIT

free_port() { python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])'; }

# await COMMAND..: repeats the command until it succeeds, while the latest server is running.
await() {
    until "$@" >/dev/null 2>&1; do
        kill -0 $! || { cat "$dir"/*.log; exit 1; }
        sleep 0.1
    done
}

# Sets POSTGRES_PORT and JDBC_URL.
start_postgres() {
    local programs
    programs=$(dirname "$(command -v initdb || printf '%s\n' /usr/lib/postgresql/*/bin/initdb | sort -V | tail -n 1)")
    as_postgres=(env)
    if [[ $(id -u) == 0 ]]; then
        chown postgres "$dir"
        as_postgres=(setpriv --reuid=postgres --regid=postgres --clear-groups)
    fi
    (cd "$dir" && "${as_postgres[@]}" "$programs/initdb" -D data -U postgres --auth=trust --encoding=UTF8 --locale=C --no-sync >/dev/null)
    POSTGRES_PORT=$(free_port)
    (cd "$dir" && exec "${as_postgres[@]}" "$programs/postgres" -D data -k '' -h 127.0.0.1 -p "$POSTGRES_PORT") >"$dir/postgres.log" 2>&1 &
    servers+=($!)
    await psql "postgres://postgres@127.0.0.1:$POSTGRES_PORT/postgres" -c 'SELECT 1'
    export JDBC_URL="jdbc:postgresql://127.0.0.1:$POSTGRES_PORT/postgres?user=postgres"
}

# Sets PGBOUNCER_URL. All clients share one connection to the server of start_postgres.
start_pgbouncer() {
    local port
    port=$(free_port)
    cat >"$dir/pgbouncer.ini" <<END
[databases]
postgres = host=127.0.0.1 port=$POSTGRES_PORT user=postgres pool_size=1
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $port
unix_socket_dir =
auth_type = any
pool_mode = transaction
END
    "${as_postgres[@]}" pgbouncer "$dir/pgbouncer.ini" >"$dir/pgbouncer.log" 2>&1 &
    servers+=($!)
    await psql "postgres://postgres@127.0.0.1:$port/postgres" -c 'SELECT 1'
    export PGBOUNCER_URL="jdbc:postgresql://127.0.0.1:$port/postgres?user=postgres"
}

# start_redis [OPTION..]: sets REDIS_URL.
start_redis() {
    local port
    port=$(free_port)
    mkdir "$dir/redis-$port"
    redis-server --bind 127.0.0.1 --port "$port" --dir "$dir/redis-$port" "$@" >"$dir/redis-$port.log" &
    servers+=($!)
    await grep 'Ready to accept' "$dir/redis-$port.log"
    export REDIS_URL=redis://127.0.0.1:$port
}
