# Prints the function sources without the definitions that a released migration already installs.
#
# Usage: awk -f changed-functions.awk MIGRATION.. is_source=1 SOURCE..      with the migrations in their order
#
# It expands the macros that sql/functions/prologue.sql describes.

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

function finish_statement(    with_text) {
    if (is_source) {
        # Migrations up to 12 spell out only this overload.
        with_text = statement
        gsub(/@ANY_OF[^@]*@/, "text", with_text)
        if (!is_function || !index(released[name], with_text)) print_overloads(statement)
    } else {
        # Only the latest migration that defines a name counts. It may define several overloads.
        if (released_in[name] != FILENAME) released[name] = ""
        released[name] = released[name] statement
        released_in[name] = FILENAME
    }
    statement = ""
    in_statement = 0
}
