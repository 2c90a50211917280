//! Measures the restart of one node with many keys.

use std::time::{Duration, Instant};

use anyhow::Context;
use remex_testkit::http::HttpClient;

use crate::process::memory_mb;
use crate::systems::{System, VALUE_BYTES, key};
use crate::{TIMEOUT, ms};

pub(crate) const HEADING: &str = "\
| system | keys | bytes of a value | first put after start, ms | RSS after first put, MB | maximum RSS, MB |
|---|---|---|---|---|---|";

/// Time between the first write and the measurement of the maximum memory usage.
const MEMORY_DELAY: Duration = Duration::from_secs(10);

/// Fills a node, kills it, and prints the duration and memory usage of its restart.
pub(crate) fn measure(name: &str, system: &mut dyn System, keys: usize) -> anyhow::Result<()> {
    let (dialect, address) = (system.dialect(), system.addresses()[0]);
    dialect.fill(address, keys)?;
    system.kill(0)?;
    let begin = Instant::now();
    system.start(0)?;
    let mut client = HttpClient::new(address, TIMEOUT);
    while !matches!(dialect.put(&mut client, &key(keys)), Ok(true)) {
        std::thread::sleep(Duration::from_millis(2));
    }
    let took = begin.elapsed();
    let process = system.process_id(0).context("the node runs")?;
    let memory = memory_mb(process, "VmRSS")?;
    // Background work after the start may need more memory.
    std::thread::sleep(MEMORY_DELAY);
    println!(
        "| {name} | {keys} | {VALUE_BYTES} | {} | {} | {} |",
        ms(took),
        memory,
        memory_mb(process, "VmHWM")?
    );
    Ok(())
}
