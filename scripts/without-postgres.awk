# Filters the output of `cargo test --no-fail-fast` on a machine without PostgreSQL, for scripts/test.
#
# Rust's test harness cannot skip a test that has started. This reports each test that stopped because PostgreSQL is not
# installed as skipped, and passes every other failure through. It exits with 0 if the input has the line "cargo: ok", or
# if those tests account for every target that failed.

function end_report() {
    if (name != "" && index(report, "PostgreSQL's server is not installed")) {
        print "!!! SKIPPED: the tests on PostgreSQL (" name ")"
        skipped++
    } else if (name != "") {
        printf "test %s ... FAILED\n%s", name, report
    }
    name = report = ""
}

/^---- .* stdout ----$/ { end_report(); name = substr($0, 6, length($0) - 17); next }
/^failures:$/ { end_report(); in_list = 1; next }
name != "" { report = report $0 "\n"; next }
in_list && /^(    |$)/ { next }
{ in_list = 0 }

# The cause is known only from the report, which follows the target's last test.
/^test .* \.\.\. FAILED$/ { next }

/^test result: / {
    excused = $3 == "FAILED." && $6 == skipped
    excused_targets += excused
    if (excused) {
        sub(/FAILED/, "ok")
        sub(/failed/, "skipped")
    }
    skipped = 0
}
/^error: (doc)?test failed/ && excused { excused = 0; next }
/^error: [0-9]+ targets? failed:$/ && $2 == excused_targets { passed = in_list = 1; next }
/^cargo: ok$/ { passed = 1; next }

{ print; fflush() }

END { end_report(); exit !passed }
