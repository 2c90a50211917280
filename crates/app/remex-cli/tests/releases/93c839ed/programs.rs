// Written by `cargo xtask freeze programs`.
