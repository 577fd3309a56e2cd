# Prints every function of an up-to-date ledger: the sources, and the released definitions that have been removed from them.
# An upgrade keeps those for the calls in flight, and a new ledger gets them so that both have the same catalog.
#
# Usage: awk -f ledger-functions.awk MIGRATION.. is_source=1 SOURCE..      with the migrations in their order
#
# It expands the macros that sql/functions/prologue.sql describes.

FNR == 1 && FILENAME ~ /epilogue/ {
    print_retired()
}

/^(CREATE (OR REPLACE )?FUNCTION|DO) / && statement == "" {
    name = $0
    sub(/^CREATE (OR REPLACE )?FUNCTION /, "", name)
    sub(/\(.*/, "", name)
    is_function = $1 == "CREATE"
    in_statement = 1
}

in_statement && match($0, /@ENTER_SCHEMA_OF\([a-z_]+\)@/) {
    split(substr($0, RSTART, RLENGTH), macro, /[()]/)
    schema = "(pg_identify_object('pg_type'::regclass, pg_typeof(" macro[2] "), 0)).schema"
    sub(/@ENTER_SCHEMA_OF[^@]*@/, "set_config('search_path', " schema " || ', pg_temp', true)")
}

in_statement {
    statement = statement $0 "\n"
    if (/\$\$;$/) finish_statement()
    next
}

is_source && !/^(--|$)/ {
    printf "%s:%d: expected a function or a DO block\n", FILENAME, FNR >"/dev/stderr"
    exit 1
}

# Prints a definition once for each choice of types in its @ANY_OF macros.
function print_overloads(definition,    before, after, parts, types, count, i) {
    if (!match(definition, /@ANY_OF\([a-z, ]+\)@/)) {
        printf "\n%s", definition
        return
    }
    before = substr(definition, 1, RSTART - 1)
    after = substr(definition, RSTART + RLENGTH)
    split(substr(definition, RSTART, RLENGTH), parts, /[()]/)
    count = split(parts[2], types, /, /)
    for (i = 1; i <= count; i++) print_overloads(before types[i] after)
}

function print_retired(    i) {
    for (i = 1; i <= released_count; i++) {
        if (released_names[i] in released) printf "%s", released[released_names[i]]
    }
}

function finish_statement() {
    if (is_source) {
        print_overloads(statement)
        delete released[name]
    } else if (is_function) {
        if (!(name in released)) released_names[++released_count] = name
        # Only the latest migration that defines a name counts. It may define several overloads.
        if (released_in[name] != FILENAME) released[name] = ""
        released[name] = released[name] "\n" statement
        released_in[name] = FILENAME
    }
    statement = ""
    in_statement = 0
}
