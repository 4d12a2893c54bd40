//! The memory allocator, and the return of freed memory to the operating system.

#![allow(
    unsafe_code,
    reason = "declares a function of the C library, which has no preconditions"
)]

use std::time::Duration;

/// Messages are many small allocations that one thread makes and another frees.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const TRIM_INTERVAL: Duration = Duration::from_secs(5);

unsafe extern "C" {
    /// RocksDB allocates from the C library.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
}

/// mimalloc collects only the heap of the calling thread, and the memory that belongs to no thread.
fn trim_thread() {
    // The thread needs a heap of its own to collect from.
    drop(std::hint::black_box(Box::new(0_u8)));
    mimalloc::collect(true);
}

fn trim() {
    trim_thread();
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    malloc_trim(0);
}

/// Returns freed memory regularly until the process ends. Both allocators do so only as a side effect of further calls, which an
/// idle node does not make.
pub(crate) fn trim_regularly() {
    ferrymq_runtime::memory::set_memory_trim(trim);
    ferrymq_runtime::memory::set_thread_memory_trim(trim_thread);
    let repeat = || loop {
        std::thread::sleep(TRIM_INTERVAL);
        trim();
    };
    // Without the thread, freed memory is still reused.
    drop(
        std::thread::Builder::new()
            .name("memory-trim".to_owned())
            .spawn::<_, ()>(repeat),
    );
}
