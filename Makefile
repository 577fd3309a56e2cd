# Shortcuts for the commands in scripts/.

.PHONY: verify fix test quick soak release bench advisories

verify:      ## Check format, lints, features, documentation, dependencies. Writes nothing.
	scripts/verify

fix:         ## Rewrite format and lints.
	scripts/fix

test:        ## Every suite.
	scripts/test --all

quick:       ## Format, lints, tests.
	scripts/test --quick

soak:        ## Release builds, failover times, and long runs of the simulation, nemesis and fuzzers.
	scripts/soak

release:     ## The archive, the Debian package and the clients, in target/release-files.
	scripts/release --out target/release-files

bench:       ## The criterion microbenchmarks; benches/README.md has the other benchmarks.
	cargo bench

advisories:  ## Ask the advisory database about the dependency tree. Needs the network.
	scripts/deny check advisories
