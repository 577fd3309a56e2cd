# shellcheck shell=bash
# Tests of what the installer creates. tests/schema/run sources this file.

# Compares the ledgers that test_psql has upgraded with the one that it has created. Their dumps had no privileges.
compare_catalogs() {
    local start
    # An upgrade chooses the outbox, which shows in the catalog.
    for start in empty service; do sql "psql-$start" --command "SELECT ledger_use_outbox()" >/dev/null; done
    for start in "${STARTS[@]:1}"; do
        # A wallet function changes the catalog. test_privileges covers that release's migrations.
        [[ $(sql "psql-$start" --command "SELECT ledger_has_wallet()") == 0 ]] || continue
        diff <(dump psql-empty --schema-only --no-privileges) <(dump "psql-$start" --schema-only --no-privileges)
    done
    echo "psql: the upgraded ledgers have the catalog of a new one"
}

test_privileges() {
    local name
    for name in new migrated; do
        create_database "$name"
        sql "$name" --command "ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO service" \
            --command "ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO service"
    done
    expect "is at migration" sql new --file "$SCHEMA" --command "SELECT ledger_use_outbox()"
    sed 's/is_new := installed = 0 .*/is_new := latest < 0;/' "$SCHEMA" >"${work:?}/without-baseline.sql"
    grep --quiet 'is_new := latest < 0;' "$work/without-baseline.sql"
    expect "is at migration" sql migrated --file "$work/without-baseline.sql"
    diff <(dump new --schema-only) <(dump migrated --schema-only)
    expect "permission denied" sql new --username service --command "TABLE ledger_history"

    for name in 0.2.0 0.3.0 0.4.0 0.5.0 0.6.0 0.7.0 0.8.0 0.9.0 0.10.0; do upgrade_with_grants "$name"; done
    for name in 0.4.0 0.5.0 0.6.0 0.7.0 0.8.0 0.9.0 0.10.0; do
        expect applied sql "granted-$name" --username service \
            --command "SELECT outcome FROM ledger_grant(101, 'gift', '{\"gold\": 5}', 'lock:101', 7)"
        expect '"items": {"gold": "5"}' sql "granted-$name" --username service \
            --command "SELECT ledger_call('{\"call\": \"get\", \"player_id\": 101, \"reward_event_id\": \"gift\"}')"
        expect '"outcome": "reversed"' sql "granted-$name" --username service \
            --command "SELECT ledger_call('{\"call\": \"void\", \"player_id\": 101, \"reward_event_id\": \"gift\", \"reason\": \"r\"}')"
    done
    # Version 0.3.0 has none of these functions.
    sql granted-0.3.0 --command "SELECT DISTINCT has_function_privilege('service', oid, 'EXECUTE') FROM pg_proc
        WHERE proname ~ '^ledger_(has_wallet|lock_player)$'" |
        diff <(echo t) -
    upgrade_reader 0.8.0 ledger_internal_history t
    upgrade_reader 0.8.0 "ledger_get(text, text)" f
    # That release has no function for the history.
    upgrade_reader 0.4.0 "ledger_get(text, text)" t
    echo "a new ledger has the privileges of a migrated one, and an upgrade keeps the application's"
}

# upgrade_with_grants RELEASE: upgrades a ledger that only the role `service` can use, and checks that no grant is lost.
upgrade_with_grants() {
    local database=granted-$1 before after grant object
    createdb "$database"
    released_dump "$1" | sql "$database" --single-transaction --file - \
        --command "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public FROM PUBLIC" \
        --command "GRANT ALL ON ALL FUNCTIONS IN SCHEMA public TO service" >/dev/null
    [[ $1 == 0.[23].0 ]] || sql "$database" --command "GRANT ALL ON wallet TO service"
    before=$(dump "$database" --schema-only | grep '^GRANT' | sort)
    expect "is at migration" sql "$database" --file "$SCHEMA"
    after=$(pg_dump --schema-only "$database" | sort)
    while read -r grant; do
        object=${grant#* ON }
        # A deleted function takes its grants with it.
        [[ $object == FUNCTION* && $after != *"ALTER ${object% TO *} OWNER TO"* ]] || echo "$grant"
    done < <(comm -13 <(echo "$after") <(echo "$before")) | diff /dev/null -
}

# upgrade_reader RELEASE FUNCTION t|f: whether a role that could call only this function can read a history after the upgrade.
upgrade_reader() {
    local database=reader-$1-$3
    createdb "$database"
    released_dump "$1" | sql "$database" --single-transaction --file - \
        --command "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public FROM PUBLIC" \
        --command "GRANT EXECUTE ON FUNCTION public.$2 TO service" >/dev/null
    expect "is at migration" sql "$database" --file "$SCHEMA"
    sql "$database" --command "SELECT has_function_privilege('service', 'ledger_internal_entries'::regproc, 'EXECUTE')" |
        diff <(echo "$3") -
}

# sql_block PAGE HEADING NUMBER: prints that SQL block of the section.
sql_block() {
    awk -v heading="$2" -v number="$3" '
        /^#/ { in_section = $0 == heading }
        /^```$/ { in_block = 0 }
        in_block { print }
        in_section && /^```sql$/ { in_block = ++count == number }' "$1"
}

test_history() {
    local page=docs/reference/sql.md query plan
    createdb history
    sql --username postgres postgres --command "CREATE ROLE reports LOGIN"
    expect "is at migration" sql history --file "$SCHEMA"
    sql history --file tests/schema/history.sql --command "$(sql_block "$page" "## History" 1)" >/dev/null
    query=$(sql_block "$page" "## History" 2)
    sql history --username reports --command "$query" | cut --delimiter '|' --fields 2- | diff - <(
        printf '%s\n' 'purchase:1|gold|500|' 'shop:7|gold|-100|' 'shop:7#2|sword|1|' 'purchase:1|gold|-500|refunded'
    )
    expect "equal: true" sql history --command "SELECT 'equal: ' || (
        ARRAY(SELECT (player, item, sum(amount))::text FROM ledger.ledger_history WHERE applied GROUP BY player, item ORDER BY 1)
        = ARRAY(SELECT wallet::text FROM wallet ORDER BY 1))"
    plan=$(sql history --username reports --command "EXPLAIN $query")
    if grep -E 'Seq Scan on reward_(claim|ledger)' <<<"$plan"; then return 1; fi
    echo "the history view agrees with the wallet, and finds a player through indexes"
}
