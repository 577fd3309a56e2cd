# shellcheck shell=bash
# Tests that a change to a function reaches existing ledgers. tests/schema/run sources this file.
: "${work:?}" "${SCHEMA:?}"

# Writes the installer of a copy of the sources, in which everything is released and one function has changed since.
edit_a_function() {
    local tree=$work/edited
    mkdir "$tree"
    tar --create reward-ledger/{sql,migrations,src/store/installer.rs} scripts/ledger-{sql,schema,functions.awk} |
        tar --extract --directory "$tree"
    (cd "$tree/reward-ledger" && sha256sum migrations/*.sql >sql/frozen.sha256)
    sed -i 's/registered := num_nonnulls(reward_wallet());/registered := 7;/' "$tree/reward-ledger/sql/functions/wallet/wallet_registration.sql"
    expect "now list migrations/" "$tree/scripts/ledger-sql"
    (cd "$tree/reward-ledger" && sha256sum --check --quiet sql/frozen.sha256)
    "$tree/scripts/ledger-schema" >"$work/edited.sql"
}

# copy_schema SOURCE COPY
copy_schema() {
    createdb "$2"
    dump "$1" --schema-only | sql "$2" --single-transaction --file - >/dev/null
}

test_versions() {
    local start version
    edit_a_function
    # The function's line before and after, and the new migration.
    (($(diff "$SCHEMA" "$work/edited.sql" | grep --count '^[<>]') <= 6))
    create_database edited
    expect "is at migration" sql edited --file "$SCHEMA"
    expect "is at migration" sql edited --file "$work/edited.sql"
    expect "is at migration" sql edited --file "$SCHEMA"
    sql edited --command "SELECT ledger_has_wallet()" | diff <(echo 7) -
    echo "a changed function reaches a ledger that was up to date, and an older installer leaves it"

    sed 's/^ *is_new := installed = 0 .*/RAISE '"'dated at %;'"', installed;/' "$SCHEMA" >"$work/dating.sql"
    for start in 0.2.0:7 0.3.0:9 0.4.0:12 0.5.0:14 0.6.0:15 0.7.0:18 0.8.0:19 0.9.0:23 0.10.0:29; do
        version=${start#*:} start=${start%:*}
        createdb "release-$start"
        released_dump "$start" | sql "release-$start" --single-transaction --file - >/dev/null
        copy_schema "release-$start" "copy-$start"
        expect "dated at $version;" sql "copy-$start" --file "$work/dating.sql"
    done
    expect "is at migration" sql copy-0.5.0 --file "$work/edited.sql"
    sql copy-0.5.0 --command "SELECT name FROM reward_setting WHERE value = 'public.credit' ORDER BY name" |
        diff <(printf '%s\n' wallet wallet_spends) -
    echo "a schema-only copy has the version of its release, and keeps its wallet function in an upgrade"
}
