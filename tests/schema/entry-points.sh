# shellcheck shell=bash
# Every entry point, at its default settings, pays one event on one database. Each goes first in turn, and one of them upgrades
# the ledger of each release. `run` sources this file.
#
# The command line and the service open the ledger through the Rust library's default configuration.
: "${work:?}" "${port:?}" "${program:?}" "${SCHEMA:?}"

ENTRY_POINTS=(command_line node java_guide service sql_file flyway)
# clients/node/test/entry-point.mjs pays 500 gold for this event.
PLAYER=42 EVENT=s34:rank-3

# Builds in a copy, because another suite may be building the clients.
build_clients() {
    local npm=(npm --loglevel=error --no-audit --no-fund --prefer-offline) pg
    pg=$(node --print 'const p = require("./tests/node-ledger/package.json"); ({...p.dependencies, ...p.devDependencies}).pg')
    tar --create --exclude={target,node_modules,dist} clients reward-ledger/{sql,migrations} scripts/ledger-schema LICENSE-* |
        tar --extract --directory "$work"
    (cd "$work/clients/node" && "${npm[@]}" ci && "${npm[@]}" pack --pack-destination "$work") >/dev/null
    "${npm[@]}" install --prefix "$work" "$work"/fence-client-*.tgz "pg@$pg" >/dev/null
    cp clients/node/test/entry-point.mjs "$work"
    maven -f "$work/clients/java/fence-client/pom.xml" package -Dmaven.{test,javadoc,source}.skip
    classpath+=$(printf ':%s' "$work"/clients/java/fence-client/target/fence-client-*.jar)
    compile tests/schema/EntryPoints.java examples/java/rewards/src/main/java/com/example/rewards/PlainRewards.java
}

url() { echo "postgres://owner@127.0.0.1:$port/$1"; }

ledger_schemas() { sql "$1" --command "SELECT schemaname FROM pg_tables WHERE tablename = 'reward_claim'"; }

has_backlog() {
    local schema
    schema=$(ledger_schemas "$1")
    [[ -n $schema && -n $(sql "$1" --command "SELECT claim_id FROM $schema.reward_outbox WHERE due_ms IS NOT NULL") ]]
}

choose_outbox_unless_wallet() {
    local schema
    schema=$(ledger_schemas "$1")
    sql "$1" --command "SELECT $schema.ledger_use_outbox() WHERE $schema.ledger_has_wallet() = 0" >/dev/null
}

# in_jvm ACTION DATABASE
in_jvm() {
    local reply
    echo "$1 jdbc:postgresql://127.0.0.1:$port/$2" >&"${JVM[1]}"
    read -r -t 120 reply <&"${JVM[0]}" || { cut -c 1-300 "$work/log" >&2 && return 1; }
    echo "$reply"
}

# A new token from the store, which the clients also use.
token() {
    "$(dirname "$program")/fence" lock --servers "$store" "lock:player-$PLAYER" -- printenv FENCE_TOKEN
}

# claim STORE
claim() {
    local token
    token=$(token)
    "$program" claim --store "$1" --resource "lock:player-$PLAYER" --fence-token "$token" --attempt "try-$token" \
        --player "$PLAYER" --event "$EVENT" --item gold --amount 500
}

grant_in_sql() {
    sql "$1" --command "SELECT outcome FROM $(ledger_schemas "$1").ledger_grant('$PLAYER', '$EVENT', '{\"gold\": 500}',
        'lock:player-$PLAYER', $(token))"
}

# Each of these takes a database, and prints the outcome as its first word.

pay_command_line() {
    ledger "$1" migrate >/dev/null
    choose_outbox_unless_wallet "$1"
    claim "$(url "$1")"
}

# The other entry points need an own wallet, so the program registers one instead of keeping the balances.
# It must not credit a backlog. The second run follows the advice of its error.
pay_node() {
    local pay=(node "$work/entry-point.mjs" "$store" "$(url "$1")" "$work/wallet.sql")
    tests/clients/code-block docs/ledger/own-tables.md sql wallet.sql >"$work/wallet.sql"
    if has_backlog "$1"; then
        expect "may have credited already" "${pay[@]}"
        # The guard comes first, because the registration credits entries.
        sed -i "/set_wallet/{s/'credit'/&, pending => 'credit'/;h;d};/guard_balance/G" "$work/wallet.sql"
    fi
    "${pay[@]}"
}

pay_java_guide() {
    in_jvm install "$1" >/dev/null
    choose_outbox_unless_wallet "$1"
    in_jvm grant "$1"
}

pay_service() {
    local address
    ledger "$1" migrate >/dev/null
    choose_outbox_unless_wallet "$1"
    "$program" serve --store "$(url "$1")" --trust-local-users --listen 127.0.0.1:0 >"$work/ready" &
    read -r _ address <"$work/ready"
    claim "${address#http=}"
    kill $!
    wait $!
}

pay_sql_file() {
    expect "is at migration" sql "$1" --file "$SCHEMA"
    choose_outbox_unless_wallet "$1"
    grant_in_sql "$1"
}

pay_flyway() {
    in_jvm migrate "$1" >/dev/null
    choose_outbox_unless_wallet "$1"
    grant_in_sql "$1"
}

# pay_once FIRST START SCHEMA: the database starts empty or with a release's ledger, and must end with one ledger, in that schema.
pay_once() {
    local first=$1 start=$2 schema=$3 database=$1-$2-$3 entry outcome=applied
    createdb "$database"
    # Flyway refuses to start its history in a schema that has tables.
    in_jvm prepare "$database" >/dev/null
    if [[ $start != empty ]]; then
        [[ $schema == public ]] || sql "$database" --command "CREATE SCHEMA $schema"
        released_dump "$start" | sed "s/\bpublic\./$schema./g" | sql "$database" --single-transaction --file - >/dev/null
    fi
    for entry in "$first" "${ENTRY_POINTS[@]}"; do
        "pay_$entry" "$database" >"$work/$entry.out"
        expect "$outcome" grep -o '^[a-z]*' "$work/$entry.out"
        outcome=replayed
    done
    ledger_schemas "$database" | diff <(echo "$schema") -
    # The releases' ledgers have other grants to this player.
    [[ $start != empty ]] || sql "$database" --command "TABLE wallet" | diff <(echo "$PLAYER|gold|500") -
    echo "one payment, in schema $schema, from: $start; first: $first"
}

test_entry_points() {
    local store migrations=$work/db/migration
    resolve_flyway
    build_clients
    rm -rf "$migrations"
    mkdir -p "$migrations"
    echo "CREATE TABLE wallet (player bigint, item text, balance bigint NOT NULL, PRIMARY KEY (player, item));" \
        >"$migrations/V1__wallet.sql"
    cp "$SCHEMA" "$migrations/V2__ledger.sql"

    mkfifo "$work/ready"
    "$(dirname "$program")/lease-store" serve --memory --listen 127.0.0.1:0 --admin 127.0.0.1:0 >"$work/ready" 2>"$work/store.log" &
    read -r _ store _ <"$work/ready"
    store=127.0.0.1:${store##*:}
    coproc JVM { exec java "${QUICK[@]}" -cp "$classpath" EntryPoints "$store" "$PLAYER" "$EVENT" 2>"$work/log"; }

    pay_once command_line empty ledger
    pay_once service empty ledger
    pay_once sql_file empty ledger
    pay_once flyway empty ledger
    pay_once node empty ledger
    pay_once java_guide empty ledger
    pay_once java_guide 0.1.0 public
    pay_once service migration-5 public
    pay_once node 0.2.0 public
    pay_once java_guide 0.3.0 public
    pay_once command_line 0.3.0 ledger
}
