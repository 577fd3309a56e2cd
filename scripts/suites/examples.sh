# shellcheck shell=bash
# Runs the Rust examples, and checks the dashboard and the console in a browser.

# Each must finish within EXAMPLE_SECONDS_MAX. tests/tidy compares the lists with examples/.
EXAMPLES=(card_payment duplicate_reward embedded_store guarded_worker item_trade other_jobs)
# Examples that serve until they are stopped.
SERVERS=(item_server payment_gateway shop)
EXAMPLE_SECONDS_MAX=120
BROWSER_SECONDS_MAX=400
PAGES=target/pages

run_examples() {
    local name
    for name in "${EXAMPLES[@]}"; do
        printf '\n>>> cargo run -p examples --example %s\n' "$name"
        bounded "$LEASE_TEST_PROGRAMS/examples/$name"
    done
    printf '\n>>> cargo run -p first_reward\n'
    first_reward
    tutorial
    shop
    printf '\n%d examples ran, and %d servers were built\n' "$((${#EXAMPLES[@]} + 1))" "${#SERVERS[@]}"
}

# It runs twice in one directory.
first_reward() (
    data=$(mktemp -d)
    trap 'rm -rf "$data"' EXIT
    for _ in 1 2; do
        bounded env -C "$data" "$LEASE_TEST_PROGRAMS/first_reward" >"$data/printed"
        printf '%s\n' "refused: worker A's lease is stale" "balance: 500 gold" | diff - "$data/printed"
    done
)

# The programs in tests/examples import tests/clients/cluster.py.
EXAMPLE_TEST=(env "PYTHONPATH=$PWD/tests/clients" python3 -B)

tutorial() {
    need_python "it runs the tutorial" || return 0
    printf '\n>>> docs/start/tutorial.md\n'
    PATH=$LEASE_TEST_PROGRAMS:$PATH "${EXAMPLE_TEST[@]}" tests/examples/tutorial_page.py
}

shop() {
    need_python "it sends the shop's requests" || return 0
    printf '\n>>> the shop, with dropped requests and kills\n'
    bounded "${EXAMPLE_TEST[@]}" tests/examples/shop.py "$LEASE_TEST_PROGRAMS/examples/shop"
    need_postgres "the shop moves to it" && need curl curl "the page's commands use it" || return 0
    printf '\n>>> the shop, with the same requests on sled and on PostgreSQL\n'
    bounded "$LEASE_TEST_PROGRAMS/with-servers" --shared-postgres \
        "${EXAMPLE_TEST[@]}" tests/examples/shop_requests.py "$LEASE_TEST_PROGRAMS/examples/shop"
    printf '\n>>> docs/operate/sled.md, under traffic\n'
    PATH=$LEASE_TEST_PROGRAMS:$LEASE_TEST_PROGRAMS/examples:$PATH \
        bounded with-servers --shared-postgres "${EXAMPLE_TEST[@]}" tests/examples/sled_page.py
}

# A node's dashboard and the ledger's console in a browser: narrow and wide, light and dark.
run_browser() {
    need chromium chromium "the web pages are tested in a browser" || return 0
    need python3 python3 "it drives the browser" || return 0
    mkdir -p "$PAGES"
    printf '\n>>> the dashboard of a node, in chromium\n'
    EXAMPLE_SECONDS_MAX=$BROWSER_SECONDS_MAX bounded python3 -B tests/browser/dashboard.py "$PAGES"
    printf '\n>>> the console of a ledger, in chromium\n'
    EXAMPLE_SECONDS_MAX=$BROWSER_SECONDS_MAX bounded python3 -B tests/browser/console.py "$PAGES"
    need_postgres "it has the wallet function" || return 0
    printf '\n>>> the dead letters of a wallet function, in the console\n'
    EXAMPLE_SECONDS_MAX=$BROWSER_SECONDS_MAX bounded "$LEASE_TEST_PROGRAMS/with-servers" --postgres \
        python3 -B tests/browser/console_wallet.py
}

bounded() {
    if command -v timeout >/dev/null; then
        timeout "$EXAMPLE_SECONDS_MAX" "$@"
    else
        "$@"
    fi
}
