//! A fake resolver for names under `.test`, which never reach the real one.
//!
//! The order `dns ADDRESS` resolves them all to that IP address; without it, lookups fail. `dns slow` adds 1.2 s.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::net::IpAddr;

use libc::addrinfo;

use crate::{calls, orders};

type Lookup =
    unsafe extern "C" fn(*const c_char, *const c_char, *const addrinfo, *mut *mut addrinfo) -> c_int;

/// `getaddrinfo(3)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn getaddrinfo(
    name: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    found: *mut *mut addrinfo,
) -> c_int {
    // SAFETY: this is libc's signature.
    let real = unsafe { std::mem::transmute::<*mut c_void, Lookup>(calls::next(c"getaddrinfo")) };
    // SAFETY: a name that is not null is a C string.
    if name.is_null() || !unsafe { CStr::from_ptr(name) }.to_bytes().ends_with(b".test") {
        // SAFETY: the caller's arguments.
        return unsafe { real(name, service, hints, found) };
    }
    if orders::stands("dns slow") {
        orders::confirm("a lookup is slow");
        // SAFETY: it takes a number.
        unsafe { libc::usleep(1_200_000) };
    }
    let address = |line: &str| line.strip_prefix("dns ")?.parse::<IpAddr>().ok();
    let address = orders::in_force().lines().find_map(address);
    match address.and_then(|address| CString::new(address.to_string()).ok()) {
        // SAFETY: the caller's arguments, with another C string as the name.
        Some(address) => unsafe { real(address.as_ptr(), service, hints, found) },
        None => {
            orders::confirm("a lookup fails");
            libc::EAI_AGAIN
        }
    }
}
