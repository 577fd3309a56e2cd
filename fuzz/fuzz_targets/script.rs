//! The parser never panics, and every program that it accepts survives encoding, as it must to be replicated.
#![no_main]

use lease_core::script::Program;

libfuzzer_sys::fuzz_target!(|source: &[u8]| {
    match Program::parse(source) {
        Ok(program) => {
            let encoded = program.to_bytes();
            let decoded = Program::from_bytes(&encoded).expect("an encoded program must decode");
            assert_eq!(decoded, program);
            assert_eq!(decoded.to_bytes(), encoded);
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
});
