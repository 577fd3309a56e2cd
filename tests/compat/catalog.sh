# shellcheck shell=bash
# Compares two listings of a database's catalog. Each line is one fact that a caller may rely on.

# compare_catalogs TITLE OLD_FILE NEW_FILE: fails unless NEW_FILE has every line of OLD_FILE.
compare_catalogs() {
    local title=$1 old=$2 new=$3 missing
    if [[ ! -s $old ]]; then
        echo "$title: found no routines in the release" >&2
        return 1
    fi
    missing=$(comm -23 <(sort -u "$old") <(sort -u "$new"))
    if [[ -n $missing ]]; then
        printf '%s: removed, changed or ambiguous:\n%s\n' "$title" "$missing" >&2
        return 1
    fi
    echo "$title: all $(wc -l <"$old") catalog entries are kept"
}
