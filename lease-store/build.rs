//! Declares `--cfg lease_store_no_server`, which leaves out `Server` and its HTTP dependencies.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(lease_store_no_server)");
}
