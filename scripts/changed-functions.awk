# Prints the function sources without the definitions that a released migration already installs.
#
# Usage: awk -f changed-functions.awk MIGRATION.. is_source=1 SOURCE..      with the migrations in their order

/^(CREATE (OR REPLACE )?FUNCTION|DO) / && statement == "" {
    name = $0
    sub(/^CREATE (OR REPLACE )?FUNCTION /, "", name)
    sub(/\(.*/, "", name)
    is_function = $1 == "CREATE"
    in_statement = 1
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

function finish_statement() {
    if (is_source) {
        if (!is_function || !index(released[name], statement)) printf "\n%s", statement
    } else {
        # Only the latest migration that defines a name counts. It may define several overloads.
        if (released_in[name] != FILENAME) released[name] = ""
        released[name] = released[name] statement
        released_in[name] = FILENAME
    }
    statement = ""
    in_statement = 0
}
