//! Connects the targets to libFuzzer, which has the function `main`.
#![no_main]

use std::sync::LazyLock;

use remex_fuzz::Target;

static TARGET: LazyLock<Target> = LazyLock::new(|| remex_fuzz::start().expect("the target starts"));

libfuzzer_sys::fuzz_target!(init: LazyLock::force(&TARGET), |input| drop((TARGET.run)(input)));
