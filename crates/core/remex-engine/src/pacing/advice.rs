//! Tells the kernel how much of a file to read at once.

use std::fs::File;

/// Linux reads several megabytes ahead of a sequential reader, and the foreground would wait behind all of them.
#[cfg(target_os = "linux")]
pub(super) fn disable_read_ahead(file: &File) {
    // This is only advice, so the file is usable after an error.
    rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::Random).ok();
}

#[cfg(not(target_os = "linux"))]
pub(super) fn disable_read_ahead(_: &File) {}

/// Starts to read a part of a file into the page cache. Errors are left to the read itself.
#[cfg(target_os = "linux")]
pub(crate) fn will_need(file: &File, offset: u64, bytes: u64) {
    rustix::fs::fadvise(file, offset, bytes.try_into().ok(), rustix::fs::Advice::WillNeed).ok();
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn will_need(_: &File, _: u64, _: u64) {}

/// Removes a part of a file from the page cache.
#[cfg(target_os = "linux")]
pub(super) fn evict(file: &File, offset: u64, bytes: u64) {
    rustix::fs::fadvise(file, offset, bytes.try_into().ok(), rustix::fs::Advice::DontNeed).ok();
}

#[cfg(not(target_os = "linux"))]
pub(super) fn evict(_: &File, _: u64, _: u64) {}
