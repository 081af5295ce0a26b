//! Tunes glibc's allocator for the whole process. With another C library, nothing happens.

/// Makes glibc merge each small block when it is freed. By default it collects them in its fastbins
/// and merges all at once in some later call, which takes 25 ms after a million watches are removed.
#[allow(unsafe_code)]
pub fn disable_fastbins() {
    // SAFETY: it has no preconditions, and takes the allocator's lock.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    unsafe {
        libc::mallopt(libc::M_MXFAST, 0);
    }
}

/// Returns the memory that loading has freed to the system. It lies between znodes, where glibc
/// would keep it. Other threads that allocate wait meanwhile, so while serving, call this only if
/// the memory is short.
#[allow(unsafe_code)]
pub fn give_back_free_memory() {
    // SAFETY: it has no preconditions, and touches no memory that is in use.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Makes glibc return each block of at least 1 MiB to the system when it is freed.
pub fn unmap_large_blocks() {
    unmap_blocks_from(1 << 20);
}

/// Makes glibc return each block of at least `bytes` to the system when it is freed.
/// By default, the first such block raises the limit, and later buffers stay in each heap.
#[allow(unsafe_code)]
pub fn unmap_blocks_from(bytes: i32) {
    // SAFETY: it has no preconditions, and takes the allocator's lock.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, bytes);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 128 << 10);
    }
    let _ = bytes;
}
