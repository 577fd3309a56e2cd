# Prints the statements of the ledger's functions, and expands the macros that sql/functions/prologue.sql describes.
#
# Usage: awk -f ledger-functions.awk SOURCE..

/^(CREATE OR REPLACE FUNCTION|DO) / {
    in_statement = 1
}

in_statement && match($0, /@ENTER_SCHEMA_OF\([a-z_]+\)@/) {
    split(substr($0, RSTART, RLENGTH), macro, /[()]/)
    schema = "(pg_identify_object('pg_type'::regclass, pg_typeof(" macro[2] "), 0)).schema"
    sub(/@ENTER_SCHEMA_OF[^@]*@/, "set_config('search_path', " schema " || ', pg_temp', true)")
}

in_statement {
    statement = statement $0 "\n"
    if (/\$\$;$/) {
        print_overloads(statement)
        statement = ""
        in_statement = 0
    }
    next
}

!/^(--|$)/ {
    printf "%s:%d: expected CREATE OR REPLACE FUNCTION or a DO block\n", FILENAME, FNR >"/dev/stderr"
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
