//! Wrappers for libc's file calls. Each fails if a directive says so. Otherwise it makes the real call, and tracks what
//! that call writes or syncs.

use std::ffi::{CStr, c_int, c_uint, c_void};
use std::sync::OnceLock;

use crate::orders::{Operation, fault, report_write, skips_sync};
use crate::unsynced;

type OfDescriptor = unsafe extern "C" fn(c_int) -> c_int;
type Write = unsafe extern "C" fn(c_int, *const c_void, usize) -> isize;
type WriteAt = unsafe extern "C" fn(c_int, *const c_void, usize, i64) -> isize;
type Shorten = unsafe extern "C" fn(c_int, i64) -> c_int;
type SyncFileRange = unsafe extern "C" fn(c_int, i64, i64, c_uint) -> c_int;

/// Returns the next definition of `name` after this library's, which is libc's.
pub(crate) fn next(name: &CStr) -> *mut c_void {
    // SAFETY: the name ends with a zero byte, and RTLD_NEXT is a valid handle.
    let found = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
    // Without the real call, none of this process's writes can be trusted. Abort, because unwinding through C is
    // undefined behavior.
    if found.is_null() {
        std::process::abort();
    }
    found
}

fn fail(error: c_int) -> c_int {
    // SAFETY: the calling thread's errno is always valid.
    unsafe { *libc::__errno_location() = error };
    -1
}

fn sync(descriptor: c_int, real: &OnceLock<OfDescriptor>, name: &CStr) -> c_int {
    if let Some(error) = fault(Operation::Sync, descriptor) {
        return fail(error);
    }
    // SAFETY: libc declares both `fsync` and `fdatasync` as `int (int)`.
    let real = real.get_or_init(|| unsafe { std::mem::transmute::<*mut c_void, OfDescriptor>(next(name)) });
    unsynced::syncing(descriptor, || {
        if skips_sync(descriptor) {
            return 0;
        }
        // SAFETY: the caller's arguments are passed unchanged.
        unsafe { real(descriptor) }
    })
}

/// `fsync(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn fsync(descriptor: c_int) -> c_int {
    static REAL: OnceLock<OfDescriptor> = OnceLock::new();
    sync(descriptor, &REAL, c"fsync")
}

/// `fdatasync(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn fdatasync(descriptor: c_int) -> c_int {
    static REAL: OnceLock<OfDescriptor> = OnceLock::new();
    sync(descriptor, &REAL, c"fdatasync")
}

/// `write(2)`.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn write(descriptor: c_int, bytes: *const c_void, len: usize) -> isize {
    let operation = if descriptor == libc::STDERR_FILENO {
        Operation::Log
    } else {
        Operation::Write
    };
    match fault(operation, descriptor) {
        Some(error) => fail(error) as isize,
        None => write_through(descriptor, bytes, len),
    }
}

/// Writes without injecting a fault.
pub(crate) fn write_through(descriptor: c_int, bytes: *const c_void, len: usize) -> isize {
    static REAL: OnceLock<Write> = OnceLock::new();
    // SAFETY: this is libc's signature.
    let real = REAL.get_or_init(|| unsafe { std::mem::transmute::<*mut c_void, Write>(next(c"write")) });
    // SAFETY: the caller's arguments are passed unchanged.
    let written = unsynced::changing(descriptor, None, Some(len), || unsafe {
        real(descriptor, bytes, len)
    });
    if descriptor == libc::STDERR_FILENO && written > 0 {
        // SAFETY: the caller's buffer has `len` bytes.
        crate::points::logged(unsafe { std::slice::from_raw_parts(bytes.cast(), len) });
    }
    written
}

fn real_write_at() -> WriteAt {
    static REAL: OnceLock<WriteAt> = OnceLock::new();
    // SAFETY: this is libc's signature on 64-bit Linux.
    *REAL.get_or_init(|| unsafe { std::mem::transmute::<*mut c_void, WriteAt>(next(c"pwrite64")) })
}

/// `pwrite64(2)`, which Rust's standard library calls.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn pwrite64(descriptor: c_int, bytes: *const c_void, len: usize, offset: i64) -> isize {
    if let Some(error) = fault(Operation::Write, descriptor) {
        return fail(error) as isize;
    }
    report_write(descriptor, offset, len);
    // SAFETY: the caller's arguments are passed unchanged.
    unsynced::changing(descriptor, Some(offset), Some(len), || unsafe {
        real_write_at()(descriptor, bytes, len, offset)
    })
}

fn real_shorten() -> Shorten {
    static REAL: OnceLock<Shorten> = OnceLock::new();
    // SAFETY: this is libc's signature on 64-bit Linux.
    *REAL.get_or_init(|| unsafe { std::mem::transmute::<*mut c_void, Shorten>(next(c"ftruncate64")) })
}

/// `ftruncate64(2)`, which Rust's standard library calls.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn ftruncate64(descriptor: c_int, len: i64) -> c_int {
    // SAFETY: the caller's arguments are passed unchanged.
    unsynced::changing(descriptor, Some(len), None, || unsafe {
        real_shorten()(descriptor, len)
    })
}

/// Writes without tracking the change.
pub(crate) fn write_at(descriptor: c_int, bytes: &[u8], offset: i64) {
    // SAFETY: the pointer and the length come from one slice.
    let written =
        unsafe { real_write_at()(descriptor, bytes.as_ptr().cast::<c_void>(), bytes.len(), offset) };
    if usize::try_from(written) != Ok(bytes.len()) {
        std::process::abort();
    }
}

/// Sets a file's length without tracking the change.
pub(crate) fn shorten(descriptor: c_int, len: i64) {
    // SAFETY: the arguments are plain integers.
    if unsafe { real_shorten()(descriptor, len) } != 0 {
        std::process::abort();
    }
}

/// `sync_file_range(2)`. It makes nothing durable, because the disk's cache and the file's length can still be lost.
#[unsafe(no_mangle)]
pub(crate) extern "C" fn sync_file_range(descriptor: c_int, offset: i64, len: i64, flags: c_uint) -> c_int {
    static REAL: OnceLock<SyncFileRange> = OnceLock::new();
    if let Some(error) = fault(Operation::Sync, descriptor) {
        return fail(error);
    }
    let real = REAL.get_or_init(|| {
        // SAFETY: this is libc's signature on 64-bit Linux, where `off64_t` is `i64`.
        unsafe { std::mem::transmute::<*mut c_void, SyncFileRange>(next(c"sync_file_range")) }
    });
    // SAFETY: the caller's arguments are passed unchanged.
    unsafe { real(descriptor, offset, len, flags) }
}
